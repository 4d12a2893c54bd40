"""One call of the application: its time limit, and what happens if its caller goes away."""

import asyncio
import contextlib
import contextvars
import math
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass

from ._link import Link
from ._retry import Deadline
from ._tasks import Callback, Future, Interrupted, Scope, Task, Timer, Work, wait
from .errors import MQError, Reason, TimeLimitError

_CLOSE_SECONDS = 10.0
_ANSWER_GRACE_SECONDS = 1.0
"""A call that has been sent may take this much longer, so that a limit of 0 is still useful."""

_limit = contextvars.ContextVar("ferrymq_time_limit", default=math.inf)


@contextlib.contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    """End the FerryMQ calls of this thread or task `seconds` from now, reconnecting included.

    A call then raises `TimeLimitError`, or `InDoubtError` for a put or commit that was sent and
    has no answer one second later. The block's other code is not interrupted.
    """
    token = _limit.set(_due(seconds))
    try:
        yield
    finally:
        _limit.reset(token)


def _due(timeout: float | None) -> float:
    if timeout is None:
        return _limit.get()
    return min(_limit.get(), Deadline(timeout).remaining(math.inf) + time.monotonic())


def _limit_error() -> MQError:
    return TimeLimitError(Reason.CALL_INTERRUPTED, "the time limit has passed")


@dataclass(slots=True)
class Call[T]:
    """Protocol logic to run for the application."""

    work: Callable[[], Work[T]]
    scopes: Sequence[Scope] | None = ()
    """The objects whose closing ends the call, besides the connection. None: it is a close."""
    undo: Callable[[T | None], object] | None = None
    """Runs if the caller is interrupted, with the result if there is one already."""
    timeout: float | None = None
    rescue: Callable[[Callable[[], None]], Work[T | None]] | None = None
    """For a call whose result `undo` cannot always take back. It abandons the call with its
    argument, and returns any result that the interrupted caller must receive after all."""


class Job[T]:
    """Created on the caller's thread. `start` and `abandon` run on the host's."""

    def __init__(self, link: Link, call: Call[T], finished: Callback) -> None:
        if link.inherited:
            text = "this connection belongs to the parent process; connect after the fork"
            raise MQError(Reason.HCONN_ERROR, text)
        self._link = link
        self._work: Callable[[], Work[T]] | None = call.work
        self._scopes = call.scopes
        self._undo = call.undo
        self._due = _due(call.timeout)
        self._finished = finished
        self._timer: Timer | None = None
        self._task: Task[T] | None = None

    def start(self) -> None:
        self._task = task = Task(self._link.host, self._run())
        if self._scopes is not None:
            self._link.calls.add(task)
        for scope in self._scopes or ():
            scope.add(task)
        task.on_done(self._finish)
        if self._due < math.inf:
            remaining = max(self._due - time.monotonic(), 0)
            self._timer = self._link.host.later(remaining, self._expire)
        task.start()

    def abandon(self) -> None:
        """The caller was interrupted, and will not receive the result."""
        self._work = None
        if self._task:
            self._task.cancel()
        undo, self._undo = self._undo, None
        if undo:
            undo(self.result() if self.succeeded else None)

    @property
    def done(self) -> bool:
        return bool(self._task and self._task.done)

    @property
    def succeeded(self) -> bool:
        return bool(self._task and self._task.done and self._task.error is None)

    def result(self) -> T:
        assert self._task, "set by start"
        try:
            return self._task.result()
        finally:
            if self._task.error:
                # A cycle through the traceback would keep the application's consumers alive.
                self._task = None

    async def _run(self) -> T:
        assert self._work, "cleared only here or by abandon, which comes later"
        work, self._work = self._work(), None
        return await work

    def _expire(self) -> None:
        if task := self._task:
            host = self._link.host
            self._timer = host.later(_ANSWER_GRACE_SECONDS, lambda: task.cancel(_limit_error()))
            task.stop(_limit_error())

    def _finish(self) -> None:
        if self._timer:
            self._timer.cancel()
        self._finished()


def rescuing[T](call: Call[T], job: Job[T]) -> Call[T | None]:
    """The call that follows an interruption of `job`, in place of `abandon`."""
    rescue, undo = call.rescue, call.undo
    assert rescue, "checked by the caller"
    return Call(lambda: rescue(job.abandon), None, lambda result: result and undo and undo(result))


def closing(begin: Callable[[], Future[None]]) -> Call[None]:
    """A close goes on by itself if it is interrupted, or if a frozen node delays it."""

    async def close() -> None:
        with contextlib.suppress(Interrupted):
            if await wait(closed := begin(), timeout=_CLOSE_SECONDS):
                closed.result()

    return Call(close, None, lambda _: begin())


def asks_to_stop(error: BaseException) -> bool:
    """Whether an exception only ends the program or task, and is no failure of the work."""
    if isinstance(error, SystemExit):
        return error.code in (None, 0)
    if isinstance(error, BaseExceptionGroup):
        return all(map(asks_to_stop, error.exceptions))
    stops = KeyboardInterrupt | GeneratorExit | asyncio.CancelledError
    return isinstance(error, stops) or type(error).__name__ == "GreenletExit"


def is_failing() -> bool:
    """Whether the caller is handling an exception that is a failure."""
    error = sys.exc_info()[1]
    return error is not None and not asks_to_stop(error)
