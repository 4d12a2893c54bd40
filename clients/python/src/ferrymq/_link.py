"""Reconnection: replaces a lost session, restores its handles and resolves lost answers."""

from __future__ import annotations

import contextlib
import logging
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Generic, TypeVar

from ._connector import Connector
from ._endpoint import Reconnect
from ._retry import Backoff, Deadline, is_transient
from ._session import Session
from ._settings import Settings
from ._transport import Transport
from .ccdt.selection import required_name
from .errors import ConnectError, ConnectionLostError, InDoubtError, MQError, Reason
from .v1 import messaging_pb2 as pb

_T = TypeVar("_T")
_State = TypeVar("_State", covariant=True)
_log = logging.getLogger("ferrymq")

_FAILOVER_IN_DOUBT_SECONDS = 0.5
_PINNED_IN_DOUBT_SECONDS = 20.0
_STALE_SESSION_SECONDS = 60.0
"""A node drops a silent client after 40 s. Until then the old session holds its objects."""
_IN_USE = (Reason.OBJECT_IN_USE, Reason.OBJECT_ALREADY_EXISTS, Reason.SUBSCRIPTION_IN_USE)


class Link:
    """The current session of a connection. The first caller to find it lost reconnects."""

    def __init__(self, settings: Settings, connector: Connector) -> None:
        self.settings = settings
        self._connector = connector
        self._lock = threading.RLock()  # A signal handler may call close.
        self._closed = threading.Event()
        self._handles: list[Handle[object]] = []
        self._session = Session(connector.connect(Deadline(None)), settings.call_timeout)

    @property
    def identity(self) -> pb.HandshakeResponse:
        return self._session.transport.identity

    @property
    def closed(self) -> bool:
        return self._closed.is_set()

    def run(self, operation: Callable[[Session], _T]) -> _T:
        """Run an operation that is safe to repeat, again on a new session if this one is lost."""
        backoff = None
        while True:
            session = self._current()
            start = time.monotonic()
            try:
                return operation(session)
            except ConnectionLostError as error:
                if backoff is None or time.monotonic() - start > _STALE_SESSION_SECONDS:
                    backoff = self.backoff(self.settings.reconnect_timeout)
                elif not is_transient(error) or not backoff.pause():
                    self._check_open()
                    raise

    def backoff(self, seconds: float) -> Backoff:
        return Backoff(seconds, self._closed)

    def register(self, handle: Handle[object]) -> None:
        self._handles.append(handle)

    def unregister(self, handle: Handle[object]) -> None:
        self._handles.remove(handle)

    def resolve(
        self,
        lost: Transport,
        unit_id: bytes,
        sent_at: float,
        backoff: Backoff | None = None,
        *,
        persistent: bool = True,
    ) -> pb.ResolveUnitOfWorkResponse:
        """Return the final outcome of work whose answer was lost, or raise `InDoubtError`."""
        backoff = backoff or self.backoff(self._in_doubt_timeout())
        cause = None
        while True:
            try:
                outcome = self._ask_outcome(lost, unit_id, sent_at, backoff)
            except MQError as error:
                if is_transient(error) and backoff.pause():
                    continue
                cause, advice = error, "cannot be asked; call resolve() when it is back"
            else:
                # A restart forgets non-persistent work, which then reads as backed out.
                backed_out = persistent and outcome.state == pb.UNIT_OF_WORK_STATE_BACKED_OUT
                if backed_out or outcome.state == pb.UNIT_OF_WORK_STATE_COMMITTED:
                    return outcome
                advice = "has no record of it; check at the receiver before repeating it"
            break

        def ask_again(timeout: float) -> bool:
            # This must work after the exception has closed the connection's `with` block.
            outcome = self.resolve(
                lost, unit_id, sent_at, Backoff(timeout, threading.Event()), persistent=persistent
            )
            return outcome.state == pb.UNIT_OF_WORK_STATE_COMMITTED

        name = lost.identity.queue_manager
        text = f"unit of work {unit_id.hex()} is in doubt: the answer was lost, and {name} {advice}"
        raise InDoubtError(text, name, unit_id, ask_again) from cause

    def close(self) -> None:
        self._closed.set()
        with self._lock:
            try:
                for handle in self._handles[::-1]:
                    handle.close()
            finally:
                self._session.close()

    def _check_open(self) -> None:
        if self._closed.is_set():
            raise MQError(Reason.HCONN_ERROR, "the connection is closed")

    def _mode(self) -> Reconnect:
        default = self._session.transport.channel.reconnect
        mode = default if default == "disabled" else self.settings.reconnect or default
        pinned = any(handle.pins_queue_manager for handle in self._handles[:])
        return "queue_manager" if mode == "yes" and pinned else mode

    def _in_doubt_timeout(self) -> float:
        if self.settings.in_doubt_timeout:
            return self.settings.in_doubt_timeout
        # Waiting is free for a connection that has nowhere else to go.
        mode, named = self._mode(), required_name(self.settings.queue_manager)
        stays = named or self._session.transport.is_replicated
        pinned = mode == "queue_manager" or (mode == "yes" and stays)
        return _PINNED_IN_DOUBT_SECONDS if pinned else _FAILOVER_IN_DOUBT_SECONDS

    def _current(self) -> Session:
        with self._lock:
            self._check_open()
            if failure := self._session.failure:
                if self._mode() in ("no", "disabled"):
                    raise ConnectionLostError(failure.reason, f"{failure.text}; reconnect is off")
                _log.warning("lost %s, reconnecting: %s", self.identity.queue_manager, failure)
                self._session = Session(self._reconnect(), self.settings.call_timeout)
                _log.info("reconnected to %s", self.identity.queue_manager)
                for handle in self._handles[:]:
                    # A handle that cannot be restored now reports why when it is next used.
                    with contextlib.suppress(MQError):
                        handle.restore(self._session)
            return self._session

    def _reconnect(self) -> Transport:
        backoff = self.backoff(self.settings.reconnect_timeout)
        while True:
            try:
                same = self._mode() == "queue_manager"
                return self._connector.connect(backoff, self._session.transport, same=same)
            except ConnectError as error:
                if not is_transient(error):
                    raise
                if not backoff.pause():
                    self._check_open()
                    text = f"{error.text} within {self.settings.reconnect_timeout:g} s"
                    raise ConnectError(Reason.RECONNECT_TIMED_OUT, text, error.attempts) from None

    def _ask_outcome(
        self, lost: Transport, unit_id: bytes, sent_at: float, deadline: Deadline
    ) -> pb.ResolveUnitOfWorkResponse:
        with contextlib.closing(self._connector.connect(deadline, lost, same=True)) as transport:
            request = pb.ResolveUnitOfWorkRequest(
                unit_of_work_id=unit_id,
                age_ms=int((uptime() - sent_at) * 1000),
                queue_manager_id=lost.identity.queue_manager_id,
            )
            response, timeout = pb.ResolveUnitOfWorkResponse, self.settings.connect_timeout
            return transport.call("ResolveUnitOfWork", request, response, timeout)


