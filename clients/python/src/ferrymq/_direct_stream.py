"""A stream on grpcio's Cython layer, which needs one thread in place of three.

grpcio's public interface passes each frame through a request thread, a polling thread and the
reader, which triples the CPU time of a round trip. The Cython layer is private, so `ThreadWire`
falls back to the public interface if its signatures have changed.
"""

import functools
from collections import deque
from collections.abc import Callable
from typing import Any

import grpc
from grpc._cython import cygrpc  # type: ignore[attr-defined]

from ._tasks import Callback, Future

_CODES = {code.value[0]: code for code in grpc.StatusCode}
_NO_FLAGS = 0


class DirectStream:
    """Everything but `read` runs as protocol logic, one step at a time."""

    def __init__(
        self,
        channel: Any,
        method: str,
        metadata: tuple[tuple[str, str | bytes], ...],
        receive: Callable[[bytes], None],
        ended: Future[None],
    ) -> None:
        self._receive = receive
        self._ended = ended
        self._outgoing: deque[bytes | None] = deque()
        self._sending = False
        self._error: grpc.RpcError | None = None
        # The tag of a batch of operations is the method that handles its completion.
        batches = (
            ((cygrpc.SendInitialMetadataOperation(metadata, _NO_FLAGS),), self._ignore),
            ((cygrpc.ReceiveInitialMetadataOperation(_NO_FLAGS),), self._ignore),
            ((cygrpc.ReceiveMessageOperation(_NO_FLAGS),), self._received),
            ((cygrpc.ReceiveStatusOnClientOperation(_NO_FLAGS),), self._finished),
        )
        self._due = len(batches)
        self._call = channel._channel.segregated_call(
            _NO_FLAGS, method.encode(), None, None, metadata, None, batches, None, None
        )

    def read(self, run_now: Callable[[Callback], None], linger: Callable[[], bool]) -> None:
        """Handle the stream's events on this thread, until it has ended."""
        while self._due:
            run_now(functools.partial(self._handle, self._call.next_event()))
            while not self._sending and linger():
                pass

    def send(self, frame: bytes | None) -> None:
        self._outgoing.append(frame)
        if not self._sending:
            self._send_next()

    def _handle(self, event: Any) -> None:
        self._due -= 1
        try:
            event.tag(event)
        finally:
            if not self._due:
                self._ended.fail(self._error) if self._error else self._ended.set(None)

    def _start(self, operation: object, handler: Callable[[Any], None]) -> None:
        # grpcio refuses the operation once the stream has ended.
        self._due += bool(self._due and self._call.operate((operation,), handler))

    def _send_next(self) -> None:
        self._sending = True
        if (frame := self._outgoing.popleft()) is None:
            self._start(cygrpc.SendCloseFromClientOperation(_NO_FLAGS), self._ignore)
        else:
            self._start(cygrpc.SendMessageOperation(frame, _NO_FLAGS), self._sent)

    def _sent(self, event: Any) -> None:
        # A failed write ends the stream, and its status says why.
        self._sending = not event.success
        if self._outgoing and not self._sending:
            self._send_next()

    def _received(self, event: Any) -> None:
        if (frame := event.batch_operations[0].message()) is not None:
            self._start(cygrpc.ReceiveMessageOperation(_NO_FLAGS), self._received)
            self._receive(frame)

    def _finished(self, event: Any) -> None:
        status = event.batch_operations[0]
        code = _CODES.get(status.code(), grpc.StatusCode.UNKNOWN)
        if code != grpc.StatusCode.OK:
            trailers = grpc.aio.Metadata(*status.trailing_metadata() or ())
            self._error = grpc.aio.AioRpcError(
                code, grpc.aio.Metadata(), trailers, status.details()
            )

    def _ignore(self, event: Any) -> None:
        pass
