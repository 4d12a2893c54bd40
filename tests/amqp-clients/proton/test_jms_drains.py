"""The frames of Qpid JMS when deliveries arrive between a look into its buffer and its drain."""

import pytest
from proton import Delivery
from proton.utils import BlockingConnection

from inbox import Inbox, settle


@pytest.fixture
def inbox(jms_connection: BlockingConnection, ordered_queue: str) -> Inbox:
    """A consumer that has received a1, and has not acknowledged it."""
    inbox = Inbox(jms_connection, ordered_queue)
    inbox.receiver.flow(100)
    assert inbox.next()[1].body == "a1"
    return inbox


def expect_probe(inbox: Inbox, body: str | None) -> Delivery:
    delivery, message = inbox.next()
    assert (message.body, message.expiry_time) == (body, 0.001)
    return delivery


def skip(probe: Delivery) -> None:
    settle(probe, Delivery.MODIFIED, failed=True, undeliverable=True)


def test_a_drain_gets_nothing_more_if_its_message_has_just_arrived(inbox: Inbox) -> None:
    skip(expect_probe(inbox, "a2"))
    assert inbox.next()[1].body == "a2"
    expect_probe(inbox, None)
    assert inbox.drain() == []


def test_no_message_is_sent_for_a_receive_that_returns_null(inbox: Inbox) -> None:
    probe = expect_probe(inbox, "a2")
    assert inbox.drain() == []
    skip(probe)
    skip(expect_probe(inbox, None))
    _, message = inbox.next()
    assert (message.body, message.expiry_time, message.delivery_count) == ("a2", 0, 0)
