"""Translates IBM MQ's binary table (AMQCLCHL.TAB) to the JSON format, whose rules then apply.

The file is `AMQR`, records, and a zero integer. A record is a header, a channel definition (MQCD),
a trailer, the exit lists and the peer name. The lengths must add up exactly: unexplained bytes
could be a peer name or an exit. `clients/ccdt-binary-vectors.json` specifies this for all clients.
"""

import itertools
import json
import re
from collections.abc import Iterator
from typing import Any

from .._endpoint import CHANNEL_NAME, DEFAULT_PORT, QUEUE_MANAGER_NAME
from ..errors import CcdtError

MAGIC = b"AMQR"

_HEADER_BYTES = 20
_TRAILER_BYTES = 132
_SHORT_TRAILER_BYTES = 20
_EXIT_LISTS_BYTES_MAX = 65_535
_MQCD_BYTES = {4: 1540, 5: 1552, 6: 1648, 7: 1748, 8: 1840, 9: 1864, 10: 1876, 11: 1940, 12: 1944}
_CLNTCONN = 6
_TCP = 2
_HEARTBEAT_DEFAULT = 300
_END = re.compile(rb"\x00{4,}")


def to_json(file: bytes, size_max: int) -> bytes:
    offset, number, entries = len(MAGIC), 1, bytearray()
    while number == 1 or not _END.fullmatch(file, offset):
        try:
            length, entry = _record(file, offset)
        except ValueError as cause:
            name = _decode(_field(file, offset + _HEADER_BYTES, 20))
            name = f" ({name})" if CHANNEL_NAME.fullmatch(name) else ""
            raise CcdtError(
                f"binary entry {number}{name} at byte {offset}: {cause}; "
                "copy the table again in binary mode, or list its channels with IBM's "
                "`runmqsc -n`, define them here, and run `ferrymq ccdt export`"
            ) from None
        if entry:
            text = json.dumps(entry, ensure_ascii=False, separators=(",", ":"), sort_keys=True)
            entries += (b"," if entries else b"") + text.encode()
        if len(entries) > size_max:
            raise CcdtError(f"the table is larger than {size_max // 2**20} MiB")
        offset, number = offset + length, number + 1
    return b'{"channel":[%b]}' % bytes(entries)


def _record(file: bytes, offset: int) -> tuple[int, dict[str, Any] | None]:
    """The length of a record, and its entry unless it is deleted or has no CONNAME."""
    length, used, left = _integer(file, offset), _integer(file, offset + 4), len(file) - offset
    if length == 0 and any(file[offset:]):
        raise ValueError("data follows the end of the table")
    if int.from_bytes(_field(file, offset + _HEADER_BYTES + 20, 4), "big") in _MQCD_BYTES:
        raise ValueError("its integers are big-endian, which is not supported")
    if length is None or used is None:
        raise ValueError("the file is cut short")
    if length > left:
        raise ValueError(f"the file is cut short: it has {left} of the entry's {length} bytes")
    if _HEADER_BYTES + used > length:
        raise ValueError(f"its {length} bytes cannot hold a header and {used} bytes of content")
    return length, _Definition(_field(file, offset + _HEADER_BYTES, used)).entry() if used else None


