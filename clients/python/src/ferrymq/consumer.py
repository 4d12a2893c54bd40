"""Consumers and subscriptions: iterators of messages, each in its own transaction."""

from collections.abc import Iterator

from ._base import BaseBatch, BaseConsumer, BaseDelivery, BaseLoop
from ._closing import Closing
from ._driver import Driver
from ._feed import PREFETCH_MAX, Received
from ._handles import QueueHandle, SubscriptionHandle
from ._job import closing
from ._session import Session
from .message import Message
from .transaction import Transaction
from .v1 import messaging_pb2 as pb

__all__ = ["PREFETCH_MAX", "Batch", "Consumer", "Delivery", "Subscription"]


class Delivery(Transaction, BaseDelivery):
    """A transaction that already holds one `message`. Committing it consumes the message."""

    def __init__(self, link: Driver, session: Session, unit_id: bytes, message: Message) -> None:
        super().__init__(link, session, unit_id)
        self._message = message


class Batch(Transaction, BaseBatch):
    """A transaction that already holds several `messages`. They commit or back out together."""

    def __init__(self, link: Driver, received: Received) -> None:
        super().__init__(link, received.unit.session, received.unit.id)
        self._messages = received.messages


class Consumer(BaseConsumer, Closing):
    """An iterator of deliveries for one thread. Another thread or a signal handler may close it.

    When a loop over it ends, prefetched messages return to the queue. It closes when the
    application no longer refers to it and its deliveries have ended.
    """

    _link: Driver

    def __init__(
        self,
        link: Driver,
        queue_handle: QueueHandle | SubscriptionHandle,
        owned: QueueHandle | SubscriptionHandle | None,
        prefetch: int,
        idle_timeout: float | None,
        *,
        max_open: int | None = None,
        convert: bool = False,
    ) -> None:
        self._link = link
        self._attach(queue_handle, owned, prefetch, idle_timeout, max_open, convert)

    def receive(self, timeout: float | None = None) -> Delivery | None:
        """Return the next delivery, or None once closed or after `timeout` seconds without one.

        The time starts again at a reconnect. If `max_open` deliveries stay open for all of it,
        this raises `MQError` 9004.
        """
        self._link.raise_postponed()
        return self._link.run(self._receive(timeout), self._delivery)

    def receive_batch(self, timeout: float | None = None) -> Batch | None:
        """Like `receive`, for all messages that have arrived: at most `prefetch`.

        It waits only for the first. Each of them counts towards `max_open`.
        """
        self._link.raise_postponed()
        return self._link.run(self._receive(timeout, batch=True), self._batch)

    def close(self) -> None:
        """Stop consuming. Prefetched messages return to the queue without a failed attempt.

        Deliveries already received stay open until they, or the connection, are ended.
        """
        self._link.close(closing(self._feed.close))

    def __iter__(self) -> Iterator[Delivery]:
        return _Loop(self)

    def __next__(self) -> Delivery:
        self._link.raise_postponed()
        return self._link.run(self._receive(self._idle_timeout, iterating=True), self._or_stop)

    def _delivery(self, received: Received | None) -> Delivery | None:
        if received is None:
            return None
        delivery = Delivery(
            self._link, received.unit.session, received.unit.id, received.messages[0]
        )
        delivery._feed = self._feed
        return delivery

    def _batch(self, received: Received | None) -> Batch | None:
        return Batch(self._link, received) if received else None

    def _or_stop(self, received: Received | None) -> Delivery:
        if delivery := self._delivery(received):
            return delivery
        raise StopIteration


class _Loop(BaseLoop):
    _consumer: Consumer

    def __init__(self, consumer: Consumer) -> None:
        self._consumer = consumer

    def __iter__(self) -> _Loop:
        return self

    def __next__(self) -> Delivery:
        try:
            self._consumer._link.raise_postponed()
            return self._consumer._link.run(self._next(), self._consumer._or_stop)
        except BaseException:
            self._end()
            raise


class Subscription(Consumer):
    """A consumer of publications. A durable subscription keeps collecting them after `close`."""

    def __init__(
        self,
        link: Driver,
        call: pb.SubscribeCall,
        prefetch: int,
        idle_timeout: float | None,
        *,
        max_open: int | None = None,
        convert: bool = False,
    ) -> None:
        handle = self._subscription = SubscriptionHandle(link.core, call)
        super().__init__(
            link, handle, handle, prefetch, idle_timeout, max_open=max_open, convert=convert
        )

    def unsubscribe(self) -> None:
        """Delete the subscription and its waiting publications."""
        self._link.run(self._unsubscribe(self._subscription))
