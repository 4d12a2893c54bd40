"""Starts nodes and waits for states, for the client's tests and for `tests/console`.

Several test processes can use it at once. Set FERRYMQ_BIN to the binary.
"""

import contextlib
import json
import os
import re
import shlex
import signal
import socket
import subprocess
import tempfile
import time
from pathlib import Path

import ferrymq

BINARY = os.environ.get("FERRYMQ_BIN")
PATIENCE = 90
# Without it, the generated tests run a fixed sample of their cases.
EXHAUSTIVE = os.environ.get("FERRYMQ_EXHAUSTIVE") == "1"

# Election timeouts in seconds. A starved node misses a short one, so it is only for tests that
# wait for an election.
STEADY, QUICK = 10, 2

# `ferrymq init` puts the other listeners up to 8029 above the client port. At this spacing they
# meet neither each other, nor the ports of `--port 0`, nor those of outgoing connections.
# `tests/tests/operating/shell.rs` reserves them in the same way.
_CLIENT_PORTS = range(22_050, 24_000, 40)
_PEER_OFFSET = 8000
_TRUTHY = object()
_THRESHOLD = """DEFINE QLOCAL(ORDERS.BACKOUT) REPLACE
ALTER QLOCAL(ORDERS) BOTHRESH(3) BOQNAME(ORDERS.BACKOUT)"""


def wait_until(observe, expected=_TRUTHY):
    """Returns the first observation that is true, or equal to `expected` if that is given."""
    start = time.monotonic()
    while True:
        waited, value = time.monotonic() - start, observe()
        if value if expected is _TRUTHY else value == expected:
            return value
        wanted = "a true value" if expected is _TRUTHY else repr(expected)
        assert waited < PATIENCE, f"expected {wanted}, but still {value!r}"
        # An observation often starts a process, so a long wait makes few.
        time.sleep(min(0.01 + waited / 4, 0.5))


def listens(port):
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def _reserve_ports(lock):
    """Returns a client port. No other test takes it while `lock` holds the port below it."""
    for port in _CLIENT_PORTS:
        with contextlib.suppress(OSError):
            lock.bind(("127.0.0.1", port - 1))
            return port
    raise AssertionError(f"all ports of {_CLIENT_PORTS} are reserved; run fewer tests at once")


def _network_threads(node):
    """The variable that selects a node's runtime, by the names of the test file and the node.

    Consecutive nodes alternate, as in `tests/src/cluster/environment.rs`.
    """
    name = "FERRYMQ_NETWORK_THREADS"
    file = Path(os.environ.get("PYTEST_CURRENT_TEST", "").partition("::")[0]).name
    chosen = os.environ.get(name) or (file and "14"[sum((file + node).encode()) % 2])
    # A benchmark is no test, and keeps the machine's default.
    return {name: chosen} if chosen else {}


class Process:
    """A node's process. `ready` is the document that it prints once it serves."""

    def __init__(self, arguments, environment, directory):
        self._command = [BINARY, *arguments, "-o", "ndjson"]
        self._environment, self._output = environment, directory / "ready.json"
        self.log = directory / "node.log"
        self.process = self.ready = None

    def start(self):
        with self._output.open("w") as output, self.log.open("a") as log:
            self.process = subprocess.Popen(
                self._command, env=self._environment, stdout=output, stderr=log
            )

    def wait_for(self, condition):
        wait_until(lambda: condition() or self.process.poll() is not None)
        assert self.process.poll() is None, self.log.read_text()

    def wait_ready(self):
        self.wait_for(lambda: self._output.read_text().endswith("\n"))
        self.ready = json.loads(self._output.read_text())

    def stop(self, how=signal.SIGKILL):
        if self.process:
            self.process.send_signal(how)
            self.process.wait()
            self.process = None

    def restart(self, how=signal.SIGKILL):
        self.stop(how)
        self.start()
        self.wait_ready()

    def close(self):
        self.stop()
        assert not self.log.exists() or "panicked" not in self.log.read_text()

    def freeze(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)

    @contextlib.contextmanager
    def frozen(self):
        self.freeze()
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)


