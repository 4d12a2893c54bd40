"""Messages that an interrupted `Connection.get` has removed, and nobody has seen."""

import contextlib
import logging
from collections.abc import Callable
from dataclasses import dataclass

from ._link import Link
from ._requests import Get, Put
from ._tasks import Interrupted, Task, Work, wait
from ._unit import Unit
from .errors import BackedOutError, InDoubtError, MQError
from .v1 import messaging_pb2 as pb

_KEEP_SECONDS = 0.5
_RESCUE_SECONDS = 1.0
_MQRO_COA_AND_COD = 0x3F00
_log = logging.getLogger("ferrymq")


@dataclass
class _Kept:
    message: pb.GetResponse
    reservation: Unit | None = None
    """An uncommitted put of the message, which holds its place on the queue."""


class Unseen:
    """Keeps a message for the next equal get, and puts it back if none comes in time.

    A message that cannot be put back goes to the interrupted caller instead: see `rescue`.
    """

    def __init__(self, link: Link, put: Callable[[Put], Work[bytes]]) -> None:
        self._link = link
        self._put = put
        self._kept: dict[Get, _Kept] = {}
        self._keeping: dict[Get, Task[None]] = {}
        self._commits: dict[Get, Task[None]] = {}
        self._rescuing: set[Get] = set()

    def keep(self, get: Get, taken: pb.GetResponse, commit: Task[None] | None = None) -> None:
        """Keep the message of `get`, if its `commit` succeeds."""
        task = self._keeping[get] = self._link.clean_up(self._keep(get, taken, commit))
        task.on_done(lambda: self._keeping.pop(get, None))
        if commit:
            self._commits[get] = commit
            commit.on_done(lambda: self._commits.pop(get))

    def take(self, get: Get) -> pb.GetResponse | None:
        """The message that an equal get has left."""
        for other in self._kept:
            if other.queue == get.queue and other.request == get.request:
                return self._claim(other)
        return None

    async def rescue(self, get: Get, abandon: Callable[[], None]) -> pb.GetResponse | None:
        """Call `abandon`, and return the message of `get` if it has no way back to its queue."""
        self._rescuing.add(get)
        try:
            abandon()
            with contextlib.suppress(Interrupted):
                if keeping := self._keeping.get(get):
                    await wait(keeping, timeout=_RESCUE_SECONDS)
                if commit := self._commits.get(get):
                    # This leaves it in doubt, and the caller gets the message with that error.
                    commit.cancel()
        finally:
            self._rescuing.discard(get)
        kept = self._kept.get(get)
        if kept and (not kept.reservation or get in self._keeping or self._link.closed):
            return self._claim(get)
        self._return_later(get)
        return None

    def give_back(self) -> None:
        for get in list(self._kept):
            self._return(get)

    def _claim(self, get: Get) -> pb.GetResponse:
        kept = self._kept.pop(get)
        if kept.reservation:
            kept.reservation.discard()
        return kept.message

    async def _keep(self, get: Get, taken: pb.GetResponse, commit: Task[None] | None) -> None:
        if commit:
            try:
                await wait(commit)
            finally:
                if not commit.done or isinstance(commit.error, InDoubtError):
                    _report(get, taken, "may have removed", commit.error or "no answer came")
            commit.result()
        kept = self._kept[get] = _Kept(taken)
        try:
            self._link.check_open()
            unit = kept.reservation = Unit(self._link, self._link.session)
            # Closing the connection is to commit it, not to release it.
            del unit.session.units[unit.id]
            with unit.discarded_on_error():
                await unit.put(_copy(get, taken))
        except MQError:
            kept.reservation = None
        self._return_later(get)

    def _return_later(self, get: Get) -> None:
        if self._link.closed:
            self._return(get)
        elif get in self._kept:
            self._link.host.later(_KEEP_SECONDS, lambda: self._return(get))

    def _return(self, get: Get) -> None:
        if get in self._kept and get not in self._rescuing:
            self._link.clean_up(self._put_back(get, self._kept.pop(get)))

    async def _put_back(self, get: Get, kept: _Kept) -> None:
        try:
            if keeping := self._keeping.get(get):
                await wait(keeping)
            if unit := kept.reservation:
                kept.reservation = None
                with contextlib.suppress(BackedOutError):
                    return await unit.commit()
            await self._put(_copy(get, kept.message))
        except (MQError, Interrupted) as error:
            cause = error.error if isinstance(error, Interrupted) else error
            if self._link.closed or isinstance(error, InDoubtError):
                _report(get, kept.message, "removed", f"it could not be put back: {cause}")
            else:
                self._kept[get] = kept
                text = "an interrupted get removed a message from %s; the next get returns it: %s"
                self._link.warn(text, _name(get), cause)


def _name(get: Get) -> str:
    return get.queue if isinstance(get.queue, str) else get.queue.name


def _copy(get: Get, taken: pb.GetResponse) -> Put:
    message = pb.Message()
    message.CopyFrom(taken.message)
    message.descriptor.ClearField("failure")
    # The first put and the get have already caused these reports.
    message.descriptor.report &= ~_MQRO_COA_AND_COD
    return Put(message).to_queue(_name(get))


def _report(get: Get, taken: pb.GetResponse, verb: str, cause: object) -> None:
    # Logged on this thread, because the program may be about to exit.
    message_id = taken.message.descriptor.message_id.hex()
    _log.error("an interrupted get %s message %s from %s: %s", verb, message_id, _name(get), cause)
