"""The put and get calls that connections and transactions share."""

from __future__ import annotations

import logging
from abc import ABC, abstractmethod
from collections.abc import Callable

from ._link import Link
from ._retry import Deadline
from ._session import Session
from .message import Message, MessageLike, as_message, milliseconds, padded_id, reply_for, to_wire
from .queue import Queue, handle_of
from .v1 import messaging_pb2 as pb

PutBuilder = Callable[[Session], pb.PutCall]
GetBuilder = Callable[[Session], pb.GetCall]
"""Calls are built per session, because handle numbers change at a reconnect."""

_log = logging.getLogger("ferrymq")


class Operations(ABC):
    def __init__(self, link: Link) -> None:
        self._link = link

    def put(
        self, queue: str | Queue, message: MessageLike, *, queue_manager: str = "", delay: float = 0
    ) -> bytes:
        """Put a message and return its message id.

        `queue_manager` addresses a queue on another queue manager.
        `delay` hides the message from getters for that many seconds.
        """
        request = _put_request(message, delay)
        if isinstance(queue, str):
            request.queue, request.object_queue_manager = queue, queue_manager
        elif queue_manager:
            raise ValueError("for an open queue, pass queue_manager to open() instead")
        handle = handle_of(queue, self._link)
        return self._put(lambda session: pb.PutCall(put=request, handle=handle(session)))

    def publish(
        self, topic: str, message: MessageLike, *, retain: bool = False, delay: float = 0
    ) -> bytes:
        """Publish to a topic string. With `retain`, later subscribers get the message too."""
        request = _put_request(message, delay)
        request.topic_string, request.retain = topic, retain
        return self._put(lambda _: pb.PutCall(put=request))

    def reply(self, request: Message, message: MessageLike) -> bytes:
        """Put a reply to the request's reply queue, with the correlation id that it expects."""
        reply = reply_for(request, as_message(message))
        return self.put(request.reply_to_queue, reply, queue_manager=request.reply_to_queue_manager)

    def get(
        self,
        queue: str | Queue,
        *,
        timeout: float | None = 0,
        message_id: bytes = b"",
        correlation_id: bytes = b"",
        selector: str = "",
    ) -> Message | None:
        """Get the next matching message, or None after `timeout` seconds (None: no limit)."""
        request = pb.GetRequest(
            queue=queue if isinstance(queue, str) else "",
            message_id=padded_id("message_id", message_id),
            correlation_id=padded_id("correlation_id", correlation_id),
            selector=selector,
            properties=pb.PROPERTY_OPTION_IN_DESCRIPTOR,
        )
        handle = handle_of(queue, self._link)
        deadline = Deadline(timeout)

        def build(session: Session) -> pb.GetCall:
            request.wait_ms = milliseconds("timeout", deadline.remaining())
            return pb.GetCall(get=request, handle=handle(session))

        while True:
            message = self._get(build)
            if message or not deadline.remaining():
                return message

    @abstractmethod
    def _put(self, build: PutBuilder) -> bytes: ...

    @abstractmethod
    def _get(self, build: GetBuilder) -> Message | None: ...


def send_put(session: Session, call: pb.PutCall) -> bytes:
    answer = session.call(pb.SessionCall(put=call)).put
    if answer.reason:
        _log.warning("put to %s succeeded with warning %d", answer.resolved_queue, answer.reason)
    return answer.message_id


def _put_request(message: MessageLike, delay: float) -> pb.PutRequest:
    return pb.PutRequest(
        message=to_wire(as_message(message)), delivery_delay_ms=milliseconds("delay", delay)
    )
