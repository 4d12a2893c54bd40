"""A consumer: hands out messages or batches, each in a unit of work of its own."""

import contextlib
from collections import deque
from collections.abc import Sequence
from typing import Any, NamedTuple

from ._handles import Handle, received
from ._link import Link
from ._requests import get_request
from ._retry import Deadline
from ._session import Session
from ._tasks import Future, Interrupted, Scope, wait
from ._unit import Holder, Unit
from .errors import BackedOutError, MQError, Reason
from .message import Message
from .v1 import messaging_pb2 as pb

PREFETCH_MAX = 10_000
_PLAIN_STREAMS_MAX = 128
"""Of a node's 256 consume calls per session. Further consumers without prefetch wait in gets."""


class Received(NamedTuple):
    unit: Unit
    messages: list[Message]


def _closed_error() -> MQError:
    return MQError(Reason.HOBJ_ERROR, "the consumer is closed")


class Feed:
    """With a prefetch of 1 it asks for a message only in a receive, and holds none between."""

    def __init__(
        self,
        link: Link,
        queue: Handle[Any],
        owned: Handle[Any] | None,
        prefetch: int,
        max_open: int | None,
        convert: bool,
    ) -> None:
        if not 1 <= prefetch <= PREFETCH_MAX:
            raise ValueError(f"prefetch must be from 1 to {PREFETCH_MAX}, not {prefetch}")
        if max_open is not None and not max_open >= 1:
            raise ValueError(f"max_open must be 1 or more, or None, not {max_open}")
        self.calls = Scope()
        self._link = link
        self.queue = queue
        self._owned = owned
        self._prefetch = prefetch
        self._max_open = max_open
        self._request = get_request(convert)
        self._stream: _Stream | None = None
        self._open = 0
        """Messages that were handed out, and whose units of work have not ended."""
        self._units: set[Unit] = set()
        """Keeps those alive: the session refers to them only weakly."""
        self._room: Future[None] = Future()
        self._receiving = 0
        self._dropped: list[Unit] = []
        self._looping = False
        self._orphaned = False
        self._stopped = False
        self._closing: Future[None] | None = None

    async def open(self) -> None:
        self._link.check_open()
        if self._owned:
            await self._owned.open()
        self._link.register(self)

    async def receive(
        self, timeout: float | None, *, iterating: bool, loop: bool, batch: bool
    ) -> Received | None:
        """Return None only if the queue had no message for `timeout`, or once closed."""
        Deadline(timeout)
        self._looping |= loop
        try:
            await self._wait_for_room(Deadline(None if iterating else timeout))
            self._receiving += 1
            try:
                return await self._receive(timeout, batch)
            finally:
                self._receiving -= 1
                self._make_room()
        except MQError, Interrupted:
            self.give_back()
            if self._stopped or self._link.closed:
                return None
            raise

    def undo(self, result: Received | None) -> None:
        """The application did not receive the result of `receive`."""
        if result:
            result.unit.discard()
        self.give_back()

    def drop(self, unit: Unit, *, managed: bool) -> None:
        """The application no longer refers to a delivery. `managed`: it was in a `with` block."""
        if not unit.is_open:
            return
        if self._looping and not (managed or unit.unseen or self._max_open):
            # Released now, the same message would come again, and the loop would never end.
            if not self._dropped:
                self._link.warn("a delivery was not ended; it stays locked until its loop ends")
            self._dropped.append(unit)
        else:
            unit.discard()

    def end_loop(self) -> None:
        self._looping = False
        self.give_back()
        while self._dropped:
            self._dropped.pop().discard()

    def orphan(self) -> None:
        """The application no longer refers to the consumer. Close it after its last delivery."""
        self._orphaned = True
        self.end_loop()
        self._make_room()

    def give_back(self) -> None:
        if stream := self._stream:
            self._stream = None
            self._link.clean_up(stream.cancel())

    async def restore(self, session: Session) -> None:
        """The next receive starts again."""

    def stop(self) -> None:
        """End the calls that wait, and refuse further ones."""
        self._stopped = True
        self._link.unregister(self)
        self._link.end_calls(self.calls, _closed_error)
        self.end_loop()

    def close(self) -> Future[None]:
        if not self._closing:
            closing: Future[None] = Future()
            self._closing = closing
            self.stop()
            task = self._link.clean_up(self._close())
            task.on_done(lambda: closing.fail(task.error) if task.error else closing.set(None))
        return self._closing

    async def _close(self) -> None:
        await self._link.settle()
        if self._owned:
            await wait(closing := self._owned.close())
            closing.result()

    async def _receive(self, timeout: float | None, batch: bool) -> Received | None:
        await self._link.settle()
        while not self._stopped:
            # The idle timeout of a unit of work returns prefetched messages to the queue.
            with contextlib.suppress(BackedOutError):
                return await self._link.run(lambda on: self._next(on, timeout, batch), patient=True)
            self.give_back()
        return None

    async def _wait_for_room(self, deadline: Deadline) -> None:
        while self._max_open and self._open + self._receiving >= self._max_open:
            self._link.check_open()
            if self._stopped or not deadline.remaining():
                text = f"max_open ({self._max_open}) deliveries are open; end one first"
                raise MQError(Reason.LIMIT_EXCEEDED, text)
            if self._room.done:
                self._room = Future()
            await wait(self._room, timeout=deadline.remaining(), stoppable=True)

    def _make_room(self) -> None:
        self._room.set(None)
        if self._orphaned and not self._open:
            self.close()

    async def _next(self, session: Session, timeout: float | None, batch: bool) -> Received | None:
        handle = await self.queue.number(session)
        # Time without a session does not count.
        deadline = Deadline(timeout)
        # If the connection breaks, the node takes the message of a get as seen.
        has_room = session.consumers < _PLAIN_STREAMS_MAX
        streams = has_room or self._prefetch > 1 or session.crowded or self._stream
        if streams and (stream := await self._prefetched(session, handle, deadline)):
            unit, deliveries = stream.show_next(batch)
            with unit.discarded_on_error():
                # A message that has failed before is isolated before the application sees it.
                has_failed = any(it.message.descriptor.backout_count for it in deliveries)
                if has_failed or not stream.is_confirmed:
                    await unit.begun()
                elif not self._open:
                    # The application may block an event loop before it would send the report.
                    session.flush()
                return self._hand_out(unit, deliveries)
        # Only a get can tell that there is no message.
        unit = Unit(self._link, session, unseen=True)
        with unit.discarded_on_error():
            if taken := await unit.take(pb.GetCall(get=self._request, handle=handle), deadline):
                return self._hand_out(unit, [taken])
        unit.discard()
        return None

    async def _prefetched(
        self, session: Session, handle: int, deadline: Deadline
    ) -> _Stream | None:
        """Return the stream once it has a message. At the deadline, end it and return None."""
        credit = self._prefetch
        if self._max_open:
            credit = min(credit, self._max_open - self._open)
        while True:
            if self._stream and self._stream.session is not session:
                self._stream = None
            if not deadline.remaining() and (not self._stream or self._stream.is_drained):
                return None
            if not self._stream:
                self._stream = _Stream(self._link, session, self._request, handle, credit)
            stream = self._stream
            try:
                has_message = await stream.has_message(credit, deadline)
            except MQError as error:
                is_repeated = error.reason in (Reason.HOME_ELSEWHERE, Reason.HOME_NOT_AVAILABLE)
                if is_repeated and stream is self._stream:
                    self.give_back()
                raise
            if has_message:
                if not session.gate.is_closed:
                    return stream
                await session.gate.passable()
                continue
            if not deadline.remaining():
                self.give_back()
                await self._link.settle()
                return None

    def _hand_out(self, unit: Unit, taken: Sequence[pb.GetResponse | pb.Delivery]) -> Received:
        if self._stopped:
            raise _closed_error()
        unit.check_usable()
        result = Received(unit, [received(self._link, it) for it in taken])
        count = len(taken)
        self._open += count
        self._units.add(unit)
        unit.over.on_done(lambda: self._ended(unit, count))
        return result

    def _ended(self, unit: Unit, messages: int) -> None:
        self._open -= messages
        self._units.discard(unit)
        # Later, so that the commit is sent before any close or further get.
        self._link.host.soon(self._make_room)


