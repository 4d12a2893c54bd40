"""Runs the protocol logic on the application's event loop."""

import asyncio
import contextlib
import contextvars
import functools
import inspect
import logging
import math
import os
import time
from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from typing import Any

from .._base import BaseDriver
from .._job import Call, Job, rescuing
from .._link import Link
from .._outcome import Inquiry
from .._tasks import Callback, Host, Options, Wire
from ..errors import InDoubtError, MQError, Reason
from ._wire import AioWire

_EXIT_SECONDS = 5.0
_log = logging.getLogger("ferrymq")
_tasks: set[asyncio.Task[None]] = set()
"""An event loop does not keep its tasks alive."""


class LoopHost(Host):
    def __init__(self) -> None:
        super().__init__()
        self.loop = asyncio.get_running_loop()
        self.stopped: asyncio.Future[None] = self.loop.create_future()
        self._posted: deque[Callback] = deque()
        self._soon: deque[Callback] = deque()
        self._soon_is_due = False
        self._alarm: asyncio.TimerHandle | None = None
        self._bounded: set[Callback] = set()
        self._is_stuck = False

    def post(self, callback: Callback) -> None:
        self._posted.append(callback)
        with contextlib.suppress(RuntimeError):  # The loop is closed.
            self.loop.call_soon_threadsafe(self.run_posted)

    def run_posted(self) -> None:
        while self._posted:
            self._posted.popleft()()

    def soon(self, callback: Callback) -> None:
        self._soon.append(callback)
        if not self._soon_is_due:
            self._soon_is_due = True
            self.loop.call_soon(self._run_soon)

    def run_now(self, callback: Callback) -> None:
        """Run a callback and its consequences, without further turns of the event loop."""
        self._soon.append(callback)
        self._run_soon()

    def _run_soon(self) -> None:
        self._soon_is_due = True
        try:
            while self._soon:
                try:
                    self._soon.popleft()()
                except Exception:
                    _log.exception("a callback failed")
        finally:
            self._soon_is_due = bool(self._soon)
            if self._soon:  # A signal handler has raised an exception.
                self.loop.call_soon(self._run_soon)

    def _set_alarm(self) -> None:
        if self._alarm:
            self._alarm.cancel()
        if self._next_due < math.inf:
            self._alarm = self.loop.call_later(self._next_due - time.monotonic(), self._ring)

    def _ring(self) -> None:
        self._fire_timers()
        self._set_alarm()

    def notify(self, function: Callable[..., object], *arguments: object) -> None:
        def call() -> None:
            try:
                if inspect.isawaitable(result := function(*arguments)):
                    self.start(_logging_failure(result))
            except Exception:
                _log.exception("a callback failed")

        # Not the context of some call, whose time limit would apply.
        self.loop.call_soon(call, context=contextvars.Context())

    def wire(self, target: str, options: Options) -> Wire:
        return AioWire(self.run_now, target, options)

    def stop(self) -> None:
        _resolve(self.stopped)

    def begin_exit(self) -> None:
        """A signal handler's exception may have ended the loop, and cut any callback short."""
        self.exiting = True
        self.loop.call_soon(self._run_soon)
        self.loop.call_soon(self._ring)
        for wake in self._bounded:
            self._limit(wake)

    @contextlib.contextmanager
    def bounded_at_exit(self, wake: Callback) -> Iterator[None]:
        """Call `wake` if the block holds up the end of `asyncio.run` for too long."""
        self._bounded.add(wake)
        if self.exiting:
            self._limit(wake)
        try:
            yield
        finally:
            self._bounded.discard(wake)

    def _limit(self, wake: Callback) -> None:
        def give_up() -> None:
            if wake in self._bounded:
                self._is_stuck = True
                wake()

        self.loop.call_later(0 if self._is_stuck else _EXIT_SECONDS, give_up)

    def start(self, work: Any) -> None:
        task = self.loop.create_task(work, name="ferrymq")
        _tasks.add(task)
        task.add_done_callback(_tasks.discard)


async def _logging_failure(result: Awaitable[object]) -> None:
    try:
        await result
    except Exception:
        _log.exception("a callback failed")


def _resolve(future: asyncio.Future[None]) -> None:
    if not future.done():
        future.set_result(None)


