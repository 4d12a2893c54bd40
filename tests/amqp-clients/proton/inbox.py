"""A receiver that leaves credit, settlement and decoding to the test."""

from collections import deque

from proton import Delivery, Event, Handler, Message
from proton.utils import BlockingConnection


class Inbox(Handler):
    def __init__(self, connection: BlockingConnection, address: str, **options: object) -> None:
        super().__init__()
        self._arrived: deque[tuple[Delivery, bytes]] = deque()
        self._connection = connection
        self.receiver = connection.create_receiver(address, credit=0, handler=self, **options)

    def on_delivery(self, event: Event) -> None:
        delivery = event.delivery
        if delivery.readable and not delivery.partial:
            self._arrived.append((delivery, event.link.recv(delivery.pending)))
            event.link.advance()

    def next_encoded(self) -> tuple[Delivery, bytes]:
        self.receiver.flow(1)
        self._connection.wait(lambda: self._arrived)
        return self._arrived.popleft()

    def next(self) -> tuple[Delivery, Message]:
        delivery, encoded = self.next_encoded()
        return delivery, decode(encoded)

    def drain(self) -> list[object]:
        """The bodies of the messages that the server can send now. They stay unsettled."""
        self.receiver.drain(100)
        self._connection.wait(lambda: not self.receiver.draining() and not self.receiver.queued)
        self.receiver.link.drain_mode = False
        return self.take_bodies()

    def take_bodies(self) -> list[object]:
        return [decode(self._arrived.popleft()[1]).body for _ in range(len(self._arrived))]


def decode(encoded: bytes) -> Message:
    message = Message()
    message.decode(encoded)
    return message


def settle(delivery: Delivery, outcome: object, **fields: object) -> None:
    for name, value in fields.items():
        setattr(delivery.local, name, value)
    delivery.update(outcome)
    delivery.settle()