def uptime() -> float:
    """A steady clock that includes suspend: an age that is too low would misreport an outcome."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))


class Handle(ABC, Generic[_State]):
    """An object at the queue manager that is opened again on each new session."""

    pins_queue_manager = False

    def __init__(self, link: Link) -> None:
        self._link = link
        self._lock = threading.RLock()
        self._closed = False
        self._session, self._state = link.run(lambda session: (session, self._open(session)))
        link.register(self)

    @property
    def closed(self) -> bool:
        return self._closed

    def restore(self, session: Session) -> _State:
        with self._lock:
            if self._closed:
                raise MQError(Reason.HOBJ_ERROR, "the handle is closed")
            if self._session is not session:
                self._session, self._state = session, self._open(session)
            return self._state

    def on(self, session: Session) -> _State:
        """Return the state on `session`, waiting for the old session to release the object."""
        backoff = self._link.backoff(_STALE_SESSION_SECONDS)
        while True:
            try:
                return self.restore(session)
            except MQError as error:
                if error.reason not in _IN_USE or not backoff.pause():
                    raise

    def close(self) -> None:
        with self._lock:
            if not self._closed:
                self._closed = True
                self._link.unregister(self)
                with contextlib.suppress(ConnectionLostError):
                    self._release()

    @abstractmethod
    def _open(self, session: Session) -> _State: ...

    @abstractmethod
    def _release(self) -> None: ...
