"""Consumers and subscriptions: iterators of messages, each in its own transaction."""

from __future__ import annotations

import contextlib
import threading
from collections import deque
from collections.abc import Callable

from ._closing import Closing
from ._handles import QueueHandle, SubscriptionHandle
from ._link import Handle, Link
from ._retry import Deadline
from ._session import Pending, Session
from .errors import BackedOutError, MQError, Reason
from .message import Message, from_wire
from .transaction import Transaction, new_unit_id
from .v1 import messaging_pb2 as pb

PREFETCH_MAX = 10_000


class Delivery(Transaction):
    """A transaction that already holds one `message`. Committing it consumes the message."""

    def __init__(self, link: Link, session: Session, unit_id: bytes, message: Message) -> None:
        super().__init__(link, session, unit_id)
        self.message = message


class Consumer(Closing):
    """An iterator of deliveries for one thread. Another thread may close it to end the loop."""

    def __init__(
        self,
        link: Link,
        queue_handle: Callable[[Session], int],
        owned: QueueHandle | SubscriptionHandle | None,
        prefetch: int,
        idle_timeout: float | None,
    ) -> None:
        self._link = link
        self._queue_handle = queue_handle
        self._owned = owned
        self._idle_timeout = idle_timeout
        self._handle = _FeedHandle(link, prefetch)

    def receive(self, timeout: float | None = None) -> Delivery | None:
        """Return the next delivery, or None after `timeout` seconds or once closed."""
        deadline = Deadline(timeout)

        def receive_on(session: Session) -> Delivery | None:
            return self._handle.on(session).next(self._queue_handle(session), deadline)

        while not self._handle.closed:
            try:
                delivery = self._link.run(receive_on)
            except BackedOutError:
                # The idle timeout returned the prefetched messages to the queue.
                continue
            except MQError:
                if self._handle.closed or self._link.closed:
                    break
                raise
            if delivery or not deadline.remaining():
                return delivery
        return None

    def close(self) -> None:
        """Stop consuming. Prefetched messages return to the queue without a failed attempt.

        Deliveries already received stay open until they, or the connection, are ended.
        """
        self._handle.close()
        if self._owned:
            self._owned.close()

    def __iter__(self) -> Consumer:
        return self

    def __next__(self) -> Delivery:
        if delivery := self.receive(self._idle_timeout):
            return delivery
        raise StopIteration


class Subscription(Consumer):
    """A consumer of publications. A durable subscription keeps collecting them after `close`."""

    def __init__(
        self, link: Link, call: pb.SubscribeCall, prefetch: int, idle_timeout: float | None
    ) -> None:
        handle = self._subscription = SubscriptionHandle(link, call)
        super().__init__(link, lambda s: handle.on(s).queue_handle, handle, prefetch, idle_timeout)

    def unsubscribe(self) -> None:
        """Delete the subscription and its waiting publications."""
        self._handle.close()
        self._subscription.remove()


class _Feed:
    """A consumer's state on one session. The consume call starts when a message is wanted."""

    def __init__(self, link: Link, session: Session, prefetch: int) -> None:
        self._link = link
        self._session = session
        self._prefetch = prefetch
        self._lock = threading.RLock()  # A signal handler may call close.
        self._closed = False
        self._call: Pending | None = None
        self._buffer: deque[pb.Delivery] = deque()
        self._shown = 0
        self._owes_credit = False

    def next(self, queue_handle: int, deadline: Deadline) -> Delivery | None:
        call = self._request(queue_handle)
        try:
            while not self._buffer:
                answer = call.next(deadline.remaining())
                if answer is None:
                    return None
                self._buffer.extend(answer.deliveries.deliveries)
            with self._lock:
                return None if self._closed else self._hand_out(call, self._buffer.popleft())
        except MQError:
            self._session.cancel(call)
            self._call = None
            raise

    def close(self) -> None:
        with self._lock:
            self._closed = True
        if call := self._call:
            self._session.cancel(call)
            # The call ends with an error, after the deliveries that were on their way.
            with contextlib.suppress(MQError):
                while True:
                    self._session.result(call)

    def _request(self, queue_handle: int) -> Pending:
        with self._lock:
            if self._closed:
                raise MQError(Reason.HOBJ_ERROR, "the consumer is closed")
            if self._call is None:
                consume = pb.ConsumeCall(
                    get=pb.GetRequest(properties=pb.PROPERTY_OPTION_IN_DESCRIPTOR),
                    handle=queue_handle,
                    mode=pb.CONSUME_MODE_SETTLE,
                    credit=self._prefetch,
                    tells_shown=True,
                )
                self._call = self._session.submit(pb.SessionCall(consume=consume))
                self._buffer.clear()
                self._shown = 0
            elif self._owes_credit:
                # Granted only now, so that with prefetch 1 nothing overtakes a backed-out message.
                credit = pb.CreditCall(consumer=self._call.call_id, credit=1)
                self._session.notify(pb.SessionCall(credit=credit))
            self._owes_credit = False
            return self._call

    def _hand_out(self, call: Pending, delivery: pb.Delivery) -> Delivery:
        """Move a message to its own unit of work, so that a crash counts against it alone."""
        session, unit_id = self._session, new_unit_id()
        self._shown += 1
        self._owes_credit = True
        shown = pb.CreditCall(consumer=call.call_id, shown=self._shown)
        join = pb.SettleCall(
            consumer=call.call_id,
            deliveries=[delivery.delivery],
            settlement=pb.SETTLEMENT_JOIN,
            unit_of_work_id=unit_id,
        )
        session.notify(pb.SessionCall(credit=shown))
        begun = session.submit(pb.SessionCall(begin=pb.BeginCall(unit_of_work_id=unit_id)))
        joined = session.submit(pb.SessionCall(settle=join))
        try:
            session.result(begun)
            session.result(joined)
        except BaseException:
            session.notify(pb.SessionCall(back=pb.BackCall(unit_of_work_id=unit_id, release=True)))
            raise
        return Delivery(self._link, session, unit_id, from_wire(delivery.message))


class _FeedHandle(Handle[_Feed]):
    def __init__(self, link: Link, prefetch: int) -> None:
        self._prefetch = prefetch
        super().__init__(link)

    def _open(self, session: Session) -> _Feed:
        return _Feed(self._link, session, self._prefetch)

    def _release(self) -> None:
        self._state.close()
