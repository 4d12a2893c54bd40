"""The Python applications of the chaos suite (tests/src/chaos/python.rs).

Usage: chaos_client.py threads|asyncio FLOW PUT_QUEUE GET_QUEUE SEED. Prints one JSON event per
line. A line on stdin stops the producer, and the end of stdin stops the consumers.
"""

import asyncio
import inspect
import itertools
import json
import os
import random
import sys
import threading
import time
import traceback

import ferrymq
import ferrymq.aio

RESOLVE_SECONDS = 120
WAIT_SECONDS = 0.5
OUTPUT = threading.Lock()


class Threads:
    """Each worker has a thread, and blocks its own event loop in every call."""

    connect = staticmethod(ferrymq.connect)

    async def run(self, workers):
        await asyncio.gather(*(asyncio.to_thread(asyncio.run, worker) for worker in workers))

    async def resolve(self, doubt):
        return await asyncio.to_thread(doubt.resolve, RESOLVE_SECONDS)

    async def receive(self, consumer, dice):
        return consumer.receive(WAIT_SECONDS)


class Asyncio:
    """All workers share one event loop, and most receives are cancelled."""

    connect = staticmethod(ferrymq.aio.connect)
    cancelled = 0

    async def run(self, workers):
        await asyncio.gather(*workers)
        print(f"asyncio client: {self.cancelled} receives were cancelled", file=sys.stderr)
        assert self.cancelled

    async def resolve(self, doubt):
        return await ferrymq.aio.resolve(doubt, RESOLVE_SECONDS)

    async def receive(self, consumer, dice):
        receive = asyncio.create_task(consumer.receive(WAIT_SECONDS))
        # From 1 ms, within a round trip, to longer than the wait.
        await asyncio.wait([receive], timeout=10 ** dice.uniform(-3, 0.5))
        receive.cancel()
        try:
            return await receive
        except asyncio.CancelledError:
            self.cancelled += 1
            return None


async def done(result):
    """The result of a call of either interface."""
    return await result if inspect.isawaitable(result) else result


def report(event, **fields):
    with OUTPUT:
        print(json.dumps({"event": event, **fields}), flush=True)


async def attempt(work):
    """Return whether the work took effect, or the InDoubtError."""
    try:
        return await work
    except ferrymq.InDoubtError as doubt:
        return doubt
    except ferrymq.MQError as error:
        if error.reason not in (ferrymq.Reason.BACKED_OUT, ferrymq.Reason.STORAGE_MEDIUM_FULL):
            report("error", text=str(error))
        return False


async def record(interface, event, bodies, outcome):
    if isinstance(outcome, ferrymq.InDoubtError):
        try:
            outcome = await interface.resolve(outcome)
        except ferrymq.InDoubtError:
            outcome = None
    for body in bodies:
        report(event, data=body, done=outcome)


async def finish(transaction, commit):
    await done(transaction.commit() if commit else transaction.back_out("chaos"))
    return commit


async def put(connection, queue, bodies, commit):
    if len(bodies) == 1:
        await done(connection.put(queue, bodies[0]))
        return True
    transaction = await done(connection.transaction())
    for body in bodies:
        await done(transaction.put(queue, body))
    return await finish(transaction, commit)


async def produce(interface, flow, queue_name, dice, stop):
    numbers, records = itertools.count(1), []
    connection = await done(interface.connect("*ANY"))
    queue = await done(connection.open(queue_name, put=True))
    while not stop.is_set():
        bodies = [f"{flow} {next(numbers)} 0\n" for _ in range(dice.choice([1, 1, 2, 3]))]
        start = time.monotonic()
        outcome = await attempt(put(connection, queue, bodies, dice.random() > 0.15))
        # The producer carries on at another node while a put is in doubt.
        records.append(asyncio.create_task(record(interface, "put", bodies, outcome)))
        # On a slow machine the consumers would otherwise fall ever further behind.
        await asyncio.sleep(min(4 * (time.monotonic() - start), 2) + dice.uniform(0, 0.15))
    await asyncio.gather(*records)
    await done(connection.close())
    report("producer stopped")


async def consume(interface, connection, queue, prefetch, dice, stop):
    consumer = await done(connection.consume(queue, prefetch=prefetch))
    while not stop.is_set():
        if delivery := await attempt(interface.receive(consumer, dice)):
            outcome = await attempt(finish(delivery, dice.random() > 0.15))
            await record(interface, "got", [delivery.message.text], outcome)
    await done(connection.close())


def watch_stdin(stop_producer, stop_consumers):
    sys.stdin.readline()
    stop_producer.set()
    sys.stdin.read()
    stop_consumers.set()


async def main(name, flow, put_queue, get_queue, seed):
    interface = {"threads": Threads, "asyncio": Asyncio}[name]()
    stops = stop_producer, stop_consumers = threading.Event(), threading.Event()
    threading.Thread(target=watch_stdin, args=stops).start()
    try:
        workers = [produce(interface, flow, put_queue, random.Random(seed + name), stop_producer)]
        for queue_manager, prefetch in [("QM1", 1), ("QM2", 10), ("QM3", 10)]:
            connection = await done(interface.connect(queue_manager))
            dice = random.Random(seed + name + queue_manager)
            workers.append(
                consume(interface, connection, get_queue, prefetch, dice, stop_consumers)
            )
        await interface.run(workers)
    except Exception:
        # The other workers may be blocked.
        traceback.print_exc()
        os._exit(1)


if __name__ == "__main__":
    asyncio.run(main(*sys.argv[1:]))
