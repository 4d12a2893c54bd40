"""Finds the moment at which a session can be replaced without the application noticing.

Work holds a ticket until it ends. A move arms the gate. It closes at once if no transaction is
open, otherwise when the next one ends, so that a busy application cannot begin another in between.
New work then waits, and the session is retired when the last ticket is gone. A get or consumer that
only waits for a message holds no ticket.
"""

import time
from collections import Counter
from typing import Literal

from ._tasks import Future, wait
from .errors import ConnectionLostError, Reason
from .message import MQRO_PASS_CORREL_ID
from .v1 import balancing_pb2 as balancing
from .v1 import messaging_pb2 as pb

WorkKind = Literal["call", "transaction", "reply"]
"""A call ends by itself. A reply is a get that waits for one particular message."""

_REPLY_SECONDS = 60.0
"""How long the reply to a request without an expiry is awaited."""
_GROUP_SECONDS = 600.0
"""How long a group counts as unfinished. Another consumer may have got its last message."""
_EXCHANGES_MAX = 1024
"""Tracked one by one. Further ones count as unfinished for their whole time."""
_MQMF_MSG_IN_GROUP = 8
_MQMF_LAST_MSG_IN_GROUP = 16


class Ticket:
    """Keeps the session from being retired."""

    __slots__ = ("_gate", "_kind")

    def __init__(self, gate: Gate | None, kind: WorkKind) -> None:
        self._gate = gate
        self._kind = kind

    def release(self) -> None:
        if gate := self._gate:
            self._gate = None
            gate._leave(self._kind)

    def __enter__(self) -> None:
        pass

    def __exit__(self, *exception: object) -> None:
        self.release()


_NO_TICKET = Ticket(None, "call")


class Gate:
    """The gate of one session. That of a session that never moves does nothing."""

    def __init__(self, *, movable: bool) -> None:
        self.is_closed = False
        self.is_retired = False
        self._movable = movable
        self._armed = False
        self._leaves_replies = False
        self._work: Counter[WorkKind] = Counter()
        self._exchanges: dict[tuple[str, bytes], float] = {}
        """Requests and groups that are unfinished, and when each is given up."""
        self._changed: Future[None] = Future()

    @property
    def is_drained(self) -> bool:
        return self.is_closed and not self._work["call"] and not self._work["transaction"]

    async def enter(self, kind: WorkKind) -> Ticket:
        if self.is_closed:
            await self.passable()
        return self.ticket(kind)

    async def passable(self) -> None:
        """Wait while the gate is closed. Raises if the work belongs on the next session."""
        while self.is_closed:
            self.check_current()
            await self.changed(None)

    def check_current(self) -> None:
        if self.is_retired:
            raise ConnectionLostError(Reason.CONNECTION_BROKEN, "the connection has moved")

    def ticket(self, kind: WorkKind) -> Ticket:
        """For work that has passed the gate in this step, or continues work that has."""
        if not self._movable:
            return _NO_TICKET
        self._work[kind] += 1
        return Ticket(self, kind)

    def note_put(self, sent: pb.MessageDescriptor, answer: pb.PutResponse) -> None:
        if not self._movable:
            return
        self._note_group("put", sent)
        # A message that is only passed on names its requester's queue manager.
        if sent.reply_to_queue and not sent.reply_to_queue_manager:
            passes = sent.report & MQRO_PASS_CORREL_ID
            key = answer.correlation_id if passes else answer.message_id
            self._begin(("request", key), sent.expiry / 10 or _REPLY_SECONDS)

    def note_got(self, received: pb.GetResponse | pb.Delivery) -> None:
        if self._movable:
            descriptor = received.message.descriptor
            self._note_group("got", descriptor)
            self._exchanges.pop(("request", descriptor.correlation_id), None)

    def unfinished(self) -> balancing.Obstacle | None:
        """What only further calls of the application can end. The gate must be open for those."""
        self._forget_old()
        kinds = {kind for kind, _ in self._exchanges}
        if (self._work["reply"] or "request" in kinds) and not self._leaves_replies:
            return balancing.OBSTACLE_REPLY
        return balancing.OBSTACLE_GROUP if kinds - {"request"} else None

    def arm(self, *, leaves_replies: bool = False) -> None:
        """With `leaves_replies` the move does not wait for replies: they follow the connection."""
        self._armed, self._leaves_replies = True, leaves_replies
        self._review(transaction_ended=False)

    def disarm(self) -> None:
        self._armed = False
        self.is_closed = self.is_retired
        self._notify()

    def retire(self) -> None:
        self.is_retired = True
        self.disarm()

    async def changed(self, timeout: float | None) -> None:
        await wait(self._changed, timeout=timeout, stoppable=True)

    def _leave(self, kind: WorkKind) -> None:
        self._work[kind] -= 1
        if self._armed:
            self._review(transaction_ended=kind == "transaction")

    def _review(self, *, transaction_ended: bool) -> None:
        if self.unfinished():
            self.is_closed = False
        elif transaction_ended or not self._work["transaction"]:
            self.is_closed = True
        self._notify()

    def _notify(self) -> None:
        changed, self._changed = self._changed, Future()
        changed.set(None)

    def _note_group(self, direction: str, descriptor: pb.MessageDescriptor) -> None:
        if descriptor.message_flags & _MQMF_LAST_MSG_IN_GROUP:
            self._exchanges.pop((direction, descriptor.group_id), None)
        elif descriptor.message_flags & _MQMF_MSG_IN_GROUP and descriptor.group_id:
            self._begin((direction, descriptor.group_id), _GROUP_SECONDS)

    def _begin(self, key: tuple[str, bytes], seconds: float) -> None:
        now = time.monotonic()
        if len(self._exchanges) >= _EXCHANGES_MAX and next(iter(self._exchanges.values())) <= now:
            self._forget_old()
        if len(self._exchanges) >= _EXCHANGES_MAX and key not in self._exchanges:
            key = "request", b"untracked"
        self._exchanges[key] = max(self._exchanges.get(key, now), now + seconds)

    def _forget_old(self) -> None:
        now = time.monotonic()
        self._exchanges = {key: until for key, until in self._exchanges.items() if until > now}
