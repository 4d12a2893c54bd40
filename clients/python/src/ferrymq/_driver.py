"""Runs the calls of the synchronous interface on their connection's thread."""

import atexit
import contextlib
import sys
import threading
import weakref
from collections.abc import Callable
from typing import Any, overload

from ._base import BaseDriver
from ._job import Call, Job, rescuing
from ._link import Link
from ._thread_host import Latch, ThreadHost
from .errors import InDoubtError, MQError, Reason

_drivers: weakref.WeakSet[Driver] = weakref.WeakSet()


class _Postponed(threading.local):
    """The exception that interrupted a get which had to return its message."""

    error: BaseException | None = None


class Driver(BaseDriver):
    """The caller only posts a job and waits, so an exception can interrupt nothing else."""

    def __init__(self, arguments: dict[str, Any]) -> None:
        self._host = ThreadHost()
        self._postponed = _Postponed()
        super().__init__(Link(self._host, arguments))
        self._host.has_calls = self.core.calls.is_busy
        self._host.start()
        _drivers.add(self)

    @overload
    def run[T](self, call: Call[T]) -> T: ...

    @overload
    def run[T, Wrapped](self, call: Call[T], wrap: Callable[[T], Wrapped]) -> Wrapped: ...

    def run[T](self, call: Call[T], wrap: Callable[[T], Any] | None = None) -> Any:
        """Callers return the result at once: an interruption after this could not undo it."""
        if self._host.is_current or sys.is_finalizing():
            raise MQError(Reason.HCONN_ERROR, "a finalizer cannot wait for this connection")
        if call.rescue:
            self.raise_postponed()
        latch = Latch()
        job = Job(self.core, call, latch.open)
        try:
            self._host.post(job.start)
            latch.wait()
            if job.succeeded:
                return wrap(job.result()) if wrap else job.result()
        except BaseException as interruption:
            try:
                if call.rescue and (result := self.run(rescuing(call, job))):
                    self._postponed.error = interruption.with_traceback(None)
                    return result
            except InDoubtError:
                self._postponed.error = interruption.with_traceback(None)
                raise
            finally:
                self._host.post(job.abandon)
            raise
        return job.result()

    def raise_postponed(self) -> None:
        if error := self._postponed.error:
            self._postponed.error = None
            raise error

    def close(self, call: Call[None]) -> None:
        """Like `run`, but harmless in a forked child and in a finalizer."""
        if self.core.inherited or sys.is_finalizing():
            return
        if self._host.is_current:
            self._host.post(Job(self.core, call, lambda: None).start)
        else:
            self.run(call)


@atexit.register
def _give_back() -> None:
    # Connections stay open, because an exit handler that runs later may use them.
    for driver in list(_drivers):
        if not driver.core.closed:
            with contextlib.suppress(MQError):
                driver.close(Call(driver.core.give_back))