class _Stream:
    """One consume call, and the messages that it has prefetched."""

    def __init__(
        self, link: Link, session: Session, request: pb.GetRequest, handle: int, credit: int
    ) -> None:
        self._link = link
        self.session = session
        self._buffer: deque[pb.Delivery] = deque()
        self._arrived: Future[None] = Future()
        self._held = credit
        """Messages in the buffer, on their way, or allowed to be sent."""
        self._shown = 0
        self._cancelled = False
        consume = pb.ConsumeCall(
            get=request, handle=handle, mode=pb.CONSUME_MODE_SETTLE, credit=credit, tells_shown=True
        )
        self._call = session.submit(pb.SessionCall(consume=consume), self._deliver)
        self._holder = Holder(link.host, self._call.call_id)

    @property
    def is_drained(self) -> bool:
        return not self._held

    @property
    def is_confirmed(self) -> bool:
        return self._holder.is_confirmed and not self._call.done

    async def has_message(self, credit: int, deadline: Deadline) -> bool:
        # In batches, so that the node sends fewer frames.
        if self._held <= credit // 2:
            more = pb.CreditCall(consumer=self._call.call_id, credit=credit - self._held)
            self.session.notify(pb.SessionCall(credit=more))
            self._held = credit
        if not self._buffer:
            if self._arrived.done:
                self._arrived = Future()
            await wait(self._arrived, self._call, timeout=deadline.remaining(), stoppable=True)
        if self._cancelled:
            return False
        if self._call.done and not self._buffer:
            self._call.result()
        return bool(self._buffer)

    def show_next(self, batch: bool) -> tuple[Unit, list[pb.Delivery]]:
        """Tell the node that the application gets messages, so that a crash counts for them."""
        count, holder = len(self._buffer) if batch else 1, self._holder
        shown = [self._buffer.popleft() for _ in range(count)]
        self._held -= count
        self._shown += count
        call = pb.SessionCall()
        call.credit.consumer, call.credit.shown = holder.consumer, self._shown
        self.session.notify(call)
        for delivery in shown:
            self.session.gate.note_got(delivery)
        numbers = [delivery.delivery for delivery in shown]
        return Unit(self._link, self.session, unseen=True, holder=holder, deliveries=numbers), shown

    async def cancel(self) -> None:
        self._cancelled = True
        self._holder.join_all()
        self.session.cancel(self._call)
        # The call ends with an error, after the deliveries that were on their way.
        with contextlib.suppress(MQError):
            await self.session.result(self._call)

    def _deliver(self, deliveries: pb.Deliveries) -> None:
        self._buffer.extend(deliveries.deliveries)
        self._arrived.set(None)
