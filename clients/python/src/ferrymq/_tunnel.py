"""Carries grpcio's bytes over a socket that this library has connected and verified.

grpcio can neither show the server's certificate nor restrict TLS versions, it cannot adopt a
socket, and it redials by itself. So it connects once to a Unix socket in a private directory,
and a thread relays between that and the real connection.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
import ssl
import tempfile
import threading
import time

from .errors import MQError, Reason

_BLOCK_BYTES = 16 * 1024
"""The size of a TLS record: a read of this size leaves nothing buffered where poll cannot see."""
_TICK_SECONDS = 0.1
_WOULD_BLOCK = (BlockingIOError, ssl.SSLWantReadError, ssl.SSLWantWriteError)


def socket_error(error: OSError, reason: Reason) -> MQError:
    if isinstance(error, TimeoutError):
        return MQError(reason, "no answer in time; the node is frozen or unreachable")
    if isinstance(error, ssl.SSLEOFError | ssl.SSLZeroReturnError | ssl.SSLSyscallError):
        return MQError(reason, "the server closed the connection")
    if isinstance(error, ssl.SSLError):
        return MQError(Reason.SSL_INITIALIZATION_ERROR, f"TLS failed: {error}")
    return MQError(reason, error.strerror or str(error))


class Tunnel:
    """Owns `remote`, and closes it when the server is silent for `silence_max` seconds."""

    def __init__(self, remote: socket.socket, silence_max: float) -> None:
        self._remote = remote
        self._silence_max = silence_max
        self._closed = threading.Event()
        self.failure: MQError | None = None
        with contextlib.ExitStack() as resources:
            resources.enter_context(remote)
            self._directory = tempfile.TemporaryDirectory(prefix="ferrymq-")
            path = os.path.join(resources.enter_context(self._directory), "s")
            self._listener = resources.enter_context(socket.socket(socket.AF_UNIX))
            self._listener.bind(path)
            self._listener.listen(1)
            self._resources = resources.pop_all()
        self.target = f"unix:{path}"
        threading.Thread(target=self._run, name="ferrymq-tunnel", daemon=True).start()

    def close(self) -> None:
        self._closed.set()

    def _run(self) -> None:
        # `failure` is set before the sockets close, so it is there when grpcio reports an error.
        with self._resources:
            try:
                if local := self._accept():
                    self._relay(self._resources.enter_context(local))
            except OSError as error:
                self.failure = socket_error(error, Reason.CONNECTION_BROKEN)

    def _accept(self) -> socket.socket | None:
        with self._directory, self._listener:
            self._listener.settimeout(_TICK_SECONDS)
            while not self._closed.is_set():
                with contextlib.suppress(TimeoutError):
                    return self._listener.accept()[0]
        return None

    def _relay(self, local: socket.socket) -> None:
        inbound, outbound = _Pipe(self._remote, local), _Pipe(local, self._remote)
        local.setblocking(False)
        self._remote.setblocking(False)
        poll = select.poll()
        silence = 0.0
        while not self._closed.is_set():
            start = time.monotonic()
            poll.register(local, outbound.source_events | inbound.sink_events)
            poll.register(self._remote, inbound.source_events | outbound.sink_events)
            ready = dict(poll.poll(_TICK_SECONDS * 1000))
            received, sent = inbound.pump(ready), outbound.pump(ready)
            # Pings wait behind an upload, so a server that accepts full blocks counts as alive.
            if received or sent == _BLOCK_BYTES or self._remote.fileno() in ready:
                silence = 0.0
            else:
                # Time in which this thread could not run is not the server's fault.
                silence += min(time.monotonic() - start, _TICK_SECONDS)
            if silence > self._silence_max:
                raise TimeoutError


class _Pipe:
    """One direction of the relay. It buffers at most one block."""

    def __init__(self, source: socket.socket, sink: socket.socket) -> None:
        self._source = source
        self._sink = sink
        self._block = b""

    @property
    def source_events(self) -> int:
        return 0 if self._block else select.POLLIN

    @property
    def sink_events(self) -> int:
        return select.POLLOUT if self._block else 0

    def pump(self, ready: dict[int, int]) -> int:
        """Move what can be moved without blocking, and return the number of bytes written."""
        try:
            if not self._block and self._source.fileno() in ready:
                self._block = self._source.recv(_BLOCK_BYTES)
                if not self._block:
                    raise ConnectionError("the connection was closed")
            written = self._sink.send(self._block) if self._block else 0
        except _WOULD_BLOCK:
            return 0
        self._block = self._block[written:]
        return written
