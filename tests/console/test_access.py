"""Every route to and from a queue, under generated definitions, grants and revocations.

`access_model.py` predicts each result, and so must `auth explain`.
"""

import contextlib
import json
import os
import re
from collections import defaultdict
from collections.abc import Callable, Iterator
from itertools import count
from pathlib import Path
from random import Random
from typing import Any

import ferrymq
import grpc
import pytest
from google.protobuf.empty_pb2 import Empty
from google.protobuf.unknown_fields import UnknownFieldSet

from access_model import (
    ALIASES,
    BACKOUT,
    DEADQ,
    GROUPS,
    LOCAL,
    REMOTE,
    SOURCES,
    Model,
)
from conftest import unavailable
from nodes import EXHAUSTIVE, PATIENCE, Cluster, wait_until

NODES = 2
INIT_OPTIONS = ["--closed"]
SEEDS = os.environ.get("FERRYMQ_ACCESS_SEEDS", "1,2,3,4,5,6" if EXHAUSTIVE else "1").split(",")
STEPS = 50
NOT_AUTHORIZED = 2035
# MQRO_COD_WITH_FULL_DATA
DELIVERY_REPORT = 0x3800
NUMBERS = count()


def is_allowed(call: Callable[[], object]) -> bool:
    try:
        call()
    except ferrymq.MQError as error:
        if error.reason != NOT_AUTHORIZED:
            raise
        return False
    return True


def field(number: int, text: str) -> bytes:
    """A short field of a protobuf message."""
    return bytes([number << 3 | 2, len(text)]) + text.encode()


