import uuid
from collections.abc import Iterator

import pytest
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
