"""The requesting side of request/reply."""

from ._base import request_call
from ._closing import Closing
from ._operations import Operations
from .message import Message, MessageLike
from .queue import Queue


class Requester(Closing):
    """Sends requests and waits for their replies on one reply queue. Thread-safe."""

    def __init__(self, connection: Operations, replies: Queue, temporary: bool) -> None:
        self._link = connection._link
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
        One that could not be sent in time, for lack of a connection, raises `TimeLimitError`.
        """
        return self._link.run(
            request_call(self._replies, self._temporary, queue, message, timeout, queue_manager)
        )

    def close(self) -> None:
        """Close the reply queue. A dynamic one is deleted, with any late replies."""
        self._replies.close()
