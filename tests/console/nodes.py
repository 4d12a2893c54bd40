"""Real nodes with TLS, set up and inspected through the command line."""

import json
import subprocess
import sys
from itertools import count
from pathlib import Path
from typing import Any

import ferrymq
import requests

sys.path.append(str(Path(__file__).parents[2] / "clients/python/tests"))
import launcher
from launcher import BINARY, EXHAUSTIVE, PATIENCE, QUICK, Dev, environment, listens, wait_until

__all__ = [
    "BINARY",
    "EXHAUSTIVE",
    "PATIENCE",
    "QUICK",
    "Dev",
    "environment",
    "listens",
    "wait_until",
]

PASSWORD = "correct horse: battery ü"
ROLES = ["administrator", "read-only", "dlq-operator", "auditor"]


class Http(requests.Session):
    """A session that takes paths and does not follow redirects."""

    def __init__(self, origin: str, ca: str) -> None:
        super().__init__()
        self.origin, self.verify, self.trust_env = origin, ca, False

    def request(self, method: str, url: str, **options: Any) -> requests.Response:
        options |= {"timeout": PATIENCE, "allow_redirects": False}
        return super().request(method, self.origin + url, **options)


class Cluster(launcher.Cluster):
    """Nodes are named by their queue managers."""

    def __init__(self, size: int, *options: str, **settings: int) -> None:
        super().__init__(size, *options, **settings)
        directory = self.directory
        self.ca = str(self.tls["ca"])
        self._numbers = count(1)
        self._users_to_add = {role: [role] for role in ROLES} | {"no-role": []}
        self._env = environment(directory) | {
            "FERRYMQ_CA": self.ca,
            "FERRYMQ_CERT": str(directory / "certs/admin.crt"),
            "FERRYMQ_KEY": str(directory / "certs/admin.key"),
            "FERRYMQ_CHANNEL": "ADMIN.SVRCONN",
        }
        self._password_file = directory / "password"
        self._password_file.touch(0o600)
        self._password_file.write_text(PASSWORD)

    def node(self, qmgr: str) -> launcher.Node:
        return next(node for node in self.nodes if node.name == qmgr)

    @property
    def origins(self) -> dict[str, str]:
        return {n.name: n.ready["console_url"].removesuffix("/console/") for n in self.nodes}

    def attempt(self, *arguments: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        """Runs a command that may fail."""
        return subprocess.run(
            [BINARY, *arguments], env=self._env, input=stdin, capture_output=True, timeout=600
        )

    def run(self, *arguments: str, stdin: bytes = b"") -> str:
        done = self.attempt(*arguments, stdin=stdin)
        no_message = 4
        assert done.returncode in (0, no_message), (arguments, done.stdout[-2000:], done.stderr)
        return done.stdout.decode(errors="replace")

    def url(self, qmgr: str) -> str:
        return f"https://{self.node(qmgr).address}"

    def _connection(self, qmgr: str, asks_for: str = "") -> list[str]:
        return ["--url", self.url(qmgr), "-m", asks_for or qmgr]

    def cli(self, qmgr: str, *arguments: str, stdin: bytes = b"") -> str:
        return self.run(*self._connection(qmgr), *arguments, stdin=stdin)

    def spawn(self, qmgr: str, *arguments: str, asks_for: str = "") -> subprocess.Popen[bytes]:
        command = [BINARY, *self._connection(qmgr, asks_for), *arguments]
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

    def user(self, name: str) -> str:
        """Adds `no-role`, or the user who is named after a role, on first use. Returns the name."""
        if name in self._users_to_add:
            self.add_user(name, *self._users_to_add.pop(name))
        return name

    def queue(self, qmgr: str, attributes: str = "") -> Queue:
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
            session.auth = (self.user(user).encode(), PASSWORD.encode())
            session.headers["ibm-mq-rest-csrf-token"] = ""
        return session

    def console(self, user: str) -> Http:
        """A session that is signed in to the first node's console."""
        session = self.http()
        response = session.post("/console/sign-in", {"user": self.user(user), "password": PASSWORD})
        assert response.status_code == 303, response.text
        return session


class Queue:
    def __init__(self, cluster: Cluster, qmgr: str, name: str) -> None:
        self.cluster, self.qmgr, self.name = cluster, qmgr, name

    @property
    def dlq(self) -> Queue:
        return Queue(self.cluster, self.qmgr, f"DLQ.{self.name}")

    def page(self, tab: str = "messages") -> str:
        return f"/console/queues/{tab}?qmgr={self.qmgr}&queue={self.name}"

    def cli(self, command: str, *options: str, stdin: bytes = b"") -> str:
        return self.cluster.cli(self.qmgr, command, self.name, *options, stdin=stdin)

    def connect(self) -> ferrymq.Connection:
        """An administrator's connection to its queue manager."""
        url, tls = self.cluster.url(self.qmgr), self.cluster.certificate("admin")
        return self.cluster.connect(self.qmgr, url=url, channel="ADMIN.SVRCONN", **tls)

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
