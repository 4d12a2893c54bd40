"""Just enough AMQP 1.0 for a JMS client's connection with one link, and for an XA branch."""

import asyncio
import re
import struct
from typing import NamedTuple

from .session import RefusedError

OPEN, BEGIN, ATTACH, FLOW, TRANSFER, DISPOSITION, DETACH, END, CLOSE = range(0x10, 0x19)
ACCEPTED, REJECTED, RELEASED, MODIFIED, SOURCE, TARGET = range(0x24, 0x2A)
COORDINATOR, DECLARE, TRANSACTIONAL = 0x30, 0x31, 0x34
HEADER, DATA, VALUE = 0x70, 0x75, 0x77
_PROTOCOL = b"AMQP\0\1\0\0"
_WINDOW = 100_000
_CONSTANTS = {0x40: None, 0x41: True, 0x42: False, 0x43: 0, 0x44: 0, 0x45: []}


class Described(NamedTuple):
    code: int
    value: object


class Symbol(str):
    pass


def _sized(code, data):
    return struct.pack(">BI", code, len(data)) + data


def _encode(value):
    """A tuple is an array of symbols, and every number a uint."""
    match value:
        case None | bool():
            return {None: b"\x40", True: b"\x41", False: b"\x42"}[value]
        case int():
            return struct.pack(">BI", 0x70, value)
        case str():
            return _sized(0xB3 if isinstance(value, Symbol) else 0xB1, value.encode())
        case bytes():
            return _sized(0xB0, value)
        case Described(code, inner):
            return bytes([0, 0x53, code]) + _encode(inner)
        case dict():
            items = [item for key, inner in value.items() for item in (Symbol(key), inner)]
            return _sized(0xD1, struct.pack(">I", len(items)) + b"".join(map(_encode, items)))
        case tuple():
            symbols = b"".join(bytes([len(text)]) + text.encode() for text in value)
            return _sized(0xF0, struct.pack(">IB", len(value), 0xA3) + symbols)
    return _sized(0xD0, struct.pack(">I", len(value)) + b"".join(map(_encode, value)))


def _decode(data):
    """Returns the first value and the remaining bytes. Text, maps and arrays stay bytes."""
    code, data = data[0], data[1:]
    if code == 0:
        descriptor, data = _decode(data)
        value, data = _decode(data)
        return Described(descriptor, value), data
    if code in _CONSTANTS:
        return _CONSTANTS[code], data
    width = 1 << (code >> 4) - 5 if code < 0xA0 else 4 if code & 0x10 else 1
    number, data = int.from_bytes(data[:width], "big"), data[width:]
    if code < 0xA0:
        return number, data
    value = _decode_all(data[width:number]) if code in (0xC0, 0xD0) else data[:number]
    return value, data[number:]


def _decode_all(data):
    values = []
    while data:
        value, data = _decode(data)
        values.append(value)
    return values


def _refusal(error):
    condition, text = (field.decode() for field in error.value[:2])
    reason, member = re.search(r"\b[29]\d{3}\b", text), re.search(r"\bQM\d+", text)
    return RefusedError(int(reason[0]) if reason else condition, text, member[0] if member else "")


def terminus(code, address, capabilities, durable=False, browses=False):
    lifetime = [1, Symbol("never")] if durable else [0, Symbol("link-detach")]
    unused = [None] * (7 if code == SOURCE else 3)
    if browses:
        unused[3] = Symbol("copy")
    return Described(code, [address, *lifetime, *unused, capabilities])


