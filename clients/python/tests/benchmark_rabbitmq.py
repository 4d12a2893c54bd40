"""Compares the client with pika and aio-pika on a quorum queue. Needs FERRYMQ_BIN and `.[bench]`.

It starts `ferrymq dev` in TMPDIR, which should be on the same disk as RabbitMQ's data.
"""

import argparse
import asyncio
import contextlib
import multiprocessing
import os
import statistics
import tempfile
import time
import uuid
import warnings
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path
from typing import NamedTuple

import aio_pika
import pika
from harness import PATIENCE, DevNode

import ferrymq
import ferrymq.aio

BODY = os.urandom(1024)
PREFETCH = 64
QUORUM = {"x-queue-type": "quorum"}

# Its successor in pika 1.5 adds a thread; this is the class that most programs use.
warnings.filterwarnings("ignore", "BlockingConnection is deprecated")


class Run(NamedTuple):
    url: str
    queue: str
    messages: int
    tasks: int


class Clock:
    """Times a block, which begins once all programs of the run have connected."""

    def __init__(self, barrier):
        self._barrier = barrier

    def __enter__(self):
        self._barrier.wait(PATIENCE)
        self.start, self.cpu = time.monotonic(), -time.process_time()

    def __exit__(self, *_):
        self.end, self.cpu = time.monotonic(), self.cpu + time.process_time()


async def in_tasks(run, call):
    async def repeat():
        for _ in range(run.messages // run.tasks):
            await call()

    await asyncio.gather(*(repeat() for _ in range(run.tasks)))


def ferrymq_put(run, clock):
    with ferrymq.connect(url=run.url) as connection, clock:
        for _ in range(run.messages):
            connection.put(run.queue, ferrymq.Message(BODY, persistent=True))


def pika_put(run, clock):
    with pika.BlockingConnection(pika.URLParameters(run.url)) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        with clock:
            for _ in range(run.messages):
                properties = pika.BasicProperties(delivery_mode=pika.DeliveryMode.Persistent)
                channel.basic_publish("", run.queue, BODY, properties, mandatory=True)


def handle_batch(batch):
    for message in batch.messages:
        assert len(message.data) == len(BODY)
    return len(batch.messages)


def ferrymq_consume(run, clock):
    with ferrymq.connect(url=run.url) as connection:
        deliveries = connection.consume(run.queue, prefetch=PREFETCH)
        left = run.messages
        with clock:
            while left:
                with deliveries.receive_batch() as batch:
                    left -= handle_batch(batch)


def pika_consume(run, clock):
    with pika.BlockingConnection(pika.URLParameters(run.url)) as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=PREFETCH)
        deliveries = channel.consume(run.queue)
        with clock:
            for _, (method, _, body) in zip(range(run.messages), deliveries, strict=False):
                assert len(body) == len(BODY)
                channel.basic_ack(method.delivery_tag)


async def aio_put(run, clock):
    async with ferrymq.aio.connect(url=run.url) as connection:

        def put():
            return connection.put(run.queue, ferrymq.Message(BODY, persistent=True))

        with clock:
            await in_tasks(run, put)


async def aio_pika_put(run, clock):
    async with await aio_pika.connect(run.url) as connection:
        exchange = (await connection.channel(publisher_confirms=True)).default_exchange

        def put():
            message = aio_pika.Message(BODY, delivery_mode=aio_pika.DeliveryMode.PERSISTENT)
            return exchange.publish(message, run.queue, mandatory=True)

        with clock:
            await in_tasks(run, put)


async def handle_all(run, deliveries, handle):
    """One message at a time, or each in a task of its own."""
    handlers = []
    for _ in range(run.messages):
        handler = handle(await anext(deliveries))
        if run.tasks == 1:
            await handler
        else:
            handlers.append(asyncio.create_task(handler))
    await asyncio.gather(*handlers)


async def aio_consume(run, clock):
    async def handle(delivery):
        async with delivery:
            assert len(delivery.message.data) == len(BODY)

    async with (
        ferrymq.aio.connect(url=run.url) as connection,
        connection.consume(run.queue, prefetch=PREFETCH, max_open=PREFETCH) as deliveries,
    ):
        with clock:
            if run.tasks > 1:
                await handle_all(run, deliveries, handle)
                return
            left = run.messages
            while left:
                async with await deliveries.receive_batch() as batch:
                    left -= handle_batch(batch)


