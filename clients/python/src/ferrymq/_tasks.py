"""Futures and tasks for the protocol logic, which both interfaces share.

All protocol logic runs one step at a time where its `Host` says: on background threads for the
synchronous interface, or on the application's asyncio loop. It therefore needs no locks. It does
not use asyncio's tasks: `asyncio.run` cancels those before they have released their messages, and a
running asyncio loop is visible to every greenlet of a gevent program.
"""

import functools
import math
import threading
import time
import types
from abc import ABC, abstractmethod
from collections.abc import Callable, Coroutine, Generator
from typing import Any, cast

from .errors import MQError, Reason

type Work[T] = Coroutine[Any, Any, T]
Callback = Callable[[], object]
Options = list[tuple[str, int | str]]
Metadata = tuple[tuple[str, str | bytes], ...]
_Wait = tuple[tuple["Future[Any]", ...], float | None, bool]


class Interrupted(BaseException):
    """Raised at a wait of a task that must end with `error`. A handler must not wait again."""

    def __init__(self, error: MQError) -> None:
        self.error = error


class Timer:
    __slots__ = ("_timers", "due")

    def __init__(self, timers: dict[Timer, Callback], due: float) -> None:
        self._timers = timers
        self.due = due

    def cancel(self) -> None:
        self._timers.pop(self, None)


class Wire(ABC):
    """A gRPC channel for serialized messages. A failed RPC fails its future with `RpcError`."""

    @abstractmethod
    def call(
        self, method: str, request: bytes, timeout: float, metadata: Metadata
    ) -> Future[bytes]: ...

    @abstractmethod
    def stream(
        self, method: str, metadata: Metadata, receive: Callable[[bytes], None]
    ) -> Future[None]:
        """Start the channel's only stream. The result is its end."""

    @abstractmethod
    def send(self, frame: bytes | None) -> None:
        """Send on the stream; None ends the requests."""

    @abstractmethod
    def close(self) -> None: ...


class Host(ABC):
    """The thread that runs the protocol logic of one connection."""

    exiting = False
    """`asyncio.run` has cancelled the task with which grpc.aio notices the end of a stream."""

    def __init__(self) -> None:
        self._timers: dict[Timer, Callback] = {}
        self._next_due = math.inf

    @abstractmethod
    def post(self, callback: Callback) -> None:
        """Run a callback soon, in order. Safe in any thread, signal handler or finalizer."""

    def soon(self, callback: Callback) -> None:
        """Like `post`, for the host's own thread."""
        self.post(callback)

    def later(self, seconds: float, callback: Callback) -> Timer:
        """Nearly all timers are cancelled, so only one that is due first disturbs the host."""
        timer = Timer(self._timers, time.monotonic() + seconds)
        self._timers[timer] = callback
        if timer.due < self._next_due:
            self._next_due = timer.due
            self._set_alarm()
        return timer

    @abstractmethod
    def _set_alarm(self) -> None:
        """Call `_fire_timers` at `_next_due`."""

    def _fire_timers(self) -> None:
        now = time.monotonic()
        for timer in [timer for timer in self._timers if timer.due <= now]:
            self.soon(functools.partial(self._fire, timer))
        self._next_due = min((t.due for t in self._timers if t.due > now), default=math.inf)

    def _fire(self, timer: Timer) -> None:
        if callback := self._timers.pop(timer, None):
            callback()

    @abstractmethod
    def notify(self, function: Callable[..., object], *arguments: object) -> None:
        """Call the application's code, which may use the connection. Log handlers are such code."""

    @abstractmethod
    def wire(self, target: str, options: Options) -> Wire: ...

    @abstractmethod
    def stop(self) -> None:
        """The connection has closed."""

    def spawn[T](self, work: Work[T]) -> Task[T]:
        task = Task(self, work)
        task.start()
        return task

    async def in_thread[T](
        self, function: Callable[[], T], discard: Callable[[T], object] = lambda _: None
    ) -> T:
        """Call a function that blocks. `discard` gets a result that nobody waits for any more."""
        future: Future[T] = Future()

        def run() -> None:
            try:
                self.post(functools.partial(future.set, function()))
            except BaseException as error:
                self.post(functools.partial(future.fail, error))

        threading.Thread(target=run, name="ferrymq-connect", daemon=True).start()
        try:
            await wait(future, stoppable=True)
        except Interrupted:
            future.on_done(lambda: future.error or discard(future.result()))
            raise
        return future.result()


