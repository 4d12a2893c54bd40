"""Takes a group connection to the home of a name: the one member of a cluster that serves it.

A call that gets 9022 or 9023 has done nothing. It moves the connection, or waits for the home, and
is repeated. A put leaves a member with a full disk in the same way.
"""

import time
from collections.abc import Callable

from ._balancing import DeclinedError
from ._endpoint import parse_connection_name
from ._retry import Backoff, is_transient
from ._session import Session
from ._tasks import Work, wait
from .errors import MQError, Reason
from .v1 import balancing_pb2 as balancing

_MOVES_MAX = 5
"""For one call. More mean that other calls of the connection need another member."""
_SETTLED_SECONDS = 30.0
"""A call that has run for so long without a refusal had found its home."""
_RESTART_SECONDS = 20.0
_STAY_SECONDS = 10.0
_DELAY_SECONDS_MAX = 1.0
_CAUSES = {
    balancing.OBSTACLE_TRANSACTION: "a transaction is open",
    balancing.OBSTACLE_CONCURRENT_WORK: "a transaction is open",
    balancing.OBSTACLE_REPLY: "it waits for a reply",
    balancing.OBSTACLE_GROUP: "a message group is unfinished",
    balancing.OBSTACLE_DYNAMIC_QUEUE: "it has a dynamic queue open",
    balancing.OBSTACLE_SUBSCRIPTION: "it has a non-durable subscription",
    balancing.OBSTACLE_EXCLUSIVE_INPUT: "it has a queue open for exclusive input",
    balancing.OBSTACLE_BROWSE: "it is browsing a queue",
}


def home_of(error: MQError) -> balancing.Move | None:
    """The member that a refusal names as `MEMBER@CLUSTER@CONNAME`."""
    parts = error.object_name.split("@")
    if error.reason not in (Reason.HOME_ELSEWHERE, Reason.STORAGE_MEDIUM_FULL) or len(parts) != 3:
        return None
    addresses = [str(address) for address in parse_connection_name(parts[2])]
    return balancing.Move(queue_manager=parts[0], cluster=parts[1], addresses=addresses)


class Search:
    """The attempts of one call to reach a home."""

    def __init__(
        self,
        go_home: Callable[[Session, balancing.Move], Work[None]],
        reconnect_timeout: float | None,
        *,
        patient: bool,
    ) -> None:
        """A `patient` call waits as long as for a reconnect, and another as for a restart."""
        self._go_home = go_home
        is_longer = reconnect_timeout is None or reconnect_timeout > _RESTART_SECONDS
        self._limit = _RESTART_SECONDS if is_longer and not patient else reconnect_timeout
        self._begin()

    def _begin(self) -> None:
        self._backoff = Backoff(self._limit)
        self._latest = time.monotonic()
        self._moves = 0
        self._has_stayed = False

    async def retry(self, session: Session, error: MQError, *, has_work: bool = False) -> None:
        """Return if the call is to be repeated on the current session, or raise its error."""
        home = home_of(error)
        if not session.movable or not (home or error.reason == Reason.HOME_NOT_AVAILABLE):
            raise error
        if time.monotonic() - self._latest > _SETTLED_SECONDS:
            self._begin()
        if not home or await self._must_wait(session, home, error, has_work):
            if not self._backoff.remaining():
                raise error
            await wait(timeout=min(self._backoff.next_delay(), _DELAY_SECONDS_MAX), stoppable=True)
        self._latest = time.monotonic()

    async def _must_wait(
        self, session: Session, home: balancing.Move, error: MQError, has_work: bool
    ) -> bool:
        is_full = error.reason == Reason.STORAGE_MEDIUM_FULL
        if is_full and time.monotonic() < session.stays_until:
            raise error
        cause = "it uses a queue of this member"
        if has_work:
            cause = _CAUSES[balancing.OBSTACLE_TRANSACTION]
        elif self._moves < _MOVES_MAX:
            try:
                await self._go_home(session, home)
            except DeclinedError as declined:
                cause = _CAUSES.get(declined.obstacle, cause)
            except MQError as failure:
                if is_transient(failure) or failure.reason == Reason.HOME_NOT_AVAILABLE:
                    return True
                cause = failure.text
            else:
                self._moves += 1
                # The members may not agree on a new home yet.
                return self._moves > 1
        if is_full:
            session.stays_until = time.monotonic() + _STAY_SECONDS
        if is_full or self._has_stayed:
            text = f"{error.text} (this connection cannot move: {cause})"
            raise MQError(error.reason, text, error.object_name) from None
        # A repeated call brings a new or unused name to this member.
        self._has_stayed = True
        return False
