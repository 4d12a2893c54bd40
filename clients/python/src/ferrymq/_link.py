"""The life of a connection: connecting, replacing a lost session, and closing."""

import contextlib
import copy
import logging
import os
import time
from collections.abc import Callable
from typing import Any, Protocol

from ._balancing import Balancer, OpenObjects
from ._connector import Connector, locate, reconnect_mode
from ._endpoint import Reconnect
from ._homes import Search, home_of
from ._outcome import Inquiry
from ._retry import Backoff, Deadline, is_transient, uptime
from ._session import NotSentError, Session
from ._settings import Settings
from ._tasks import Future, Host, Interrupted, Scope, Task, Work, wait
from ._wire import check_usable
from .ccdt.selection import required_name
from .errors import ConnectError, ConnectionLostError, MQError, Reason, TimeLimitError
from .v1 import balancing_pb2 as balancing
from .v1 import messaging_pb2 as pb

STALE_SESSION_SECONDS = 60.0
"""A node drops a silent client after 40 s. Until then the old session holds its objects."""
_FAILOVER_IN_DOUBT_SECONDS = 0.5
_PINNED_IN_DOUBT_SECONDS = 20.0
_CLOSE_SECONDS = 5.0
_STABLE_SECONDS = 1.0
_HURRIED_PAUSE_SECONDS = 0.5
_STOPPED_BY_OPERATOR = (Reason.CONNECTION_QUIESCING, Reason.CONNECTION_STOPPING)

_log = logging.getLogger("ferrymq")


class Resource(Protocol):
    """Something that a connection restores after a reconnect, and closes with itself."""

    async def restore(self, session: Session) -> object: ...

    def give_back(self) -> None:
        """Return the messages that it holds and the application has not received."""

    def close(self) -> Future[None]: ...


def _closed_error() -> MQError:
    return MQError(Reason.HCONN_ERROR, "the connection is closed")


