"""The order in which entries are tried. clients/ccdt-vectors.json specifies the algorithm."""

import bisect
import itertools
from collections.abc import Iterable, Iterator

from .._endpoint import Channel
from ..errors import CcdtError, Reason

_MASK = 2**64 - 1
_NAMES_SHOWN_MAX = 10


def splitmix64(seed: int) -> Iterator[int]:
    while True:
        seed = value = (seed + 0x9E3779B97F4A7C15) & _MASK
        value = (value ^ value >> 30) * 0xBF58476D1CE4E5B9 & _MASK
        value = (value ^ value >> 27) * 0x94D049BB133111EB & _MASK
        yield value ^ value >> 31


def fnv1a64(text: str) -> int:
    value = 0xCBF29CE484222325
    for byte in text.encode():
        value = (value ^ byte) * 0x100000001B3 & _MASK
    return value


def required_name(queue_manager: str) -> str:
    """The name that the queue manager must have; blank for a group."""
    name = queue_manager.strip()
    return "" if name.startswith("*") else name


class Selector:
    """Orders the entries of one table, and remembers failures for affinity `preferred`."""

    def __init__(self, channels: Iterable[Channel], host: str, seed: int) -> None:
        self._host_seed = fnv1a64(host)
        self._seeds = splitmix64(seed)
        self._groups: dict[str, list[Channel]] = {}
        self._failed: dict[str, dict[Channel, None]] = {}
        for channel in channels:
            self._groups.setdefault(channel.queue_manager, []).append(channel)

    def order(self, queue_manager: str) -> Iterator[Channel]:
        """The entries for a name or `*GROUP`. They are drawn lazily: most connects need one."""
        key = queue_manager.strip().removeprefix("*")
        group = self._groups.get(key)
        if not group:
            names = ", ".join(map(repr, sorted(self._groups)[:_NAMES_SHOWN_MAX])) or "no entries"
            more = " and more" if len(self._groups) > _NAMES_SHOWN_MAX else ""
            text = f"no entry has queueManager {key!r}; the table has {names}{more}"
            raise CcdtError(text, reason=Reason.Q_MGR_NAME_ERROR)
        seed = self._host_seed if group[0].preferred else next(self._seeds)
        failed = dict(self._failed.get(key, {}))
        fixed = sorted((c for c in group if not c.weight), key=lambda c: c.name)
        drawn = _draw([c for c in group if c.weight], seed)
        return itertools.chain(fixed, (c for c in drawn if c not in failed), failed)

    def report_failure(self, channel: Channel) -> None:
        group = self._groups.get(channel.queue_manager, [])
        if channel.weight and channel in group and group[0].preferred:
            failed = self._failed.setdefault(channel.queue_manager, {})
            failed.pop(channel, None)
            failed[channel] = None


def _draw(remaining: list[Channel], seed: int) -> Iterator[Channel]:
    numbers = splitmix64(seed)
    while remaining:
        sums = list(itertools.accumulate(channel.weight for channel in remaining))
        yield remaining.pop(bisect.bisect_right(sums, next(numbers) % sums[-1]))
