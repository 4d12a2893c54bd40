"""`connect` and the connection that it returns."""

import os
from collections.abc import AsyncIterator, Callable

from .. import _requests
from .._base import BaseConnection, handle_of, opening
from .._endpoint import Reconnect
from .._handles import Cursor, QueueHandle
from .._job import Call, closing
from .._settings import Secret
from ..errors import MQError
from ..message import Message
from ._driver import Driver
from ._opening import Closing, Opening
from .consumer import Consumer, OpeningConsumer, Subscription
from .queue import Queue, Requester
from .transaction import Operations, Transaction


def connect(
    queue_manager: str | None = None,
    *,
    url: str | None = None,
    channel: str | None = None,
    ccdt: str | os.PathLike[str] | None = None,
    ca: str | os.PathLike[str] | None = None,
    cert: str | os.PathLike[str] | None = None,
    key: str | os.PathLike[str] | None = None,
    key_password: Secret | None = None,
    user: str | None = None,
    password: Secret | None = None,
    token: Secret | None = None,
    application: str | None = None,
    reconnect: Reconnect | None = None,
    connect_timeout: float = 10.0,
    heartbeat_timeout: float | None = None,
    call_timeout: float = 60.0,
    reconnect_timeout: float | None = 1800.0,
    in_doubt_timeout: float | None = None,
    retry_timeout: float | None = 0.0,
    on_disconnect: Callable[[MQError], object] | None = None,
    on_reconnect: Callable[[str], object] | None = None,
) -> Opening[Connection]:
    """Connect to a queue manager, with the arguments of `ferrymq.connect`.

    Await the result, or use it in `async with`. The callbacks run on the event loop, and may be
    coroutine functions.
    """
    arguments = dict(locals())

    async def open_connection() -> Connection:
        link = Driver(arguments)
        await link.run(link.opening())
        return Connection(link)

    return Opening(open_connection())


class Connection(Operations, BaseConnection, Closing):
    """A connection that reconnects by itself. Any number of tasks of one event loop may use it."""

    def __init__(self, link: Driver) -> None:
        self._link = link
        self._target = link.autocommit

    def transaction(self) -> Opening[Transaction]:
        """Begin a transaction. Several may be open at once."""

        async def begin() -> Transaction:
            return Transaction(self._link, await self._link.run(self._begin()))

        return Opening(begin())

    def open(
        self,
        queue: str,
        *,
        put: bool = False,
        get: bool = False,
        inquire: bool = False,
        exclusive: bool = False,
        selector: str = "",
        queue_manager: str = "",
        dynamic_name: str = "",
    ) -> Opening[Queue]:
        """See `ferrymq.Connection.open`."""
        call = _requests.open_call(
            queue, put, get, inquire, exclusive, selector, queue_manager, dynamic_name
        )
        handle = QueueHandle(self._link.core, call)
        return Opening(self._opened(opening(handle), lambda: Queue(self._link, handle)))

    def consume(
        self,
        queue: str | Queue,
        *,
        selector: str = "",
        prefetch: int = 1,
        idle_timeout: float | None = None,
        max_open: int | None = None,
        convert: bool = False,
    ) -> OpeningConsumer[Consumer]:
        """See `ferrymq.Connection.consume`."""
        link = self._link
        handle = _requests.consumer_queue(link.core, handle_of(queue, link), selector)
        owned = handle if isinstance(queue, str) else None
        consumer = Consumer(link, handle, owned, prefetch, idle_timeout, max_open, convert)
        return OpeningConsumer(self._opened(opening(consumer._feed), lambda: consumer))

    def subscribe(
        self,
        topic: str,
        *,
        durable_name: str = "",
        selector: str = "",
        retained: bool = True,
        prefetch: int = 1,
        idle_timeout: float | None = None,
        max_open: int | None = None,
        convert: bool = False,
    ) -> OpeningConsumer[Subscription]:
        """See `ferrymq.Connection.subscribe`."""
        call = _requests.subscribe_call(topic, durable_name, selector, retained)
        subscription = Subscription(self._link, call, prefetch, idle_timeout, max_open, convert)
        return OpeningConsumer(self._opened(opening(subscription._feed), lambda: subscription))

    def requester(
        self, reply_queue: str = "", *, model: str = "SYSTEM.DEFAULT.MODEL.QUEUE"
    ) -> Opening[Requester]:
        """See `ferrymq.Connection.requester`."""
        handle = _requests.reply_queue(self._link.core, reply_queue, model)
        return Opening(self._opened(opening(handle), lambda: Requester(Queue(self._link, handle))))

    async def browse(
        self, queue: str, *, selector: str = "", convert: bool = False
    ) -> AsyncIterator[Message]:
        """See `ferrymq.Connection.browse`."""
        cursor = Cursor(self._link.core, queue, selector, convert)
        try:
            while message := await self._link.run(Call(cursor.next)):
                yield message
            await self._link.close(closing(cursor.close))
        finally:
            self._link.post(cursor.close)

    async def channel_table(self) -> str:
        """Return the cluster's CCDT as JSON, built from its CLNTCONN definitions."""
        return await self._link.run(Call(self._link.autocommit.channel_table))

    async def close(self) -> None:
        """See `ferrymq.Connection.close`."""
        await self._link.close(self._close())

    async def _opened[T](self, call: Call[None], result: Callable[[], T]) -> T:
        await self._link.run(call)
        return result()