class Link:
    """The current session of a connection. One task reconnects, and all calls wait for it."""

    def __init__(self, host: Host, arguments: dict[str, Any]) -> None:
        """`arguments` are those of `connect`."""
        check_usable()
        self.host = host
        self.settings = settings = Settings.of(arguments)
        url, ccdt = arguments["url"] or "", os.fspath(arguments["ccdt"] or "")
        definitions = locate(url, ccdt, arguments["channel"], settings.tls)
        self.calls = Scope()
        self.closed = False
        self.objects = OpenObjects()
        self._connector = Connector(host, settings, definitions)
        self._pid = os.getpid()
        self._resources: dict[Resource, None] = {}
        self._cleanups = Scope()
        self._closing: Task[None] | None = None
        self._session: Session | None = None
        self._connected_at = 0.0
        self._balancer: Task[None] | None = None
        self._homing: Task[None] | None = None
        self._recovery: Task[None] | None = None
        self._recover_until = Deadline(0)
        self._pauses = Backoff(None)
        self._hurry: Future[None] = Future()
        self._last_attempt: ConnectError | None = None

    @property
    def inherited(self) -> bool:
        """Whether this is the copy in a forked child, which must do nothing."""
        return os.getpid() != self._pid

    @property
    def identity(self) -> pb.HandshakeResponse:
        return self.session.transport.identity

    @property
    def session(self) -> Session:
        assert self._session, "set by open"
        return self._session

    async def open(self) -> None:
        """Make the first connection."""
        backoff = Backoff(self.settings.retry_timeout)
        try:
            while self._session is None:
                try:
                    transport = await self._connector.connect(Deadline(None))
                    self._adopt(self._connector.new_session(transport))
                except ConnectError as error:
                    if not is_transient(error) or not await backoff.pause():
                        raise
        except BaseException:
            self.close()
            raise

    async def run[T](
        self,
        operation: Callable[[Session], Work[T]],
        *,
        cleanup: bool = False,
        patient: bool = False,
    ) -> T:
        """Run an operation that is safe to repeat, again on a new session if this one is lost.

        A `cleanup` may use the session while the connection closes. See `Search` for `patient`.
        """
        backoff, search = None, None
        while True:
            session = self.session
            if session.failure or (self.closed and not cleanup):
                session = await self._reconnected()
            start = time.monotonic()
            try:
                return await operation(session)
            except MQError as error:
                if session.gate.is_retired:
                    continue
                if not isinstance(error, ConnectionLostError):
                    search = search or self.search(patient=patient)
                    await search.retry(session, error)
                elif backoff is None or time.monotonic() - start > STALE_SESSION_SECONDS:
                    backoff = Backoff(self.settings.reconnect_timeout)
                elif not is_transient(error) or not await backoff.pause():
                    self.check_open()
                    raise

    async def make_final(
        self,
        session: Session,
        call: pb.SessionCall,
        unit_id: bytes,
        describe_put: Callable[[], pb.PutRequest] | None = None,
    ) -> pb.PutResponse:
        """Send a put or commit. `ConnectionLostError` means that it will never take effect."""
        sent_at = uptime()

        def inquiry() -> Inquiry:
            lost_put = describe_put() if describe_put else None
            return Inquiry(self._connector, session.transport, unit_id, sent_at, lost_put)

        try:
            with session.gate.ticket("call"):
                return (await session.result(session.submit(call))).put
        except NotSentError:
            raise
        except Interrupted as interruption:
            raise inquiry().unanswered() from interruption.error
        except ConnectionLostError:
            self.objects.obstacles[unit_id] = balancing.OBSTACLE_TRANSACTION
            try:
                outcome = await inquiry().resolve(self.host, self._in_doubt_timeout(session))
            finally:
                del self.objects.obstacles[unit_id]
            if outcome.state != pb.UNIT_OF_WORK_STATE_COMMITTED:
                raise
            return pb.PutResponse(message_id=outcome.message_id)

    def search(self, *, patient: bool = False) -> Search:
        return Search(self._go_home, self.settings.reconnect_timeout, patient=patient)

    async def _go_home(self, session: Session, home: balancing.Move) -> None:
        """Return once `session` is replaced or lost, or raise why it stays."""
        while self._homing and not self._homing.done:
            await wait(self._homing, stoppable=True)
        self.check_open()
        if session is not self._session or session.failure:
            return
        if self._balancer:
            self._balancer.cancel()
        mover = self._new_balancer(session, homeward=True)
        self._homing = task = self.host.spawn(mover.move(home))
        session.ended.on_done(task.cancel)
        task.on_done(lambda: session.ended.forget(task.cancel))
        task.on_done(lambda: self._balance(session))
        await wait(task, stoppable=True)
        if not session.failure:
            task.result()

    def _new_balancer(self, session: Session, *, homeward: bool = False) -> Balancer:
        return Balancer(
            self.host, self._connector, session, self.objects, self._switch_to, homeward=homeward
        )

    def _switch_to(self, target: Session) -> None:
        """Replace the current session, whose gate is drained."""
        old = self.session
        for unit in list(old.units.values()):
            unit.release_empty()
        old.gate.retire()
        self._adopt(target)
        self.clean_up(old.close(_CLOSE_SECONDS))
        self.host.notify(_log.info, "moved to %s", self.identity.queue_manager)

    def check_open(self) -> None:
        if self.closed:
            raise _closed_error()

    def register(self, resource: Resource) -> None:
        self._resources[resource] = None

    def unregister(self, resource: Resource) -> None:
        self._resources.pop(resource, None)

    def end_calls(self, calls: Scope, error: Callable[[], MQError]) -> None:
        """An object closes. Its calls that were sent get as long as when the connection closes."""
        calls.stop(error)
        if calls.is_busy():
            self.host.later(_CLOSE_SECONDS, lambda: calls.cancel(error))

    def warn(self, text: str, *arguments: object) -> None:
        self.host.notify(_log.warning, text, *arguments)

    def clean_up[T](self, work: Work[T]) -> Task[T]:
        """Run work that outlives its caller. Closing the connection waits for it."""
        task = self.host.spawn(work)
        self._cleanups.add(task)
        return task

    async def settle(self) -> None:
        """Wait for the running cleanups, so that a get finds the messages that they return."""
        if running := self._cleanups.running():
            await _wait_for_all(running, Deadline(_CLOSE_SECONDS))

    async def give_back(self) -> None:
        """Return every message that the application has not seen: the program is ending."""
        if self._session is None:
            return
        for unit in list(self._session.units.values()):
            if unit.unseen and not unit.is_waiting:
                unit.discard()
        deadline = Deadline(_CLOSE_SECONDS)
        while deadline.remaining():
            for resource in list(self._resources):
                resource.give_back()
            if not self._cleanups.running():
                break
            await _wait_for_all(self._cleanups.running(), deadline)
        with contextlib.suppress(MQError):
            # Any answer shows that the node has read the calls before it.
            barrier = self._session.submit(pb.SessionCall(unlock=pb.UnlockCall()))
            await wait(barrier, timeout=deadline.remaining())

    def close(self, *, failed: bool = False) -> Future[None]:
        """Begin to close. If the application `failed`, the messages that it has seen count."""
        if not self._closing:
            self.closed = True
            self._closing = self.host.spawn(self._shut_down(failed))
            self._closing.on_done(self.host.stop)
        return self._closing

    async def _shut_down(self, failed: bool) -> None:
        deadline = Deadline(_CLOSE_SECONDS)
        for task in (self._recovery, self._homing, self._balancer):
            if task:
                task.cancel(_closed_error())
        self.calls.stop(_closed_error)
        if session := self._session:
            for unit in list(session.units.values()):
                if unit.unseen or not failed:
                    unit.discard()
                elif unit.is_open:
                    unit.discard(cause="the application failed and closed its connection")
            for resource in list(self._resources)[::-1]:
                resource.close()
            while deadline.remaining() and (
                busy := self.calls.running() + self._cleanups.running()
            ):
                await _wait_for_all(busy, deadline)
            await session.close(deadline.remaining())
        self.calls.cancel(_closed_error)
        self._cleanups.cancel(_closed_error)

    def _mode(self) -> Reconnect:
        return reconnect_mode(self.settings, self.session.transport.channel)

    def _in_doubt_timeout(self, lost: Session) -> float:
        if self.settings.in_doubt_timeout:
            return self.settings.in_doubt_timeout
        # Waiting is free for a connection that has nowhere else to go.
        mode, named = self._mode(), required_name(self.settings.queue_manager)
        stays = named or lost.transport.is_replicated or lost.stop_was_announced
        pinned = mode == "queue_manager" or (mode == "yes" and stays)
        return _PINNED_IN_DOUBT_SECONDS if pinned else _FAILOVER_IN_DOUBT_SECONDS

    def _adopt(self, session: Session) -> None:
        self._session, self._connected_at = session, time.monotonic()
        self._last_attempt = None
        session.ended.on_done(lambda: self.host.soon(lambda: self._lost(session)))
        self._balance(session)

    def _balance(self, session: Session) -> None:
        if session.movable and session is self._session and not self.closed:
            if self._balancer:
                session.ended.forget(self._balancer.cancel)
            self._balancer = self.host.spawn(self._new_balancer(session).run())
            session.ended.on_done(self._balancer.cancel)

    def _refusal(self, failure: MQError) -> ConnectionLostError | None:
        """The error for all further calls, if there is to be no reconnect."""
        if failure.reason in _STOPPED_BY_OPERATOR:
            return ConnectionLostError(failure.reason, failure.text)
        if self._mode() in ("no", "disabled"):
            return ConnectionLostError(failure.reason, f"{failure.text}; reconnect is off")
        return None

    def _lost(self, session: Session) -> None:
        failure = session.failure
        if self.closed or not failure or session.gate.is_retired:
            return
        refusal, name = self._refusal(failure), session.transport.identity.queue_manager
        self.warn("lost %s: %s" if refusal else "lost %s, reconnecting: %s", name, failure)
        if self.settings.on_disconnect:
            self.host.notify(self.settings.on_disconnect, copy.copy(failure))
        if not refusal and is_transient(failure) and session is self._session:
            self._recover()

    async def _reconnected(self) -> Session:
        """Wait for a session, for up to `reconnect_timeout` from now."""
        deadline = Deadline(self.settings.reconnect_timeout)
        self.check_open()
        while failure := self.session.failure:
            if refusal := self._refusal(failure):
                raise refusal
            if not deadline.remaining():
                text = self._unreachable(f"within {self.settings.reconnect_timeout:g} s")
                attempts = self._last_attempt.attempts if self._last_attempt else ()
                raise ConnectError(Reason.RECONNECT_TIMED_OUT, text, attempts)
            recovery = self._recover()
            self._hurry.set(None)
            try:
                await wait(recovery, timeout=deadline.remaining(), stoppable=True)
            except Interrupted as interruption:
                if isinstance(interruption.error, TimeLimitError):
                    text = self._unreachable("within the time limit")
                    interruption.error = TimeLimitError(Reason.RECONNECT_TIMED_OUT, text)
                raise
            self.check_open()
            if error := recovery.error:
                raise copy.copy(error) if isinstance(error, MQError) else error
        return self.session

    def _unreachable(self, when: str) -> str:
        lost = f"{self.identity.queue_manager} at {self.session.transport.address}"
        return f"lost {lost}, and cannot connect again {when}; nothing was sent"

    def _recover(self) -> Task[None]:
        self._recover_until = Deadline(self.settings.reconnect_timeout)
        if not self._recovery or self._recovery.done:
            self._recovery = self.host.spawn(self._reconnect())
        return self._recovery

    async def _reconnect(self) -> None:
        """Try until `reconnect_timeout` after the latest call. Raises a permanent refusal."""
        if time.monotonic() - self._connected_at > _STABLE_SECONDS:
            self._pauses = Backoff(None)
        else:
            await self._pause()
        while self._recover_until.remaining():
            self._hurry = Future()
            lost, same = self.session.transport, self._mode() == "queue_manager"
            try:
                transport = await self._connector.connect(self._recover_until, lost, same=same)
            except ConnectError as error:
                self._last_attempt = error
                if not is_transient(error):
                    self.warn("stopped reconnecting until the next call: %s", error)
                    raise
                await self._pause()
            else:
                await self._restore(self._connector.new_session(transport))
                return

    async def _pause(self) -> None:
        """A new call shortens a long pause, so that it need not wait for a node that is back."""
        pause = Deadline(self._pauses.next_delay())
        await wait(timeout=pause.remaining(_HURRIED_PAUSE_SECONDS))
        await wait(self._hurry, timeout=pause.remaining())

    async def _restore_resources(self, session: Session) -> balancing.Move | None:
        """Return the home of the first that belongs on another member."""
        home = None
        for resource in list(self._resources):
            try:
                await resource.restore(session)
            except MQError as error:  # It reports this when it is next used.
                home = home or home_of(error)
        return home

    async def _restore(self, session: Session) -> None:
        try:
            if (home := await self._restore_resources(session)) and session.movable:
                # Nothing has used this session yet, so leaving it loses nothing.
                with contextlib.suppress(MQError):
                    transport = await self._connector.member(session.transport.channel, home)
                    left, session = session, self._connector.new_session(transport)
                    await left.close(_CLOSE_SECONDS)
                    await self._restore_resources(session)
        except Interrupted as interruption:
            session.fail(interruption.error)
            raise
        self._adopt(session)
        self.host.notify(_log.info, "reconnected to %s", self.identity.queue_manager)
        if self.settings.on_reconnect:
            self.host.notify(self.settings.on_reconnect, self.identity.queue_manager)


async def _wait_for_all(tasks: list[Task[Any]], deadline: Deadline) -> None:
    for task in tasks:
        await wait(task, timeout=deadline.remaining())
