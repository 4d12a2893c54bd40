"""Interrupts programs at each point where the client can be interrupted, and counts the messages.

Set INJECTION_SEED to try other points and messages, and FERRYMQ_EXHAUSTIVE=1 for every bytecode.
"""

import asyncio
import contextlib
import gc
import itertools
import math
import os
import random
import signal
import sys
import threading
import traceback

import pytest
from harness import PATIENCE, contents, wait_until
from launcher import EXHAUSTIVE

import ferrymq
from ferrymq import BackedOutError, Message, aio
from ferrymq._session import Session

SEED = int(os.environ.get("INJECTION_SEED", "1"))
PACKAGE = os.path.dirname(ferrymq.__file__)


class Stop(KeyboardInterrupt):
    pass


class Ledger:
    """Each message must be consumed by the program, or be available and uncounted: not both."""

    def __init__(self, dev, observer, queue):
        print(f"INJECTION_SEED={SEED}")
        self._dice = random.Random(SEED)
        self._observer, self.queue = observer, queue
        self.get_only = dev.get_only(queue)
        self._status = observer.open(queue, inquire=True)
        self._numbers = itertools.count()
        self._stock = set()
        self.consumed, self.uncertain = [], []

    def fill(self):
        for _ in range(self._dice.randint(2, 3) - len(self._stock)):
            self._stock.add(text := str(next(self._numbers)))
            self._observer.put(self.queue, Message(text, persistent=self._dice.random() < 0.5))
        self.consumed, self.uncertain = [], []

    def balances(self):
        """`uncertain` messages were seen, and their commit was interrupted."""
        left = contents(self._observer, self.queue)
        texts = [text for text, _ in left]
        assert [count for _, count in left] == [0] * len(left)
        assert len({*texts, *self.consumed}) == len(texts) + len(self.consumed)
        status = self._status.inquire("CurrentQDepth", "OpenInputCount")
        unlocked = status == {"CurrentQDepth": len(left), "OpenInputCount": 0}
        if unlocked and {*texts, *self.consumed, *self.uncertain} == self._stock:
            self._stock = set(texts)
            return True
        gc.collect(1)
        return False


def get(connection, ledger):
    message = connection.get(ledger.queue, timeout=PATIENCE)
    ledger.consumed.append(message.body.decode())


def get_without_put(connection, ledger):
    message = connection.get(ledger.get_only, timeout=PATIENCE)
    ledger.consumed.append(message.body.decode())
    # Raises the exception, if the get had to postpone it.
    connection.get(ledger.get_only, message_id=b"none")


def batch(connection, ledger):
    with contextlib.suppress(BackedOutError), connection.transaction() as transaction:
        with contextlib.suppress(Stop):
            for _ in range(2):
                message = transaction.get(ledger.queue, timeout=PATIENCE)
                ledger.uncertain.append(message.body.decode())
        transaction.commit()
        ledger.consumed += ledger.uncertain


def loop(connection, ledger, prefetch=1):
    """Only the second delivery is handed out without a round trip."""
    for delivery in connection.consume(ledger.queue, prefetch=prefetch):
        with delivery:
            ledger.uncertain.append(delivery.message.body.decode())
        ledger.consumed.append(ledger.uncertain.pop())
        if len(ledger.consumed) == 2:
            break


def prefetching_loop(connection, ledger):
    loop(connection, ledger, prefetch=5)


async def async_get(connection, ledger):
    ledger.consumed.append((await connection.get(ledger.queue, timeout=PATIENCE)).body.decode())


async def async_get_without_put(connection, ledger):
    message = await connection.get(ledger.get_only, timeout=PATIENCE)
    ledger.consumed.append(message.body.decode())


async def async_batch(connection, ledger):
    with contextlib.suppress(BackedOutError):
        async with connection.transaction() as transaction:
            with contextlib.suppress(asyncio.CancelledError):
                for _ in range(2):
                    message = await transaction.get(ledger.queue, timeout=PATIENCE)
                    ledger.uncertain.append(message.body.decode())
        ledger.consumed += ledger.uncertain


async def async_loop(connection, ledger, prefetch=1):
    async for delivery in connection.consume(ledger.queue, prefetch=prefetch):
        async with delivery:
            ledger.uncertain.append(delivery.message.body.decode())
        ledger.consumed.append(ledger.uncertain.pop())
        if len(ledger.consumed) == 2:
            break


async def async_prefetching_loop(connection, ledger):
    await async_loop(connection, ledger, prefetch=5)


def in_client(frame):
    """Python ignores an exception in a finalizer, so that is no interruption."""
    names = (caller.f_code.co_name for caller, _ in traceback.walk_stack(frame))
    return frame.f_code.co_filename.startswith(PACKAGE) and "__del__" not in names


class Trigger:
    def __init__(self, point):
        self._left = point
        self.fired = False

    def is_due(self):
        self._left -= 1
        self.fired |= self._left == -1
        return self._left == -1


