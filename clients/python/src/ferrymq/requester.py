"""The requesting side of request/reply."""

from __future__ import annotations

import os
from dataclasses import replace

from ._closing import Closing
from ._operations import Operations
from .errors import MQError, Reason
from .message import (
    MQRO_PASS_CORREL_ID,
    MQRO_PASS_DISCARD_AND_EXPIRY,
    Message,
    MessageLike,
    MessageType,
    as_message,
)
from .queue import Queue


class Requester(Closing):
    """Sends requests and waits for their replies on one reply queue. Thread-safe."""

    def __init__(self, connection: Operations, replies: Queue, temporary: bool) -> None:
        self._connection = connection
        self._replies = replies
        self._temporary = temporary

    def request(
        self,
        queue: str | Queue,
        message: MessageLike,
        *,
        timeout: float = 30.0,
        queue_manager: str = "",
    ) -> Message:
        """Put a request and return its reply. Raises `MQError` 2033 after `timeout` seconds.

        Unless the message says otherwise, it expires at the timeout, and it is non-persistent
        if the reply queue is temporary. A request that timed out may still have been processed.
        """
        request = replace(
            as_message(message),
            message_type=MessageType.REQUEST,
            reply_to_queue=self._replies.name,
            reply_to_queue_manager="",
        )
        if request.expiry is None:
            report = request.report | MQRO_PASS_DISCARD_AND_EXPIRY
            request = replace(request, expiry=timeout, report=report)
        if request.persistent is None and self._temporary:
            request = replace(request, persistent=False)
        passes_correlation_id = request.report & MQRO_PASS_CORREL_ID
        if passes_correlation_id and not any(request.correlation_id):
            request = replace(request, correlation_id=os.urandom(24))
        message_id = self._connection.put(queue, request, queue_manager=queue_manager)
        expected = request.correlation_id if passes_correlation_id else message_id
        if reply := self._connection.get(self._replies, timeout=timeout, correlation_id=expected):
            return reply
        text = f"no reply to request {message_id.hex()} within {timeout:g} s"
        raise MQError(Reason.NO_MSG_AVAILABLE, text, self._replies.name)

    def close(self) -> None:
        """Close the reply queue. A dynamic one is deleted, with any late replies."""
        self._replies.close()
