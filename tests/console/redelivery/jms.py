"""Qpid JMS, through RemoteControl.java."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from os import environ
from pathlib import Path
from urllib.parse import parse_qsl, urlencode

from conftest import unavailable
from nodes import PATIENCE, Cluster, wait_until

SOURCE = Path(__file__).parents[2] / "amqp-clients/jms/src/RemoteControl.java"
CLIENT_ID = "billing"
TRANSACTED, AUTO_ACKNOWLEDGE, CLIENT_ACKNOWLEDGE = range(3)
NON_PERSISTENT, PERSISTENT = 1, 2

# The headers and properties of a message, and its `type` and `body`.
Fields = dict[str, str]


class JmsError(Exception):
    pass


class Jms:
    def __init__(self, cluster: Cluster) -> None:
        jars = Path(environ.get("FERRYMQ_AMQP_CLIENTS", "")) / "jms"
        if not (jars.is_dir() and shutil.which("java")):
            unavailable("dead letters in JMS", "`cargo xtask test --all` installs Qpid JMS")
        certs, password = cluster.directory / "certs", "test-only"
        for command in (
            f"openssl pkcs12 -export -in app.crt -inkey app.key -out key -passout pass:{password}",
            f"keytool -importcert -noprompt -file ca.crt -keystore trust -storepass {password}",
        ):
            subprocess.run(command.split(), cwd=certs, check=True)
        java = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{jars}/*"]
        java.append("-Dorg.slf4j.simpleLogger.defaultLogLevel=error")
        for store in ("key", "trust"):
            option = f"-Djavax.net.ssl.{store}Store"
            java += [f"{option}={certs / store}", f"{option}Password={password}"]
        self._process = subprocess.Popen(
            [*java, SOURCE], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        self._url = ""

    def close(self) -> None:
        self._process.kill()
        self._process.communicate()

    def call(self, call: str, **arguments: object) -> list[Fields]:
        print(urlencode({"call": call, **arguments}), file=self._process.stdin, flush=True)
        answers = []
        while (line := self._process.stdout.readline()) != "\n":
            assert line, "the JVM has ended"
            answers.append(dict(parse_qsl(line.strip(), keep_blank_values=True)))
        if answers and "error" in answers[-1]:
            raise JmsError(f"{call}: {answers[-1]['error']}")
        return answers

    def connect(self, url: str) -> None:
        """Replaces the connection."""
        if self._url:
            self.call("disconnect")
        self._url = url
        wait_until(self._claim_client_id)

    def lose_connection(self) -> None:
        self.call("cut")
        wait_until(self._claim_client_id)

    def _claim_client_id(self) -> bool:
        """It stays in use until the queue manager has seen the end of the last connection."""
        try:
            self.call("connect", url=self._url, client=CLIENT_ID)
        except JmsError as error:
            if "InvalidClientIDException" not in str(error):
                raise
            return False
        return True

    def send(self, label: str, **options: object) -> Fields:
        defaults = {"body": label, "mode": PERSISTENT, "ttl": 0}
        return self.call("send", label=label, **defaults | options)[0]

    def consume(self, **options: object) -> None:
        """Opens a session with one consumer. `limit` is the client's `maxRedeliveries`."""
        defaults = {"kind": "plain", "mode": TRANSACTED, "prefetch": 1000, "limit": -1}
        self.call("consume", **defaults | options)

    @contextmanager
    def consumer(self, **options: object) -> Iterator[None]:
        try:
            self.consume(**options)
            yield
        finally:
            self.call("close")

    def receive(self, call: str = "receive") -> Fields:
        messages = self.call(call, wait=PATIENCE * 1000)
        if not messages:
            raise JmsError("no message arrived")
        return messages[0]
