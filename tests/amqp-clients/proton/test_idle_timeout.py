"""Needs a node with a short sessions.unit_of_work_idle."""

from proton import Delivery, Endpoint, Message
from proton.utils import BlockingConnection

from inbox import Inbox, settle
from node import ferrymq, mqsc


def expect_on_queue(queue: str) -> None:
    assert ferrymq("browse", queue, "--lines", "--limit", "1", "--wait", "60s") == "a\n"


def expect_detach(connection: BlockingConnection, inbox: Inbox) -> None:
    connection.wait(lambda: inbox.receiver.state & Endpoint.REMOTE_CLOSED)
    assert inbox.receiver.remote_condition.description.startswith("2003 ")


def test_an_idle_link_is_detached_and_its_message_is_not_dead_lettered(
    connection: BlockingConnection, queue: str
) -> None:
    mqsc(f"ALTER QLOCAL({queue}) BOTHRESH(1)")
    connection.create_sender(queue).send(Message("a"))
    inbox = Inbox(connection, queue)
    inbox.receiver.flow(10)
    expect_detach(connection, inbox)
    expect_on_queue(queue)


def test_a_link_without_credit_is_detached_when_it_settles_too_late(
    connection: BlockingConnection, queue: str
) -> None:
    connection.create_sender(queue).send(Message("a"))
    inbox = Inbox(connection, queue)
    delivery, _ = inbox.next()
    expect_on_queue(queue)
    settle(delivery, Delivery.ACCEPTED)
    expect_detach(connection, inbox)
    expect_on_queue(queue)


def test_a_jms_consumer_that_keeps_a_probe_is_told_which_option_to_remove(
    jms_connection: BlockingConnection, ordered_queue: str
) -> None:
    inbox = Inbox(jms_connection, ordered_queue)
    inbox.receiver.flow(10)
    expect_detach(jms_connection, inbox)
    # On a busy node the timeout can come before the probe.
    was_probed = inbox.take_bodies() == ["a1", "a2"]
    assert ("jms.localMessageExpiry" in inbox.receiver.remote_condition.description) == was_probed
