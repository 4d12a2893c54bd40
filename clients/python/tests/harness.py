"""Real nodes from `ferrymq init`, and a proxy that loses traffic on demand."""

import contextlib
import itertools
import json
import os
import re
import shlex
import signal
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import Future
from pathlib import Path

import pytest

import ferrymq

ROOT = Path(__file__).parents[3]
BINARY = os.environ.get("FERRYMQ_BIN")
PATIENCE = 60


def wait_until(condition):
    deadline = time.monotonic() + PATIENCE
    while not (value := condition()):
        assert time.monotonic() < deadline, "the condition did not become true"
        time.sleep(0.01)
    return value


def background(function, *arguments, **keywords):
    future = Future()

    def run():
        try:
            future.set_result(function(*arguments, **keywords))
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


@contextlib.contextmanager
def fails(reason, match=None):
    with pytest.raises(ferrymq.MQError, match=match) as caught:
        yield caught
    assert caught.value.reason == reason, caught.value


def entry(*ports, name="ANY", channel="APP.SVRCONN", host="127.0.0.1", **security):
    """A CCDT entry of weight 0, so that entries are tried in the order given."""
    addresses = [{"host": host, "port": port} for port in ports]
    return {
        "name": channel,
        "type": "clientConnection",
        "clientConnection": {"queueManager": name, "connection": addresses},
        "transmissionSecurity": {"cipherSpecification": "ANY_TLS12_OR_HIGHER", **security},
    }


