"""Commands for nodes, and a proxy that loses traffic on demand."""

import contextlib
import itertools
import re
import socket
import subprocess
import sys
import threading
import time
from concurrent.futures import Future
from pathlib import Path

import launcher
import pytest
from launcher import BINARY, PATIENCE, wait_until

import ferrymq

ROOT = Path(__file__).parents[3]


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


class Node(launcher.Node):
    @property
    def bindings(self):
        return self.config.with_name("s")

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


class Cluster(launcher.Cluster):
    node_type = Node


class Proxy:
    """Forwards TCP to a port. Losses apply to the connections that are open at that moment."""

    def __init__(self, port, host="127.0.0.1", delay=0, is_slow=False):
        self._delay, self._is_slow = delay, is_slow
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
            while data := source.recv(1600 if self._is_slow else 65536):
                if self._is_slow:
                    time.sleep(len(data) / 16_000)
                if source in self._muted:
                    self.lost_bytes += len(data)
                else:
                    sink.sendall(data)
        if source not in self._muted:
            sink.shutdown(socket.SHUT_RDWR)


class DevNode(launcher.Dev):
    def __init__(self, directory):
        super().__init__(directory)
        self.url = self.environment["FERRYMQ_URL"] = self.ready["url"]
        self.port = int(self.url.rpartition(":")[2])
        self.options = {"url": self.url, "connect_timeout": PATIENCE, "heartbeat_timeout": PATIENCE}
        self._names = (f"TEST.Q{number}" for number in itertools.count())
        # The tests expect a failed message back at once.
        self.mqsc("DELETE REDELIVERY('>')")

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
        return subprocess.check_output(command, env=self.environment, text=True)


def contents(connection, queue):
    """The text and backout count of each message that a get could take."""
    return [(message.text, message.backout_count) for message in connection.browse(queue)]
