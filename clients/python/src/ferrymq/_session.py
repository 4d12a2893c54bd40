"""One Session stream: batches calls into frames and routes answers to their callers."""

import itertools
import os
import time
import weakref
from collections import deque
from collections.abc import Callable
from typing import Protocol

from ._gate import Gate
from ._tasks import Future, Host, wait
from ._transport import Transport, is_from_node
from .errors import BackedOutError, ConnectionLostError, MQError, Reason
from .v1 import messaging_pb2 as pb

_FRAME_BYTES = 128 * 1024
_CHUNK_BYTES = 256 * 1024
_CALL_BYTES_MAX = 512 * 1024
_FRAME_CALLS_MAX = 64
_WAITING_GETS_MAX = 160
"""A node stops reading a session, even its cancellations, once 256 gets are under way. This
leaves room for one more frame."""
_LATE_ANSWER_SECONDS = 1.0
_EXTENDED_WAIT_SECONDS = 10.0
"""How long a uniform cluster may hold a get for the other members' messages."""
_UNCONFIRMED_END_SECONDS = 0.2
_FATAL_REASONS = (Reason.CONNECTION_BROKEN, Reason.Q_MGR_STOPPING, Reason.IN_DOUBT, Reason.STOPPING)
"""Answers after which a session is useless, and which leave the outcome of their call open."""


class NotSentError(ConnectionLostError):
    """The session had ended before the node read the call, so it certainly had no effect."""


class Pending(Future[pb.SessionAnswer]):
    """The final answer to one call. A consumer's deliveries go to `deliver` before that."""

    def __init__(self, call_id: int, deliver: Callable[[pb.Deliveries], None] | None) -> None:
        super().__init__()
        self.call_id = call_id
        self.deliver = deliver


class SessionUnit(Protocol):
    """A unit of work, as the connection sees it when it moves or closes."""

    unseen: bool

    @property
    def is_open(self) -> bool: ...

    @property
    def is_waiting(self) -> bool: ...

    def release_empty(self) -> None: ...

    def discard(self, cause: str = "") -> None: ...


