"""Open queues."""

from __future__ import annotations

from collections.abc import Callable

from ._closing import Closing
from ._handles import QueueHandle
from ._link import Link
from ._session import Session
from .message import PropertyValue, oneof_value
from .v1 import messaging_pb2 as pb


class Queue(Closing):
    """An open queue, from `Connection.open`. Pass it to put, get or consume in place of a name."""

    def __init__(self, link: Link, handle: QueueHandle) -> None:
        self._link = link
        self._handle = handle

    @property
    def name(self) -> str:
        """The name that was opened, or the name of the dynamic queue that was created."""
        return self._handle.name

    def inquire(self, *names: str) -> dict[str, PropertyValue]:
        """Return attributes by their MQINQ names, such as CurrentQDepth; all by default."""

        def ask(session: Session) -> pb.InquireAnswer:
            call = pb.InquireCall(handle=self._handle.on(session).handle, names=names)
            return session.call(pb.SessionCall(inquire=call)).inquire

        return {item.name: oneof_value(item) for item in self._link.run(ask).attributes}

    def close(self) -> None:
        """Close the queue. A temporary dynamic queue is deleted."""
        self._handle.close()


def handle_of(queue: str | Queue, link: Link) -> Callable[[Session], int]:
    """Return a function that gives the queue's handle number on a session; 0 for a name."""
    if isinstance(queue, str):
        return lambda _: 0
    if queue._link is not link:
        raise ValueError(f"{queue.name} was opened on another connection")
    return lambda session: queue._handle.on(session).handle
