"""Tells a node that a long download is arriving, because its ping waits behind the data."""

RECEIPT = bytes([0, 0, 0, 0xFE, 0, 0, 0, 0, 0])
"""An empty HTTP/2 frame of an unassigned type, which other servers must ignore."""

_INTERVAL_SECONDS = 1.0
DATA_BYTES_MIN = 512
_PREFACE_BYTES = 24
_HEADER_BYTES = 9
_HEADER_BLOCK_TYPES = (1, 9)
_END_HEADERS = 4


class Receipts:
    """Follows the client's frames, so that a receipt goes between two of them."""

    def __init__(self) -> None:
        self._payload_left = _PREFACE_BYTES
        self._partial_header = b""
        self._any_may_follow = False
        self._receiving_since: float | None = None

    def sent(self, data: bytes) -> None:
        self._receiving_since = None
        data, at = self._partial_header + data, self._payload_left
        while at + _HEADER_BYTES <= len(data):
            kind, flags = data[at + 3], data[at + 4]
            self._any_may_follow = kind not in _HEADER_BLOCK_TYPES or bool(flags & _END_HEADERS)
            at += _HEADER_BYTES + int.from_bytes(data[at : at + 3], "big")
        self._partial_header, self._payload_left = data[at:], max(at - len(data), 0)

    def received(self, length: int, now: float) -> bytes:
        """The bytes to send now: a receipt, or none."""
        if length < DATA_BYTES_MIN:
            return b""
        if self._receiving_since is None:
            self._receiving_since = now
        in_frame = self._payload_left or self._partial_header or not self._any_may_follow
        if in_frame or now < self._receiving_since + _INTERVAL_SECONDS:
            return b""
        self._receiving_since = now
        return RECEIPT
