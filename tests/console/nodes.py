"""Real nodes with TLS, set up and inspected through the command line."""

import json
import os
import subprocess
import time
from collections.abc import Callable
from itertools import count
from pathlib import Path
from typing import Any

import requests

PASSWORD = "correct horse: battery ü"
PATIENCE = 90


def eventually(observe: Callable[[], object], expected: object) -> None:
    """Polls until the observation has the expected value."""
    deadline = time.monotonic() + PATIENCE
    while (actual := observe()) != expected and time.monotonic() < deadline:
        time.sleep(0.1)
    assert actual == expected, f"expected {expected!r}, but still {actual!r}"


def environment(home: Path) -> dict[str, str]:
    """Without the developer's own contexts and connection settings."""
    kept = {k: v for k, v in os.environ.items() if not k.startswith(("FERRYMQ_", "MQ", "XDG_"))}
    return kept | {"HOME": str(home)}


class Http(requests.Session):
    """A session that takes paths and does not follow redirects."""

    def __init__(self, origin: str, ca: str) -> None:
        super().__init__()
        self.origin, self.verify, self.trust_env = origin, ca, False

    def request(self, method: str, url: str, **options: Any) -> requests.Response:
        options |= {"timeout": PATIENCE, "allow_redirects": False}
        return super().request(method, self.origin + url, **options)


class Cluster:
    """The nodes that `ferrymq init` configures."""

    def __init__(self, directory: Path, size: int, *options: str) -> None:
        self.binary = os.environ["FERRYMQ_BIN"]
        self.ca = str(directory / "certs/ca.crt")
        self.processes: dict[str, subprocess.Popen[bytes]] = {}
        self.origins: dict[str, str] = {}
        self._numbers = count(1)
        self._env = environment(directory)
        layout = self.run(
            "init", str(directory), "--nodes", str(size), "--port", "0", "-o", "json", *options
        )
        self._nodes = {node["qmgr"]: node for node in json.loads(layout)["nodes"]}
        for node in self._nodes.values():
            with open(node["config"], "a") as config:
                config.write('\n[storage]\nsegment = "32MiB"\njournal = "1GiB"\n')
        self._env |= {
            "FERRYMQ_CA": self.ca,
            "FERRYMQ_CERT": str(directory / "certs/admin.crt"),
            "FERRYMQ_KEY": str(directory / "certs/admin.key"),
            "FERRYMQ_CHANNEL": "ADMIN.SVRCONN",
        }
        self._password_file = directory / "password"
        self._password_file.touch(0o600)
        self._password_file.write_text(PASSWORD)

    def start(self) -> None:
        """Starts the nodes that are not running, and waits until they serve."""
        stopped = [qmgr for qmgr in self._nodes if qmgr not in self.processes]
        for qmgr in stopped:
            command = [
                self.binary,
                "serve",
                "--stop-with-parent",
                "-o",
                "ndjson",
                "--config",
                self._nodes[qmgr]["config"],
            ]
            with self.log(qmgr).open("ab") as log:
                self.processes[qmgr] = subprocess.Popen(
                    command, env=self._env, stdout=subprocess.PIPE, stderr=log
                )
        for qmgr in stopped:
            ready = self.processes[qmgr].stdout.readline()
            assert ready, self.log(qmgr).read_text()
            self.origins[qmgr] = json.loads(ready)["console_url"].removesuffix("/console/")

    def log(self, qmgr: str) -> Path:
        return Path(self._nodes[qmgr]["config"]).with_name("node.log")

    def kill(self, *qmgrs: str) -> None:
        for qmgr in qmgrs:
            with self.processes.pop(qmgr) as process:
                process.kill()

    def run(self, *arguments: str, stdin: bytes = b"") -> str:
        done = subprocess.run(
            [self.binary, *arguments], env=self._env, input=stdin, capture_output=True, timeout=600
        )
        no_message = 4
        assert done.returncode in (0, no_message), (arguments, done.stdout[-2000:], done.stderr)
        return done.stdout.decode(errors="replace")

    def url(self, qmgr: str) -> str:
        return f"https://{self._nodes[qmgr]['address']}"

    def _connection(self, qmgr: str, asks_for: str = "") -> list[str]:
        return ["--url", self.url(qmgr), "-m", asks_for or qmgr]

    def cli(self, qmgr: str, *arguments: str, stdin: bytes = b"") -> str:
        return self.run(*self._connection(qmgr), *arguments, stdin=stdin)

    def spawn(self, qmgr: str, *arguments: str, asks_for: str = "") -> subprocess.Popen[bytes]:
        command = [self.binary, *self._connection(qmgr, asks_for), *arguments]
        return subprocess.Popen(command, env=self._env)

    def mqsc(self, qmgr: str, *commands: str) -> str:
        return self.cli(qmgr, "mqsc", stdin="\n".join(commands).encode())

    def add_user(self, name: str, *roles: str) -> None:
        options = [f"--role={role}" for role in roles]
        self.cli(
            "QM1",
            "auth",
            "user",
            "add",
            name,
            "--new-password-file",
            str(self._password_file),
            *options,
        )

    def queue(self, qmgr: str, attributes: str = "") -> "Queue":
        """A new queue whose messages are dead-lettered at their first failure."""
        name = f"TEST.Q{next(self._numbers):03}"
        self.mqsc(
            qmgr,
            f"DEFINE QLOCAL({name}) DEFPSIST(YES) {attributes}",
            f"DEFINE REDELIVERY('{name}') MAXFAIL(1) DLQMODE(INDIVIDUAL)",
        )
        return Queue(self, qmgr, name)

    def http(self, user: str | None = None) -> Http:
        """A REST client of the first node."""
        session = Http(self.origins["QM1"], self.ca)
        if user:
            session.auth = (user.encode(), PASSWORD.encode())
            session.headers["ibm-mq-rest-csrf-token"] = ""
        return session

    def console(self, user: str) -> Http:
        """A session that is signed in to the first node's console."""
        session = self.http()
        response = session.post("/console/sign-in", data={"user": user, "password": PASSWORD})
        assert response.status_code == 303, response.text
        return session


class Queue:
    def __init__(self, cluster: Cluster, qmgr: str, name: str) -> None:
        self.cluster, self.qmgr, self.name = cluster, qmgr, name

    @property
    def dlq(self) -> "Queue":
        return Queue(self.cluster, self.qmgr, f"DLQ.{self.name}")

    def page(self, tab: str = "messages") -> str:
        return f"/console/queues/{tab}?qmgr={self.qmgr}&queue={self.name}"

    def cli(self, command: str, *options: str, stdin: bytes = b"") -> str:
        return self.cluster.cli(self.qmgr, command, self.name, *options, stdin=stdin)

    def put(self, *bodies: str, **properties: str) -> None:
        options = [f"--property={name}={value}" for name, value in properties.items()]
        self.cli("put", "--lines", *options, stdin="\n".join(bodies).encode())

    def get(self, number: int = 1, *options: str) -> list[str]:
        return self.cli(
            "get", "--count", str(number), "--wait", f"{PATIENCE}s", *options
        ).splitlines()

    def fail(self, cause: str, number: int = 1) -> list[str]:
        return self.get(number, "--rollback", "--cause", cause)

    def dead_letter(self, cause: str, *bodies: str, **properties: str) -> None:
        self.put(*bodies, **properties)
        self.fail(cause, len(bodies))

    def messages(self) -> list[dict[str, Any]]:
        return [json.loads(line) for line in self.cli("browse", "-o", "ndjson").splitlines()]

    def bodies(self) -> list[Any]:
        return [message["body"] for message in self.messages()]
