"""Prefetched messages that are handed out without a round trip, and committed in one call."""

import asyncio
import contextlib
import math
import subprocess
import sys

import pytest
from harness import PATIENCE, Proxy, background, contents, fails, wait_until

from ferrymq import aio


@pytest.fixture(autouse=True)
def always_direct(monkeypatch):
    """Otherwise it depends on the machine's speed."""
    monkeypatch.setattr("ferrymq._unit._CONFIRMED_SECONDS", math.inf)
    monkeypatch.setattr("ferrymq._unit._JOIN_SECONDS", 3600)


def started(connection, queue, texts, prefetch=5):
    """A consumer whose first delivery, which waits for the node, is over."""
    for text in ["first", *texts]:
        connection.put(queue, text)
    consumer = connection.consume(queue, prefetch=prefetch)
    next(consumer).commit()
    return consumer


@pytest.mark.parametrize("prefetch", [1, 5])
def test_each_delivery_ends_by_itself_also_after_its_consumer_has_closed(
    dev, local, orders, prefetch
):
    replies = dev.define()
    with started(local, orders, "abcdefg", prefetch) as consumer:
        a, b, c, d, e, f = (next(consumer) for _ in range(6))
        a.commit()
        b.put(replies, "b")
        c.put(replies, "c")
        b.commit()
    c.back_out()
    d.commit()
    e.release()
    assert f.back_out()[0].attempt == 1
    assert contents(local, orders) == [("c", 1), ("e", 0), ("f", 1), ("g", 0)]
    assert contents(local, replies) == [("b", 0)]


@pytest.mark.parametrize("lose", ["answers", "requests"])
def test_a_lost_commit_is_settled_by_id(dev, local, orders, lose):
    with (
        contextlib.closing(Proxy(dev.port)) as proxy,
        dev.connect(url=f"http://127.0.0.1:{proxy.port}", in_doubt_timeout=PATIENCE) as connection,
        local.open(orders, inquire=True) as status,
    ):
        delivery = next(consumer := started(connection, orders, "a"))
        connection.channel_table()
        getattr(proxy, f"lose_{lose}")()
        commit = background(delivery.commit)
        if lose == "answers":
            wait_until(lambda: not status.inquire()["CurrentQDepth"])
        else:
            wait_until(lambda: proxy.lost_bytes > 30)
        proxy.cut()
        if lose == "answers":
            commit.result(PATIENCE)
        else:
            assert commit.exception(PATIENCE).reason == 2003
            assert consumer.receive(PATIENCE).message.text == "a"


@pytest.mark.parametrize("puts", [False, True])
def test_a_delivery_that_the_node_took_back_commits_nothing(own_node, puts):
    own_node.configure("sessions", 'unit_of_work_idle = "5s"')
    own_node.restart()
    with own_node.cluster.connect() as connection:
        delivery = next(consumer := started(connection, "ORDERS", "a"))
        wait_until(lambda: own_node.texts("ORDERS"))
        with fails(2003), delivery:
            if puts:
                delivery.put("ORDERS", "reply")
        assert own_node.texts("ORDERS") == ["a"]
        assert consumer.receive(PATIENCE).message.text == "a"


CRASH = """
import asyncio, math, os, sys, ferrymq.aio, ferrymq._unit
ferrymq._unit._CONFIRMED_SECONDS = math.inf

async def main():
    async for delivery in (await ferrymq.aio.connect()).consume(sys.argv[1], prefetch=5):
        if delivery.message.text == "poison":
            os._exit(9)
        await delivery.commit()

asyncio.run(main())
"""


def test_a_crash_counts_against_the_message_that_was_handed_out(dev, local, orders):
    for text in ["first", "poison", "next", "last"]:
        local.put(orders, text)
    command = [sys.executable, "-c", CRASH, orders]
    assert subprocess.run(command, env=dev.environment).returncode == 9
    wait_until(lambda: len(contents(local, orders)) == 3)
    poison, _, last = contents(local, orders)
    assert (poison, last) == (("poison", 1), ("last", 0))


def test_a_message_lost_on_its_way_to_a_waiting_consumer_is_not_dead_lettered(dev, local):
    queue = dev.define(f"BOTHRESH(1) BOQNAME({dev.define()})")
    with (
        contextlib.closing(Proxy(dev.port)) as proxy,
        dev.connect(url=f"http://127.0.0.1:{proxy.port}") as connection,
    ):
        consumer = started(connection, queue, "", prefetch=1)
        proxy.lose_answers()
        waiting = background(next, consumer)
        local.put(queue, "x" * 5000)
        wait_until(lambda: proxy.lost_bytes > 5000)
        proxy.cut()
        assert waiting.result(PATIENCE).message.backout_count == 0


def test_more_consumers_than_a_node_allows_can_wait(dev, local, orders):
    async def main():
        async with aio.connect(**dev.options) as connection:
            queue = await connection.open(orders, get=True)
            consumers = [await connection.consume(queue) for _ in range(270)]
            for consumer in consumers:
                local.put(orders, "x")
                await (await consumer.receive(PATIENCE)).commit()

    asyncio.run(main())
