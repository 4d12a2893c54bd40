"""Link features as Proton asks for them, without the capabilities that JMS adds."""

import pytest
from proton import Delivery, Event, Link, Message
from proton.handlers import MessagingHandler, TransactionHandler
from proton.reactor import AtMostOnce, Container, Copy, Selector
from proton.utils import BlockingConnection, LinkDetached

from inbox import Inbox
from node import URL, mqsc


def test_the_server_offers_what_jms_needs(connection: BlockingConnection) -> None:
    wanted = {"sole-connection-for-container", "ANONYMOUS-RELAY", "DELAYED_DELIVERY", "SHARED-SUBS"}
    assert wanted <= set(connection.conn.remote_offered_capabilities)


def test_presettled_messages_are_browsed_and_selected(
    connection: BlockingConnection, queue: str
) -> None:
    sender = connection.create_sender(queue, options=AtMostOnce())
    for number in range(2):
        sender.send(Message(number, properties={"n": number}))
    browser = Inbox(connection, queue, name="browser", options=Copy())
    assert [browser.next()[1].body for _ in range(2)] == [0, 1]
    assert Inbox(connection, queue, name="selector", options=Selector("n = 1")).drain() == [1]
    assert Inbox(connection, queue).drain() == [0]


class SmallAtMostOnce(AtMostOnce):
    def apply(self, link: Link) -> None:
        super().apply(link)
        link.max_message_size = 1000


def test_a_message_that_is_too_long_for_a_presettled_receiver_stays_with_those_behind_it(
    connection: BlockingConnection, queue: str
) -> None:
    bodies = ["a", "b", "long" * 500, "c"]
    sender = connection.create_sender(queue)
    for body in bodies:
        sender.send(Message(body))
    inbox = Inbox(connection, queue, name="small", options=SmallAtMostOnce())
    inbox.receiver.flow(len(bodies))
    assert [inbox.next()[1].body for _ in range(2)] == bodies[:2]
    connection.wait(lambda: inbox.receiver.remote_condition)
    assert "max-message-size" in inbox.receiver.remote_condition.description
    assert Inbox(connection, queue).drain() == bodies[2:]


def test_an_anonymous_sender_reaches_a_dynamic_receiver(connection: BlockingConnection) -> None:
    receiver = connection.create_receiver(None, dynamic=True)
    address = receiver.link.remote_source.address
    connection.create_sender(None).send(Message("a", address=address))
    assert receiver.receive().body == "a"


def test_a_topic_is_named_by_its_prefix(connection: BlockingConnection, queue: str) -> None:
    subscriber = Inbox(connection, f"topic://{queue}")
    connection.create_sender(f"topic://{queue}").send(Message("a"))
    assert subscriber.drain() == ["a"]
    assert Inbox(connection, queue).drain() == []


def test_a_publication_with_options_arrives_or_is_refused(
    connection: BlockingConnection, queue: str
) -> None:
    subscriber = Inbox(connection, f"topic://{queue}")
    connection.create_sender(f"topic://{queue}?targetClient=1").send(Message("a"))
    assert subscriber.drain() == ["a"]
    with pytest.raises(LinkDetached, match="destination options are not supported"):
        connection.create_sender(f"topic://{queue}?persistence=2")


def test_refusals_have_a_condition_and_a_reason_code(
    connection: BlockingConnection, queue: str
) -> None:
    with pytest.raises(LinkDetached, match=r"amqp:not-found.*2085"):
        connection.create_sender("MISSING")
    with pytest.raises(LinkDetached, match=r"amqp:invalid-field.*2459"):
        connection.create_receiver(queue, options=Selector("n = = 1"))
    mqsc(f"ALTER QLOCAL({queue}) MAXDEPTH(0)")
    delivery = connection.create_sender(queue).send(Message("a"), error_states=[])
    assert delivery.remote_state == Delivery.REJECTED
    assert delivery.remote.condition.name == "amqp:resource-limit-exceeded"


def test_receivers_and_browsers_wait_while_gets_are_disabled(
    connection: BlockingConnection, queue: str
) -> None:
    browser = connection.create_receiver(queue, credit=10, name="browser", options=Copy())
    mqsc(f"ALTER QLOCAL({queue}) GET(DISABLED)")
    connection.create_sender(queue).send(Message("a"))
    inbox = Inbox(connection, queue, options=AtMostOnce())
    assert inbox.drain() == []
    mqsc(f"ALTER QLOCAL({queue}) GET(ENABLED)")
    assert browser.receive().body == "a"
    assert inbox.drain() == ["a"]


