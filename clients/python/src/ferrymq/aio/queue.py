"""Open queues and requesters."""

from .._base import BaseQueue, request_call
from .._handles import QueueHandle
from .._job import closing
from ..message import Message, MessageLike, PropertyValue
from ._driver import Driver
from ._opening import Closing


class Queue(BaseQueue, Closing):
    """An open queue, from `Connection.open`. Pass it to put, get or consume in place of a name."""

    _link: Driver

    def __init__(self, link: Driver, handle: QueueHandle) -> None:
        self._link = link
        self._handle = handle

    async def inquire(self, *names: str) -> dict[str, PropertyValue]:
        """Return attributes by their MQINQ names, such as CurrentQDepth; all by default."""
        return await self._link.run(self._inquire(names))

    async def close(self) -> None:
        """Close the queue, and end the calls that wait on it. A temporary queue is deleted."""
        await self._link.close(closing(self._handle.close))


class Requester(Closing):
    """Sends requests and waits for their replies on one reply queue, for any number of tasks."""

    def __init__(self, replies: Queue) -> None:
        self._replies = replies

    async def request(
        self,
        queue: str | Queue,
        message: MessageLike,
        *,
        timeout: float = 30.0,
        queue_manager: str = "",
    ) -> Message:
        """See `ferrymq.Requester.request`."""
        replies, temporary = self._replies, self._replies._handle.is_temporary
        call = request_call(replies, temporary, queue, message, timeout, queue_manager)
        return await replies._link.run(call)

    async def close(self) -> None:
        """Close the reply queue. A dynamic one is deleted, with any late replies."""
        await self._replies.close()
