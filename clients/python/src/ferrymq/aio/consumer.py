"""Consumers and subscriptions: asynchronous iterators of messages, each in its own transaction."""

from collections.abc import AsyncIterator, Coroutine
from typing import Any

from .._base import BaseBatch, BaseConsumer, BaseDelivery, BaseLoop
from .._feed import Feed, Received
from .._handles import QueueHandle, SubscriptionHandle
from .._job import Call, closing
from ..v1 import messaging_pb2 as pb
from ._driver import Driver
from ._opening import Closing, Opening
from .transaction import Transaction


class Delivery(Transaction, BaseDelivery):
    """A transaction that already holds one `message`. Committing it consumes the message."""

    def __init__(self, link: Driver, feed: Feed, received: Received) -> None:
        super().__init__(link, received.unit)
        self._message = received.messages[0]
        self._feed = feed


class Batch(Transaction, BaseBatch):
    """A transaction that already holds several `messages`. They commit or back out together."""

    def __init__(self, link: Driver, received: Received) -> None:
        super().__init__(link, received.unit)
        self._messages = received.messages


class Consumer(BaseConsumer, Closing):
    """Like `ferrymq.Consumer`, for one task. A cancelled receive takes no message."""

    _link: Driver

    def __init__(
        self,
        link: Driver,
        queue: QueueHandle | SubscriptionHandle,
        owned: QueueHandle | SubscriptionHandle | None,
        prefetch: int,
        idle_timeout: float | None,
        max_open: int | None,
        convert: bool,
    ) -> None:
        self._link = link
        self._attach(queue, owned, prefetch, idle_timeout, max_open, convert)

    async def receive(self, timeout: float | None = None) -> Delivery | None:
        """See `ferrymq.Consumer.receive`."""
        received = await self._link.run(self._receive(timeout))
        return Delivery(self._link, self._feed, received) if received else None

    async def receive_batch(self, timeout: float | None = None) -> Batch | None:
        """See `ferrymq.Consumer.receive_batch`."""
        received = await self._link.run(self._receive(timeout, batch=True))
        return Batch(self._link, received) if received else None

    async def close(self) -> None:
        """See `ferrymq.Consumer.close`."""
        await self._link.close(closing(self._feed.close))

    def __aiter__(self) -> AsyncIterator[Delivery]:
        return _Loop(self)

    async def __anext__(self) -> Delivery:
        return await self._or_stop(self._receive(self._idle_timeout, iterating=True))

    async def _or_stop(self, call: Call[Received | None]) -> Delivery:
        if received := await self._link.run(call):
            return Delivery(self._link, self._feed, received)
        raise StopAsyncIteration


class _Loop(BaseLoop):
    _consumer: Consumer

    def __init__(self, consumer: Consumer) -> None:
        self._consumer = consumer

    def __aiter__(self) -> _Loop:
        return self

    async def __anext__(self) -> Delivery:
        try:
            return await self._consumer._or_stop(self._next())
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
        max_open: int | None,
        convert: bool,
    ) -> None:
        handle = self._subscription = SubscriptionHandle(link.core, call)
        super().__init__(link, handle, handle, prefetch, idle_timeout, max_open, convert)

    async def unsubscribe(self) -> None:
        """Delete the subscription and its waiting publications."""
        await self._link.run(self._unsubscribe(self._subscription))


class OpeningConsumer[C: Consumer](Opening[C]):
    def __aiter__(self) -> AsyncIterator[Delivery]:
        return _OpeningLoop(self._work)


class _OpeningLoop:
    # Not an asynchronous generator, which asyncio would finalize only later.

    def __init__(self, work: Coroutine[Any, Any, Consumer]) -> None:
        self._work = work
        self._deliveries: AsyncIterator[Delivery] | None = None

    def __aiter__(self) -> _OpeningLoop:
        return self

    async def __anext__(self) -> Delivery:
        if self._deliveries is None:
            self._deliveries = aiter(await self._work)
        return await anext(self._deliveries)
