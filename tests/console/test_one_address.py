"""Five clients behind HAProxy lose and repeat nothing while each node is restarted and killed.

With `-s`, the test prints the longest waits. To measure them, set FERRYMQ_DEFAULT_TIMEOUTS=1.
"""

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import ExitStack, suppress
from itertools import count
from pathlib import Path
from threading import Event, Thread

import pytest

from conftest import unavailable
from nodes import PATIENCE, QUICK, Cluster, wait_until

pytestmark = pytest.mark.tools

ROOT = Path(__file__).parents[2]
INSTALLED = Path(os.environ.get("FERRYMQ_AMQP_CLIENTS", ""))
EXAMPLES = INSTALLED / "grpc/package/clients"
GENERATED = ["GO", "NODE", "JAVA"]
CLIENTS = [*GENERATED, "JMS", "PYTHON"]
# Each client has a queue of its name, to which the next client sends.
WORKER_FOR = dict(zip(CLIENTS, CLIENTS[-1:] + CLIENTS[:-1], strict=True))
JAVA = ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
# Netty would cause warnings.
JAVA += ["--enable-native-access=ALL-UNNAMED", "--sun-misc-unsafe-memory-access=allow"]
# Seconds between the orders of a sender.
PAUSE = 0.05
# A sender stays at most so many orders ahead of its worker, or a slow machine would never catch up.
BACKLOG_MAX = 10


class Program:
    """A client in the mode `send` or `work`. It prints a word and an order on each line."""

    def __init__(self, name: str, mode: str, process: subprocess.Popen[str]) -> None:
        self.name, self.title, self.process = name, f"{name} {mode}", process
        self.thread = Thread(target=self.feed if mode == "send" else self.read, daemon=True)
        self.lines: list[tuple[str, str]] = []
        # From when until when each line was awaited.
        self.waits: list[tuple[float, float]] = []
        self.worker: Program | None = None
        self.stopping = Event()

    def read_line(self) -> bool:
        start = time.monotonic()
        word, _, order = self.process.stdout.readline().strip().partition(" ")
        if word:
            self.waits.append((start, time.monotonic()))
            self.lines.append((word, order))
        return bool(word)

    def read(self) -> None:
        while self.read_line():
            pass

    def feed(self) -> None:
        """Orders one after another, until `stopping` is set."""
        with suppress(BrokenPipeError), self.process.stdin as orders:
            for number in count():
                print(f"{self.name}-{number}", file=orders, flush=True)
                if not self.read_line():
                    return
                while not self.stopping.wait(PAUSE):
                    if number - len(self.worker.lines) < BACKLOG_MAX:
                        break
                else:
                    return

    def orders(self, word: str) -> list[str]:
        return [order for said, order in self.lines if said == word]

    def longest_wait(self, start: float, end: float) -> float:
        return max(until - since for since, until in self.waits if until > start and since < end)


