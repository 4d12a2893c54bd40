"""Frames that Proton's own links do not send, written with its codec."""

import socket
import struct
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlsplit

import pytest
from proton import Data, Described, Message, symbol, uint, ulong
from proton.utils import BlockingConnection

from inbox import Inbox
from node import PATIENCE, URL

OPEN, BEGIN, ATTACH, FLOW, TRANSFER, DISPOSITION, DETACH, END, CLOSE = range(0x10, 0x19)
ACCEPTED, SOURCE, TARGET = 0x24, 0x28, 0x29
COORDINATOR, DECLARE, DISCHARGE, DECLARED, IN_TRANSACTION = range(0x30, 0x35)


def composite(code: int, *fields: object) -> Described:
    return Described(ulong(code), [uint(it) if type(it) is int else it for it in fields])


def encode(code: int, *fields: object, payload: bytes = b"") -> bytes:
    data = Data()
    data.put_object(composite(code, *fields))
    body: bytes = data.encode() + payload
    return struct.pack(">IBBH", len(body) + 8, 2, 0, 0) + body


class Peer:
    def __init__(self, stream: socket.socket) -> None:
        self._stream, self._input = stream, stream.makefile("rb")
        self._deliveries = 0
        stream.sendall(b"AMQP\0\1\0\0")
        self._input.read(8)
        self.send(OPEN, "raw")
        self.begin()

    def send(self, code: int, *fields: object, payload: bytes = b"") -> None:
        self._stream.sendall(encode(code, *fields, payload=payload))

    def _read(self) -> bytes:
        (size,) = struct.unpack(">I4x", self._input.read(8))
        return self._input.read(size - 8)

    def expect(self, code: int) -> Any:
        """The fields of the next frame, which must be of this kind."""
        # Decoded binaries point into it, so it must outlive this call.
        data = self._decoded = Data()
        data.decode(self._read())
        frame = data.get_object()
        if frame.descriptor == OPEN:
            return self.expect(code)
        assert frame.descriptor == code, frame
        return frame.value

    def begin(self) -> None:
        self.send(BEGIN, None, 0, 100, 100)
        self.expect(BEGIN)

    def producer(self, handle: int, target: Described, outcome: symbol | None = None) -> None:
        source = composite(SOURCE, *[None] * 9, outcome)
        self.send(ATTACH, f"p{handle}", handle, False, None, None, source, target, None, None, 0)
        self.expect(ATTACH)
        self.expect(FLOW)

    def consumer(self, handle: int, queue: str, mode: str = "move") -> None:
        source = composite(SOURCE, queue, *[None] * 5, symbol(mode))
        self.send(ATTACH, f"c{handle}", handle, True, None, None, source)

    def waiting_consumers(self, handles: range, queue: str, mode: str) -> None:
        """Attaches consumers with credit. The codec is too slow to run for each of them."""
        mark, source = 0x7ABCDEF0, composite(SOURCE, queue, *[None] * 5, symbol(mode))
        frames = encode(ATTACH, "many", mark, True, None, None, source)
        frames += encode(FLOW, 0, 100, self._deliveries, 100, mark, 0, 1)
        parts = frames.split(struct.pack(">I", mark))
        self._stream.sendall(b"".join(struct.pack(">I", it).join(parts) for it in handles))
        for _ in handles:
            assert queue.encode() in self._read(), "the attach has no source"

    def credit(self, handle: int) -> None:
        self.send(FLOW, 0, 100, self._deliveries, 100, handle, 0, 1)

    def transfer(
        self, handle: int, body: object, tag: bytes | None = b"t", state: object = None
    ) -> None:
        fields = (handle, self._deliveries, tag, 0, False, False, None, state)
        self.send(TRANSFER, *fields, payload=Message(body).encode())
        self._deliveries += 1

    def error(self, code: int) -> Any:
        """Condition, description and info of the next frame."""
        return self.expect(code)[-1].value


@pytest.fixture
def peer() -> Iterator[Peer]:
    url = urlsplit(URL)
    with socket.create_connection((url.hostname, url.port), PATIENCE) as stream:
        peer = Peer(stream)
        yield peer
        peer.send(CLOSE)
        assert peer.expect(CLOSE) == []


def test_a_source_without_the_rejected_outcome_is_detached(peer: Peer) -> None:
    peer.producer(0, composite(TARGET), symbol("amqp:accepted:list"))
    peer.transfer(0, "no address")
    condition, _, info = peer.error(DETACH)
    assert (condition, bytes(info["delivery-tag"])) == ("amqp:not-found", b"t")
    peer.producer(1, composite(COORDINATOR), symbol("amqp:accepted:list"))
    peer.transfer(1, composite(DISCHARGE, b"unknown"))
    assert peer.error(DETACH)[0] == "amqp:transaction:unknown-id"


def test_an_outcome_in_an_unknown_transaction_is_an_error(
    peer: Peer, connection: BlockingConnection, queue: str
) -> None:
    connection.create_sender(queue).send(Message("a"))
    peer.consumer(0, queue)
    peer.expect(ATTACH)
    peer.credit(0)
    delivery = peer.expect(TRANSFER)[1]
    state = composite(IN_TRANSACTION, b"unknown", composite(ACCEPTED))
    peer.send(DISPOSITION, True, delivery, None, True, state)
    assert peer.error(DETACH)[0] == "amqp:transaction:unknown-id"
    assert Inbox(connection, queue).next()[1].body == "a"


def test_an_unattached_handle_ends_only_the_session(peer: Peer) -> None:
    peer.credit(7)
    assert peer.error(END)[0] == "amqp:session:unattached-handle"
    peer.send(END)
    peer.begin()


def test_a_transfer_needs_a_tag(peer: Peer, queue: str) -> None:
    peer.producer(0, composite(TARGET, queue))
    peer.transfer(0, "a", tag=None)
    assert peer.error(DETACH)[0] == "amqp:invalid-field"


def test_a_put_has_its_outcome_before_its_commit(peer: Peer, queue: str) -> None:
    peer.producer(0, composite(COORDINATOR))
    peer.producer(1, composite(TARGET, queue))
    peer.transfer(0, composite(DECLARE))
    transaction = bytes(peer.expect(DISPOSITION)[4].value[0])
    peer.transfer(1, "a", state=composite(IN_TRANSACTION, transaction))
    peer.transfer(0, composite(DISCHARGE, transaction))
    outcome = composite(IN_TRANSACTION, transaction, composite(ACCEPTED))
    assert peer.expect(DISPOSITION)[4] == outcome
    assert peer.expect(DISPOSITION)[4] == composite(ACCEPTED)


def test_a_connection_works_at_its_limits_of_consumers_and_browsers(peer: Peer, queue: str) -> None:
    for mode, handles in [("move", range(1000)), ("copy", range(1500, 2500))]:
        peer.waiting_consumers(handles, queue, mode)
        peer.consumer(handles.stop, queue, mode)
        assert peer.expect(ATTACH)[5] is None
        assert f"has {len(handles)} " in peer.error(DETACH)[1]
    peer.producer(3000, composite(TARGET, f"{queue}.BACKOUT"))
    peer.transfer(3000, "a")
    assert peer.expect(DISPOSITION)[4] == composite(ACCEPTED)