def environment(home):
    """Without the developer's own contexts and connection settings."""
    assert BINARY, "set FERRYMQ_BIN to the ferrymq executable, or run `cargo xtask test`"
    others = ("FERRYMQ_", "MQ", "XDG_", "GRPC_")
    return {k: v for k, v in os.environ.items() if not k.startswith(others)} | {"HOME": str(home)}


class Dev(Process):
    """A running `ferrymq dev`: one queue manager without TLS."""

    def __init__(self, home):
        self.environment = environment(home)
        variables = self.environment | _network_threads("node1")
        super().__init__(["dev", "--port=0", "--amqp=127.0.0.1:0"], variables, home)
        self.restart()


class Node(Process):
    def __init__(self, cluster, layout):
        self.cluster, self.name, self.address = cluster, layout["qmgr"], layout["address"]
        self.port, self.config = int(self.address.rpartition(":")[2]), Path(layout["config"])
        arguments = ["serve", "--stop-with-parent", "--config", self.config]
        variables = environment(cluster.directory) | _network_threads(self.config.parent.name)
        super().__init__(arguments, variables, self.config.parent)

    def configure(self, section, *lines):
        """Adds lines to a section of the configuration, which need not exist."""
        text, heading = self.config.read_text(), f"\n[{section}]\n"
        text += "" if heading in text else heading
        self.config.write_text(text.replace(heading, heading + "\n".join(lines) + "\n"))


class Cluster(contextlib.ExitStack):
    """The nodes that `ferrymq init` configures, not yet started. Closing removes them.

    So that no test waits for a redelivery, a threshold on ORDERS replaces the policy of `init`.
    """

    node_type = Node

    def __init__(self, size, *options, election_timeout=STEADY):
        super().__init__()
        # pytest's own directories can be too long for a Unix socket.
        self.directory = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="ferrymq-")))
        port = _reserve_ports(self.enter_context(socket.socket()))
        self.spare_port = port - 2
        init = [BINARY, "init", self.directory, f"--nodes={size}", f"--port={port}", "-ojson"]
        layout = subprocess.check_output([*init, *options], env=environment(self.directory))
        self.nodes = [self.node_type(self, node) for node in json.loads(layout)["nodes"]]
        self.tls = self.certificate("app")
        for node in self.nodes:
            self.callback(node.close)
            node.configure("storage", 'segment = "32MiB"', 'journal = "1GiB"')
            timeout = f'election_timeout = "{election_timeout}s"'
            node.configure("cluster", timeout, 'heartbeat = "300ms"')
            node.configure("replication", timeout)
            script = node.config.with_name("objects.mqsc")
            script.write_text(re.sub("DEFINE REDELIVERY.*", _THRESHOLD, script.read_text()))

    def start(self):
        """Starts the nodes that are not running, and waits until they serve."""
        stopped = [node for node in self.nodes if node.process is None]
        for node in stopped[1:]:
            node.start()
        # The first node asks for votes at once. If nobody listens, it waits an election timeout.
        for node in stopped[1:]:
            node.wait_for(lambda node=node: listens(node.port + _PEER_OFFSET))
        for node in stopped[:1]:
            node.start()
        for node in stopped:
            node.wait_ready()

    def certificate(self, name):
        """The TLS options of `app` or `admin`."""
        certs = self.directory / "certs"
        return {"ca": certs / "ca.crt", "cert": certs / f"{name}.crt", "key": certs / f"{name}.key"}

    def environment(self, name):
        """The variables of `app` or `admin`."""
        words = shlex.split((self.directory / f"{name}.env").read_text(), comments=True)
        return environment(self.directory) | dict(w.split("=", 1) for w in words if "=" in w)

    def connect(self, name="QM1", **options):
        """Connect as the application, with timeouts that suit an overloaded machine."""
        defaults = {f"{kind}_timeout": PATIENCE for kind in ("connect", "heartbeat", "in_doubt")}
        if "url" in options:
            defaults["channel"] = "APP.SVRCONN"
        else:
            defaults["ccdt"] = self.directory / "ccdt.json"
        return ferrymq.connect(name, **(defaults | self.tls | options))
