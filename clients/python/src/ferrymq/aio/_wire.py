"""A gRPC channel on `grpc.aio`."""

import asyncio
import functools
from collections import deque
from collections.abc import Callable
from typing import Any

import grpc

from .._tasks import Callback, Future, Metadata, Options, Wire, Work
from .._wire import starting_aio


def _drive[T](work: Work[T]) -> Future[T]:
    """Run a coroutine without an asyncio task.

    When `asyncio.run` ends it cancels all tasks at once, and the application's tasks still need
    the connection to release their messages.
    """
    result: Future[T] = Future()

    def step(_: object = None) -> None:
        try:
            awaited: asyncio.Future[Any] = work.send(None)
        except StopIteration as end:
            result.set(end.value)
        except (Exception, asyncio.CancelledError) as error:
            result.fail(error)
        except BaseException as error:
            result.fail(error)
            raise
        else:
            awaited._asyncio_future_blocking = False
            awaited.add_done_callback(step)

    step()
    return result


class AioWire(Wire):
    def __init__(self, run_now: Callable[[Callback], None], target: str, options: Options) -> None:
        self._run_now = run_now
        with starting_aio():
            self._channel = grpc.aio.insecure_channel(target, options)
        self._stream: grpc.aio.StreamStreamCall[bytes, bytes] | None = None
        self._calls: set[grpc.aio.Call] = set()
        self._outgoing: deque[bytes | None] = deque()
        self._writing: Future[None] | None = None

    def call(
        self, method: str, request: bytes, timeout: float, metadata: Metadata
    ) -> Future[bytes]:
        rpc: grpc.aio.UnaryUnaryMultiCallable[bytes, bytes] = self._channel.unary_unary(method)
        call = rpc(request, timeout=timeout, metadata=metadata)
        self._calls.add(call)

        async def answer() -> bytes:
            try:
                return await call
            finally:
                self._calls.discard(call)

        return _drive(answer())

    def stream(
        self, method: str, metadata: Metadata, receive: Callable[[bytes], None]
    ) -> Future[None]:
        rpc: grpc.aio.StreamStreamMultiCallable[bytes, bytes] = self._channel.stream_stream(method)
        stream = self._stream = rpc(metadata=metadata)
        self._calls.add(stream)

        async def read() -> None:
            while isinstance(frame := await stream.read(), bytes):
                self._run_now(functools.partial(receive, frame))

        return _drive(read())

    def send(self, frame: bytes | None) -> None:
        self._outgoing.append(frame)
        if self._writing is None or (self._writing.done and not self._writing.error):
            self._writing = _drive(self._write())

    def close(self) -> None:
        for call in list(self._calls):
            call.cancel()
        self._outgoing.clear()
        _drive(self._channel.close(None))

    async def _write(self) -> None:
        # A failed write ends the stream, and the reader reports why.
        assert self._stream, "the stream starts first"
        while self._outgoing:
            frame = self._outgoing.popleft()
            await (self._stream.done_writing() if frame is None else self._stream.write(frame))