class User:
    """A certificate and an account with the same name and groups, and their connections."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack, name: str) -> None:
        from proton import SSLDomain
        from proton.utils import BlockingConnection

        self.cluster, self.name, files = cluster, name, cluster.directory / name
        units = "".join(f"OU={it}," for it in GROUPS[name])
        certs = f"--dir={cluster.directory / 'certs'}"
        cluster.run("cert", "client", f"CN={name},{units}O=FerryMQ", certs, f"--out={files}")
        cluster.add_user(name)
        for group in GROUPS[name]:
            cluster.cli("QM1", "auth", "user", "groups", name, "--add", group)
        self.tls = {"cert": f"{files}.crt", "key": f"{files}.key"}
        self.here, self.there = (
            stack.enter_context(cluster.connect(qmgr, **self.tls)) for qmgr in ["QM1", "QM2"]
        )
        self.rest, self.console = cluster.http(name), cluster.console(name)
        self.rest.params = {"qmgr": "QM1"}
        tls = SSLDomain(SSLDomain.MODE_CLIENT)
        tls.set_trusted_ca_db(cluster.ca)
        # Proton compares DNS names only, and the nodes have IP addresses.
        tls.set_peer_authentication(SSLDomain.VERIFY_PEER)
        tls.set_credentials(self.tls["cert"], self.tls["key"], None)

        def amqp(qmgr: str) -> BlockingConnection:
            [address] = re.findall(r'(?m)^amqp = "(.*?)"', cluster.node(qmgr).config.read_text())
            options = {"timeout": PATIENCE, "ssl_domain": tls, "virtual_host": "QM1"}
            connection = BlockingConnection(f"amqps://{address}", **options)
            return stack.enter_context(contextlib.closing(connection))

        # The node of QM2 relays these three to QM1.
        self.amqp, self.relayed_amqp = amqp("QM1"), amqp("QM2")
        self.relayed = stack.enter_context(cluster.connect(url=cluster.url("QM2"), **self.tls))
        pems = [Path(it).read_bytes() for it in [cluster.ca, self.tls["key"], self.tls["cert"]]]
        address = cluster.url("QM2").removeprefix("https://")
        channel = grpc.secure_channel(address, grpc.ssl_channel_credentials(*pems))
        self.channel = stack.enter_context(channel)

    def queues(self, method: str, request: bytes) -> bytes | None:
        """The response of the `Queues` service, or None if it refuses the user."""
        call = self.channel.unary_unary(f"/ferrymq.queues.v1.Queues/{method}")
        metadata = [("ferrymq-queue-manager", "QM1"), ("ferrymq-channel", "APP.SVRCONN")]
        try:
            return call(request, metadata=metadata, timeout=PATIENCE)
        except grpc.RpcError as error:
            if ("ferrymq-reason", str(NOT_AUTHORIZED)) not in error.trailing_metadata():
                raise
            return None

    def send(self, queue: str) -> bool:
        message = field(5, field(1, "secret").decode())
        request = field(1, str(next(NUMBERS))) + field(2, queue) + message
        return self.queues("Send", request) is not None

    def receive(self, queue: str) -> bool:
        if (response := self.queues("Receive", field(1, queue))) is None:
            return False
        fields = {it.field_number: it.data for it in UnknownFieldSet(Empty.FromString(response))}
        return self.queues("Ack", field(1, fields[2].decode())) is not None

    def explain(self, qmgr: str, name: str, need: str) -> bool:
        client = ["--via=APP.SVRCONN", f"--client-cert={self.tls['cert']}", f"--need={need}"]
        shown = self.cluster.cli(qmgr, "auth", "explain", "-", name, *client, "-ojson")
        return json.loads(shown)["allowed"]

    def command(self, *arguments: str) -> bool:
        connection = ["--url", self.cluster.url("QM1"), "-mQM1", "--channel=APP.SVRCONN"]
        files = [f"--{kind}={path}" for kind, path in self.tls.items()]
        done = self.cluster.attempt(*connection, *files, *arguments)
        refused = 5
        assert done.returncode in (0, refused), done.stderr
        return done.returncode == 0

    def request(self, method: str, path: str, **options: object) -> bool:
        response = self.rest.request(method, f"/api/v1/queues/{path}", **options)
        assert response.status_code in (200, 201, 202, 403, 404), response.text
        return response.ok

    def link(self, use: Callable[[str], object]) -> bool:
        """Calls `use` with a new link name."""
        from proton.utils import LinkDetached

        try:
            use(f"link {next(NUMBERS)}")
        except LinkDetached as error:
            if error.condition != "amqp:unauthorized-access":
                raise
            return False
        return True

    def amqp_put(self, amqp: Any, queue: str) -> bool:
        from proton import Message

        def send(name: str) -> None:
            with contextlib.closing(amqp.create_sender(queue, name=name)) as sender:
                sender.send(Message(body="secret", durable=True))

        return self.link(send)

    def amqp_get(self, amqp: Any, queue: str) -> bool:
        def receive(name: str) -> None:
            with contextlib.closing(amqp.create_receiver(queue, name=name)) as receiver:
                receiver.receive()
                receiver.accept()

        return self.link(receive)


class Site:
    """Compares each route with the model. Between two of them, all queues are empty."""

    def __init__(self, cluster: Cluster, stack: contextlib.ExitStack) -> None:
        self.cluster, self.model, self.seen = cluster, Model(), defaultdict(set)
        cluster.mqsc(
            "QM1",
            *(f"DEFINE QLOCAL({it}) DEFPSIST(YES)" for it in [*SOURCES, *BACKOUT, "OPEN"]),
            "DEFINE QLOCAL(DLQ.PAY.A) USAGE(DLQ)",
            "DEFINE REDELIVERY('PAY.A') MAXFAIL(5) DLQMODE(INDIVIDUAL)",
            "SET AUTHREC PROFILE(OPEN) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(PUT,DSP)",
        )
        tls = cluster.certificate("admin")
        admin = cluster.connect("QM1", url=cluster.url("QM1"), channel="ADMIN.SVRCONN", **tls)
        self.admin = stack.enter_context(admin)
        self.users = [User(cluster, stack, name) for name in GROUPS]

    def run(self, changes: list[tuple[str, str]]) -> None:
        for qmgr in ["QM1", "QM2"]:
            if commands := [command for at, command in changes if at == qmgr]:
                print(qmgr, *commands, sep="\n  ")
                self.cluster.mqsc(qmgr, *commands)
        # A node answers a change once it has every earlier one.
        for qmgr in ["QM1", "QM2"]:
            self.cluster.mqsc(qmgr, f"ALTER QMGR DESCR('{next(NUMBERS)}')")

    def reset(self, random: Random) -> None:
        changes = [
            (qmgr, f"DELETE AUTHREC PROFILE('{profile}') OBJTYPE(QUEUE) {entity}")
            for qmgr, at in [("QM1", self.model.here), ("QM2", self.model.there)]
            for entity, profile in at.records
        ]
        self.model = model = Model()
        changes += [model.point(random, name) for name in [*SOURCES, *ALIASES, *REMOTE]]
        everything = {"PUT", "GET", "BROWSE", "DSP", "CLR"}
        for qmgr, at in [("QM1", model.here), ("QM2", model.there)]:
            at.records["GROUP('Applications')", "**"] = everything
            record = "SET AUTHREC PROFILE('**') OBJTYPE(QUEUE) GROUP('Applications')"
            changes.append((qmgr, f"{record} AUTHADD({','.join(sorted(everything))})"))
        self.run(changes + [model.set_record(random, name) for name in [*LOCAL, *ALIASES, *REMOTE]])

    def expect(self, route: str, found: bool, predicted: bool) -> None:
        assert found == predicted, route
        self.seen[route].add(found)

    def take(self, queue: str) -> bool:
        return self.admin.get(queue) is not None

    def has_arrived(self, name: str) -> bool:
        """Waits for a message on its queue, and takes it; or for a dead letter, and leaves it."""
        arrived = []

        def has_ended() -> bool:
            arrived.append(self.take(self.model.final(name)))
            return arrived[-1] or bool(list(self.admin.browse(DEADQ)))

        wait_until(has_ended, True)
        return arrived[-1]

    def try_puts(self, user: User, name: str, handle: ferrymq.Queue | None) -> None:
        routes = {
            "gRPC put": lambda: is_allowed(lambda: user.here.put(name, "secret")),
            "relayed gRPC put": lambda: is_allowed(lambda: user.relayed.put(name, "secret")),
            "relayed Send": lambda: user.send(name),
            "AMQP put": lambda: user.amqp_put(user.amqp, name),
            "relayed AMQP put": lambda: user.amqp_put(user.relayed_amqp, name),
            "REST put": lambda: user.request("POST", f"{name}/messages", json={"body": "secret"}),
        }
        if handle:
            routes["put by an earlier handle"] = lambda: is_allowed(
                lambda: user.here.put(handle, "secret")
            )
        may_put = self.model.may(user.name, name, "PUT")
        self.expect("explain put", user.explain("QM1", name, "put"), may_put)
        for route, put in routes.items():
            self.expect(route, put(), may_put)
            assert self.take(self.model.final(name)) == may_put, route

    def try_reads(self, user: User, name: str, handle: ferrymq.Queue | None) -> None:
        def shows(page: str, text: str) -> bool:
            response = user.console.get(f"/console/queues/{page}?qmgr=QM1&queue={name}")
            return response.ok and text in response.text

        def lists() -> bool:
            items = user.rest.get("/api/v1/queues").json()["items"]
            return name in [it["name"] for it in items]

        dry = {"json": {"dry_run": True}}
        routes = [
            ("gRPC get", ["GET"], lambda: is_allowed(lambda: user.here.get(name))),
            ("gRPC browse", ["BROWSE"], lambda: is_allowed(lambda: list(user.here.browse(name)))),
            ("relayed gRPC get", ["GET"], lambda: is_allowed(lambda: user.relayed.get(name))),
            ("relayed Receive", ["GET"], lambda: user.receive(name)),
            ("AMQP get", ["GET"], lambda: user.amqp_get(user.amqp, name)),
            ("relayed AMQP get", ["GET"], lambda: user.amqp_get(user.relayed_amqp, name)),
            ("REST get", ["GET"], lambda: user.request("POST", f"{name}/messages:get")),
            ("explain get", ["GET"], lambda: user.explain("QM1", name, "get")),
        ]
        if handle:
            get = lambda: is_allowed(lambda: user.here.get(handle))  # noqa: E731
            routes.append(("get by an earlier handle", ["GET"], get))
        if name in LOCAL:
            routes += [
                ("REST show", ["DSP"], lambda: user.request("GET", name)),
                ("REST list", ["DSP"], lists),
                ("REST browse", ["BROWSE"], lambda: user.request("GET", f"{name}/messages")),
                ("REST purge", ["CLR"], lambda: user.request("POST", f"{name}:purge", **dry)),
                ("console status", ["DSP"], lambda: shows("status", name)),
                ("console messages", ["BROWSE"], lambda: shows("messages", "secret")),
                ("move", ["GET"], lambda: user.command("dlq", "move", name, "OPEN", "--all")),
            ]
        final = self.model.final(name)
        for route, needed, read in routes:
            self.admin.put(final, "secret")
            predicted = self.model.may(user.name, name, *needed)
            self.expect(route, read(), predicted)
            is_left = self.take(final)
            assert is_left or predicted, route
            assert self.take("OPEN") == (route == "move" and predicted), route

    def try_channel(self, user: User, name: str) -> bool:
        """Puts at QM2. Returns whether that leaves a dead letter."""
        if name in REMOTE:
            is_put = is_allowed(lambda: user.there.put(name, "secret"))
            self.expect("put to a remote queue", is_put, self.model.may(user.name, name, "PUT"))
            address, name = name, self.model.there.targets[name]
        else:
            is_put = is_allowed(lambda: user.there.put(name, "secret", queue_manager="QM1"))
            address = f"{name}@QM1"
        predicted = is_put and self.model.may_arrive(user.name, name)
        self.expect("explain channel", user.explain("QM2", address, "put"), predicted)
        if is_put:
            self.expect("channel", self.has_arrived(name), predicted)
        return is_put and not predicted

    def step(self, random: Random) -> None:
        """Leaves work under way, makes a change, and then tries every route."""
        user, name = random.choice(self.users), random.choice([*LOCAL, *ALIASES, *REMOTE])
        print("user", user.name, "queue", name)
        named = self.model.there.targets.get(name, name)
        is_dead = name != DEADQ and self.try_channel(user, name)
        asking = ferrymq.Message("secret", report=DELIVERY_REPORT, reply_to_queue=named)
        has_asked = name != DEADQ and is_allowed(lambda: user.here.put("OPEN", asking))
        handles = [
            user.here.open(named, **{use: True})
            if self.model.may(user.name, named, use.upper())
            else None
            for use in ["put", "get"]
        ]
        final = self.model.final(named)

        self.run([self.model.change(random, name) for _ in range(2)])

        may_arrive = self.model.may_arrive(user.name, named)
        if is_dead:
            self.cluster.attempt("--url", self.cluster.url("QM1"), "dlq", "retry", DEADQ, "--all")
            self.expect("retry", self.has_arrived(named), may_arrive)
            self.take(DEADQ)
        if has_asked:
            assert self.take("OPEN")
            self.expect("report", self.has_arrived(named), may_arrive)
            self.take(DEADQ)
        self.try_puts(user, named, handles[0])
        # A handle reads only the queue on which it was opened.
        self.try_reads(user, named, handles[1] if final == self.model.final(named) else None)
        for handle in filter(None, handles):
            handle.close()


@pytest.fixture
def site(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Site]:
    monkeypatch.syspath_prepend(os.path.join(os.environ.get("FERRYMQ_AMQP_CLIENTS", ""), "proton"))
    try:
        import proton  # noqa: F401
    except ImportError:
        unavailable("generated access", "Qpid Proton is not installed")
    with contextlib.ExitStack() as stack:
        yield Site(cluster, stack)


@pytest.mark.tools
def test_the_model_predicts_every_route(site: Site) -> None:
    for seed in SEEDS:
        print(f"FERRYMQ_ACCESS_SEEDS={seed}")
        random = Random(int(seed))
        site.reset(random)
        for _ in range(STEPS):
            site.step(random)
    one_sided = {route: results for route, results in site.seen.items() if len(results) < 2}
    assert not one_sided
