"""What each outcome of a delivery does, and how many deliveries may be unsettled."""

import time

from proton import Condition, Delivery, Message
from proton.utils import BlockingConnection

from inbox import Inbox, settle
from node import ferrymq, mqsc


def send(connection: BlockingConnection, queue: str, *bodies: str) -> None:
    sender = connection.create_sender(queue)
    for body in bodies:
        sender.send(Message(body, durable=True))


def delivery_counts(inbox: Inbox, times: int, outcome: object, **fields: object) -> list[int]:
    counts = []
    for _ in range(times):
        delivery, message = inbox.next()
        counts.append(message.delivery_count)
        settle(delivery, outcome, **fields)
    return counts


def test_modified_as_failed_counts_up_to_bothresh(
    connection: BlockingConnection, queue: str
) -> None:
    send(connection, queue, "a")
    inbox = Inbox(connection, queue)
    assert delivery_counts(inbox, 3, Delivery.MODIFIED, failed=True) == [0, 1, 2]
    assert Inbox(connection, f"{queue}.BACKOUT").next()[1].body == "a"


def test_only_a_repeated_release_by_one_link_counts(
    connection: BlockingConnection, queue: str
) -> None:
    send(connection, queue, "a")
    assert delivery_counts(Inbox(connection, queue), 4, Delivery.RELEASED) == [0, 0, 1, 2]
    assert Inbox(connection, f"{queue}.BACKOUT").next()[1].body == "a"


def test_a_rejection_dead_letters_with_the_error_as_its_cause(
    connection: BlockingConnection, queue: str
) -> None:
    send(connection, queue, "a")
    delivery, _ = Inbox(connection, queue).next()
    settle(delivery, Delivery.REJECTED, condition=Condition("app:invalid", "no such account"))
    properties = Inbox(connection, f"{queue}.BACKOUT").next()[1].properties
    assert "no such account" in properties["JMS_FerryMQ_DeadLetterCause"]
    assert properties["JMS_FerryMQ_DeadLetterQueue"] == queue


def test_a_rejection_on_a_dead_letter_queue_waits_and_can_be_moved(
    connection: BlockingConnection, queue: str
) -> None:
    mqsc(f"DEFINE QLOCAL({queue}.DLQ) USAGE(DLQ)")
    mqsc(f"DEFINE REDELIVERY('{queue}.DLQ') INITDELAY(3600000) MAXDELAY(3600000)")
    send(connection, f"{queue}.DLQ", "a", "b")
    inbox = Inbox(connection, f"{queue}.DLQ")
    settle(inbox.next()[0], Delivery.MODIFIED, failed=True, undeliverable=True)
    assert inbox.drain() == ["b"]
    ferrymq("dlq", "move", f"{queue}.DLQ", queue, "--first", "1", "--yes")
    assert "CURDEPTH(1)" in ferrymq("mqsc", "-e", f"DISPLAY QLOCAL({queue}) CURDEPTH")


def test_a_rejected_dead_letter_is_not_left_locked(
    connection: BlockingConnection, queue: str
) -> None:
    mqsc(f"DEFINE QLOCAL({queue}.DLQ) USAGE(DLQ)")
    send(connection, f"{queue}.DLQ", "a")
    assert delivery_counts(Inbox(connection, f"{queue}.DLQ"), 2, Delivery.REJECTED) == [0, 1]


def test_undeliverable_here_dead_letters_at_once(
    connection: BlockingConnection, queue: str
) -> None:
    send(connection, queue, "a")
    delivery, _ = Inbox(connection, queue).next()
    settle(delivery, Delivery.MODIFIED, failed=True, undeliverable=True)
    assert Inbox(connection, f"{queue}.BACKOUT").next()[1].body == "a"


def test_a_message_that_expires_in_the_client_is_not_dead_lettered(
    connection: BlockingConnection, queue: str
) -> None:
    inbox = Inbox(connection, queue)
    inbox.receiver.flow(1)
    connection.create_sender(queue).send(Message("a", ttl=2))
    delivery, message = inbox.next()
    time.sleep(message.ttl + 0.01)
    settle(delivery, Delivery.MODIFIED, failed=True, undeliverable=True)
    assert inbox.drain() == []
    assert Inbox(connection, f"{queue}.BACKOUT").drain() == []


def test_a_detach_releases_what_is_unsettled(connection: BlockingConnection, queue: str) -> None:
    send(connection, queue, "a")
    for round_ in range(4):
        inbox = Inbox(connection, queue, name=f"round {round_}")
        assert inbox.next()[1].delivery_count == 0
        inbox.receiver.close()


def test_strict_order_allows_one_unsettled_delivery(
    connection: BlockingConnection, queue: str
) -> None:
    mqsc(f"DEFINE REDELIVERY('{queue}') ORDER(STRICT)")
    send(connection, queue, "a", "b")
    inbox = Inbox(connection, queue)
    delivery, _ = inbox.next()
    assert inbox.drain() == []
    settle(delivery, Delivery.ACCEPTED)
    assert inbox.next()[1].body == "b"


def test_maxumsgs_limits_the_unsettled_deliveries(
    connection: BlockingConnection, queue: str
) -> None:
    send(connection, queue, *"abcd")
    mqsc("ALTER QMGR MAXUMSGS(3)")
    try:
        assert Inbox(connection, queue).drain() == ["a", "b", "c"]
        assert ferrymq("get", queue).strip() == "d"
    finally:
        mqsc("ALTER QMGR MAXUMSGS(10000)")