async def aio_pika_consume(run, clock):
    async def handle(message):
        async with message.process():
            assert len(message.body) == len(BODY)

    async with await aio_pika.connect(run.url) as connection:
        channel = await connection.channel()
        await channel.set_qos(prefetch_count=PREFETCH)
        async with (await channel.get_queue(run.queue)).iterator() as deliveries:
            with clock:
                await handle_all(run, deliveries, handle)


SYNC = [(ferrymq_put, ferrymq_consume), (pika_put, pika_consume)]
ASYNC = [(aio_put, aio_consume), (aio_pika_put, aio_pika_consume)]
CLIENTS = [("sync", SYNC, 1, 1024), ("asyncio", ASYNC, 1, 1024), ("64 tasks", ASYNC, 64, 4096)]
WORKLOADS = ["put", "put with consume", "consume a backlog"]


def timed(program, run, barrier):
    clock = Clock(barrier)
    if work := program(run, clock):
        asyncio.run(work)
    return clock


@contextlib.contextmanager
def ferrymq_queue(node):
    name = node.define("MAXDEPTH(1000000)")
    yield node.url, name
    node.mqsc(f"DELETE QLOCAL({name}) PURGE")


@contextlib.contextmanager
def quorum_queue(url):
    name = f"ferrymq-benchmark-{uuid.uuid4()}"
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        channel = connection.channel()
        channel.queue_declare(name, durable=True, arguments=QUORUM)
        try:
            yield url, name
        finally:
            channel.queue_delete(name)


def measure(pool, manager, workload, put, consume, run):
    """Return messages per second, and the clients' CPU microseconds per message."""

    def together(*programs):
        barrier = manager.Barrier(len(programs))
        futures = [pool.submit(timed, program, run, barrier) for program in programs]
        return [future.result() for future in futures]

    clocks = together(put, consume) if workload == "put with consume" else together(put)
    if workload == "consume a backlog":
        clocks = together(consume)
    seconds = max(clock.end for clock in clocks) - min(clock.start for clock in clocks)
    return run.messages / seconds, sum(clock.cpu for clock in clocks) / run.messages * 1e6


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("amqp_url", help="such as amqp://guest:guest@127.0.0.1:5672")
    parser.add_argument("--runs", type=int, default=5, help="after one run to warm up")
    parser.add_argument("--only", default="", help="the rows whose label has this text")
    options = parser.parse_args()
    spawn = multiprocessing.get_context("spawn")
    with (
        tempfile.TemporaryDirectory() as path,
        contextlib.closing(DevNode(Path(path))) as node,
        ProcessPoolExecutor(2, spawn) as pool,
        spawn.Manager() as manager,
    ):
        queues = [lambda: ferrymq_queue(node), lambda: quorum_queue(options.amqp_url)]
        print(f"{'':30}  FerryMQ/s RabbitMQ/s  ratio (lowest, highest)  CPU µs: FerryMQ RabbitMQ")
        for workload in WORKLOADS:
            for client, programs, tasks, messages in CLIENTS:
                if options.only not in (label := f"{workload}, {client}"):
                    continue
                results = [], []
                for _ in range(options.runs + 1):
                    for queue, pair, result in zip(queues, programs, results, strict=True):
                        with queue() as address:
                            run = Run(*address, messages, tasks)
                            result.append(measure(pool, manager, workload, *pair, run))
                show(label, results[0][1:], results[1][1:])


def show(label, ours, theirs):
    ratios = [our[0] / their[0] for our, their in zip(ours, theirs, strict=True)]
    (our_rate, our_cpu), (their_rate, their_cpu) = (
        map(statistics.median, zip(*results, strict=True)) for results in (ours, theirs)
    )
    print(
        f"{label:30} {our_rate:10.0f} {their_rate:10.0f} {our_rate / their_rate:6.2f}"
        f" ({min(ratios):6.2f}, {max(ratios):7.2f}) {our_cpu:16.0f} {their_cpu:8.0f}",
        flush=True,
    )


if __name__ == "__main__":
    main()
