"""Units of work, and what an interruption does to them."""

import contextlib
import math
import os
from collections.abc import Callable, Iterator, Sequence

from ._gate import Ticket
from ._handles import received
from ._link import Link
from ._requests import Get, Put, put_result
from ._retry import Deadline, uptime
from ._session import Pending, Session
from ._tasks import Future, Host, Interrupted, Timer, Work
from .errors import BackedOutError, ConnectionLostError, MQError, Reason
from .message import Message, milliseconds
from .v1 import messaging_pb2 as pb

_CAUSE_LENGTH_MAX = 1024
_POLL_SECONDS = 1.0
"""How often a get looks for its message while it may not wait at the node."""
_JOIN_SECONDS = 0.05
_CONFIRMED_SECONDS = 0.1
_SLACK_ROUND_TRIPS = 5
_SLACK_SECONDS_MAX = 0.5
"""Both times grow by this slack, because a join costs a round trip to the replicas. They stay below
the shortest idle timeout (1 s), after which a node takes prefetched messages back."""
_INTERRUPTED = "one of its calls was interrupted"


def new_unit_id() -> bytes:
    return os.urandom(16)


def _wire_cause(cause: str) -> str:
    # Exception texts can hold lone surrogates, which protobuf refuses.
    return cause[:_CAUSE_LENGTH_MAX].encode(errors="backslashreplace").decode()


