"""Open queues."""

from ._base import BaseQueue, handle_of
from ._closing import Closing
from ._driver import Driver
from ._handles import QueueHandle
from ._job import closing
from .message import PropertyValue

__all__ = ["Queue", "handle_of"]


class Queue(BaseQueue, Closing):
    """An open queue, from `Connection.open`. Pass it to put, get or consume in place of a name."""

    _link: Driver

    def __init__(self, link: Driver, handle: QueueHandle) -> None:
        self._link = link
        self._handle = handle

    def inquire(self, *names: str) -> dict[str, PropertyValue]:
        """Return attributes by their MQINQ names, such as CurrentQDepth; all by default."""
        return self._link.run(self._inquire(names))

    def close(self) -> None:
        """Close the queue, and end the calls that wait on it. A temporary queue is deleted."""
        self._link.close(closing(self._handle.close))