def test_a_presettled_sender_goes_on_after_a_refusal(
    connection: BlockingConnection, queue: str
) -> None:
    mqsc(f"ALTER QLOCAL({queue}) MAXDEPTH(0)")
    sender = connection.create_sender(None, options=AtMostOnce())
    inbox = Inbox(connection, f"{queue}.BACKOUT")
    sender.send(Message("refused", address=queue))
    for body in "ab":
        sender.send(Message(body, address=f"{queue}.BACKOUT"))
        assert inbox.next()[1].body == body


@pytest.mark.parametrize("length", [2000, 4_400_000, 6_000_000])
def test_a_presettled_sender_hears_that_its_message_is_too_long(
    connection: BlockingConnection, queue: str, length: int
) -> None:
    mqsc(f"ALTER QLOCAL({queue}) MAXMSGL(1000)")
    sender = connection.create_sender(queue, options=AtMostOnce())
    sender.link.send(Message("x" * length))
    with pytest.raises(LinkDetached, match="amqp:link:message-size-exceeded"):
        connection.wait(lambda: False)


@pytest.mark.parametrize("default", ["YES", "NO"])
def test_a_message_without_durable_follows_defpsist(
    connection: BlockingConnection, queue: str, default: str
) -> None:
    mqsc(
        f"ALTER QLOCAL({queue}) DEFPSIST({default})",
        f"DEFINE TOPIC({queue}) TOPICSTR('{queue}') DEFPSIST({default})",
        f"DEFINE SUB({queue}) TOPICSTR('{queue}') DEST({queue})",
    )
    inbox = Inbox(connection, queue)
    for address in [queue, f"topic://{queue}"]:
        connection.create_sender(address).send(Message("a"))
        assert inbox.next()[1].durable == (default == "YES")


def test_the_selectors_of_a_connection_share_a_limit(
    connection: BlockingConnection, queue: str
) -> None:
    selector = Selector("n = 1".ljust(30_000))
    receivers = [Inbox(connection, queue, name=str(n), options=selector) for n in range(140)]
    with pytest.raises(LinkDetached, match="bytes of selectors"):
        Inbox(connection, queue, options=selector)
    assert receivers[0].drain() == []


def test_ten_priorities_are_distinct_and_the_default_is_four(
    connection: BlockingConnection, queue: str
) -> None:
    sender = connection.create_sender(queue)
    for priority in [*range(10), 200]:
        sender.send(Message(priority, priority=priority))
    assert Inbox(connection, queue).drain() == [9, 200, *range(8, -1, -1)]


def test_an_aborted_transfer_is_discarded(connection: BlockingConnection, queue: str) -> None:
    sender = connection.create_sender(queue)
    connection.wait(lambda: sender.link.credit > 0)
    delivery = sender.link.delivery("partial")
    sender.link.stream(Message("x" * 1000).encode()[:500])
    connection.wait(lambda: delivery.pending == 0)
    delivery.abort()
    sender.send(Message("whole"))
    assert Inbox(connection, queue).drain() == ["whole"]


class Mover(MessagingHandler, TransactionHandler):
    """Receives a message and sends the number of the attempt. It aborts the first transaction."""

    def __init__(self, source: str, target: str) -> None:
        super().__init__(prefetch=0, auto_accept=False)
        self.source, self.target, self.attempts = source, target, 0

    def on_start(self, event: Event) -> None:
        self.container = event.container
        self.connection = self.container.connect(URL, reconnect=False)
        self.receiver = self.container.create_receiver(self.connection, self.source)
        self.sender = self.container.create_sender(self.connection, self.target)
        self.on_transaction_aborted(event)

    def on_transaction_aborted(self, event: Event) -> None:
        self.container.declare_transaction(self.connection, handler=self)

    def on_transaction_declared(self, event: Event) -> None:
        self.transaction = event.transaction
        self.receiver.flow(1)

    def on_message(self, event: Event) -> None:
        self.attempts += 1
        self.transaction.accept(event.delivery)
        self.transaction.send(self.sender, Message(self.attempts))
        if self.attempts == 1:
            self.transaction.abort()
        else:
            self.transaction.commit()

    def on_transaction_committed(self, event: Event) -> None:
        self.connection.close()


def test_a_transaction_moves_a_message_once(connection: BlockingConnection, queue: str) -> None:
    mqsc(f"DEFINE QLOCAL({queue}.OUT)")
    connection.create_sender(queue).send(Message("a"))
    Container(Mover(queue, f"{queue}.OUT")).run()
    assert Inbox(connection, f"{queue}.OUT").drain() == [2]
    assert Inbox(connection, queue).drain() == []