class Session:
    """Owns its transport."""

    def __init__(
        self, host: Host, transport: Transport, call_timeout: float, movable: bool
    ) -> None:
        self.transport = transport
        self.movable = movable
        self.instance = os.urandom(16).hex() if movable else "fixed"
        """The secret by which a uniform cluster knows a session that it can move."""
        self.gate = Gate(movable=movable)
        self.stays_until = 0.0
        """Until then it does not try again to leave a full disk."""
        self.failure: MQError | None = None
        """Why the session ended; None while it is open."""
        self.stop_was_announced = False
        """Whether the node itself has ended the session, as for a move."""
        self.ended: Future[None] = Future()
        self.units = weakref.WeakValueDictionary[bytes, SessionUnit]()
        self.consumers = 0
        """The consume calls that have not ended."""
        self._host = host
        self._call_timeout = call_timeout
        self._ids = itertools.count(1)
        self._pending: dict[int, Pending] = {}
        self._waiting_gets: set[int] = set()
        self._vacancies: deque[Future[None]] = deque()
        self._outgoing: list[tuple[pb.SessionCall, int]] = []
        self._stream = transport.stream(self.instance, self._receive)
        self._stream.on_done(self._stream_ended)

    @property
    def crowded(self) -> bool:
        """Whether no further get may wait at the node."""
        return len(self._waiting_gets) >= _WAITING_GETS_MAX

    def check_open(self) -> None:
        if self.failure:
            raise NotSentError(self.failure.reason, self.failure.text)

    async def wait_for_vacancy(self, timeout: float) -> None:
        """Wait until a get that waits at the node has ended."""
        vacancy: Future[None] = Future()
        self._vacancies.append(vacancy)
        try:
            await wait(vacancy, self.ended, timeout=timeout, stoppable=True)
        finally:
            if not vacancy.done:
                self._vacancies.remove(vacancy)

    async def call(self, call: pb.SessionCall) -> pb.SessionAnswer:
        return await self.result(self.submit(call))

    def submit(
        self, call: pb.SessionCall, deliver: Callable[[pb.Deliveries], None] | None = None
    ) -> Pending:
        """Send a call, which the session owns from now on."""
        parts = self._split(call)
        self.check_open()
        pending = Pending(next(self._ids), deliver)
        self._pending[pending.call_id] = pending
        self.consumers += bool(deliver)
        if call.HasField("get") and call.get.get.wait_ms:
            self._waiting_gets.add(pending.call_id)
        for part, size in parts:
            self._send(pending.call_id, part, size)
        return pending

    def notify(self, call: pb.SessionCall) -> None:
        """Send a small call without expecting an answer."""
        if not self.failure:
            self._send(next(self._ids), call, 0)

    def cancel(self, pending: Pending) -> None:
        self.notify(pb.SessionCall(cancel=pb.CancelCall(call_id=pending.call_id)))

    async def result(self, pending: Pending, waits: float | None = None) -> pb.SessionAnswer:
        """The answer to a call. A get may wait `waits` seconds for a message."""
        held = 0.0 if waits is None else max(waits, _EXTENDED_WAIT_SECONDS)
        timeout = held + self._call_timeout
        # If Python was busy for that long, the answer may be there and not yet read.
        late = min(self._call_timeout, _LATE_ANSWER_SECONDS)
        while not await wait(pending, timeout=timeout, stoppable=bool(waits)):
            queried_at = time.monotonic()
            self.transport.query_progress()
            if await wait(pending, timeout=late):
                break
            timeout = self.transport.progress_at + self._call_timeout - queried_at
            if timeout <= 0:
                text = f"no answer within call_timeout ({self._call_timeout:g} s)"
                self.fail(MQError(Reason.CONNECTION_BROKEN, text))
                break
        return pending.result()

    async def close(self, timeout: float) -> None:
        """End the stream in order, so that the queue manager does not see a crash."""
        try:
            if not self.failure:
                self.flush()
                self.failure = MQError(Reason.CONNECTION_BROKEN, "the session has ended")
                self.transport.wire.send(None)
                if self._host.exiting:
                    timeout = min(timeout, _UNCONFIRMED_END_SECONDS)
                await wait(self.ended, timeout=timeout)
        finally:
            self.fail(MQError(Reason.CONNECTION_BROKEN, "the session has ended"))

    def fail(self, failure: MQError) -> None:
        self.failure = self.failure or failure
        unanswered, self._pending = self._pending, {}
        self._outgoing.clear()
        # A stopping node answers each call that took effect before it ends the session with this.
        is_orderly = failure.reason == Reason.Q_MGR_QUIESCING
        lost = NotSentError if is_orderly else ConnectionLostError
        for pending in unanswered.values():
            pending.fail(lost(failure.reason, failure.text))
        self.transport.close()
        self.ended.set(None)

    def _split(self, call: pb.SessionCall) -> list[tuple[pb.SessionCall, int]]:
        """Check the size of a call and cut a large put into chunks."""
        size, limit = call.ByteSize(), self.transport.channel.max_message_length
        if size <= _CHUNK_BYTES and not 0 < limit < size:
            return [(call, size)]
        data = call.put.put.message.data
        if 0 < limit < len(data):
            text = f"the message has {len(data)} bytes; the CCDT's maximumMessageLength is {limit}"
            raise MQError(Reason.DATA_LENGTH_ERROR, text, self.transport.channel.name)
        chunks = []
        if len(data) > _CHUNK_BYTES:
            call.put.put.message.data = b""
            call.put.data_length = len(data)
            chunks = [data[at : at + _CHUNK_BYTES] for at in range(0, len(data), _CHUNK_BYTES)]
        if (size := call.ByteSize()) > _CALL_BYTES_MAX:
            text = "the properties, names or selector are too long; properties may take 64 KiB"
            raise MQError(Reason.LIMIT_EXCEEDED, text)
        rest = [(pb.SessionCall(chunk=pb.ChunkCall(data=chunk)), len(chunk)) for chunk in chunks]
        return [(call, size), *rest]

    def _send(self, call_id: int, call: pb.SessionCall, size: int) -> None:
        call.call_id = call_id
        if not self._outgoing:
            self._host.soon(self.flush)
        self._outgoing.append((call, size))

    def flush(self) -> None:
        outgoing, self._outgoing = self._outgoing, []
        calls, total = [], 0
        for number, (call, size) in enumerate(outgoing, 1):
            calls.append(call)
            total += size
            if total >= _FRAME_BYTES or len(calls) == _FRAME_CALLS_MAX or number == len(outgoing):
                self.transport.wire.send(pb.SessionRequest(calls=calls).SerializeToString())
                calls, total = [], 0

    def _receive(self, frame: bytes) -> None:
        for answer in pb.SessionResponse.FromString(frame).answers:
            self._route(answer)

    def _route(self, answer: pb.SessionAnswer) -> None:
        call_id, kind = answer.call_id, answer.WhichOneof("answer")
        if kind == "error" and answer.error.reason in _FATAL_REASONS:
            self.stop_was_announced = True
            self.fail(MQError(Reason.CONNECTION_BROKEN, answer.error.message))
        pending = self._pending.get(call_id)
        if pending is None:
            return
        if pending.deliver and kind == "deliveries":
            pending.deliver(answer.deliveries)
            return
        del self._pending[call_id]
        self.consumers -= bool(pending.deliver)
        if call_id in self._waiting_gets:
            self._waiting_gets.remove(call_id)
            if self._vacancies:
                self._vacancies.popleft().set(None)
        if kind == "error":
            error = answer.error
            failure = BackedOutError if error.reason == Reason.BACKED_OUT else MQError
            pending.fail(failure(error.reason, error.message, error.object))
        else:
            pending.set(answer)

    def _stream_ended(self) -> None:
        if self._stream.error and not self.ended.done:
            self.stop_was_announced = is_from_node(self._stream.error)
            self.fail(self.transport.explain(self._stream.error))
        else:
            self.fail(MQError(Reason.CONNECTION_BROKEN, "the session has ended"))
