"""The background thread of a synchronous connection. Python runs no signal handler in it."""

import functools
import logging
import sys
import threading
import time
from collections import deque
from collections.abc import Callable

from grpc._cython import cygrpc  # type: ignore[attr-defined]

from ._tasks import Callback, Host, Options, Task, Wire, Work
from ._wire import ThreadWire
from .errors import MQError, Reason

_SLEEP_SECONDS_MAX = 3600.0
_SIGNAL_CHECK_SECONDS = 0.5
_LINGER_SECONDS = 0.001
_log = logging.getLogger("ferrymq")


class Bell:
    """Wakes one thread. Safe in a signal handler or finalizer.

    Not a `SimpleQueue`, whose `get` can wait for ever if a short timeout passes before it sleeps.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()

    def ring(self) -> None:
        try:
            self._lock.release()
        except RuntimeError:  # It has been rung already.
            return

    def wait(self, seconds: float) -> bool:
        return self._lock.acquire(True, seconds)


class ThreadHost(Host):
    def __init__(self) -> None:
        super().__init__()
        _check_gevent()
        self.has_calls: Callable[[], bool] = lambda: True
        self._posted: deque[Callback] = deque()
        self._bell = Bell()
        self._reader_bell = Bell()
        self._lingering = threading.Lock()
        self._soon: deque[Callback] = deque()
        self._turn = threading.Lock()
        """Held by the thread that runs protocol logic: this one, or the session's reader."""
        self._stopping = False
        self._stopped = False
        self._notices: deque[Callback] = deque()
        self._notifying = threading.Lock()
        self._ident: int | None = None

    def start(self) -> None:
        threading.Thread(target=self._run, name="ferrymq", daemon=True).start()

    @property
    def is_current(self) -> bool:
        """Whether the caller has interrupted the protocol logic, as a finalizer can."""
        return threading.get_ident() == self._ident

    def post(self, callback: Callback) -> None:
        self._posted.append(callback)
        (self._reader_bell if self._lingering.locked() else self._bell).ring()
        if self._stopped:
            self._drain()

    def linger(self) -> bool:
        """Lend an idle reader for the application's next call. Return whether one came.

        A call that the reader sends itself needs half as many changes of thread.
        """
        if self.has_calls() or not self._lingering.acquire(blocking=False):
            return False
        try:
            return self._reader_bell.wait(_LINGER_SECONDS)
        finally:
            # In this order, nothing that was posted for the reader is left behind.
            self._lingering.release()
            self._run_posted()

    def soon(self, callback: Callback) -> None:
        if self._stopped:
            self.post(callback)
        else:
            self._soon.append(callback)

    def run_now(self, callback: Callback) -> None:
        """Like `post`, without a change of thread. Only for threads of this library."""
        with self._turn:
            self._run_step(callback)

    def _run_posted(self) -> None:
        while self._posted:
            with self._turn:
                if self._stopped or not self._posted:
                    return
                self._run_step(self._posted.popleft())

    def _run_step(self, callback: Callback) -> None:
        self._ident = threading.get_ident()
        _guarded(callback)
        while self._soon:
            _guarded(self._soon.popleft())
        self._ident = None

    def notify(self, function: Callable[..., object], *arguments: object) -> None:
        self._notices.append(functools.partial(function, *arguments))
        if self._notifying.acquire(blocking=False):
            try:
                threading.Thread(target=self._tell, name="ferrymq-callback", daemon=True).start()
            except RuntimeError:  # The interpreter is exiting.
                self._notifying.release()

    def wire(self, target: str, options: Options) -> Wire:
        return ThreadWire(self, self.run_now, self.linger, target, options)

    def stop(self) -> None:
        self._stopping = True
        self._set_alarm()

    def _set_alarm(self) -> None:
        self._bell.ring()

    def _run(self) -> None:
        while not self._stopping:
            delay = self._next_due - time.monotonic()
            if delay <= 0:
                self.run_now(self._fire_timers)
                continue
            self._bell.wait(min(delay, _SLEEP_SECONDS_MAX))
            self._run_posted()
        with self._turn:
            self._stopped = True
        self._drain()

    def _drain(self) -> None:
        """Calls on a closed connection never wait, so their callers can run them."""
        while True:
            try:
                callback = self._posted.popleft()
            except IndexError:
                return
            callback()

    def _tell(self) -> None:
        while True:
            try:
                while self._notices:
                    _guarded(self._notices.popleft())
            finally:
                self._notifying.release()
            if not self._notices or not self._notifying.acquire(blocking=False):
                return


def _guarded(callback: Callback) -> None:
    try:
        callback()
    except Exception:
        _log.exception("a callback failed")


class Latch:
    """Lets one thread wait for another. An exception from a signal handler cannot corrupt it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._lock.acquire()
        self.open = self._lock.release

    def wait(self) -> None:
        # A signal that another thread receives does not wake this one.
        while not self._lock.acquire(timeout=_SIGNAL_CHECK_SECONDS):
            pass


def run_alone[T](start: Callable[[Host], Work[T]]) -> T:
    """Run protocol logic that belongs to no connection, and wait for its result."""
    host, latch = ThreadHost(), Latch()
    task = Task(host, start(host))
    task.on_done(host.stop)
    task.on_done(latch.open)
    host.post(task.start)
    try:
        host.start()
        latch.wait()
    finally:
        host.post(task.cancel)
    return task.result()


def _check_gevent() -> None:
    monkey = sys.modules.get("gevent.monkey")
    patched = monkey and monkey.is_module_patched("threading")
    if patched and not getattr(cygrpc, "g_gevent_activated", True):
        text = (
            "gevent has patched threading, which blocks grpcio; call "
            "grpc.experimental.gevent.init_gevent() after gevent.monkey.patch_all()"
        )
        raise MQError(Reason.CLIENT_CONN_ERROR, text)
