"""One Session stream: batches calls into frames and routes answers to their callers."""

from __future__ import annotations

import itertools
import queue
import threading
from collections.abc import Iterator

import grpc

from ._transport import Transport
from .errors import BackedOutError, ConnectionLostError, MQError, Reason
from .v1 import messaging_pb2 as pb

_FRAME_BYTES = 128 * 1024
_CHUNK_BYTES = 256 * 1024
_CALL_BYTES_MAX = 512 * 1024
_CLOSE_SECONDS = 5.0
_FATAL_REASONS = (Reason.CONNECTION_BROKEN, Reason.Q_MGR_STOPPING, Reason.IN_DOUBT, Reason.STOPPING)
"""Answers after which a session is useless, and which leave the outcome of their call open."""


class NotSentError(ConnectionLostError):
    """The session had already ended, so the call certainly had no effect."""


class Pending:
    """The answers to one call."""

    def __init__(self, call_id: int) -> None:
        self.call_id = call_id
        self._answers: queue.SimpleQueue[pb.SessionAnswer | MQError] = queue.SimpleQueue()

    def deliver(self, answer: pb.SessionAnswer | MQError) -> None:
        self._answers.put(answer)

    def next(self, timeout: float | None) -> pb.SessionAnswer | None:
        """Return the next answer, or None after `timeout`. An error is final and is raised."""
        try:
            answer = self._answers.get(timeout=timeout)
        except queue.Empty:
            return None
        if isinstance(answer, MQError):
            self._answers.put(answer)
            raise answer
        return answer


class Session:
    """Owns its transport. Thread-safe."""

    def __init__(self, transport: Transport, call_timeout: float) -> None:
        self.transport = transport
        self._call_timeout = call_timeout
        self._lock = threading.Lock()
        self._ids = itertools.count(1)
        self._pending: dict[int, Pending] = {}
        self._failure: MQError | None = None
        self._outgoing: queue.SimpleQueue[pb.SessionCall | None] = queue.SimpleQueue()
        self._responses = transport.stream(self._frames())
        self._reader = threading.Thread(target=self._read, name="ferrymq-session", daemon=True)
        self._reader.start()

    @property
    def failure(self) -> MQError | None:
        """Why the session ended; None while it is open."""
        return self._failure

    def call(self, call: pb.SessionCall, wait: float = 0.0) -> pb.SessionAnswer:
        """Send a call that may wait `wait` seconds for a message, and return its answer."""
        return self.result(self.submit(call), wait)

    def submit(self, call: pb.SessionCall) -> Pending:
        parts = self._split(call)
        with self._lock:
            if self._failure:
                raise NotSentError(self._failure.reason, self._failure.text)
            pending = Pending(next(self._ids))
            self._pending[pending.call_id] = pending
            for part in parts:
                part.call_id = pending.call_id
                self._outgoing.put(part)
        return pending

    def notify(self, call: pb.SessionCall) -> None:
        """Send a call without expecting an answer."""
        with self._lock:
            call.call_id = next(self._ids)
            self._outgoing.put(call)

    def cancel(self, pending: Pending) -> None:
        self.notify(pb.SessionCall(cancel=pb.CancelCall(call_id=pending.call_id)))

    def result(self, pending: Pending, wait: float = 0.0) -> pb.SessionAnswer:
        try:
            answer = pending.next(wait + self._call_timeout)
        except (KeyboardInterrupt, SystemExit):
            self.cancel(pending)
            raise
        if answer is None:
            text = f"no answer within call_timeout ({self._call_timeout:g} s)"
            self._fail(MQError(Reason.CONNECTION_BROKEN, text))
            self.transport.close()
            raise ConnectionLostError(Reason.CONNECTION_BROKEN, text)
        return answer

    def close(self) -> None:
        """End the stream in order, so that the queue manager does not see a crash."""
        self._outgoing.put(None)
        self._reader.join(_CLOSE_SECONDS)
        self.transport.close()

    def _split(self, call: pb.SessionCall) -> list[pb.SessionCall]:
        """Check the size of a call and cut a large put into chunks. `call` stays reusable."""
        data = call.put.put.message.data
        limit = self.transport.channel.max_message_length
        if 0 < limit < len(data):
            text = f"the message has {len(data)} bytes; the CCDT's maximumMessageLength is {limit}"
            raise MQError(Reason.DATA_LENGTH_ERROR, text, self.transport.channel.name)
        head = pb.SessionCall()
        head.CopyFrom(call)
        parts = [head]
        if len(data) > _CHUNK_BYTES:
            head.put.put.message.data = b""
            head.put.data_length = len(data)
            chunks = (data[at : at + _CHUNK_BYTES] for at in range(0, len(data), _CHUNK_BYTES))
            parts.extend(pb.SessionCall(chunk=pb.ChunkCall(data=chunk)) for chunk in chunks)
        if head.ByteSize() > _CALL_BYTES_MAX:
            text = "the properties, names or selector are too long; properties may take 64 KiB"
            raise MQError(Reason.LIMIT_EXCEEDED, text)
        return parts

    def _frames(self) -> Iterator[pb.SessionRequest]:
        calls, size = [], 0
        while (call := self._outgoing.get()) is not None:
            calls.append(call)
            size += call.ByteSize()
            if size >= _FRAME_BYTES or self._outgoing.empty():
                yield pb.SessionRequest(calls=calls)
                calls, size = [], 0
        if calls:
            yield pb.SessionRequest(calls=calls)

    def _read(self) -> None:
        failure = MQError(Reason.CONNECTION_BROKEN, "the session has ended")
        try:
            for frame in self._responses:
                for answer in frame.answers:
                    self._route(answer)
                if self._failure:
                    break
        except grpc.RpcError as error:
            failure = self.transport.explain(error)
        finally:
            self._fail(failure)
            self.transport.close()

    def _route(self, answer: pb.SessionAnswer) -> None:
        error = answer.error
        if error.reason in _FATAL_REASONS:
            self._fail(MQError(Reason.CONNECTION_BROKEN, error.message))
        with self._lock:
            pending = self._pending.get(answer.call_id)
            if pending is None:
                return
            if not answer.HasField("deliveries"):
                del self._pending[answer.call_id]
        if answer.HasField("error"):
            kind = BackedOutError if error.reason == Reason.BACKED_OUT else MQError
            pending.deliver(kind(error.reason, error.message, error.object))
        else:
            pending.deliver(answer)

    def _fail(self, failure: MQError) -> None:
        with self._lock:
            self._failure = self._failure or failure
            for pending in self._pending.values():
                pending.deliver(ConnectionLostError(failure.reason, failure.text))
            self._pending.clear()
            self._outgoing.put(None)
