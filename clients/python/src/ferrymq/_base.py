"""What the classes of the two interfaces share: their state, and the `Call` of each method."""

import functools
from typing import Any, cast

from ._autocommit import Autocommit, Exchange
from ._feed import Feed, Received
from ._handles import Handle, QueueHandle, SubscriptionHandle
from ._job import Call, asks_to_stop, closing, is_failing
from ._link import Link
from ._requests import Destination, Get, Put
from ._session import Session
from ._tasks import Callback, Scope, Work
from ._unit import Unit
from .message import Message, MessageLike, PropertyValue
from .v1 import messaging_pb2 as pb


class BaseDriver:
    """Runs calls on a link. Each object of a connection refers to it; after the last, it closes."""

    def __init__(self, link: Link) -> None:
        self.core = link
        self.autocommit = Autocommit(link)

    def post(self, callback: Callback) -> None:
        """Run protocol logic without waiting for it. Safe in a finalizer."""
        if not self.core.inherited and not self.core.closed:
            self.core.host.post(callback)

    def opening(self) -> Call[None]:
        link = self.core
        return Call(link.open, undo=lambda _: link.close())

    def __del__(self) -> None:
        if hasattr(self, "core"):
            self.post(self.core.close)


def handle_of(queue: str | BaseQueue, link: BaseDriver) -> Destination:
    """Return the name or the handle of a queue."""
    if isinstance(queue, str):
        return queue
    if queue._link is not link:
        raise ValueError(f"{queue.name} was opened on another connection")
    return queue._handle


def _scopes(queue: Destination) -> tuple[Scope, ...]:
    return () if isinstance(queue, str) else (queue.calls,)


def opening(resource: Handle[Any] | Feed) -> Call[None]:
    return Call(resource.open, undo=lambda _: resource.close())


class BaseOperations:
    _link: BaseDriver
    _target: Autocommit | Unit

    def _put(
        self,
        queue: str | BaseQueue,
        message: MessageLike,
        queue_manager: str,
        delay: float,
        timeout: float | None,
    ) -> Call[bytes]:
        destination = handle_of(queue, self._link)
        put = Put(message, delay).to_queue(destination, queue_manager)
        return self._send(put, timeout, _scopes(destination))

    def _send(self, put: Put, timeout: float | None, scopes: tuple[Scope, ...] = ()) -> Call[bytes]:
        target = self._target
        return Call(lambda: target.put(put), scopes, lambda _: target.undo(), timeout)

    def _get(self, get: Get) -> Call[Message | None]:
        target = self._target
        call = Call(lambda: target.get(get), _scopes(get.queue), lambda _: target.undo(get))
        if isinstance(target, Autocommit):
            call.rescue = functools.partial(target.rescue, get)
        return call


class BaseConnection(BaseOperations):
    @property
    def queue_manager(self) -> str:
        """The queue manager last connected to. In a group it can change at a reconnect or move."""
        return self._link.core.identity.queue_manager

    @property
    def user(self) -> str:
        """The user that the queue manager admitted this connection as."""
        return self._link.core.identity.user

    def _begin(self) -> Call[Unit]:
        link = self._link.core
        return Call(lambda: Unit.begin(link), undo=lambda unit: unit.discard() if unit else None)

    def _close(self) -> Call[None]:
        return closing(functools.partial(self._link.core.close, failed=is_failing()))


class BaseQueue:
    _link: BaseDriver
    _handle: QueueHandle

    @property
    def name(self) -> str:
        """The name that was opened, or the name of the dynamic queue that was created."""
        return self._handle.name

    def _inquire(self, names: tuple[str, ...]) -> Call[dict[str, PropertyValue]]:
        handle = self._handle
        return Call(lambda: handle.inquire(names), (handle.calls,))


