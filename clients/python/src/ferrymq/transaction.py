"""Transactions (units of work)."""

import contextlib
from dataclasses import dataclass
from typing import Self

from ._base import BaseTransaction
from ._driver import Driver
from ._operations import Operations
from ._session import Session
from ._unit import new_unit_id
from .errors import MQError
from .v1 import messaging_pb2 as pb

__all__ = ["Backout", "Transaction", "new_unit_id"]


@dataclass(frozen=True)
class Backout:
    """What a backout did with one message. It prints as "attempt 3 of 7, next in 8 s"."""

    message_id: bytes
    action: str
    """One of redeliver, released, isolated, moved, discarded and held."""
    attempt: int
    attempts_max: int | None
    delay: float
    """Seconds until the next delivery."""
    moved_to: str
    text: str

    def __str__(self) -> str:
        return self.text


class Transaction(Operations, BaseTransaction):
    """Puts and gets that take effect together. For one thread at a time.

    A `with` block commits at its end, or backs out if it raises. An exception that only asks the
    program to stop releases the messages instead. If the connection is lost or a call is
    interrupted before the commit, every further call raises `BackedOutError`.
    """

    def __init__(self, link: Driver, session: Session, unit_id: bytes) -> None:
        self._attach(link, session, unit_id)

    def commit(self) -> None:
        """Make the work durable. Raises `BackedOutError` or `InDoubtError`."""
        self._link.run(self._commit())

    def back_out(self, cause: str = "") -> list[Backout]:
        """Undo the work, counting a failed attempt for each message that was got.

        The result is empty if the connection was lost, which backs the work out as well.
        """
        return _backouts(self._link.run(self._back(cause)))

    def reject(self, cause: str) -> list[Backout]:
        """Undo the work and dead-letter the messages that were got, without further attempts."""
        return _backouts(self._link.run(self._back(cause, reject=True)))

    def release(self) -> list[Backout]:
        """Undo the work without counting a failed attempt."""
        return _backouts(self._link.run(self._back(release=True)))

    def __enter__(self) -> Self:
        self._managed = True
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        try:
            if self.ended:
                return
            if error is None:
                self.commit()
                return
            # The block's own exception is the one to report.
            with contextlib.suppress(MQError):
                self._link.run(self._after(error))
        except BaseException:
            self._link.post(self._target.discard)
            raise


def _backouts(results: list[pb.BackoutResult]) -> list[Backout]:
    return [_backout(result) for result in results]


def _backout(result: pb.BackoutResult) -> Backout:
    names = {number: name for name, number in pb.BackoutAction.items()}
    return Backout(
        message_id=result.message_id,
        action=names.get(result.action, "unspecified").removeprefix("BACKOUT_ACTION_").lower(),
        attempt=result.attempt,
        attempts_max=result.attempts_max or None,
        delay=result.delay_ms / 1000,
        moved_to=result.moved_to,
        text=result.text,
    )