class Node:
    def __init__(self, cluster, qmgr, address, config):
        self.cluster, self.name, self.address, self.config = cluster, qmgr, address, Path(config)
        self.port = int(address.rpartition(":")[2])
        self.bindings = self.config.with_name("s")
        self.process = None

    def configure(self, section, line):
        heading = f"[{section}]\n"
        self.config.write_text(self.config.read_text().replace(heading, f"{heading}{line}\n"))

    def start(self):
        if self.process is None:
            with self.config.with_name("log").open("a") as log:
                command = [BINARY, "serve", "--config", self.config]
                self.process = subprocess.Popen(command, stdout=log, stderr=log)

    def is_ready(self):
        assert self.process.poll() is None, self.config.with_name("log").read_text()
        display = "DISPLAY CHANNEL(APP.ANY.SVRCONN) CHLTYPE(CLNTCONN)"
        return self.run("mqsc", "-e", display).returncode == 0

    def stop(self, how=signal.SIGKILL):
        if self.process:
            self.process.send_signal(how)
            self.process.wait()
            self.process = None

    def restart(self, how=signal.SIGKILL):
        self.stop(how)
        self.start()
        wait_until(self.is_ready)

    @contextlib.contextmanager
    def frozen(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitpid(self.process.pid, os.WUNTRACED)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    def run(self, *arguments, stdin=""):
        environment = self.cluster.environment("admin")
        environment |= {"FERRYMQ_URL": f"https://{self.address}", "FERRYMQ_QMGR": self.name}
        return subprocess.run(
            [BINARY, *arguments], env=environment, input=stdin, capture_output=True, text=True
        )

    def mqsc(self, *commands):
        def attempt():
            result = self.run("mqsc", stdin="\n".join(commands))
            electing = result.returncode and "9001" in result.stdout + result.stderr
            return None if electing else result

        result = wait_until(attempt)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout

    def status(self, queue, attribute):
        return re.findall(rf"{attribute}\((.*?)\)", self.mqsc(f"DISPLAY QSTATUS({queue}) ALL"))[0]

    def texts(self, queue):
        """The committed, unlocked messages on a queue."""
        with self.cluster.connect(self.name) as connection:
            return [message.text for message in connection.browse(queue)]


class Cluster:
    def __init__(self, directory, nodes, *, uniform=False):
        assert BINARY, "set FERRYMQ_BIN to the ferrymq executable, or run `cargo xtask test`"
        self.directory = directory
        command = [BINARY, "init", directory, "--nodes", str(nodes), "--port", "0", "-o", "json"]
        command += ["--uniform"] if uniform else []
        layout = json.loads(subprocess.check_output(command))
        self.nodes = [Node(self, n["qmgr"], n["address"], n["config"]) for n in layout["nodes"]]
        certs = directory / "certs"
        self.tls = {"ca": certs / "ca.crt", "cert": certs / "app.crt", "key": certs / "app.key"}

    def start(self):
        stopped = [node for node in self.nodes if node.process is None]
        for node in stopped:
            node.start()
        for node in stopped:
            wait_until(node.is_ready)

    def close(self):
        for node in self.nodes:
            node.stop()

    def environment(self, name):
        words = shlex.split((self.directory / f"{name}.env").read_text(), comments=True)
        variables = dict(word.split("=", 1) for word in words if "=" in word)
        inherited = {name: os.environ.get(name, "") for name in ("PATH", "PYTHONPATH")}
        return {"HOME": str(self.directory), **inherited, **variables}

    def connect(self, name="QM1", **options):
        """Connect as the application, with timeouts that suit an overloaded machine."""
        defaults = {f"{kind}_timeout": PATIENCE for kind in ("connect", "heartbeat", "in_doubt")}
        if "url" in options:
            defaults["channel"] = "APP.SVRCONN"
        else:
            defaults["ccdt"] = self.directory / "ccdt.json"
        return ferrymq.connect(name, **(defaults | self.tls | options))


class Proxy:
    """Forwards TCP to a port. Losses apply to the connections that are open at that moment."""

    def __init__(self, port, host="127.0.0.1", delay=0):
        self._delay = delay
        self._listener = socket.create_server((host, 0))
        self.port = self._listener.getsockname()[1]
        self.lost_bytes = 0
        self._clients, self._servers, self._muted = [], [], set()
        background(self._accept, port)

    def lose_requests(self):
        self._muted.update(self._clients)

    def lose_answers(self):
        self._muted.update(self._servers)

    def cut(self, *, tell_server=True):
        for end in self._clients + (self._servers if tell_server else []):
            with contextlib.suppress(OSError):
                end.shutdown(socket.SHUT_RDWR)

    def close(self):
        self._listener.shutdown(socket.SHUT_RDWR)
        self.cut()
        for end in [self._listener, *self._clients, *self._servers]:
            end.close()

    def _accept(self, port):
        while True:
            client, _ = self._listener.accept()
            time.sleep(self._delay)
            try:
                server = socket.create_connection(("127.0.0.1", port))
            except OSError:
                client.close()
                continue
            self._clients.append(client)
            self._servers.append(server)
            background(self._forward, client, server)
            background(self._forward, server, client)

    def _forward(self, source, sink):
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                if source in self._muted:
                    self.lost_bytes += len(data)
                else:
                    sink.sendall(data)
        if source not in self._muted:
            sink.shutdown(socket.SHUT_RDWR)


class DevNode:
    """`ferrymq dev`: one queue manager without TLS."""

    def __init__(self, directory):
        self.environment = {"PATH": os.environ["PATH"], "HOME": str(directory)}
        self.environment["PYTHONPATH"] = os.environ.get("PYTHONPATH", "")
        command = [BINARY, "dev", "--dir", directory / "data", "--port", "0"]
        log = directory / "log"
        with log.open("w") as output:
            self.process = subprocess.Popen(
                command, env=self.environment, stdout=output, stderr=output
            )
        self.port = int(wait_until(lambda: re.search(r"listens on \S+:(\d+)", log.read_text()))[1])
        self.url = self.environment["FERRYMQ_URL"] = f"http://127.0.0.1:{self.port}"
        self.options = {"url": self.url, "connect_timeout": PATIENCE, "heartbeat_timeout": PATIENCE}
        self._names = (f"TEST.Q{number}" for number in itertools.count())

    def close(self):
        self.process.kill()
        self.process.wait()

    frozen = Node.frozen

    def mqsc(self, command):
        arguments = [BINARY, "mqsc", "-e", command]
        return subprocess.check_output(arguments, env=self.environment, text=True)

    def define(self, attributes=""):
        name = next(self._names)
        self.mqsc(f"DEFINE QLOCAL({name}) DEFPSIST(YES) {attributes}")
        return name

    def get_only(self, queue):
        """An alias of the queue that refuses puts."""
        self.mqsc(f"DEFINE QALIAS({queue}.GET) TARGET({queue}) PUT(DISABLED)")
        return f"{queue}.GET"

    def connect(self, **options):
        return ferrymq.connect(**(self.options | options))

    def python(self, script, *arguments):
        """Run a program that connects to this node, and return its output."""
        command = [sys.executable, "-c", script, *arguments]
        return subprocess.check_output(command, env=self.environment, text=True, timeout=150)


def contents(connection, queue):
    """The text and backout count of each message that a get could take."""
    return [(message.text, message.backout_count) for message in connection.browse(queue)]
