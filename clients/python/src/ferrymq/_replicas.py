"""Finds the active replica: all are asked at once, and each answers when it takes over.

If the client cannot reach it, a node at one of the client's own addresses relays the calls.
"""

import contextlib
from collections.abc import Callable

from ._endpoint import Address, Channel, UnixAddress, parse_addresses
from ._retry import Deadline
from ._tasks import Host, Work, wait
from ._transport import Transport
from .errors import MQError, Reason
from .v1 import messaging_pb2 as pb

MAY_HAVE_MOVED = (Reason.STANDBY_Q_MGR, Reason.Q_MGR_NOT_AVAILABLE, Reason.Q_MGR_QUIESCING)

_HEAD_START_SECONDS = 0.25
"""How much longer the client tries for a direct connection than for a relayed one."""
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
    ways = [(address, False) for address in addresses]
    ways += [(address, True) for address in channel.addresses if channel.cipher_spec]
    tasks = [
        host.spawn(_ask(address, location.epoch, dial, timeout, is_relayed=is_relayed))
        for address, is_relayed in ways
    ]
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
    address: Address | UnixAddress, min_epoch: int, dial: Dial, timeout: float, *, is_relayed: bool
) -> Transport:
    if is_relayed:
        await wait(timeout=_HEAD_START_SECONDS)
    while True:
        with contextlib.suppress(MQError), contextlib.ExitStack() as cleanup:
            transport = cleanup.enter_context(contextlib.closing(await dial(address)))
            if is_relayed:
                transport.accept_relay()
            while True:
                next_call = Deadline(_RETRY_SECONDS)
                location = await transport.locate(timeout, _HOLD_SECONDS, min_epoch)
                is_active = location and location.active and location.epoch >= min_epoch
                if is_active and (not is_relayed or await _can_relay(transport, timeout)):
                    cleanup.pop_all()
                    return transport
                await wait(timeout=next_call.remaining())
        await wait(timeout=_RETRY_SECONDS)


async def _can_relay(transport: Transport, timeout: float) -> bool:
    """A standby may still name a node that has failed."""
    try:
        await transport.admit(timeout)
    except MQError as error:
        return error.reason not in MAY_HAVE_MOVED
    return True
