"""Transactions (units of work)."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from dataclasses import dataclass
from typing import TypeVar

from ._link import Link, uptime
from ._operations import GetBuilder, Operations, PutBuilder, send_put
from ._session import NotSentError, Session
from .errors import BackedOutError, ConnectionLostError, MQError, Reason
from .message import Message, from_wire
from .v1 import messaging_pb2 as pb

_Self = TypeVar("_Self")
_CAUSE_LENGTH_MAX = 1024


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


class Transaction(Operations):
    """Puts and gets that take effect together. For one thread at a time.

    A `with` block commits at its end, or backs out if it raises. If the connection is lost before
    the commit, every further call raises `BackedOutError`.
    """

    def __init__(self, link: Link, session: Session, unit_id: bytes) -> None:
        super().__init__(link)
        self._session = session
        self._id = unit_id
        self._ended = False

    @property
    def ended(self) -> bool:
        """Whether commit, back_out, reject or release has been called."""
        return self._ended

    def commit(self) -> None:
        """Make the work durable. Raises `BackedOutError` or `InDoubtError`."""
        with self._active():
            self._ended = True
            sent_at = uptime()
            try:
                self._session.call(pb.SessionCall(commit=pb.CommitCall(unit_of_work_id=self._id)))
            except NotSentError:
                raise
            except ConnectionLostError:
                outcome = self._link.resolve(self._session.transport, self._id, sent_at)
                if outcome.state != pb.UNIT_OF_WORK_STATE_COMMITTED:
                    raise
            except MQError:
                # A refused commit must not leave its messages locked.
                release = pb.BackCall(unit_of_work_id=self._id, release=True)
                self._session.notify(pb.SessionCall(back=release))
                raise

    def back_out(self, cause: str = "") -> list[Backout]:
        """Undo the work, counting a failed attempt for each message that was got.

        The result is empty if the connection was lost, which backs the work out as well.
        """
        return self._back(pb.BackCall(cause=_wire_cause(cause)))

    def reject(self, cause: str) -> list[Backout]:
        """Undo the work and dead-letter the messages that were got, without further attempts."""
        return self._back(pb.BackCall(cause=_wire_cause(cause), reject=True))

    def release(self) -> list[Backout]:
        """Undo the work without counting a failed attempt."""
        return self._back(pb.BackCall(release=True))

    def __enter__(self: _Self) -> _Self:
        return self

    def __exit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if self._ended:
            return
        if error is None:
            self.commit()
            return
        # The block's own exception is the one to report.
        with contextlib.suppress(MQError):
            if isinstance(error, KeyboardInterrupt | GeneratorExit):
                self.release()
            else:
                self.back_out(f"{type(error).__name__}: {error}")

    def _put(self, build: PutBuilder) -> bytes:
        with self._active():
            call = build(self._session)
            call.syncpoint = self._id
            return send_put(self._session, call)

    def _get(self, build: GetBuilder) -> Message | None:
        with self._active():
            call = build(self._session)
            call.syncpoint = self._id
            answer = self._session.call(pb.SessionCall(get=call), call.get.wait_ms / 1000).get
            return from_wire(answer.message) if answer.HasField("message") else None

    def _back(self, call: pb.BackCall) -> list[Backout]:
        call.unit_of_work_id = self._id
        try:
            with self._active():
                self._ended = True
                answer = self._session.call(pb.SessionCall(back=call))
        except BackedOutError:
            return []
        return [_backout(result) for result in answer.done.backouts]

    @contextlib.contextmanager
    def _active(self) -> Iterator[None]:
        if self._ended:
            raise MQError(Reason.UOW_NOT_AVAILABLE, "the transaction has ended; begin a new one")
        try:
            yield
        except ConnectionLostError as error:
            text = f"the transaction was backed out because its connection was lost: {error.text}"
            raise BackedOutError(Reason.BACKED_OUT, text) from error


def new_unit_id() -> bytes:
    return os.urandom(16)


def _wire_cause(cause: str) -> str:
    # Exception texts can hold lone surrogates, which protobuf refuses.
    return cause[:_CAUSE_LENGTH_MAX].encode(errors="backslashreplace").decode()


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