class Holder:
    """A consumer at the node, which holds messages until they are committed or join their units.

    A delivery that only commits, and soon, needs no unit of work at the node. Any other joins its
    own, so that its idle timeout and its failure concern no other message.
    """

    def __init__(self, host: Host, consumer: int) -> None:
        self.consumer = consumer
        self.units: dict[Unit, float] = {}
        """When each was handed out, oldest first."""
        self._confirmed_at = -math.inf
        """When the latest settlement that succeeded was sent."""
        self._slack = 0.0
        self._host = host
        self._timer: Timer | None = None

    @property
    def is_confirmed(self) -> bool:
        """Whether it is known, without asking, to hold the messages that it has delivered."""
        return uptime() - self._confirmed_at < _CONFIRMED_SECONDS + self._slack

    def confirm(self, sent_at: float) -> None:
        """A settlement has succeeded just now."""
        self._confirmed_at = sent_at
        self._slack = min(_SLACK_ROUND_TRIPS * (uptime() - sent_at), _SLACK_SECONDS_MAX)

    def add(self, unit: Unit) -> None:
        self.units[unit] = uptime()
        self._timer = self._timer or self._host.later(_JOIN_SECONDS, self._join_due)

    def _join_due(self) -> None:
        self._timer, now = None, uptime()
        for unit, since in list(self.units.items()):
            if (due := since + _JOIN_SECONDS + self._slack) > now:
                self._timer = self._host.later(due - now, self._join_due)
                return
            unit.join()

    def join_all(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None
        for unit in list(self.units):
            unit.join()


class Unit:
    """A unit of work. Creating it sends the begin call, and further calls may follow at once.

    For `deliveries` of a `holder`, the begin call waits until it is needed.
    """

    def __init__(
        self,
        link: Link,
        session: Session,
        *,
        unseen: bool = False,
        holder: Holder | None = None,
        deliveries: Sequence[int] = (),
    ) -> None:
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
        self._holder = holder
        self._deliveries = deliveries
        self._opening: list[Pending] = []
        """The begin call, and the join of its delivery."""
        self._has_work = False
        """Until then the connection can move, and the unit of work follows it."""
        if holder:
            self._keep(session.gate.ticket("transaction"))
            holder.add(self)
        else:
            self._begin()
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
        self.join()
        self.session.check_open()
        for pending in self._opening:
            await self.session.result(pending)

    def join(self) -> None:
        """Move its delivery from the consumer to a unit of work at the node, without waiting."""
        if not (holder := self._leave_holder()) or self.session.failure:
            return
        self._begin()
        sent_at, joined = uptime(), self.session.submit(self._settle(pb.SETTLEMENT_JOIN, self.id))
        self._opening.append(joined)

        def answered() -> None:
            if joined.error:
                self._release_at_holder()
            else:
                holder.confirm(sent_at)

        joined.on_done(answered)

    async def put(self, put: Put) -> bytes:
        async def put_on(session: Session) -> pb.PutResponse:
            if not self._has_work:
                self._keep(await session.gate.enter("transaction"))
            call = await put.call(session)
            call.put.syncpoint = self.id
            answer = (await session.call(call)).put
            session.gate.note_put(call.put.put.message.descriptor, answer)
            return answer

        with self._active():
            await self._joined()
            return put_result(self._link, await self._following(put_on))

    async def get(self, get: Get) -> Message | None:
        async def get_on(session: Session) -> pb.GetResponse | None:
            call = await get.call(session)
            session.gate.check_current()
            return await self.take(call, get.deadline)

        with self._active():
            await self._joined()
            await self._link.settle()
            get.taken = await self._following(get_on)
        return received(self._link, get.taken) if get.taken else None

    async def take(self, call: pb.GetCall, deadline: Deadline) -> pb.GetResponse | None:
        """Lock a message to this unit of work, or return None if there is none at `deadline`."""
        session = self.session
        if self._has_work or not (call.get.correlation_id or call.get.message_id):
            return await self._take(session, call, deadline)
        with await session.gate.enter("reply"):
            return await self._take(session, call, deadline)

    def release_empty(self) -> None:
        """The connection moves. A message that a get has just taken keeps its backout count."""
        if self.is_open:
            for pending in self._gets:
                self.session.cancel(pending)
            self._gets.clear()
            self._notify_back(pb.BackCall(release=True))

    async def _following[T](self, operation: Callable[[Session], Work[T]]) -> T:
        """Run a put or get, again on the new session if the connection moves before it has work."""
        search = None
        while True:
            if self.session.gate.is_retired:
                await self._link.run(self._begin_again)
            session = self.session
            try:
                return await operation(session)
            except MQError as error:
                if not session.gate.is_retired:
                    search = search or self._link.search()
                    await search.retry(session, error, has_work=self._has_work)

    async def _begin_again(self, session: Session) -> None:
        if not self.is_open:
            raise _backed_out(self._doom or "it was ended while a get waited")
        if self.session.gate.is_retired:
            session.check_open()
            self.id, self.session, self._opening = new_unit_id(), session, []
            self._begin()
            session.units[self.id] = self

    def _keep(self, ticket: Ticket) -> None:
        self._has_work = True
        self.over.on_done(ticket.release)

    async def _take(
        self, session: Session, call: pb.GetCall, deadline: Deadline
    ) -> pb.GetResponse | None:
        call.syncpoint = self.id
        while True:
            self.check_usable()
            waits = 0.0 if session.crowded else deadline.remaining()
            call.get.wait_ms = milliseconds("timeout", waits)
            pending = session.submit(pb.SessionCall(get=call))
            self._gets.add(pending)
            try:
                answer = (await session.result(pending, waits)).get
                session.gate.check_current()
                if answer.HasField("message") and not self._has_work:
                    self._keep(await session.gate.enter("transaction"))
            except Interrupted:
                session.cancel(pending)
                pending.on_done(lambda: self._abandoned(pending))  # noqa: B023
                raise
            except MQError:
                self._gets.discard(pending)
                session.gate.check_current()
                await self.begun()
                self.check_usable()
                raise
            self._gets.discard(pending)
            if self._doom:
                self._abandoned(pending)
                self.check_usable()
            if answer.HasField("message"):
                session.gate.note_got(answer)
                return answer
            if not deadline.remaining():
                return None
            if not waits:
                await session.wait_for_vacancy(deadline.remaining(_POLL_SECONDS))

    async def commit(self) -> None:
        self._check_not_ended()
        self.ended = True
        if self._gets:
            self._doom = self._doom or "a get was still waiting at the commit"
        if self._holder and self._opening:
            with self.discarded_on_error():
                await self._joined()
        if self._doom:
            self.discard()
            self.check_usable()
        self.over.set(None)
        if self.session.gate.is_retired:
            return
        if holder := self._leave_holder():
            call = self._settle(pb.SETTLEMENT_COMMIT, self.id)
        else:
            call = pb.SessionCall(commit=pb.CommitCall(unit_of_work_id=self.id))
        sent_at = uptime()
        try:
            await self._link.make_final(self.session, call, self.id)
        except ConnectionLostError as error:
            raise _backed_out(f"its connection was lost: {error.text}") from error
        except MQError:
            # A refused commit must not leave its messages locked. The node reads this after a
            # commit that is in doubt, so it takes effect only if that was refused.
            self._release_at_holder() if holder else self._notify_back(pb.BackCall(release=True))
            raise
        if holder:
            holder.confirm(sent_at)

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
        self.join()
        self.over.set(None)
        call.unit_of_work_id = self.id
        try:
            return list((await self.session.call(pb.SessionCall(back=call))).done.backouts)
        except ConnectionLostError, BackedOutError:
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
            self.join()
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

    def _begin(self) -> None:
        begin = pb.BeginCall(unit_of_work_id=self.id)
        self._opening.append(self.session.submit(pb.SessionCall(begin=begin)))

    def _leave_holder(self) -> Holder | None:
        """Return the holder if it had the delivery until now."""
        if self._holder and self in self._holder.units:
            del self._holder.units[self]
            return self._holder
        return None

    async def _joined(self) -> None:
        """Without its delivery, the unit of work must not commit."""
        if self._holder:
            try:
                await self.begun()
            except MQError as error:
                lost = isinstance(error, ConnectionLostError)
                cause = "its connection was lost" if lost else "it lost its message"
                self._doom = self._doom or f"{cause}: {error.text}"
                self.discard()
            self.check_usable()

    def _settle(self, settlement: pb.Settlement, unit_id: bytes = b"") -> pb.SessionCall:
        assert self._holder, "only for a delivery"
        call = pb.SessionCall()
        settle = call.settle
        settle.consumer, settle.settlement = self._holder.consumer, settlement
        settle.unit_of_work_id = unit_id
        settle.deliveries.extend(self._deliveries)
        return call

    def _release_at_holder(self) -> None:
        call = self._settle(pb.SETTLEMENT_BACK_OUT)
        call.settle.release = True
        self.session.notify(call)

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
