"""Exceptions and reason codes."""

import functools
from collections.abc import Callable, Sequence
from enum import IntEnum
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from .message import Message


class Reason(IntEnum):
    """Common reason codes. `ferrymq rc NUMBER` explains these and all others."""

    BACKED_OUT = 2003
    CONNECTION_BROKEN = 2009
    DATA_LENGTH_ERROR = 2010
    EXPIRY_ERROR = 2013
    GET_INHIBITED = 2016
    HCONN_ERROR = 2018
    HOBJ_ERROR = 2019
    MD_ERROR = 2026
    MISSING_REPLY_TO_Q = 2027
    MSG_TOO_BIG_FOR_Q = 2030
    MSG_TOO_BIG_FOR_Q_MGR = 2031
    NO_MSG_AVAILABLE = 2033
    NOT_AUTHORIZED = 2035
    OBJECT_IN_USE = 2042
    OPTIONS_ERROR = 2046
    PUT_INHIBITED = 2051
    Q_FULL = 2053
    Q_MGR_NAME_ERROR = 2058
    Q_MGR_NOT_AVAILABLE = 2059
    UNKNOWN_OBJECT_NAME = 2085
    OBJECT_ALREADY_EXISTS = 2100
    RESOURCE_PROBLEM = 2102
    Q_MGR_QUIESCING = 2161
    Q_MGR_STOPPING = 2162
    STORAGE_MEDIUM_FULL = 2192
    UNEXPECTED_ERROR = 2195
    CONNECTION_QUIESCING = 2202
    CONNECTION_STOPPING = 2203
    UOW_NOT_AVAILABLE = 2255
    CLIENT_CONN_ERROR = 2278
    KEY_REPOSITORY_ERROR = 2381
    SSL_INITIALIZATION_ERROR = 2393
    SSL_PEER_NAME_MISMATCH = 2398
    SUBSCRIPTION_IN_USE = 2429
    CHANNEL_NOT_AVAILABLE = 2537
    HOST_NOT_AVAILABLE = 2538
    STANDBY_Q_MGR = 2543
    RECONNECT_QMID_MISMATCH = 2546
    CALL_INTERRUPTED = 2549
    RECONNECT_TIMED_OUT = 2556
    CCDT_URL_ERROR = 2600
    IN_DOUBT = 9002
    LIMIT_EXCEEDED = 9004
    STOPPING = 9007
    HOME_ELSEWHERE = 9022
    HOME_NOT_AVAILABLE = 9023


class MQError(Exception):
    """A failed call. Unless it is an `InDoubtError`, no persistent message was put or consumed."""

    def __init__(self, reason: int, text: str, object_name: str = "") -> None:
        super().__init__(reason, text, object_name)
        self.reason = int(reason)
        self.text = text
        self.object_name = object_name

    def __str__(self) -> str:
        subject = f"{self.object_name}: " if self.object_name else ""
        return printable(f"{subject}{self.text} (reason {self.reason})")


class CcdtError(MQError):
    """An unreadable or invalid channel table. `path` is the JSON path of the bad value, if any."""

    def __init__(self, text: str, path: str = "", reason: int = Reason.CLIENT_CONN_ERROR) -> None:
        super().__init__(reason, f"{path}: {text}" if path else text)
        self.args = (text, path, reason)
        self.path = path


class ConnectError(MQError):
    """No address accepted the connection. `attempts` has each address and its error."""

    def __init__(self, reason: int, text: str, attempts: Sequence[tuple[str, MQError]]) -> None:
        super().__init__(reason, text)
        self.args = (reason, text, attempts)
        self.attempts = tuple(attempts)

    def __str__(self) -> str:
        lines = (f"\n  {printable(address)}: {error}" for address, error in self.attempts)
        return super().__str__() + "".join(lines)


class ConnectionLostError(MQError):
    """The connection broke and the call was not repeated."""


class BackedOutError(MQError):
    """The transaction was backed out (2003). It is safe to repeat it."""


class TimeLimitError(MQError):
    """A call's `timeout` or a `time_limit` has passed. The reason is 2556 without a connection."""


class _ArgumentError(MQError, ValueError):
    """An invalid argument, with the reason code that the queue manager has for it."""


class InDoubtError(MQError):
    """The answer to a put or commit was lost, and its queue manager cannot give the outcome (9002).

    Repeating the work may duplicate it. For an in-doubt `get`, `message` is the message.
    """

    def __init__(
        self, text: str, queue_manager: str, unit_of_work_id: bytes, ask: Callable[[float], bool]
    ) -> None:
        super().__init__(Reason.IN_DOUBT, text)
        self.queue_manager = queue_manager
        self.unit_of_work_id = unit_of_work_id
        self.message: Message | None = None
        self._ask = ask

    def resolve(self, timeout: float = 30.0) -> bool:
        """Ask the same queue manager again: True if the work committed, False if it never will.

        Raises `InDoubtError` if the outcome is still unknown after `timeout` seconds.
        """
        return self._ask(timeout)

    def __reduce__(self) -> tuple[type[InDoubtError], tuple[object, ...], dict[str, object]]:
        # Process pools pickle exceptions; the credentials behind `resolve` must not travel.
        identity = (self.text, self.queue_manager, self.unit_of_work_id)
        state = {name: value for name, value in vars(self).items() if name != "_ask"}
        return type(self), (*identity, functools.partial(_cannot_resolve, *identity)), state


def _cannot_resolve(text: str, queue_manager: str, unit_id: bytes, timeout: float) -> bool:
    ask = functools.partial(_cannot_resolve, text, queue_manager, unit_id)
    advice = "this is a copy of the error; call resolve() in the process that raised it"
    raise InDoubtError(f"{text} ({advice})", queue_manager, unit_id, ask)


def printable(text: str) -> str:
    """Escape control characters, so that text from files and peers is safe in logs."""
    return "".join(c if c.isprintable() else ascii(c)[1:-1] for c in text)
