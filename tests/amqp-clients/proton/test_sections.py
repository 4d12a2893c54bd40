"""AMQP to AMQP keeps every section and type. ROUND.TRIP leads through two channels to BACK."""

import uuid

import proton
import pytest
from proton import Array, Data, Delivery, Described, symbol, timestamp, ulong
from proton.reactor import Copy
from proton.utils import BlockingConnection

from inbox import Inbox, settle
from node import ferrymq, mqsc

HEADER, ANNOTATIONS, PROPERTIES, APPLICATION = 0x70, 0x72, 0x73, 0x74
DATA, SEQUENCE, VALUE, FOOTER = 0x75, 0x76, 0x77, 0x78
DEAD_LETTER = "JMS_FerryMQ_DeadLetter"

NUMBERS = ["byte", "short", "int32", "ubyte", "ushort", "uint", "ulong", "float32", "decimal64"]
SCALARS = {name: getattr(proton, name)(7) for name in NUMBERS} | {
    "long": -(2**40),
    "timestamp": timestamp(7),
    "double": 0.1,
    "boolean": True,
    "nothing": None,
    "char": proton.char("é"),
    "uuid": uuid.UUID(int=5),
    "binary": b"\0\xff",
    "symbol": symbol("s"),
    "not a JMS name": "text",
}
BODIES = [
    [(VALUE, "text")],
    [(VALUE, b"binary")],
    [(VALUE, None)],
    [(VALUE, {"map": SCALARS, ulong(1): [Array(proton.UNDESCRIBED, Data.INT, 1, 2)]})],
    [(VALUE, Described(symbol("example:type"), [1]))],
    [(DATA, b"x" * 600_000)],
    [(DATA, b"one"), (DATA, b"two")],
    [(SEQUENCE, [1, "a"]), (SEQUENCE, [symbol("b")])],
]
IDS = [uuid.UUID(int=9), ulong(9), b"\x09", "a string that is longer than 24 bytes"]


def sample(number: int) -> list[tuple[int, object]]:
    ids = IDS[number % len(IDS)], IDS[(number + 1) % len(IDS)]
    properties = [ids[0], None, "to", "subject", "topic://replies", ids[1], symbol("a/b")]
    properties += [symbol("gzip"), None, timestamp(3), "group", proton.uint(4), "reply group"]
    return [
        (HEADER, [True, proton.ubyte(200)]),
        (ANNOTATIONS, {symbol("x-example"): [1], ulong(5): None}),
        (PROPERTIES, properties),
        (APPLICATION, SCALARS),
        *BODIES[number],
        (FOOTER, {symbol("x-checksum"): b"sum"}),
    ]


def encode(sections: list[tuple[int, object]]) -> bytes:
    data = Data()
    for code, value in sections:
        data.put_object(Described(ulong(code), value))
    return data.encode()


def with_types(value: object) -> object:
    match value:
        case dict():
            return {with_types(key): with_types(item) for key, item in value.items()}
        case list():
            return [with_types(item) for item in value]
        case Described():
            return with_types(value.descriptor), with_types(value.value)
        case memoryview():
            return bytes(value)
    return type(value), value


def contents(encoded: bytes) -> list[object]:
    """Without what a delivery may change: the end of the header and a dead letter's properties."""
    sections = []
    while encoded:
        data = Data()
        encoded = encoded[data.decode(encoded) :]
        section = data.get_object()
        value = section.value
        if section.descriptor == HEADER:
            value = value[:2]
        if section.descriptor == APPLICATION:
            value = {key: item for key, item in value.items() if not key.startswith(DEAD_LETTER)}
        sections.append((section.descriptor, with_types(value)))
    return sections


@pytest.fixture
def samples() -> list[bytes]:
    return [encode(sample(number)) for number in range(len(BODIES))]


def send(connection: BlockingConnection, address: str, samples: list[bytes]) -> None:
    sender = connection.create_sender(address).link
    for encoded in samples:
        delivery = sender.delivery(sender.delivery_tag())
        sender.stream(encoded)
        sender.advance()
        connection.wait(lambda delivery=delivery: delivery.settled)
        assert delivery.remote_state == Delivery.ACCEPTED, delivery.remote.condition


def expect(inbox: Inbox, samples: list[bytes], outcome: object = Delivery.ACCEPTED) -> None:
    for sent in samples:
        delivery, received = inbox.next_encoded()
        assert contents(received) == contents(sent)
        settle(delivery, outcome)


def test_through_a_queue(connection: BlockingConnection, queue: str, samples: list[bytes]) -> None:
    send(connection, queue, samples)
    expect(Inbox(connection, queue), samples)


def test_through_channels(connection: BlockingConnection, samples: list[bytes]) -> None:
    send(connection, "ROUND.TRIP", samples)
    expect(Inbox(connection, "BACK"), samples)


def test_through_the_dead_letter_queue_with_its_header_and_a_retry(
    connection: BlockingConnection, queue: str, samples: list[bytes]
) -> None:
    dead = f"{queue}.DEAD"
    mqsc(f"DEFINE QLOCAL({dead})", f"ALTER QMGR DEADQ({dead})")
    mqsc(f"ALTER QLOCAL({queue}) BOQNAME(' ')")
    send(connection, queue, samples)
    inbox = Inbox(connection, queue)
    expect(inbox, samples, Delivery.REJECTED)
    expect(Inbox(connection, dead, options=Copy()), samples)
    ferrymq("dlq", "retry", dead, "--all", "--yes")
    expect(inbox, samples)
