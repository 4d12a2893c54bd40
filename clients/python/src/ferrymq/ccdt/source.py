"""Keeps a table up to date from its file or URL, falling back on the last good copy."""

import contextlib
import functools
import logging
import os
import re
import secrets
import selectors
import socket
import stat
import string
import threading
import urllib.parse
from abc import ABC, abstractmethod
from collections.abc import Iterator
from concurrent import futures

from .._endpoint import Channel, redacted
from .._retry import Deadline
from .._tls import TlsFiles
from ..errors import CcdtError, Reason, printable
from . import download
from .schema import SIZE_BYTES_MAX
from .selection import Selector
from .table import parse

_log = logging.getLogger("ferrymq")

_WARNINGS_SHOWN_MAX = 20
_REFRESH_WAIT_SECONDS = 0.25
"""With a table in hand, a slow web server delays a failover no longer than this."""


class Source(ABC):
    """A table that is checked for changes before each connect. Thread-safe."""

    def __init__(self, name: str) -> None:
        self._name = printable(name)
        self._refresh_lock = threading.Lock()
        self._selector_lock = threading.Lock()  # Never held during I/O: event loops take it.
        self._data: bytes | None = None
        self._selector = Selector([], "", 0)
        self._last_error = ""

    def order(self, queue_manager: str) -> Iterator[Channel]:
        try:
            with self._refresh_lock:
                self._refresh_or_keep()
            with self._selector_lock:
                return self._selector.order(queue_manager)
        except CcdtError as error:
            error.object_name = self._name
            raise

    def report_failure(self, channel: Channel) -> None:
        with self._selector_lock:
            self._selector.report_failure(channel)

    @abstractmethod
    def _refresh(self) -> None: ...

    def _refresh_or_keep(self) -> None:
        try:
            self._refresh()
            self._last_error = ""
        except CcdtError as error:
            if self._data is None:
                raise
            if error.text != self._last_error:
                _log.warning("%s: using the last good copy: %s", self._name, error)
            self._last_error = error.text

    def _adopt(self, data: bytes) -> bool:
        """Use this content, and return whether it is new."""
        if data == self._data:
            return False
        table = parse(data)
        self._data = data
        self._selector = Selector(table.channels, socket.gethostname(), secrets.randbits(64))
        for warning in table.warnings[:_WARNINGS_SHOWN_MAX]:
            _log.warning("%s: %s", self._name, printable(str(warning)))
        if len(table.warnings) > _WARNINGS_SHOWN_MAX:
            _log.warning("%s: `ferrymq ccdt validate` lists more warnings", self._name)
        return True


class _FileSource(Source):
    def __init__(self, path: str) -> None:
        super().__init__(path)
        self._path = path
        self._is_pipe = False
        with contextlib.suppress(OSError):
            self._is_pipe = stat.S_ISFIFO(os.stat(path).st_mode)

    def _refresh(self) -> None:
        if not self._is_pipe:
            # Compare content: timestamps miss quick edits and copies that preserve them.
            self._adopt(_read(self._path))
        elif self._data is None:
            self._adopt(_read_pipe(self._path))


class _UrlSource(Source):
    def __init__(self, url: str, tls: TlsFiles) -> None:
        super().__init__(redacted(url))
        self._url = url
        self._tls = tls
        self._download: futures.Future[bytes] | None = None

    def _refresh(self) -> None:
        cache = download.cache_path(self._url)
        try:
            data = self._fetch()
            if data is not None and self._adopt(data):
                download.save(cache, data)
        except OSError as error:
            _log.warning("%s: cannot cache the table: %s", self._name, error)
        except CcdtError:
            if self._data is None:
                with contextlib.suppress(CcdtError):
                    self._adopt(_read(str(cache)))
            raise

    def _fetch(self) -> bytes | None:
        """Return None if a refresh is still running; a later connect takes its result."""
        if self._download is None:
            self._download = futures.Future()
            threading.Thread(target=self._run, args=[self._download], daemon=True).start()
            futures.wait([self._download], _REFRESH_WAIT_SECONDS)
        if self._data is not None and not self._download.done():
            return None
        running, self._download = self._download, None
        try:
            return running.result(download.TIMEOUT_SECONDS)
        except futures.TimeoutError:
            raise download.download_error("timed out") from None

    def _run(self, result: futures.Future[bytes]) -> None:
        # On a thread, because socket timeouts limit neither DNS nor a server that trickles.
        try:
            result.set_result(download.download(self._url, self._tls))
        except Exception as error:
            result.set_exception(error)


def shared_source(location: str, tls: TlsFiles) -> Source:
    """The process-wide source for a path or URL, so that its connections share their affinity."""
    if re.match(r"(?i)https?:", location):
        return _source(
            urllib.parse.quote(location, string.punctuation, errors="surrogateescape"), tls
        )
    if file_url := re.fullmatch(r"(?is)file:(?://localhost(?=/)|//)?(.*)", location):
        location = urllib.parse.unquote(file_url[1], errors="surrogateescape")
    elif location.partition(":")[2].startswith("//"):
        text = f"unsupported URL {redacted(location)}; use a path, file:///, http:// or https://"
        raise CcdtError(text, reason=Reason.CCDT_URL_ERROR)
    return _source(os.path.abspath(location), None)


@functools.lru_cache(maxsize=64)
def _source(location: str, tls: TlsFiles | None) -> Source:
    return _UrlSource(location, tls) if tls else _FileSource(location)


# Forked workers must not inherit a held lock, or all draw the same entries.
os.register_at_fork(after_in_child=_source.cache_clear)


def _read(path: str) -> bytes:
    try:
        if not stat.S_ISREG(os.stat(path).st_mode):
            raise CcdtError("cannot read the table: not a regular file")
        with open(path, "rb") as file:
            return file.read(SIZE_BYTES_MAX + 1)
    except OSError as error:
        raise CcdtError(f"cannot read the table: {error.strerror}") from None


def _read_pipe(path: str) -> bytes:
    """Read a pipe, such as /dev/stdin, within the time limit of a download."""
    deadline, data = Deadline(download.TIMEOUT_SECONDS), bytearray()
    try:
        with (
            open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb", buffering=0) as pipe,
            selectors.DefaultSelector() as selector,
        ):
            selector.register(pipe, selectors.EVENT_READ)
            while deadline.remaining() and selector.select(deadline.remaining()):
                block = os.read(pipe.fileno(), download.BLOCK_BYTES)
                data += block
                if not block or len(data) > SIZE_BYTES_MAX:
                    return bytes(data)
    except OSError as error:
        raise CcdtError(f"cannot read the table: {error.strerror}") from None
    raise CcdtError("cannot read the table: timed out waiting for the end of the pipe")
