"""The application's end of a TLS connection through the relay (see `_relay`).

grpcio cannot make a channel's TLS connection: it can neither show the server's certificate, nor
restrict versions and suites, nor name the channel in ALPN, nor adopt a socket.
"""

import array
import contextlib
import dataclasses
import logging
import os
import re
import socket
import subprocess
import sys
import threading

from . import _relay, _tls
from ._endpoint import Address, Channel
from ._retry import Deadline
from .errors import MQError

_UNSENT_BYTES_MAX = 32 * 1024
_START_SECONDS = 30.0
_BOOTSTRAP = """# The TLS relay of the FerryMQ client. It ends with its application.
import sys, types
package = sys.modules["ferrymq"] = types.ModuleType("ferrymq")
package.__path__ = sys.argv[1:]
from ferrymq._relay import main
main()
"""
"""Skips the package's `__init__`, which would load grpcio."""

_log = logging.getLogger("ferrymq")


class Tunnel:
    """Connects and verifies the server, or raises `OSError` or `MQError`. This blocks."""

    def __init__(
        self,
        files: _tls.TlsFiles,
        channel: Channel,
        address: Address,
        queue_manager: str,
        timeout: float,
        silence_max: float,
    ) -> None:
        # Report unusable files before the node's absence, and by the paths that were given.
        _tls.channel_context(files, channel, queue_manager)
        _helper.start()
        self._failure: MQError | None = None
        self._progress_at = 0.0
        self._reading = threading.Lock()
        deadline = Deadline(timeout)
        with contextlib.ExitStack() as cleanup:
            with _connect_tcp(address, timeout) as plain:
                self._status, theirs = socket.socketpair()
                cleanup.callback(self.close)
                with theirs:
                    _helper.hand_over(theirs, plain)
            remaining = deadline.remaining(timeout) or timeout
            request = _relay.Request(
                _shareable(files), channel, queue_manager, address.host, remaining, silence_max
            )
            self._status.settimeout(remaining + _START_SECONDS)
            _relay.send(self._status, request)
            answer = _relay.receive(self._status)
            if isinstance(answer, MQError):
                raise answer
            self.path = str(answer)
            self._status.setblocking(False)
            cleanup.pop_all()

    @property
    def failure(self) -> MQError | None:
        """Why the relay ended the connection, if it did."""
        self._read_status()
        return self._failure

    @property
    def progress_at(self) -> float:
        """The last answer to `query_progress`."""
        self._read_status()
        return self._progress_at

    def query_progress(self) -> None:
        # Unread answers must not fill the socket.
        self._read_status()
        with contextlib.suppress(OSError):
            self._status.send(_relay.PROGRESS_QUERY, _relay.NO_SIGPIPE)

    def _read_status(self) -> None:
        with self._reading, contextlib.suppress(OSError):
            while not self._failure:
                value = _relay.receive(self._status)
                if isinstance(value, MQError):
                    self._failure = value
                elif isinstance(value, float):
                    self._progress_at = value

    def watch(self) -> None:
        """From now on, end the connection when the server is silent."""
        with contextlib.suppress(OSError):
            self._status.send(b"!", _relay.NO_SIGPIPE)

    def close(self) -> None:
        # A forked process may hold a copy of the descriptor.
        with self._status, contextlib.suppress(OSError):
            self._status.shutdown(socket.SHUT_RDWR)


class _Helper:
    """The relay process, which all TLS connections of this process share."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        # By effective user: a server may drop its privileges. None if the process cannot start.
        self._controls: dict[int, socket.socket | None] = {}

    def start(self) -> socket.socket | None:
        with self._lock:
            if os.geteuid() not in self._controls:
                self._controls[os.geteuid()] = _spawn()
            return self._controls[os.geteuid()]

    def hand_over(self, *sockets: socket.socket) -> None:
        descriptors = array.array("i", [end.fileno() for end in sockets])
        rights = [(socket.SOL_SOCKET, socket.SCM_RIGHTS, descriptors)]
        for last_attempt in (False, True):
            if (control := self.start()) is None:
                break
            try:
                control.sendmsg([b"!"], rights, _relay.NO_SIGPIPE)
                return
            except OSError as error:
                if last_attempt or not (isinstance(error, ConnectionError) or control.fileno() < 0):
                    raise
            # The process was killed.
            with self._lock, control:
                if self._controls.get(os.geteuid()) is control:
                    del self._controls[os.geteuid()]
        copies = [end.dup() for end in sockets]
        threading.Thread(target=_relay.serve, args=copies, name="ferrymq-tls", daemon=True).start()

    def forget(self) -> None:
        """In a forked child: the parent's relay must end with the parent."""
        for control in filter(None, self._controls.values()):
            control.close()
        self._lock, self._controls = threading.Lock(), {}


_helper = _Helper()
os.register_at_fork(after_in_child=_helper.forget)


def _spawn() -> socket.socket | None:
    control, theirs = socket.socketpair()
    try:
        with theirs:
            # In a frozen or embedded interpreter, the executable is the application itself.
            name = os.path.basename(sys.executable or "").lower()
            if getattr(sys, "frozen", False) or "python" not in name:
                raise OSError(f"sys.executable is {sys.executable!r}, not a Python interpreter")
            command = [sys.executable, "-I", "-S", "-c", _BOOTSTRAP, os.path.dirname(__file__)]
            subprocess.run(
                command,
                stdin=theirs.fileno(),
                stdout=subprocess.DEVNULL,
                stderr=subprocess.DEVNULL,
                cwd="/",
                start_new_session=True,
                timeout=_START_SECONDS,
                check=True,
            )
        control.settimeout(_START_SECONDS)
        if control.recv(1):
            return control
        raise OSError("the process ended")
    except (OSError, subprocess.SubprocessError) as error:
        control.close()
        cause = error if isinstance(error, OSError) else f"{sys.executable} failed to run it"
        _log.warning(
            "cannot start the TLS relay process (%s); using a thread, so a native call that "
            "holds the GIL for 10 s or more can break the connection",
            cause,
        )
        return None


def _shareable(files: _tls.TlsFiles) -> _tls.TlsFiles:
    """Paths that mean the same files in another process."""

    def resolve(path: str) -> str:
        if os.path.isdir("/proc/self/fd"):
            path = re.sub(r"^/(proc/self|dev)/fd/", f"/proc/{os.getpid()}/fd/", path)
        return path if not path or os.path.isabs(path) else os.path.join(os.getcwd(), path)

    paths = {name: resolve(getattr(files, name)) for name in ("ca", "cert", "key")}
    return dataclasses.replace(files, **paths)


def _connect_tcp(address: Address, timeout: float) -> socket.socket:
    connected = socket.create_connection(address, timeout)
    connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    if hasattr(socket, "TCP_NOTSENT_LOWAT"):
        # Keeps an upload out of the kernel's buffer, where the relay cannot see its progress.
        connected.setsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT, _UNSENT_BYTES_MAX)
    return connected
