"""The `Wire` that runs on grpcio's threads, and the checks that grpcio can run after a fork."""

import contextlib
import functools
import os
import queue
import threading
from collections.abc import Callable, Iterator

import grpc

from ._direct_stream import DirectStream
from ._tasks import Callback, Future, Host, Metadata, Options, Wire
from .errors import MQError, Reason

_FORK_SUPPORT = "GRPC_ENABLE_FORK_SUPPORT"
_aio_users: set[int] = set()
_open_wires: dict[ThreadWire, int] = {}
"""With the process that opened each."""


@contextlib.contextmanager
def starting_aio() -> Iterator[None]:
    """Turn grpcio's fork handlers off, unless it has already started or the variable is set.

    With `grpc.aio` running, they crash forked children that never use gRPC, such as a pool's.
    """
    is_first = not _aio_users and _FORK_SUPPORT not in os.environ
    _aio_users.add(os.getpid())
    if is_first:
        os.environ[_FORK_SUPPORT] = "0"
    try:
        yield
    finally:
        if is_first:
            del os.environ[_FORK_SUPPORT]


def check_usable() -> None:
    """grpcio hangs or aborts in a process that was forked after `grpc.aio` had started."""
    if _aio_users - {os.getpid()}:
        text = (
            "the parent process used ferrymq.aio before the fork, so grpcio cannot run here; "
            "connect only after the fork, or start this process with the spawn method"
        )
        raise MQError(Reason.CLIENT_CONN_ERROR, text)
    is_off = os.environ.get(_FORK_SUPPORT, "").lower() in ("0", "false", "no")
    if is_off and set(_open_wires.values()) - {os.getpid()}:
        text = (
            f"the parent process was connected at the fork and {_FORK_SUPPORT} is off, so grpcio "
            "cannot run here; start this process with the spawn method"
        )
        raise MQError(Reason.CLIENT_CONN_ERROR, text)


class ThreadWire(Wire):
    def __init__(
        self,
        host: Host,
        run_now: Callable[[Callback], None],
        linger: Callable[[], bool],
        target: str,
        options: Options,
    ) -> None:
        self._run_now = run_now
        self._linger = linger
        self._host = host
        self._channel = grpc.insecure_channel(target, options)
        _open_wires[self] = os.getpid()
        self._outgoing: queue.SimpleQueue[bytes | None] = queue.SimpleQueue()
        self._send: Callable[[bytes | None], None] = self._outgoing.put
        # grpcio cancels a call that nobody refers to.
        self._calls: set[grpc.Future[bytes]] = set()

    def call(
        self, method: str, request: bytes, timeout: float, metadata: Metadata
    ) -> Future[bytes]:
        result: Future[bytes] = Future()
        rpc: grpc.UnaryUnaryMultiCallable[bytes, bytes] = self._channel.unary_unary(method)
        call = rpc.future(request, timeout=timeout, metadata=metadata)
        self._calls.add(call)

        def finish() -> None:
            self._calls.discard(call)
            try:
                result.set(call.result())
            except grpc.RpcError as error:
                result.fail(error)

        call.add_done_callback(lambda _: self._host.post(finish))
        return result

    def stream(
        self, method: str, metadata: Metadata, receive: Callable[[bytes], None]
    ) -> Future[None]:
        ended: Future[None] = Future()
        try:
            stream = DirectStream(self._channel, method, metadata, receive, ended)
        except AttributeError, TypeError:
            read = self._public_stream(method, metadata, receive, ended)
        else:
            self._send, read = (
                stream.send,
                functools.partial(stream.read, self._run_now, self._linger),
            )
        threading.Thread(target=read, name="ferrymq-session", daemon=True).start()
        return ended

    def send(self, frame: bytes | None) -> None:
        self._send(frame)

    def close(self) -> None:
        self._channel.close()
        _open_wires.pop(self, None)
        self._outgoing.put(None)

    def _public_stream(
        self, method: str, metadata: Metadata, receive: Callable[[bytes], None], ended: Future[None]
    ) -> Callback:
        rpc: grpc.StreamStreamMultiCallable[bytes, bytes] = self._channel.stream_stream(method)
        frames: Iterator[bytes] = rpc(self._requests(), metadata=metadata)

        def read() -> None:
            try:
                for frame in frames:
                    self._run_now(functools.partial(receive, frame))
            except (grpc.RpcError, ValueError) as error:  # ValueError: the channel is closed.
                self._host.post(functools.partial(ended.fail, error))
            else:
                self._host.post(functools.partial(ended.set, None))

        return read

    def _requests(self) -> Iterator[bytes]:
        while (frame := self._outgoing.get()) is not None:
            yield frame
