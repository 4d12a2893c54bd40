"""The put and get calls that connections and transactions share."""

from ._base import BaseOperations, handle_of
from ._driver import Driver
from ._requests import Get, Put
from .message import Message, MessageLike
from .queue import Queue


class Operations(BaseOperations):
    _link: Driver

    def put(
        self,
        queue: str | Queue,
        message: MessageLike,
        *,
        queue_manager: str = "",
        delay: float = 0,
        timeout: float | None = None,
    ) -> bytes:
        """Put a message and return its message id.

        `queue_manager` addresses a queue on another queue manager.
        `delay` hides the message from getters for that many seconds.
        `timeout` limits the call, reconnecting included, as `time_limit` does.
        """
        return self._link.run(self._put(queue, message, queue_manager, delay, timeout))

    def publish(
        self,
        topic: str,
        message: MessageLike,
        *,
        retain: bool = False,
        delay: float = 0,
        timeout: float | None = None,
    ) -> bytes:
        """Publish to a topic string. With `retain`, later subscribers get the message too."""
        return self._link.run(self._send(Put(message, delay).to_topic(topic, retain), timeout))

    def reply(
        self, request: Message, message: MessageLike, *, timeout: float | None = None
    ) -> bytes:
        """Put a reply to the request's reply queue, with the correlation id that it expects."""
        return self._link.run(self._send(Put.reply(request, message), timeout))

    def get(
        self,
        queue: str | Queue,
        *,
        timeout: float | None = 0,
        message_id: bytes = b"",
        correlation_id: bytes = b"",
        selector: str = "",
        convert: bool = False,
    ) -> Message | None:
        """Get the next matching message, or None after `timeout` seconds (None: no limit).

        With `convert`, the queue manager converts text to UTF-8.
        """
        source = handle_of(queue, self._link)
        get = Get(source, timeout, message_id, correlation_id, selector, convert)
        return self._link.run(self._get(get))