class _Definition:
    """The length of the MQCD decides which fields it has, so a wrong version hides none."""

    def __init__(self, content: bytes) -> None:
        version, length = _integer(content, 20) or 0, _integer(content, 1492) or 0
        if version not in _MQCD_BYTES:
            raise ValueError(f"MQCD version {version} is not one of 4 to 12")
        if not _MQCD_BYTES[version] <= length <= len(content):
            raise ValueError(
                f"an MQCD of {length} bytes does not fit version {version} "
                f"and {len(content)} bytes of content"
            )
        self._mqcd = content[:length]
        if length < _MQCD_BYTES[6]:
            lists_start = peer_start = min(length + _SHORT_TRAILER_BYTES, len(content))
        else:
            lists_start = length + _TRAILER_BYTES
            peer_start = lists_start + (_integer(content, length + 8) or 0)
        end = peer_start + (_integer(self._mqcd, 1684) or 0)
        if end != len(content):
            raise ValueError(
                f"the definition, exits and SSLPEER add up to {end} bytes, "
                f"but the content has {len(content)}"
            )
        self._exit_lists, self._peer_name = content[lists_start:peer_start], content[peer_start:]

    def entry(self) -> dict[str, Any] | None:
        if _integer(self._mqcd, 24) != _CLNTCONN:
            raise ValueError("CHLTYPE is not CLNTCONN")
        if not (addresses := self._text("CONNAME", 1024, 264)):
            return None
        if not CHANNEL_NAME.fullmatch(name := self._text("CHANNEL", 0, 20)):
            raise ValueError("CHANNEL is not a valid name")
        if not QUEUE_MANAGER_NAME.fullmatch(queue_manager := self._text("QMNAME", 96, 48)):
            raise ValueError("QMNAME is not a valid name")
        if _integer(self._mqcd, 28) == _TCP:
            connections = [
                _connection(item) for item in map(str.strip, addresses.split(",")) if item
            ]
        else:
            # JSON has no transport type. An invalid host keeps the entry unusable.
            connections = [{"host": f"TRPTYPE is not TCP: {addresses}"}]
        entry: dict[str, Any] = {
            "name": name,
            "type": "clientConnection",
            "clientConnection": {"connection": connections, "queueManager": queue_manager},
        }
        for section, key, value in (*self._settings(), *self._exits()):
            if value not in (None, "", []):
                entry.setdefault(section, {})[key] = value
        return entry

    def _settings(self) -> Iterator[tuple[str, str, object]]:
        management, security = "connectionManagement", "transmissionSecurity"
        yield "general", "description", _decode(_field(self._mqcd, 32, 64))
        yield "general", "maximumMessageLength", self._number("MAXMSGL", 844, 100 * 2**20)
        # It has no effect, and the default deserves no warning.
        if (heartbeat := self._number("HBINT", 1480, 999_999)) != _HEARTBEAT_DEFAULT:
            yield management, "heartbeatInterval", heartbeat
        yield management, "clientWeight", self._number("CLNTWGHT", 1856, 99)
        yield management, "affinity", self._choice("AFFINITY", 1860, "none", "preferred")
        reconnect = self._choice("DEFRECON", 1872, "no", "yes", "queueManager", "disabled")
        yield management, "defaultReconnect", reconnect
        yield security, "cipherSpecification", self._text("SSLCIPH", 1648, 32)
        yield security, "certificateLabel", self._text("CERTLABL", 1876, 64)
        peer_name = _printable("SSLPEER", self._peer_name)
        if not peer_name and 0 in self._peer_name:
            raise ValueError("SSLPEER has a length but no text")
        yield security, "certificatePeerName", peer_name

    def _exits(self) -> Iterator[tuple[str, str, object]]:
        """JSON has no `exits.message`, but any unknown key there makes the entry unusable too."""
        mqcd, lists = self._mqcd, (self._exit_lists or b"\1" * 6).split(b"\1", 6)
        if lists[6:] != [b""] or len(self._exit_lists) > _EXIT_LISTS_BYTES_MAX:
            raise ValueError("the exit lists are malformed")
        yield "exits", "security", _exit(_field(mqcd, 328, 128), _field(mqcd, 856, 32))
        for index, kind in enumerate(["message", "send", "receive"]):
            names, data = lists[2 * index].split(b"\2"), lists[2 * index + 1].split(b"\2")
            pairs = itertools.zip_longest(names, data, fillvalue=b"")
            exits = [item for item in itertools.starmap(_exit, pairs) if item]
            # The MQCD has room for one exit of each kind, which the list may repeat.
            single = _exit(_field(mqcd, 456 + 128 * index, 128), _field(mqcd, 888 + 32 * index, 32))
            if single and single not in exits:
                exits.insert(0, single)
            if (count := _integer(mqcd, 1504 + 4 * index) or 0) > len(exits):
                raise ValueError(f"it names {len(exits)} of its {count} {kind} exits")
            yield "exits", kind, exits

    def _text(self, keyword: str, offset: int, length: int) -> str:
        return _printable(keyword, _field(self._mqcd, offset, length))

    def _number(self, keyword: str, offset: int, maximum: int) -> int | None:
        number = _integer(self._mqcd, offset)
        if number is not None and number > maximum:
            raise ValueError(f"{keyword} is {number}, not 0 to {maximum}")
        return number

    def _choice(self, keyword: str, offset: int, *words: str) -> str | None:
        index = self._number(keyword, offset, len(words) - 1)
        return None if index is None else words[index]


def _exit(name: bytes, data: bytes) -> dict[str, str] | None:
    text = _printable("an exit name", name)
    return {"name": text, "userData": _decode(data)} if text else None


def _connection(item: str) -> dict[str, object]:
    """One `host` or `host(port)`. Other text becomes an invalid host, so the entry is unusable."""
    match = re.fullmatch(r"([^(]*)\(\s*\+?([0-9]+)\s*\)", item)
    if match and 0 < int(match[2]) < 65536:
        return {"host": match[1].strip(), "port": int(match[2])}
    return {"host": item, "port": DEFAULT_PORT}


def _field(data: bytes, offset: int, length: int) -> bytes:
    """Empty if the data ends before the field does."""
    return data[offset : offset + length] if offset + length <= len(data) else b""


def _integer(data: bytes, offset: int) -> int | None:
    field = _field(data, offset, 4)
    return int.from_bytes(field, "little") if field else None


def _decode(data: bytes) -> str:
    """A text without its padding. The file names no character set: UTF-8, or else ISO 8859-1."""
    data = data.rstrip(b" \0").lstrip(b" ")
    try:
        return data.decode()
    except UnicodeDecodeError:
        return data.decode("latin-1")


def _printable(keyword: str, data: bytes) -> str:
    text = _decode(data)
    if re.search(r"[\x00-\x1f\x7f-\x9f]", text):
        raise ValueError(f"{keyword} contains a control character")
    return text
