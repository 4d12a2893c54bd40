"""Deadlines, backoff, and which errors are worth another attempt."""

import math
import random
import time

from ._tasks import wait
from .errors import ConnectError, MQError, Reason

_FIRST_DELAY_SECONDS = 0.05
_DELAY_SECONDS_MAX = 5.0
_TRANSIENT = (
    Reason.CONNECTION_BROKEN,
    Reason.Q_MGR_NOT_AVAILABLE,
    Reason.RESOURCE_PROBLEM,
    Reason.Q_MGR_QUIESCING,
    Reason.Q_MGR_STOPPING,
    Reason.STORAGE_MEDIUM_FULL,
    Reason.CHANNEL_NOT_AVAILABLE,
    Reason.HOST_NOT_AVAILABLE,
    Reason.STANDBY_Q_MGR,
    Reason.IN_DOUBT,
    Reason.LIMIT_EXCEEDED,
    Reason.STOPPING,
)


def is_transient(error: MQError) -> bool:
    if isinstance(error, ConnectError):
        return any(is_transient(cause) for _, cause in error.attempts)
    return error.reason in _TRANSIENT


class Deadline:
    """A point `seconds` from now; None is never."""

    def __init__(self, seconds: float | None) -> None:
        if seconds is not None and not seconds >= 0:
            raise ValueError(f"a timeout must be 0 or more seconds, or None, not {seconds}")
        self._at = math.inf if seconds is None else time.monotonic() + seconds

    def remaining(self, at_most: float = 3600.0) -> float:
        return min(max(self._at - time.monotonic(), 0.0), at_most)


class Backoff(Deadline):
    """Exponential delays with jitter, until a deadline."""

    def __init__(self, seconds: float | None) -> None:
        super().__init__(seconds)
        self._delay = _FIRST_DELAY_SECONDS

    def next_delay(self) -> float:
        # The module's shared generator may be seeded alike in every process.
        delay = random.SystemRandom().uniform(self._delay / 2, self._delay)
        self._delay = min(self._delay * 2, _DELAY_SECONDS_MAX)
        return self.remaining(delay)

    async def pause(self) -> bool:
        """Wait before the next attempt. Return False if there is to be none."""
        await wait(timeout=self.next_delay(), stoppable=True)
        return self.remaining() > 0


def uptime() -> float:
    """A steady clock that includes suspend: an age that is too low would misreport an outcome."""
    return time.clock_gettime(getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC))
