"""The TLS relay: carries grpcio's bytes over a connection that the `ssl` module has verified.

It runs in a helper process, so that pings are answered while the application holds the GIL. It may
import only the standard library and modules that do the same.
"""

import contextlib
import os
import pickle
import select
import signal
import socket
import ssl
import tempfile
import threading
import time
from typing import NamedTuple

from . import _tls
from ._endpoint import Channel
from ._receipts import DATA_BYTES_MIN, RECEIPT, Receipts
from .errors import MQError, Reason

NO_SIGPIPE = getattr(socket, "MSG_NOSIGNAL", 0)
PROGRESS_QUERY = b"?"
"""Asks at which `time.monotonic` a long transfer last made progress."""
_BLOCK_BYTES = 16 * 1024
"""The size of a TLS record: a read of this size leaves nothing buffered where poll cannot see."""
_TICK_SECONDS = 0.1
_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)
_LENGTH_BYTES = 4
_application_ended = threading.Event()


class Request(NamedTuple):
    files: _tls.TlsFiles
    channel: Channel
    queue_manager: str
    host: str
    timeout: float
    silence_max: float


def send(status: socket.socket, value: object) -> None:
    data = pickle.dumps(value)
    status.sendall(len(data).to_bytes(_LENGTH_BYTES, "big") + data, NO_SIGPIPE)


def receive(status: socket.socket) -> object:
    """Read one value from a socket pair whose other end belongs to this library."""

    def read(length: int) -> bytes:
        data = b""
        while len(data) < length:
            if not (more := status.recv(length - len(data))):
                raise ConnectionError("the TLS relay has ended")
            data += more
        return data

    return pickle.loads(read(int.from_bytes(read(_LENGTH_BYTES), "big")))


def socket_error(error: OSError, reason: Reason) -> MQError:
    if isinstance(error, TimeoutError):
        return MQError(reason, "no answer in time; the node is frozen or unreachable")
    if isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError):
        return MQError(reason, "the server closed the connection")
    if isinstance(error, ssl.SSLError):
        return MQError(Reason.SSL_INITIALIZATION_ERROR, f"TLS failed: {error}")
    return MQError(reason, error.strerror or str(error))


def main() -> None:
    """Serve the sockets that arrive on standard input, until the application ends."""
    # A service manager signals every process, and the application still has to commit.
    for number in (signal.SIGHUP, signal.SIGINT, signal.SIGTERM):
        signal.signal(number, signal.SIG_IGN)
    # An application that waits for all its children must not wait for this process.
    if os.fork():
        os._exit(0)
    control = socket.socket(fileno=0)
    control.setblocking(True)
    try:
        control.sendall(b"!")
        while (received := socket.recv_fds(control, 1, 2))[0]:
            sockets = [socket.socket(fileno=descriptor) for descriptor in received[1]]
            if len(sockets) == 2:
                threading.Thread(target=serve, args=sockets).start()
    finally:
        _application_ended.set()


def serve(status: socket.socket, plain: socket.socket) -> None:
    """Secure `plain` as the `Request` on `status` says, and relay until `status` is closed.

    The first value sent on `status` is grpcio's target or an `MQError`. The last is the `MQError`
    that ended the connection; it is sent before grpcio can notice the end. Those between answer
    a `PROGRESS_QUERY`.
    """
    with contextlib.ExitStack() as resources, contextlib.suppress(OSError):
        resources.enter_context(status).setblocking(True)
        resources.enter_context(plain)
        request = receive(status)
        assert isinstance(request, Request)
        reason = Reason.HOST_NOT_AVAILABLE
        try:
            plain.settimeout(request.timeout)
            context = _tls.channel_context(request.files, request.channel, request.queue_manager)
            remote = _tls.handshake(context, plain, request.host, request.channel)
            resources.enter_context(remote)
            reason = Reason.CONNECTION_BROKEN
            if local := _accept(status):
                _relay(status, resources.enter_context(local), remote, request.silence_max)
        except MQError as error:
            send(status, error)
        except OSError as error:
            send(status, socket_error(error, reason))