class Link:
    """A consumer, or with a `target` a producer. Without either end it looks up a subscription."""

    listener, _properties = "amqp", None

    def __init__(self, name, source=None, target=None, client_id=None):
        self._attach = [name, 0, target is None, None, None, source, target, None, None, 0]
        self._client_id = client_id
        self._received = 0

    async def attach(self, address, tls, member):
        self._reader, self._writer = await asyncio.open_connection(*address, ssl=tls)
        self._writer.write(_PROTOCOL)
        sole = ("sole-connection-for-container",) if self._client_id else None
        container = self._client_id or "anonymous"
        self._send(OPEN, [container, member, *[None] * 6, sole, self._properties])
        assert await self._reader.readexactly(len(_PROTOCOL)) == _PROTOCOL
        await self._next(OPEN)
        self._send(BEGIN, [None, 0, _WINDOW, _WINDOW])
        self._send(ATTACH, self._attach)
        _, fields, _ = await self._next(ATTACH)
        if fields[5 if self._attach[2] else 6] is None:
            await self._next(DETACH)
        return self

    async def put(self, data):
        await self._next(FLOW)
        self._send(TRANSFER, [0, 0, b"0", 0], Described(HEADER, [True]), Described(DATA, data))
        _, fields, _ = await self._next(DISPOSITION)
        if fields[4].code != ACCEPTED:
            raise _refusal(fields[4].value[0])

    async def take(self, count, outcome, drain=False):
        """Returns the bodies of `count` messages, or with `drain` of those that are there."""
        done, bodies = self._received, []
        flow = [done, _WINDOW, 0, _WINDOW, 0, done, count, None]
        self._send(FLOW, [*flow, False])
        if drain:
            self._send(FLOW, [*flow, True])
        while len(bodies) < count:
            code, fields, sections = await self._next(TRANSFER, FLOW)
            if code == TRANSFER:
                bodies.append(dict(sections)[DATA])
            elif fields[6] == 0:
                break
        self._received += len(bodies)
        if bodies:
            self._send(DISPOSITION, [True, done, self._received - 1, True, Described(outcome, [])])
        return bodies

    async def detach(self, unsubscribe=False):
        if not self._writer.is_closing():
            self._send(DETACH, [0, unsubscribe])
            await self._next(DETACH)
            await self._close()

    async def _close(self):
        self._send(CLOSE, [])
        await self._reader.read()
        self._writer.close()

    def _send(self, code, fields, *sections):
        body = b"".join(map(_encode, [Described(code, fields), *sections]))
        self._writer.write(struct.pack(">IBBH", len(body) + 8, 2, 0, 0) + body)

    async def _next(self, *codes):
        while True:
            size = int.from_bytes((await self._reader.readexactly(8))[:4], "big")
            if not (frame := _decode_all(await self._reader.readexactly(size - 8))):
                continue
            code, fields = frame[0].code, frame[0].value + [None] * 14
            if code in (DETACH, END, CLOSE) and (error := fields[2 if code == DETACH else 0]):
                await self._close()
                raise _refusal(error)
            if code in codes:
                return code, fields, frame[1:]


class Control(Link):
    """The Java library's control link, with further links for the work of a branch."""

    listener, _properties = "mq", {"ferrymq.channel": "APP.SVRCONN", "ferrymq.xa": "true"}

    def __init__(self):
        super().__init__("control", target=Described(TARGET, ["$ferrymq/control"]))
        self._sent = 0

    async def attach(self, address, tls, member):
        await super().attach(address, tls, member)
        await self._next(FLOW)
        return self

    async def ask(self, request, state=None):
        await self._transfer(0, state, Described(VALUE, request))

    async def prepare_put(self, xid, queue, data):
        for handle, target in ((1, Described(COORDINATOR, [])), (2, queue)):
            self._send(ATTACH, [f"link{handle}", handle, False, *[None] * 3, target, None, None, 0])
            await self._next(FLOW)
        declared = await self._transfer(1, None, Described(VALUE, Described(DECLARE, [])))
        state = Described(TRANSACTIONAL, declared.value[:1])
        await self._transfer(2, state, Described(HEADER, [True]), Described(DATA, data))
        await self.ask(f"prepare {xid}", state)

    async def _transfer(self, handle, state, *sections):
        fields = [handle, self._sent, bytes([self._sent]), 0, *[None] * 3, state]
        self._sent += 1
        self._send(TRANSFER, fields, *sections)
        _, fields, _ = await self._next(DISPOSITION)
        outcome = fields[4].value[1] if fields[4].code == TRANSACTIONAL else fields[4]
        if outcome.code == REJECTED:
            raise _refusal(outcome.value[0])
        return outcome