class Future[T]:
    """A result that comes later. The first result counts."""

    def __init__(self) -> None:
        self.done = False
        self.error: BaseException | None = None
        self._value: T | None = None
        self._callbacks: dict[Callback, None] = {}

    def set(self, value: T) -> None:
        if not self.done:
            self._value = value
            self._finish()

    def fail(self, error: BaseException) -> None:
        if not self.done:
            self.error = error
            self._finish()

    def result(self) -> T:
        if self.error is not None:
            raise self.error
        return cast("T", self._value)

    def on_done(self, callback: Callback) -> None:
        if self.done:
            callback()
        else:
            self._callbacks[callback] = None

    def forget(self, callback: Callback) -> None:
        self._callbacks.pop(callback, None)

    def _finish(self) -> None:
        self.done = True
        callbacks, self._callbacks = self._callbacks, {}
        for callback in callbacks:
            callback()


@types.coroutine
def wait(
    *futures: Future[Any], timeout: float | None = None, stoppable: bool = False
) -> Generator[_Wait, None, bool]:
    """Wait for the first of the futures, and return whether one is done.

    A wait for a message or a connection is `stoppable`; a wait for an answer that is due is not.
    """
    if _any_done(futures):
        return True
    if timeout != 0:
        yield futures, timeout, stoppable
    return _any_done(futures)


def _any_done(futures: tuple[Future[Any], ...]) -> bool:
    for future in futures:  # noqa: SIM110, because a generator costs more than this loop
        if future.done:
            return True
    return False


class Task[T](Future[T]):
    """Runs a coroutine that suspends only in `wait`."""

    def __init__(self, host: Host, work: Work[T]) -> None:
        super().__init__()
        self._host = host
        self._work = work
        self._wait: _Wait | None = None
        self._timer: Timer | None = None
        self._stop: MQError | None = None

    def start(self) -> None:
        self._step(None)

    def stop(self, error: MQError) -> None:
        """End the task with `error` at its current or next stoppable wait."""
        self._stop = self._stop or error
        if self._wait and self._wait[2] and not _any_done(self._wait[0]):
            self._step(Interrupted(error))

    def cancel(self, error: MQError | None = None) -> None:
        """End the task now, whatever it waits for."""
        error = error or MQError(Reason.CALL_INTERRUPTED, "the call was interrupted")
        self._stop = self._stop or error
        if self._wait:
            self._step(Interrupted(error))

    def _wake(self) -> None:
        if self._wait:
            self._host.soon(functools.partial(self._resume, self._wait))

    def _resume(self, woken: _Wait) -> None:
        if woken is self._wait:
            self._step(None)

    def _step(self, interruption: Interrupted | None) -> None:
        if self._wait:
            for future in self._wait[0]:
                future.forget(self._wake)
        if self._timer:
            self._timer.cancel()
        self._wait = self._timer = None
        try:
            waiting = self._work.throw(interruption) if interruption else self._work.send(None)
        except StopIteration as end:
            self.set(end.value)
        except Interrupted as end:
            self.fail(end.error)
        except BaseException as error:
            self.fail(error)
            # On an event loop in the main thread, a signal handler may ask the program to stop.
            is_exit = isinstance(error, KeyboardInterrupt | SystemExit)
            if is_exit and threading.current_thread() is threading.main_thread():
                raise
        else:
            self._suspend(waiting)

    def _suspend(self, waiting: _Wait) -> None:
        futures, timeout, stoppable = waiting
        if stoppable and self._stop:
            self._step(Interrupted(self._stop))
            return
        self._wait = waiting
        for future in futures:
            future.on_done(self._wake)
        if timeout is not None:
            self._timer = self._host.later(timeout, self._wake)


class Scope:
    """The running tasks of one object, so that closing it can end them."""

    def __init__(self) -> None:
        self._tasks: dict[Task[Any], None] = {}
        self._stop: Callable[[], MQError] | None = None

    def add(self, task: Task[Any]) -> None:
        self._tasks[task] = None
        task.on_done(lambda: self._tasks.pop(task, None))
        if self._stop:
            task.stop(self._stop())

    def stop(self, error: Callable[[], MQError]) -> None:
        """Stop its tasks, and those that are added later."""
        self._stop = error
        for task in list(self._tasks):
            task.stop(error())

    def cancel(self, error: Callable[[], MQError]) -> None:
        while self._tasks:
            task, _ = self._tasks.popitem()
            task.cancel(error())

    def is_busy(self) -> bool:
        return bool(self._tasks)

    def running(self) -> list[Task[Any]]:
        return list(self._tasks)
