"""Connections spread over a uniform cluster, and their calls notice nothing of it."""

import asyncio
import contextlib
import itertools
import re
import threading

import pytest
from harness import PATIENCE, Cluster, background, entry, wait_until

import ferrymq
from ferrymq import aio


@pytest.fixture(scope="module")
def members():
    with Cluster(2, "--uniform") as cluster:
        cluster.start()
        yield cluster


class Site:
    """QM2 starts suspended, and the clients' table lists only QM1."""

    def __init__(self, cluster, table):
        self.qm1, self.qm2 = cluster.nodes
        self._cluster, self._table = cluster, table
        self.only(self.qm1)

    def only(self, node):
        node.mqsc("RESUME QMGR CLUSTER(UNIFORM)")
        other = self.qm1 if node is self.qm2 else self.qm2
        other.mqsc("SUSPEND QMGR CLUSTER(UNIFORM)")

    def options(self, application, group="UNIFORM", **security):
        timeouts = {f"{kind}_timeout": PATIENCE for kind in ("connect", "heartbeat")}
        ccdt = self._table(entry(self.qm1.port, name=group, **security))
        own = ccdt.rename(ccdt.with_name(application))
        return {"application": application, "ccdt": own, **timeouts, **self._cluster.tls}

    def connect(self, application, name="*UNIFORM", **security):
        return ferrymq.connect(name, **self.options(application, name.lstrip("*"), **security))

    def reason(self, application):
        report = self.qm1.mqsc(f"DISPLAY APSTATUS('{application}') TYPE(LOCAL)")
        return re.findall(r"IMMREASN\((\w+)\)", report)[0]


@pytest.fixture
def site(members, table):
    return Site(members, table)


def wait_for_places(connections, *names):
    wait_until(lambda: sorted(c.queue_manager for c in connections) == list(names))


def test_busy_workers_spread_and_drain_without_an_error_duplicate_or_backout(site):
    received, sent, stop = [], [], threading.Event()

    def consume(connection, prefetch):
        for delivery in connection.consume("ORDERS", prefetch=prefetch):
            with delivery:
                message = delivery.message
            received.append(message)

    def get_in_transactions(connection):
        with connection.open("ORDERS", get=True) as orders:
            while True:
                with connection.transaction() as transaction:
                    message = transaction.get(orders, timeout=None)
                received.append(message)

    def get(connection):
        while True:
            received.append(connection.get("ORDERS", timeout=None))

    def produce(connection):
        for text in map(str, itertools.count()):
            with connection.transaction() as transaction:
                transaction.put("ORDERS", text)
                # A transaction is open nearly all the time.
                is_last = stop.wait(0.02)
            sent.append(text)
            if is_last:
                return

    with contextlib.ExitStack() as stack:
        workers = [stack.enter_context(site.connect("worker")) for _ in range(4)]
        producer = stack.enter_context(site.connect("producer"))
        running = [
            background(consume, workers[0], 1),
            background(consume, workers[1], 20),
            background(get_in_transactions, workers[2]),
            background(get, workers[3]),
        ]
        producing = background(produce, producer)
        site.only(site.qm2)
        wait_for_places([*workers, producer], *["QM2"] * 5)
        site.qm1.mqsc("RESUME QMGR CLUSTER(UNIFORM)")
        wait_for_places(workers, "QM1", "QM1", "QM2", "QM2")
        stop.set()
        producing.result(PATIENCE)
        wait_until(lambda: len(received) >= len(sent) or any(w.done() for w in running))
        assert [worker.exception() for worker in running if worker.done()] == []
    assert sorted(message.text for message in received) == sorted(sent)
    assert {message.backout_count for message in received} == {0}


def test_an_asyncio_connection_moves_while_it_waits_for_messages(site):
    site.qm1.mqsc("DEFINE QLOCAL(A)", "DEFINE QLOCAL(B)")

    async def main():
        options = site.options("waiting")
        async with aio.connect("*UNIFORM", **options) as connection, connection.consume("A") as a:
            transaction = await connection.transaction()
            waiting = asyncio.gather(a.receive(), transaction.get("B", timeout=None))
            await asyncio.to_thread(site.only, site.qm2)
            await asyncio.to_thread(wait_for_places, [connection], "QM2")
            await connection.put("A", "a")
            await connection.put("B", "b")
            delivery, message = await waiting
            assert (delivery.message.text, message.text) == ("a", "b")
            await delivery.commit()
            await transaction.commit()
            assert await connection.get("B") is None

    asyncio.run(main())


def test_a_connection_stays_with_its_reason_until_nothing_ties_it(site):
    site.qm1.mqsc("DEFINE QLOCAL(WORK)", "DEFINE QLOCAL(REPLIES)", "DEFINE QLOCAL(LATER)")
    reasons = {
        "temporary": "DYNAMICQ",
        "subscriber": "SUBSCRIBED",
        "browser": "BROWSING",
        "exclusive": "EXCLUSIVE",
        "writer": "INTRANS",
        "asker": "REPLY",
    }
    with contextlib.ExitStack() as stack:
        tied = {name: stack.enter_context(site.connect(name)) for name in reasons}
        named = stack.enter_context(site.connect("named", "QM1"))
        east = stack.enter_context(site.connect("east", "*EAST"))
        strict = stack.enter_context(site.connect("strict", certificatePeerName="CN=QM1"))
        with contextlib.ExitStack() as ties:
            ties.enter_context(tied["temporary"].requester())
            ties.enter_context(tied["subscriber"].subscribe("news"))
            ties.enter_context(tied["exclusive"].open("ORDERS", exclusive=True))
            ties.enter_context(tied["writer"].transaction()).put("WORK", "open")
            request = ferrymq.Message("?", reply_to_queue="REPLIES", expiry=10 * PATIENCE)
            request_id = tied["asker"].put("WORK", request)
            next(ties.enter_context(contextlib.closing(tied["browser"].browse("WORK"))))
            site.only(site.qm2)
            fixed = {"named": "NOTRECONN", "east": "NOTARGET", "strict": "NOTARGET"}
            for name, reason in (reasons | fixed).items():
                wait_until(lambda: site.reason(name) == reason)  # noqa: B023
            assert {connection.queue_manager for connection in tied.values()} == {"QM1"}
        named.put("REPLIES", ferrymq.Message("!", correlation_id=request_id), queue_manager="QM1")
        # The drain takes a later message, but not the reply.
        named.put("LATER", "x")
        wait_until(lambda: "CURDEPTH(1)" in site.qm2.mqsc("DISPLAY QLOCAL(LATER) CURDEPTH"))
        assert tied["asker"].get("REPLIES", timeout=PATIENCE).text == "!"
        wait_for_places(tied.values(), *["QM2"] * len(tied))
        assert {connection.queue_manager for connection in (named, east, strict)} == {"QM1"}


def test_a_member_that_the_table_lacks_is_found_again_and_can_be_left(site):
    with site.connect("wanderer") as connection:
        site.only(site.qm2)
        wait_for_places([connection], "QM2")
        site.qm1.mqsc("STOP CHANNEL(APP.SVRCONN)")
        site.qm2.restart()
        assert connection.get("ORDERS") is None
        assert connection.queue_manager == "QM2"
        site.qm1.mqsc("START CHANNEL(APP.SVRCONN)")
        site.qm2.stop()
        assert connection.get("ORDERS") is None
        assert connection.queue_manager == "QM1"
    site.qm2.restart()
