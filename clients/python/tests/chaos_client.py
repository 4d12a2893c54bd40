"""The Python application of the chaos suite (tests/src/chaos/python.rs).

Usage: chaos_client.py FLOW PUT_QUEUE GET_QUEUE SEED. Prints one JSON event per line.
A line on stdin stops the producer, and the end of stdin stops the consumers.
"""

import itertools
import json
import os
import random
import sys
import threading
import time
import traceback
from concurrent.futures import ThreadPoolExecutor

import ferrymq

RESOLVE_SECONDS = 120
OUTPUT = threading.Lock()


def report(event, **fields):
    with OUTPUT:
        print(json.dumps({"event": event, **fields}), flush=True)


def attempt(work, *arguments):
    """Return whether the work took effect, or the InDoubtError."""
    try:
        return work(*arguments)
    except ferrymq.InDoubtError as doubt:
        return doubt
    except ferrymq.MQError as error:
        if error.reason not in (ferrymq.Reason.BACKED_OUT, ferrymq.Reason.STORAGE_MEDIUM_FULL):
            report("error", text=str(error))
        return False


def record(event, bodies, done):
    if isinstance(done, ferrymq.InDoubtError):
        try:
            done = done.resolve(RESOLVE_SECONDS)
        except ferrymq.InDoubtError:
            done = None
    for body in bodies:
        report(event, data=body, done=done)


def finish(transaction, commit):
    if commit:
        transaction.commit()
    else:
        transaction.back_out("chaos")
    return commit


def put(connection, queue, bodies, commit):
    if len(bodies) == 1:
        connection.put(queue, bodies[0])
        return True
    with connection.transaction() as transaction:
        for body in bodies:
            transaction.put(queue, body)
        return finish(transaction, commit)


def produce(flow, queue_name, dice, stop):
    numbers = itertools.count(1)
    with ferrymq.connect("*ANY") as connection, ThreadPoolExecutor() as resolvers:
        queue = connection.open(queue_name, put=True)
        while not stop.wait(dice.uniform(0, 0.15)):
            bodies = [f"{flow} {next(numbers)} 0\n" for _ in range(dice.choice([1, 1, 2, 3]))]
            start = time.monotonic()
            done = attempt(put, connection, queue, bodies, dice.random() > 0.15)
            # The producer carries on at another node while a put is in doubt.
            resolvers.submit(record, "put", bodies, done)
            # On a slow machine the consumers would otherwise fall ever further behind.
            stop.wait(min(4 * (time.monotonic() - start), 2))
    report("producer stopped")


def consume(connection, queue, dice, stop):
    with connection, connection.consume(queue, prefetch=dice.choice([1, 10])) as consumer:
        while not stop.is_set():
            if delivery := attempt(consumer.receive, 0.5):
                done = attempt(finish, delivery, dice.random() > 0.15)
                record("got", [delivery.message.text], done)


def abort(failure):
    traceback.print_exception(failure.exc_value)
    os._exit(1)


def main(flow, put_queue, get_queue, seed):
    threading.excepthook = abort
    stop_producer, stop_consumers = threading.Event(), threading.Event()
    connections = [ferrymq.connect(name) for name in ("QM1", "QM2", "QM3")]
    for connection in connections:
        dice = random.Random(seed + connection.queue_manager)
        threading.Thread(target=consume, args=[connection, get_queue, dice, stop_consumers]).start()
    arguments = [flow, put_queue, random.Random(seed), stop_producer]
    threading.Thread(target=produce, args=arguments).start()
    sys.stdin.readline()
    stop_producer.set()
    sys.stdin.read()
    stop_consumers.set()


if __name__ == "__main__":
    main(*sys.argv[1:])
