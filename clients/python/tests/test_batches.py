"""Several deliveries in one transaction, and the round trips that a consumer waits for."""

import asyncio
import contextlib
import subprocess
import sys

import pytest
from harness import PATIENCE, Proxy, background, contents, fails, wait_until

from ferrymq import _session, aio


def fill(connection, queue, texts):
    with connection.transaction() as transaction:
        for text in texts:
            transaction.put(queue, text)


def texts_of(batch):
    return "".join(message.text for message in batch.messages)


@pytest.fixture
def calls(monkeypatch):
    """The calls that have an answer. For consumers, each takes 0.2 s, and nothing else any time."""
    kinds, submit = [], _session.Session.submit

    def counted(session, call, *rest):
        kinds.append(call.WhichOneof("call"))
        return submit(session, call, *rest)

    monkeypatch.setattr(_session.Session, "submit", counted)
    monkeypatch.setattr("ferrymq._unit.uptime", lambda: 0.2 * len(kinds))
    return kinds


@pytest.mark.parametrize(("method", "commits"), [("receive", 49), ("receive_batch", 4)])
def test_with_distant_replicas_a_consumer_waits_only_for_its_commits(
    local, orders, calls, method, commits
):
    fill(local, orders, "x" * 50)
    with local.consume(orders, prefetch=10) as consumer:
        receive = getattr(consumer, method)
        receive(PATIENCE).commit()
        before = len(calls)
        for _ in range(commits):
            receive(PATIENCE).commit()
        assert calls[before:] == ["settle"] * commits
    assert contents(local, orders) == []


def test_a_batch_ends_as_a_whole_with_its_puts(dev, local, orders):
    replies = dev.define()
    fill(local, orders, "abcdefghi")
    with local.consume(orders, prefetch=2) as consumer:
        ab, cd, ef, gh = (consumer.receive_batch(PATIENCE) for _ in range(4))
    for batch in (ab, cd, ef):
        batch.put(replies, texts_of(batch))
    ab.commit()
    assert [it.attempt for it in cd.back_out()] == [1, 1]
    ef.release()
    del gh
    expected = [("c", 1), ("d", 1), *((text, 0) for text in "efghi")]
    wait_until(lambda: contents(local, orders), expected)
    assert contents(local, replies) == [("ab", 0)]


def test_each_message_of_a_batch_counts_towards_max_open(dev, local, orders):
    async def main():
        async with aio.connect(**dev.options) as connection:
            consumer = await connection.consume(orders, prefetch=10, max_open=3)
            async with await consumer.receive_batch(PATIENCE) as batch:
                assert texts_of(batch) == "abc"
                with fails(9004):
                    await consumer.receive_batch(0)
            async with await consumer.receive_batch(PATIENCE) as batch:
                assert texts_of(batch) == "de"
            assert await consumer.receive_batch(0) is None

    fill(local, orders, "abcde")
    asyncio.run(main())


def test_a_prefetch_above_maxumsgs_strands_no_message(dev, local, orders):
    fill(local, orders, "abcdefgh")
    dev.mqsc("ALTER QMGR MAXUMSGS(3)")
    try:
        with local.consume(orders, prefetch=64) as consumer:
            for expected in ("abc", "def", "gh"):
                with consumer.receive_batch(PATIENCE) as batch:
                    assert texts_of(batch) == expected
    finally:
        dev.mqsc("ALTER QMGR MAXUMSGS(10000)")


WORKER = """
import contextlib, os, sys, ferrymq
with ferrymq.connect() as connection, connection.consume(sys.argv[1], prefetch=3) as consumer:
    while batch := consumer.receive_batch(0.5):
        with contextlib.suppress(ValueError), batch:
            if any(message.text == "!" for message in batch.messages):
                os._exit(9) if sys.argv[2] == "crashes" else int("!")
"""


@pytest.mark.parametrize("how", ["raises", "crashes"])
def test_only_the_poison_message_of_a_batch_is_dead_lettered(dev, local, how):
    failed = dev.define()
    queue = dev.define(f"BOTHRESH(2) BOQNAME({failed})")
    fill(local, queue, "abcd!efg")

    def depth_after_a_run():
        subprocess.run([sys.executable, "-c", WORKER, queue, how], env=dev.environment)
        with local.open(queue, inquire=True) as status:
            return status.inquire()["CurrentQDepth"]

    wait_until(depth_after_a_run, 0)
    assert [text for text, _ in contents(local, failed)] == ["!"]


def test_a_batch_whose_answer_is_lost_has_committed(dev, local, orders, monkeypatch):
    monkeypatch.setattr("ferrymq._unit.uptime", lambda: 0)
    fill(local, orders, "abcd")
    with (
        contextlib.closing(Proxy(dev.port)) as proxy,
        dev.connect(url=f"http://127.0.0.1:{proxy.port}", in_doubt_timeout=PATIENCE) as connection,
        connection.consume(orders, prefetch=2) as consumer,
        local.open(orders, inquire=True) as status,
    ):
        consumer.receive_batch(PATIENCE).commit()
        batch = consumer.receive_batch(PATIENCE)
        proxy.lose_answers()
        commit = background(batch.commit)
        wait_until(lambda: not status.inquire()["CurrentQDepth"])
        proxy.cut()
        commit.result(PATIENCE)
