"""Finds the active replica: all are asked at once, and each answers when it takes over."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Callable

from ._endpoint import Address, Channel, UnixAddress, parse_addresses
from ._retry import Deadline
from ._transport import Transport
from .errors import MQError
from .v1 import messaging_pb2 as pb

_HOLD_SECONDS = 1.0
"""Short, because a thread that has lost the race ends only when its call does."""
_RETRY_SECONDS = 0.25
_ADDRESSES_MAX = 10

Dial = Callable[[Address | UnixAddress], Transport]


def find_active(
    channel: Channel, location: pb.Location, dial: Dial, timeout: float
) -> Transport | None:
    """Connect to a replica that is active with at least the epoch of `location`."""
    addresses = set(channel.addresses)
    if channel.cipher_spec:
        addresses.update(parse_addresses(",".join(location.addresses[:_ADDRESSES_MAX])))
    search = _Search(location.epoch, dial, timeout)
    for address in addresses:
        name = "ferrymq-locate"
        threading.Thread(target=search.ask, args=(address,), name=name, daemon=True).start()
    return search.result()


class _Search:
    def __init__(self, min_epoch: int, dial: Dial, timeout: float) -> None:
        self._min_epoch = min_epoch
        self._dial = dial
        self._timeout = timeout
        self._lock = threading.Lock()
        self._over = threading.Event()
        self._found: Transport | None = None

    def result(self) -> Transport | None:
        try:
            self._over.wait(self._timeout)
        finally:
            self._finish(None)
        return self._found

    def ask(self, address: Address | UnixAddress) -> None:
        while not self._over.is_set():
            with contextlib.suppress(MQError), contextlib.ExitStack() as cleanup:
                transport = cleanup.enter_context(contextlib.closing(self._dial(address)))
                if self._takes_over(transport) and self._finish(transport):
                    cleanup.pop_all()
            self._over.wait(_RETRY_SECONDS)

    def _takes_over(self, transport: Transport) -> bool:
        while not self._over.is_set():
            next_call = Deadline(_RETRY_SECONDS)
            location = transport.locate(self._timeout, _HOLD_SECONDS, self._min_epoch)
            if location and location.active and location.epoch >= self._min_epoch:
                return True
            self._over.wait(next_call.remaining())
        return False

    def _finish(self, found: Transport | None) -> bool:
        """Return whether this is the first result."""
        with self._lock:
            if self._over.is_set():
                return False
            self._found = found
            self._over.set()
            return True
