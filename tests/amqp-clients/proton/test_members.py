"""Replies in a uniform cluster. The node under test is QM1."""

import os

from proton import Message
from proton.utils import BlockingConnection

from node import connect


def test_a_temporary_address_leads_to_its_queue_from_another_member(
    connection: BlockingConnection,
) -> None:
    second = connect(os.environ["QM2_AMQP_URL"])
    receivers = [it.create_receiver(None, dynamic=True) for it in [connection, second]]
    for receiver, other in zip(receivers, [second, connection], strict=True):
        address = receiver.link.remote_source.address
        other.create_sender(address).send(Message(address, durable=True))
        assert receiver.receive().body == address
    second.close()


def test_the_reply_address_of_a_native_temporary_queue_names_its_member(
    connection: BlockingConnection,
) -> None:
    requests = connection.create_receiver(None, dynamic=True)
    temporary = "AMQ.Z00000000000001_"
    sender = connection.create_sender(requests.link.remote_source.address)
    sender.send(Message("request", reply_to=temporary))
    assert requests.receive().reply_to == f"queue://QM1/{temporary}"