async def _run[T](
    link: Link, host: LoopHost, call: Call[T], finished: asyncio.Future[None] | None = None
) -> T:
    finished = finished or host.loop.create_future()
    job = Job(link, call, functools.partial(_resolve, finished))
    if asyncio.get_running_loop() is not host.loop:
        text = "this connection belongs to another event loop; connect in this one"
        raise MQError(Reason.HCONN_ERROR, text)
    # What finalizers have posted comes first: a dropped consumer may hold the queue.
    host.run_posted()
    caller = _Caller() if call.rescue else None
    try:
        job.start()
        await finished
    except GeneratorExit:
        host.post(job.abandon)
        raise
    except asyncio.CancelledError as cancellation:
        if not caller or not caller.is_application:
            job.abandon()
        elif result := await _rescue(link, host, rescuing(call, job), caller, cancellation):
            return result
        raise
    except BaseException:
        job.abandon()
        raise
    return job.result()


async def _tidy_up[T](link: Link, host: LoopHost, call: Call[T]) -> None:
    """Run a close or backout, which the end of the process would do as well."""
    finished: asyncio.Future[None] = host.loop.create_future()

    def give_up() -> None:
        if not finished.done():
            finished.set_exception(TimeoutError())

    with host.bounded_at_exit(give_up), contextlib.suppress(TimeoutError):
        await _run(link, host, call, finished)


class _Caller:
    """The task that awaits a call."""

    def __init__(self) -> None:
        task = asyncio.current_task()
        assert task, "only a task can await"
        self._task = task
        self._cancelling = task.cancelling()

    @property
    def is_application(self) -> bool:
        """False for a task that is nothing but the call: nobody may look at its result."""
        code = getattr(self._task.get_coro(), "cr_code", None)
        return not code or os.path.dirname(code.co_filename) != os.path.dirname(__file__)

    def cancel_again(self, *message: object) -> None:
        # An `asyncio.timeout` that has ended meanwhile has withdrawn its request.
        if self._task.done() or self._task.cancelling() <= self._cancelling:
            return
        self._task.uncancel()
        self._task.cancel(*message[:1])


async def _rescue[T](
    link: Link, host: LoopHost, call: Call[T], caller: _Caller, cancellation: BaseException
) -> T:
    """Run a short call despite cancellations. If it has a result, the next await is cancelled."""
    finished = asyncio.Event()
    job = Job(link, call, finished.set)
    try:
        job.start()
        with host.bounded_at_exit(finished.set):
            while not finished.is_set():
                with contextlib.suppress(asyncio.CancelledError):
                    await finished.wait()
        if not job.done:
            raise cancellation
    except BaseException:
        host.post(job.abandon)
        raise
    if not job.succeeded or job.result():
        host.loop.call_soon(caller.cancel_again, *cancellation.args)
    return job.result()


async def _watch_for_exit(link: Link, host: LoopHost) -> None:
    """`asyncio.run` cancels this task when it ends, and waits for it."""
    try:
        await asyncio.shield(host.stopped)
    except asyncio.CancelledError:
        host.begin_exit()
        # The other cancelled tasks go first, so that their receives are undone.
        await asyncio.sleep(0)
        await _tidy_up(link, host, Call(link.give_back, None))
        if link.closed:
            with host.bounded_at_exit(host.stop):
                await asyncio.shield(host.stopped)
        raise


class Driver(BaseDriver):
    def __init__(self, arguments: dict[str, Any]) -> None:
        self._host = LoopHost()
        super().__init__(Link(self._host, arguments))
        self._host.start(_watch_for_exit(self.core, self._host))

    async def run[T](self, call: Call[T]) -> T:
        """Callers return the result without yielding: a cancellation could not undo it."""
        return await _run(self.core, self._host, call)

    async def close[T](self, call: Call[T]) -> None:
        """Run a close, or the backout for an exception."""
        if not self.core.inherited:
            await _tidy_up(self.core, self._host, call)


async def resolve(error: InDoubtError, timeout: float = 30.0) -> bool:
    """`InDoubtError.resolve` without blocking the event loop."""
    if not isinstance(error._ask, Inquiry):
        return error.resolve(timeout)
    host = LoopHost()
    task = host.spawn(error._ask.committed(host, timeout))
    task.on_done(host.stop)
    try:
        await host.stopped
    finally:
        task.cancel()
    return task.result()
