"""Units of work, and what an interruption does to them."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator

from ._handles import received
from ._link import Link
from ._requests import Get, Put, put_result
from ._retry import Deadline
from ._session import Pending, Session
from ._tasks import Future, Interrupted
from .errors import BackedOutError, ConnectionLostError, InDoubtError, MQError, Reason
from .message import Message, milliseconds
from .v1 import messaging_pb2 as pb

_CAUSE_LENGTH_MAX = 1024
_POLL_SECONDS = 1.0
"""How often a get looks for its message while it may not wait at the node."""
_INTERRUPTED = "one of its calls was interrupted"


def new_unit_id() -> bytes:
    return os.urandom(16)


def _wire_cause(cause: str) -> str:
    # Exception texts can hold lone surrogates, which protobuf refuses.
    return cause[:_CAUSE_LENGTH_MAX].encode(errors="backslashreplace").decode()


class Unit:
    """A unit of work. Creating it sends the begin call, and further calls may follow at once."""

    def __init__(self, link: Link, session: Session, *, unseen: bool = False) -> None:
        self.id = new_unit_id()
        self.session = session
        self.ended = False
        """Whether the application has ended it."""
        self.unseen = unseen
        """Whether it exists for a message that the application has not looked at."""
        self.over: Future[None] = Future()
        """Done once its commit or backout has been sent."""
        self._link = link
        self._doom = ""
        """Why it cannot commit."""
        self._gets: set[Pending] = set()
        self._begin = session.submit(pb.SessionCall(begin=pb.BeginCall(unit_of_work_id=self.id)))
        session.units[self.id] = self

    @classmethod
    async def begin(cls, link: Link) -> Unit:
        async def begin_on(session: Session) -> Unit:
            unit = cls(link, session)
            with unit.discarded_on_error():
                await unit.begun()
            return unit

        return await link.run(begin_on)

    @property
    def is_open(self) -> bool:
        return not self.over.done

    @property
    def is_waiting(self) -> bool:
        return bool(self._gets)

    async def begun(self) -> None:
        await self.session.result(self._begin)

    async def put(self, put: Put) -> bytes:
        with self._active():
            call = await put.call(self.session)
            call.put.syncpoint = self.id
            return put_result(self._link, (await self.session.call(call)).put)

    async def get(self, get: Get) -> Message | None:
        with self._active():
            await self._link.settle()
            get.taken = await self.take(await get.call(self.session), get.deadline)
        return received(self._link, get.taken) if get.taken else None

    async def take(self, call: pb.GetCall, deadline: Deadline) -> pb.GetResponse | None:
        """Lock a message to this unit of work, or return None if there is none at `deadline`."""
        call.syncpoint = self.id
        while True:
            self.check_usable()
            waits = 0.0 if self.session.crowded else deadline.remaining()
            call.get.wait_ms = milliseconds("timeout", waits)
            pending = self.session.submit(pb.SessionCall(get=call))
            self._gets.add(pending)
            try:
                answer = (await self.session.result(pending, waits)).get
            except Interrupted:
                self.session.cancel(pending)
                pending.on_done(lambda: self._abandoned(pending))  # noqa: B023
                raise
            except MQError:
                self._gets.discard(pending)
                await self.begun()
                self.check_usable()
                raise
            self._gets.discard(pending)
            if self._doom:
                self._abandoned(pending)
                self.check_usable()
            if answer.HasField("message"):
                return answer
            if not deadline.remaining():
                return None
            if not waits:
                await self.session.wait_for_vacancy(deadline.remaining(_POLL_SECONDS))

    async def commit(self) -> None:
        self._check_not_ended()
        self.ended = True
        if self._gets:
            self._doom = self._doom or "a get was still waiting at the commit"
        if self._doom:
            self.discard()
            self.check_usable()
        self.over.set(None)
        call = pb.SessionCall(commit=pb.CommitCall(unit_of_work_id=self.id))
        try:
            await self._link.make_final(self.session, call, self.id)
        except ConnectionLostError as error:
            raise _backed_out(f"its connection was lost: {error.text}") from error
        except InDoubtError:
            # The node reads this after the commit, so it takes effect only if that was refused.
            self._notify_back(pb.BackCall(release=True))
            raise
        except MQError:
            # A refused commit must not leave its messages locked.
            self._notify_back(pb.BackCall(release=True))
            raise

    async def back(
        self, cause: str = "", *, reject: bool = False, release: bool = False
    ) -> list[pb.BackoutResult]:
        self._check_not_ended()
        call = pb.BackCall(cause=_wire_cause(cause), reject=reject, release=release)
        self.ended = True
        try:
            # A get that has taken an unseen message releases the unit of work instead.
            for pending in list(self._gets):
                self.session.cancel(pending)
                with contextlib.suppress(MQError):
                    await self.session.result(pending)
                self._abandoned(pending)
        except Interrupted:
            self.discard()
            raise
        if not self.is_open:
            return []
        self._doom = "it was ended while a get waited"
        self.over.set(None)
        call.unit_of_work_id = self.id
        try:
            return list((await self.session.call(pb.SessionCall(back=call))).done.backouts)
        except (ConnectionLostError, BackedOutError):
            return []

    def undo(self, get: Get | None = None) -> None:
        """The application did not receive the result of a put, or of `get`."""
        self._doom = self._doom or _INTERRUPTED
        if get and get.taken:
            self.discard()

    def discard(self, cause: str = "") -> None:
        """Back out without waiting. Only with a `cause` does that count as a failed attempt."""
        if self.is_open:
            closed = "its connection was closed" if self._link.closed else _INTERRUPTED
            self._doom = self._doom or closed
            for pending in self._gets:
                self.session.cancel(pending)
            self._notify_back(pb.BackCall(cause=cause, release=not cause or bool(self._gets)))
            self.over.set(None)

    @contextlib.contextmanager
    def discarded_on_error(self) -> Iterator[None]:
        try:
            yield
        except BaseException:
            self.discard()
            raise

    def check_usable(self) -> None:
        if self._doom:
            raise _backed_out(self._doom)

    def _abandoned(self, get: Pending) -> None:
        """A get that nobody waits for has been answered."""
        self._gets.discard(get)
        if not get.error and get.result().get.HasField("message"):
            self.discard()

    def _notify_back(self, call: pb.BackCall) -> None:
        call.unit_of_work_id = self.id
        self.session.notify(pb.SessionCall(back=call))

    def _check_not_ended(self) -> None:
        if self.ended:
            raise MQError(Reason.UOW_NOT_AVAILABLE, "the transaction has ended; begin a new one")

    @contextlib.contextmanager
    def _active(self) -> Iterator[None]:
        self._check_not_ended()
        self.check_usable()
        try:
            yield
        except ConnectionLostError as error:
            raise _backed_out(f"its connection was lost: {error.text}") from error
        except Interrupted:
            self.undo()
            raise


def _backed_out(cause: str) -> BackedOutError:
    return BackedOutError(Reason.BACKED_OUT, f"the transaction was backed out because {cause}")
