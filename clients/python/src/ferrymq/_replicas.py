"""Finds the active replica: all are asked at once, and each answers when it takes over."""

import contextlib
from collections.abc import Callable

from ._endpoint import Address, Channel, UnixAddress, parse_addresses
from ._retry import Deadline
from ._tasks import Host, Work, wait
from ._transport import Transport
from .errors import MQError
from .v1 import messaging_pb2 as pb

_HOLD_SECONDS = 1.0
_RETRY_SECONDS = 0.25
_ADDRESSES_MAX = 10

Dial = Callable[[Address | UnixAddress], Work[Transport]]


async def find_active(
    host: Host, channel: Channel, location: pb.Location, dial: Dial, timeout: float
) -> Transport | None:
    """Connect to a replica that is active with at least the epoch of `location`."""
    addresses = set(channel.addresses)
    if channel.cipher_spec:
        addresses.update(parse_addresses(",".join(location.addresses[:_ADDRESSES_MAX])))
    tasks = [host.spawn(_ask(address, location.epoch, dial, timeout)) for address in addresses]
    try:
        await wait(*tasks, timeout=timeout, stoppable=True)
        for task in tasks:
            if task.done:
                tasks.remove(task)
                return task.result()
        return None
    finally:
        for task in tasks:
            task.cancel()
            if not task.error:
                task.result().close()


async def _ask(
    address: Address | UnixAddress, min_epoch: int, dial: Dial, timeout: float
) -> Transport:
    while True:
        with contextlib.suppress(MQError), contextlib.ExitStack() as cleanup:
            transport = cleanup.enter_context(contextlib.closing(await dial(address)))
            while True:
                next_call = Deadline(_RETRY_SECONDS)
                location = await transport.locate(timeout, _HOLD_SECONDS, min_epoch)
                if location and location.active and location.epoch >= min_epoch:
                    cleanup.pop_all()
                    return transport
                await wait(timeout=next_call.remaining())
        await wait(timeout=_RETRY_SECONDS)