@contextlib.contextmanager
def at_bytecode(trigger, connection):
    """CPython runs signal handlers when a function starts, and after a call into C."""

    def profile(frame, event, _):
        is_point = event in ("call", "c_return") and frame.f_code.co_filename.startswith(PACKAGE)
        if is_point and trigger.is_due() and in_client(frame):
            raise Stop

    sys.setprofile(profile)
    try:
        yield
    finally:
        sys.setprofile(None)


@contextlib.contextmanager
def at_frame(trigger, connection, interrupt):
    """Interrupts before each frame is sent, and before and after each answer is handled."""
    host = connection._link.core.host

    def hook(method):
        def hooked(session, *arguments):
            if session._host is host and trigger.is_due():
                interrupt()
            method(session, *arguments)
            if arguments and session._host is host and trigger.is_due():
                interrupt()

        return hooked

    with pytest.MonkeyPatch.context() as patch:
        for name in ("flush", "_route"):
            patch.setattr(Session, name, hook(getattr(Session, name)))
        yield


@contextlib.contextmanager
def by_signal(trigger, connection):
    handled = threading.Event()

    def handler(_, frame):
        handled.set()
        if in_client(frame):
            raise Stop

    def interrupt():
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        handled.wait(PATIENCE)

    signal.signal(signal.SIGUSR1, handler)
    with at_frame(trigger, connection, interrupt):
        yield
    signal.signal(signal.SIGUSR1, lambda *_: handled.set())


@pytest.fixture(autouse=True)
def steady_timing(monkeypatch):
    monkeypatch.setattr("ferrymq._unit._CONFIRMED_SECONDS", math.inf)
    monkeypatch.setattr("ferrymq._unseen._KEEP_SECONDS", 0.01)
    monkeypatch.setattr("ferrymq._unseen._RESCUE_SECONDS", PATIENCE)


@pytest.mark.parametrize("inject", [at_bytecode, by_signal])
@pytest.mark.parametrize("program", [get, get_without_put, batch, loop, prefetching_loop])
def test_an_exception_at_any_point_loses_locks_and_counts_nothing(
    dev, local, orders, program, inject
):
    ledger = Ledger(dev, local, orders)
    step = 5 if inject is at_bytecode and not EXHAUSTIVE else 1
    with dev.connect() as connection:
        for point in itertools.count(SEED % step, step):
            ledger.fill()
            trigger = Trigger(point)
            with contextlib.suppress(Stop), inject(trigger, connection):
                program(connection, ledger)
            wait_until(ledger.balances)
            if not trigger.fired:
                break
    assert point > 5
    assert ledger.consumed


@pytest.mark.parametrize(
    "program", [async_get, async_get_without_put, async_batch, async_loop, async_prefetching_loop]
)
def test_a_cancellation_at_any_point_loses_locks_and_counts_nothing(dev, local, orders, program):
    ledger = Ledger(dev, local, orders)

    async def main():
        async with aio.connect(**dev.options) as connection:
            for point in itertools.count():
                ledger.fill()
                trigger = Trigger(point)
                task = asyncio.create_task(program(connection, ledger))
                with at_frame(trigger, connection, task.cancel):
                    await asyncio.wait([task])
                assert task.cancelled() or not task.exception()
                del task
                await asyncio.to_thread(wait_until, ledger.balances)
                if not trigger.fired:
                    break
        return point

    assert asyncio.run(main()) > 5
    assert ledger.consumed


EXIT_AT_RANDOM_POINTS = """
import asyncio, faulthandler, itertools, os, random, sys, traceback, ferrymq.aio
queue, seed, rounds = sys.argv[1:]
package = os.path.dirname(ferrymq.__file__)
ferrymq.aio._driver._EXIT_SECONDS = 0.2

async def work(point):
    def handler(frame, event, _):
        if event in ("call", "c_return") and frame.f_code.co_filename.startswith(package):
            if next(points) >= point:
                if all(f.f_code.co_name != "__del__" for f, _ in traceback.walk_stack(frame)):
                    raise KeyboardInterrupt

    # An earlier round may have left its consumer open.
    message, selector = ferrymq.Message("x", properties={"point": point}), f"point = {point}"
    async with ferrymq.aio.connect() as connection:
        await connection.put(queue, message)
        async with connection.consume(queue, selector=selector, prefetch=2) as consumer:
            points = itertools.count()
            sys.setprofile(handler)
            while True:
                async with await anext(consumer) as delivery:
                    await delivery.put(queue, message)

for point in random.Random(seed).sample(range(1500), int(rounds)):
    faulthandler.dump_traceback_later(90, exit=True)
    try:
        asyncio.run(work(point))
    except KeyboardInterrupt:
        pass
"""


def test_an_exception_at_any_point_of_the_event_loop_ends_the_program(dev, local, orders):
    """As from a second Ctrl-C, or from `sys.exit` in a signal handler."""
    print(f"INJECTION_SEED={SEED}")
    rounds = 50 if EXHAUSTIVE else 15
    dev.python(EXIT_AT_RANDOM_POINTS, orders, str(SEED), str(rounds))
    wait_until(lambda: len(contents(local, orders)) == rounds)
