import uuid
from collections.abc import Iterator

import pytest
from proton import Message, symbol
from proton.utils import BlockingConnection

from node import connect, mqsc


@pytest.fixture
def connection() -> Iterator[BlockingConnection]:
    connection = connect()
    yield connection
    connection.close()


@pytest.fixture
def queue() -> str:
    """A new queue. After three failures its messages move to the queue with the suffix .BACKOUT."""
    name = "T" + uuid.uuid4().hex[:12].upper()
    mqsc(
        f"DEFINE QLOCAL({name}.BACKOUT)",
        f"DEFINE QLOCAL({name}) BOTHRESH(3) BOQNAME({name}.BACKOUT)",
    )
    return name


@pytest.fixture
def jms_connection() -> Iterator[BlockingConnection]:
    """A connection that the node takes for one of Qpid JMS."""
    connection = connect(properties={symbol("product"): "QpidJMS"})
    yield connection
    connection.close()


@pytest.fixture
def ordered_queue(connection: BlockingConnection, queue: str) -> str:
    """A queue with the messages a1, a2 and a3 of one key."""
    mqsc(f"ALTER QLOCAL({queue}) ORDERKEY('JMSXGroupID')")
    sender = connection.create_sender(queue)
    for text in ("a1", "a2", "a3"):
        sender.send(Message(text, group_id="a"))
    return queue