def request_call(
    replies: BaseQueue,
    temporary: bool,
    queue: str | BaseQueue,
    message: MessageLike,
    timeout: float,
    queue_manager: str,
) -> Call[Message]:
    destination = handle_of(queue, replies._link)
    exchange = Exchange(replies._link.autocommit, replies._handle, timeout)
    work = functools.partial(exchange.run, destination, message, queue_manager, temporary)
    scopes = (replies._handle.calls, *_scopes(destination))
    return Call(work, scopes, lambda _: exchange.undo(), timeout, exchange.rescue)


class BaseTransaction(BaseOperations):
    _unit: Unit | None = None
    _target: Unit
    _managed = False
    """Whether it has been in a `with` block."""

    def _attach(self, link: BaseDriver, session: Session, unit_id: bytes) -> None:
        self._link = link
        self._unit = self._target = cast("Unit", session.units[unit_id])

    @property
    def ended(self) -> bool:
        """Whether commit, back_out, reject or release has been called."""
        return self._target.ended

    def _commit(self) -> Call[None]:
        unit = self._target
        return Call(unit.commit, undo=lambda _: unit.discard())

    def _back(
        self, cause: str = "", *, reject: bool = False, release: bool = False
    ) -> Call[list[pb.BackoutResult]]:
        unit = self._target

        def work() -> Work[list[pb.BackoutResult]]:
            return unit.back(cause, reject=reject, release=release)

        return Call(work, undo=lambda _: unit.discard())

    def _after(self, error: BaseException) -> Call[list[pb.BackoutResult]]:
        """The backout for an exception in a `with` block."""
        if asks_to_stop(error):
            return self._back(release=True)
        try:
            text = str(error)
        except Exception:
            text = "its text is unprintable"
        return self._back(f"{type(error).__name__}: {text}")

    def __del__(self) -> None:
        if self._unit and self._unit.is_open:
            self._link.post(self._unit.discard)


class BaseDelivery(BaseTransaction):
    _message: Message
    _feed: Feed | None = None

    @property
    def message(self) -> Message:
        self._target.unseen = False
        return self._message

    @message.setter
    def message(self, message: Message) -> None:
        self._message = message

    def __del__(self) -> None:
        if self._feed and self._unit and self._unit.is_open:
            self._link.post(functools.partial(self._feed.drop, self._unit, managed=self._managed))
        else:
            super().__del__()


class BaseBatch(BaseTransaction):
    _messages: list[Message]

    @property
    def messages(self) -> list[Message]:
        """One or more, in delivery order."""
        self._target.unseen = False
        return self._messages


class BaseConsumer:
    _link: BaseDriver
    _feed: Feed
    _idle_timeout: float | None

    def _attach(
        self,
        queue: Handle[Any],
        owned: Handle[Any] | None,
        prefetch: int,
        idle_timeout: float | None,
        max_open: int | None,
        convert: bool,
    ) -> None:
        self._idle_timeout = idle_timeout
        self._feed = Feed(self._link.core, queue, owned, prefetch, max_open, convert)

    def _receive(
        self,
        timeout: float | None,
        *,
        iterating: bool = False,
        loop: bool = False,
        batch: bool = False,
    ) -> Call[Received | None]:
        feed = self._feed
        scopes = (feed.calls, feed.queue.calls)
        return Call(
            lambda: feed.receive(timeout, iterating=iterating, loop=loop, batch=batch),
            scopes,
            feed.undo,
        )

    def _unsubscribe(self, subscription: SubscriptionHandle) -> Call[None]:
        feed = self._feed

        async def work() -> None:
            feed.stop()
            await subscription.remove()

        return Call(work, (subscription.calls,))

    def __del__(self) -> None:
        if hasattr(self, "_feed"):
            self._link.post(self._feed.orphan)


class BaseLoop:
    """The iterator of one loop over a consumer. Python drops it however the loop ends."""

    _consumer: BaseConsumer

    def _next(self) -> Call[Received | None]:
        return self._consumer._receive(self._consumer._idle_timeout, iterating=True, loop=True)

    def _end(self) -> None:
        self._consumer._link.post(self._consumer._feed.end_loop)

    def __del__(self) -> None:
        if hasattr(self, "_consumer"):
            self._end()