class Site:
    """The cluster, its proxy, and the clients that know only the proxy's address."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.programs = cluster, []
        self.nodes = {node.config.parent.name: node for node in cluster.nodes}
        self.addresses = self.start_proxy()
        self.commands = self.prepare_clients()

    def spawn(self, stack: ExitStack, command: list, **options) -> subprocess.Popen[str]:
        process = subprocess.Popen(command, text=True, **options)
        stack.callback(process.wait)
        stack.callback(process.kill)
        return process

    def start_proxy(self) -> dict[str, str]:
        """Runs the recommended configuration with this cluster's addresses."""
        text = (ROOT / "deploy/haproxy/haproxy.cfg").read_text()
        listeners = {"mq": 1414, "amqp": 5671}
        for number, node in enumerate(self.cluster.nodes, 1):
            listen = dict(re.findall(r'(\w+) = "127.0.0.1:(\d+)"', node.config.read_text()))
            host = f"mq{number}.example.com"
            text = text.replace(
                f"{host}:1414 check port 9157", f"{host}:1414 check port {listen['metrics']}"
            )
            for name, port in listeners.items():
                text = text.replace(f"{host}:{port}", f"127.0.0.1:{listen[name]} source 127.0.0.2")
        with ExitStack() as stack:
            sockets = {
                name: stack.enter_context(socket.create_server(("127.0.0.1", 0)))
                for name in listeners
            }
            for name, port in listeners.items():
                text = text.replace(f"bind :{port}", f"bind fd@{sockets[name].fileno()}")
            assert not re.search(r"example\.com|bind :|port 9157", text)
            config = self.cluster.directory / "haproxy.cfg"
            config.write_text(text)
            descriptors = [it.fileno() for it in sockets.values()]
            self.spawn(self.cluster, ["haproxy", "-n", "200", "-f", config], pass_fds=descriptors)
            return {name: f"127.0.0.1:{it.getsockname()[1]}" for name, it in sockets.items()}

    def prepare_clients(self) -> dict[str, tuple[Path, list]]:
        """The folder and command of each client."""
        folder, jars = self.cluster.directory, f"{INSTALLED}/jms/*"
        script = """
            openssl pkcs12 -export -in certs/app.crt -inkey certs/app.key \\
                -out keyStore -passout pass:changeit
            keytool -importcert -noprompt -file certs/ca.crt \\
                -keystore trustStore -storepass changeit
            javac -J-XX:TieredStopAtLevel=1 -proc:none -cp "$0" -d . "$1"
        """
        source = ROOT / "tests/amqp-clients/jms/src/OrdersBehindProxy.java"
        subprocess.run(["sh", "-ec", script, jars, source], cwd=folder, check=True)
        jms = [*JAVA, "-cp", f".:{jars}", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error"]
        for store in ("keyStore", "trustStore"):
            jms += [f"-Djavax.net.ssl.{store}={store}", f"-Djavax.net.ssl.{store}Password=changeit"]
        classes = "target/classes:target/dependency/*"
        return {
            "GO": (EXAMPLES / "grpc-go", ["./orders"]),
            "NODE": (EXAMPLES / "grpc-node", ["node", "orders.mjs"]),
            "JAVA": (EXAMPLES / "grpc-java", [*JAVA, "-cp", classes, "Orders"]),
            "JMS": (folder, [*jms, source.stem]),
            "PYTHON": (folder, [sys.executable, Path(__file__).with_name("orders.py")]),
        }

    def start(self, stack: ExitStack, name: str, mode: str, queue: str) -> Program:
        folder, command = self.commands[name]
        address = self.addresses["amqp" if name == "JMS" else "mq"]
        if name == "NODE":
            # grpc-js makes the host the TLS server name, which must not be an IP address.
            address = address.replace("127.0.0.1", "localhost")
        environment = self.cluster.environment("app")
        del environment["MQCCDTURL"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
        command = [*command, mode, address, queue]
        process = self.spawn(stack, command, cwd=folder, env=environment, **pipes)
        program = Program(name, mode, process)
        self.programs.append(program)
        stack.callback(self.programs.remove, program)
        return program

    def wait(self, observe: Callable[[], object], expected: object) -> None:
        """As `wait_until`, but it fails at once if a client has failed."""

        def observe_clients_too() -> object:
            assert [it.title for it in self.programs if it.process.poll()] == []
            return observe()

        wait_until(observe_clients_too, expected)

    def wait_for_progress(self, programs: list[Program]) -> None:
        # The first line may be the answer to an earlier call.
        goals = {program: len(program.lines) + 3 for program in programs}
        self.wait(lambda: [it.title for it in goals if len(it.lines) < goals[it]], [])

    def admin(self, *arguments: str) -> str:
        addresses = ",".join(node.address for node in self.nodes.values() if node.process)
        return self.cluster.run("--url", f"https://{addresses}", "-m", "PAY", *arguments)

    def active(self) -> str:
        """The active replica's node, once every replica could take over."""
        status = self.admin("replica", "status", "--wait", f"--timeout={PATIENCE}s", "-o", "json")
        return json.loads(status)["qmgrs"][0]["active"]

    def messages(self, queue: str) -> list[dict]:
        return [json.loads(it) for it in self.admin("browse", queue, "-o", "ndjson").splitlines()]

    def depths(self) -> dict[str, int]:
        """Of the clients' queues that are not empty."""
        shown = self.admin("mqsc", "-e", "DISPLAY QLOCAL(*) CURDEPTH")
        found = dict(re.findall(r"QUEUE\((\S+)\).*?CURDEPTH\((\d+)\)", shown, re.DOTALL))
        return {name: int(found[name]) for name in CLIENTS if found[name] != "0"}


@pytest.fixture(scope="module")
def site() -> Iterator[Site]:
    if not (shutil.which("haproxy") and EXAMPLES.is_dir() and (INSTALLED / "jms").is_dir()):
        unavailable("one address", "`cargo xtask test --all` installs HAProxy and the clients")
    with Cluster(3, "--replicas=3", "--qmgrs=PAY", election_timeout=QUICK) as cluster:
        for number, node in enumerate(cluster.nodes):
            # The Python client goes straight to the active node if it can. Nothing listens here.
            node.configure("advertise", f'address = "127.0.0.1:{cluster.spare_port - number}"')
            if os.environ.get("FERRYMQ_DEFAULT_TIMEOUTS") == "1":
                timeouts = r"(?m)^(election_timeout|heartbeat) = .*\n"
                node.config.write_text(re.sub(timeouts, "", node.config.read_text()))
        cluster.start()
        site = Site(cluster)
        site.active()
        queues = [*CLIENTS, "SHIPMENTS"]
        definitions = [f"DEFINE QLOCAL({name}) DEFPSIST(YES) MAXDEPTH(1000000)" for name in queues]
        # HAProxy connects from 127.0.0.2, so this refuses a client that goes around it.
        direct = "SET CHLAUTH('APP.*') TYPE(ADDRESSMAP) ADDRESS('127.0.0.1') USERSRC(NOACCESS)"
        site.admin("mqsc", *(f"--execute={command}" for command in [*definitions, direct]))
        yield site


@pytest.mark.parametrize("name", GENERATED)
def test_an_example_replies_to_an_order_and_fails_at_a_teapot(site: Site, name: str) -> None:
    with ExitStack() as stack:
        stack.callback(site.admin, "mqsc", "-e", "CLEAR QLOCAL(ORDERS.BACKOUT)")
        sender = site.start(stack, name, "send", "ORDERS")
        printed, _ = sender.process.communicate("teapot\nkettle\n", timeout=PATIENCE)
        assert (printed, sender.process.returncode) == ("sent teapot\nsent kettle\n", 0)
        _, kettle = site.messages("ORDERS")
        worker = site.start(stack, name, "work", "ORDERS")
        worker.thread.start()
        site.wait(lambda: worker.orders("shipped"), ["kettle"])
        reply = json.loads(site.admin("get", "SHIPMENTS", "-o", "ndjson"))
        assert (reply["body"], reply["correl_id"]) == ("shipped kettle", kettle["message_id"])
        site.wait(lambda: [it["body"] for it in site.messages("ORDERS.BACKOUT")], ["teapot"])
        assert "no teapots" in site.admin("dlq", "groups")


def test_each_order_is_shipped_once_while_each_node_is_restarted_and_killed(site: Site) -> None:
    with ExitStack() as stack:
        senders = [site.start(stack, name, "send", WORKER_FOR[name]) for name in CLIENTS]
        workers = {name: site.start(stack, name, "work", name) for name in CLIENTS}
        programs = [*senders, *workers.values()]
        for sender in senders:
            sender.worker = workers[WORKER_FOR[sender.name]]
            stack.callback(sender.stopping.set)
        for program in programs:
            program.thread.start()
        site.wait_for_progress(programs)
        for how in (signal.SIGTERM, signal.SIGKILL):
            left = sorted(site.nodes)
            while left:
                active = site.active()
                # A standby goes first, then the active replica's node.
                name = min(left, key=lambda it: (it == active) == (len(left) == 3))
                left.remove(name)
                start = time.monotonic()
                site.nodes[name].stop(how)
                site.wait_for_progress(programs)
                end = time.monotonic()
                waits = ", ".join(
                    f"{it.title} {it.longest_wait(start, end):.2f}"
                    for it in programs
                    if it.name in GENERATED
                )
                role = "active" if name == active else "standby"
                print(f"{how.name} to {name} ({role}), longest waits in seconds: {waits}")
                site.nodes[name].restart()
        site.active()

        for sender in senders:
            sender.stopping.set()
        site.wait(lambda: [it.name for it in senders if it.process.poll() is None], [])
        for sender in senders:
            sender.thread.join()

        def unreported(sender: Program) -> set[str]:
            reported = {order for _, order in sender.worker.lines}
            return set(sender.orders("sent")) - reported

        site.wait(lambda: set().union(*map(unreported, senders)), set())
        site.wait(site.depths, {})
        sent = Counter(order for sender in senders for order in sender.orders("sent"))
        site.wait(lambda: len(site.messages("SHIPMENTS")) >= len(sent), True)

    for worker in workers.values():
        worker.thread.join()
    replies = Counter(it["body"].removeprefix("shipped ") for it in site.messages("SHIPMENTS"))
    assert (replies - sent, sent - replies) == ({}, {})
    shipped = Counter(order for worker in workers.values() for order in worker.orders("shipped"))
    # Only stock Qpid JMS cannot tell whether a commit succeeded. The replies show that one did.
    unsure = set(workers["JMS"].orders("unsure"))
    assert (shipped - sent, set(sent - shipped) - unsure) == ({}, set())
    print(f"{len(sent)} orders; {len(unsure)} JMS commits failed or lost their answer")