def _accept(status: socket.socket) -> socket.socket | None:
    """Let grpcio connect once, to a socket in a private directory: it redials by itself."""
    causes = []
    # TMPDIR may be read-only, or too long for a socket's path.
    for parent in (None, "/tmp", "/dev/shm", "/var/tmp"):
        with contextlib.ExitStack() as resources:
            listener = resources.enter_context(socket.socket(socket.AF_UNIX))
            try:
                directory = tempfile.TemporaryDirectory(prefix="ferrymq-", dir=parent)
                path = os.path.join(resources.enter_context(directory), "s")
                listener.bind(path)
            except OSError as error:
                causes.append(str(error))
                continue
            listener.listen(1)
            send(status, path)
            poll = select.poll()
            for source in (listener, status):
                poll.register(source, select.POLLIN)
            while not _application_ended.is_set():
                if ready := dict(poll.poll(_TICK_SECONDS * 1000)):
                    return listener.accept()[0] if listener.fileno() in ready else None
            return None
    text = f"this client cannot create its TLS relay's socket; set TMPDIR ({causes[0]})"
    raise MQError(Reason.CLIENT_CONN_ERROR, text)


def _relay(
    status: socket.socket, local: socket.socket, remote: socket.socket, silence_max: float
) -> None:
    receipts = Receipts()
    inbound, outbound = _Pipe(remote, local), _Pipe(local, remote, receipts)
    local.setblocking(False)
    remote.setblocking(False)
    poll = select.poll()
    poll.register(status, select.POLLIN)
    watching, asked, silence, unanswered = False, False, 0.0, 0.0
    progress_at = 0.0
    while not _application_ended.is_set():
        start = time.monotonic()
        poll.register(local, outbound.source_events | inbound.sink_events)
        poll.register(remote, inbound.source_events | outbound.sink_events)
        ready = dict(poll.poll(_TICK_SECONDS * 1000))
        if status.fileno() in ready:
            # A byte says that the client is admitted: from now on silence counts.
            if not (word := status.recv(1)):
                return
            if word == PROGRESS_QUERY:
                send(status, progress_at)
            watching = True
        received = inbound.pump(ready)
        # A receipt comes in a TLS record of its own, and pings are longer.
        if received >= DATA_BYTES_MIN or received == len(RECEIPT):
            progress_at = start
        if received and not outbound.sink_events:
            outbound.insert(receipts.received(received, time.monotonic()))
        sent = outbound.pump(ready)
        # Pings wait behind an upload, so a server that accepts full blocks counts as alive.
        if received or sent == _BLOCK_BYTES or remote.fileno() in ready or not watching:
            asked, silence, unanswered = False, 0.0, 0.0
            continue
        # Time in which this thread could not run is not the server's fault. Nor is time in which
        # the application was suspended, and sent no ping.
        elapsed = min(time.monotonic() - start, _TICK_SECONDS)
        silence += elapsed
        unanswered += elapsed if asked else 0.0
        asked = asked or bool(sent or outbound.sink_events)
        if silence > silence_max and unanswered > silence_max / 2:
            raise TimeoutError


class _Pipe:
    """One direction of the relay. It buffers at most one block."""

    def __init__(
        self, source: socket.socket, sink: socket.socket, receipts: Receipts | None = None
    ) -> None:
        self._receipts = receipts
        self._source = source
        self._sink = sink
        self._block = b""

    @property
    def source_events(self) -> int:
        return 0 if self._block else select.POLLIN

    @property
    def sink_events(self) -> int:
        return select.POLLOUT if self._block else 0

    def insert(self, frame: bytes) -> None:
        self._block += frame

    def pump(self, ready: dict[int, int]) -> int:
        """Move what can be moved without blocking, and return the number of bytes written."""
        try:
            if not self._block and self._source.fileno() in ready:
                self._block = self._source.recv(_BLOCK_BYTES)
                if not self._block:
                    raise ConnectionError("the connection was closed")
                if self._receipts:
                    self._receipts.sent(self._block)
            written = self._sink.send(self._block) if self._block else 0
        except _WOULD_BLOCK:
            return 0
        self._block = self._block[written:]
        return written
