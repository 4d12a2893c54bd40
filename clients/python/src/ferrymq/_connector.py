"""Finds the channel definitions, and tries their addresses in order."""

import contextlib
import itertools
import os
from collections.abc import Iterator
from dataclasses import replace

from ._endpoint import (
    Address,
    Channel,
    Reconnect,
    UnixAddress,
    parse_addresses,
    parse_mqserver,
    parse_url,
)
from ._replicas import MAY_HAVE_MOVED, find_active
from ._retry import Deadline
from ._session import Session
from ._settings import Settings, setting
from ._tasks import Host, Interrupted, Task, Work, wait
from ._tls import TlsFiles
from ._transport import Transport
from .ccdt.selection import required_name
from .ccdt.source import Source, shared_source
from .errors import ConnectError, MQError, Reason
from .v1 import balancing_pb2 as balancing
from .v1 import messaging_pb2 as pb

_FAILOVER_SILENCE_SECONDS = 2.0
_PINNED_SILENCE_SECONDS = 20.0
_REPORTED_ADDRESSES_MAX = 10
_LEARNED_MAX = 16
_DEV_URL = "http://127.0.0.1:1414"


def locate(url: str, ccdt: str, channel: str | None, tls: TlsFiles) -> Channel | Source:
    """Apply the order of precedence: arguments, FERRYMQ_URL, MQSERVER, MQCCDTURL, MQCHLLIB."""
    if url and ccdt:
        raise ValueError("pass either url or ccdt, not both")
    mqserver = ""
    if not url and not ccdt:
        url, mqserver = os.environ.get("FERRYMQ_URL", ""), os.environ.get("MQSERVER", "")
        ccdt = _ccdt_from_environment()
    if url or not (mqserver or ccdt):
        return parse_url(url or _DEV_URL, setting(channel, "FERRYMQ_CHANNEL"))
    if channel:
        raise ValueError("channel goes with url; a CCDT or MQSERVER names its own channel")
    return parse_mqserver(mqserver, bool(tls.ca)) if mqserver else shared_source(ccdt, tls)


def _ccdt_from_environment() -> str:
    directory, name = os.environ.get("MQCHLLIB", ""), os.environ.get("MQCHLTAB", "")
    table = os.path.join(directory, name or "AMQCLCHL.TAB") if directory or name else ""
    if directory and os.path.isabs(name) and not os.path.exists(name):
        table = directory.rstrip("/") + name
    return os.environ.get("MQCCDTURL") or table


def reconnect_mode(settings: Settings, channel: Channel) -> Reconnect:
    return (
        "disabled" if channel.reconnect == "disabled" else settings.reconnect or channel.reconnect
    )


def is_movable(settings: Settings, channel: Channel) -> bool:
    """Whether the client asked for a group, and may reconnect to any of its members."""
    is_group = settings.queue_manager.startswith("*") and settings.queue_manager != "*"
    is_remote = all(isinstance(address, Address) for address in channel.addresses)
    return is_group and is_remote and reconnect_mode(settings, channel) == "yes"


async def _admit_or_locate(
    transport: Transport, timeout: float, *, has_alternatives: bool
) -> pb.Location | None:
    """Return None if the client is admitted, or the location that a standby reports."""
    try:
        await transport.admit(timeout)
    except MQError as error:
        if error.reason == Reason.Q_MGR_NAME_ERROR and not has_alternatives:
            # A single copy may be on another node.
            transport.accept_relay()
            await transport.admit(timeout)
            return None
        with contextlib.suppress(MQError):
            if error.reason in MAY_HAVE_MOVED and (location := await transport.locate(timeout)):
                return location
        raise
    return None


class Connector:
    def __init__(self, host: Host, settings: Settings, definitions: Channel | Source) -> None:
        self._host = host
        self.settings = settings
        self._definitions = definitions
        self._learned: dict[str, Channel] = {}
        """Members of a uniform cluster that the definitions lack. They are tried last."""
        self._has_alternatives = False

    def on(self, host: Host) -> Connector:
        connector = Connector(host, self.settings, self._definitions)
        connector._learned = self._learned
        return connector

    def new_session(self, transport: Transport) -> Session:
        movable = is_movable(self.settings, transport.channel)
        return Session(self._host, transport, self.settings.call_timeout, movable)

    async def member(self, via: Channel, move: balancing.Move) -> Transport:
        """Connect to the target of a move. `via` is the definition of the current connection."""
        name, deadline = move.queue_manager, Deadline(self.settings.connect_timeout)
        text = f"no usable address for {self.settings.queue_manager}; update the client's CCDT"
        failure = MQError(Reason.Q_MGR_NAME_ERROR, text, name)
        for channel, address in await self._routes_to(via, move):
            if not (timeout := deadline.remaining()):
                break
            try:
                transport = await self._open(channel, address, name, timeout, self._short_silence())
            except MQError as error:
                failure = error
                continue
            if channel.member:
                others = [item for item in self._learned.items() if item[0] != name]
                self._learned.clear()
                self._learned.update([(name, channel), *others][:_LEARNED_MAX])
            return transport
        raise failure

    async def _routes_to(
        self, via: Channel, move: balancing.Move
    ) -> list[tuple[Channel, Address | UnixAddress]]:
        """The request supplies only a name and addresses; the TLS settings are the client's own.

        The group's own entries come first. Without one, a client of the uniform cluster's own
        name uses the entries that name the target, or else the reported addresses. Another group
        may stand for a part of the cluster, and is never left.
        """
        group, named = await self._movable(self.settings.queue_manager), []
        if isinstance(self._definitions, Source):
            named = await self._movable(move.queue_manager)
        reported = parse_addresses(",".join(move.addresses[:_REPORTED_ADDRESSES_MAX]))
        known = dict.fromkeys([*reported, *(a for channel in named for a in channel.addresses)])
        listed = [(c, address) for address in known for c in group if address in c.addresses]
        if listed or self.settings.queue_manager != f"*{move.cluster}":
            return listed
        found = [channel for channel in named if channel.cipher_spec or not via.cipher_spec]
        # Without TLS nothing proves who listens at an address.
        if not found and (via.cipher_spec or not self.settings.credentials.is_set):
            found = [replace(via, addresses=reported)]
        learned = [replace(channel, member=move.queue_manager) for channel in found]
        return [(channel, address) for channel in learned for address in channel.addresses]

    async def _movable(self, name: str) -> list[Channel]:
        try:
            channels = await self._channels(name)
        except MQError:
            return []
        return [c for c in channels if not c.unusable and is_movable(self.settings, c)]

    async def connect(
        self, deadline: Deadline, lost: Transport | None = None, *, same: bool = False
    ) -> Transport:
        """Try each address once. With `same`, accept only the queue manager of `lost`.

        A silent address keeps its time, but the next is tried beside it, and the first to admit
        the client wins.
        """
        if lost and lost.is_replicated and (successor := await self._successor(lost, deadline)):
            return successor
        wanted = lost.identity if lost and same else None
        listed = await self._channels(self.settings.queue_manager)
        candidates = _candidates(itertools.chain(listed, [*self._learned.values()]), lost, same)
        first_two = list(itertools.islice(candidates, 2))
        self._has_alternatives = len(first_two) > 1
        attempts: dict[Task[Transport], str] = {}
        try:
            for channel, address in itertools.chain(first_two, candidates):
                timeout = deadline.remaining(self.settings.connect_timeout)
                if attempts and not timeout:
                    break
                silence_max = self._silence_max(channel)
                task = self._host.spawn(self._try(channel, address, wanted, timeout, silence_max))
                attempts[task] = str(address or channel.name)
                if not task.done:
                    await wait(*_running(attempts), timeout=self._short_silence(), stoppable=True)
                if transport := _take_winner(attempts):
                    return transport
            while running := _running(attempts):
                await wait(*running, stoppable=True)
                if transport := _take_winner(attempts):
                    return transport
        finally:
            for task in attempts:
                task.cancel()
                if not task.error:
                    task.result().close()
        name = wanted.queue_manager if wanted else self.settings.queue_manager
        failures = [(at, t.error) for t, at in attempts.items() if isinstance(t.error, MQError)]
        raise _connect_error(name or "a queue manager", failures)

    async def _try(
        self,
        channel: Channel,
        address: Address | UnixAddress | None,
        wanted: pb.HandshakeResponse | None,
        timeout: float,
        silence_max: float,
    ) -> Transport:
        name = wanted.queue_manager if wanted else required_name(self.settings.queue_manager)
        name = name or channel.member
        try:
            if address is None:
                raise MQError(Reason.CLIENT_CONN_ERROR, channel.unusable)
            transport = await self._open(channel, address, name, timeout, silence_max)
            if not wanted or transport.identity.queue_manager_id == wanted.queue_manager_id:
                return transport
            transport.close()
            text = "this is another queue manager with the same name"
            raise MQError(Reason.RECONNECT_QMID_MISMATCH, text, name)
        except MQError, Interrupted:  # Interrupted: another address was faster.
            is_last = address is None or address == channel.addresses[-1]
            if is_last and not wanted and isinstance(self._definitions, Source):
                self._definitions.report_failure(channel)
            raise

    async def _open(
        self,
        channel: Channel,
        address: Address | UnixAddress,
        name: str,
        timeout: float,
        silence_max: float,
    ) -> Transport:
        """Connect to an address or, if it is a standby, to the active replica."""
        transport = await self._dial(channel, address, name, timeout, silence_max)
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(transport.close)
            location = await _admit_or_locate(
                transport, timeout, has_alternatives=self._has_alternatives
            )
            if transport.is_replicated and silence_max > self._short_silence():
                # A replica can take over after all, so the connection needs the shorter heartbeat.
                location = transport.identity.location
            if location:
                if active := await self._follow(channel, location, timeout):
                    return active
                # By now the standby can tell whether the majority is lost.
                await transport.admit(timeout)
            cleanup.pop_all()
            return transport

    def _dial(
        self,
        channel: Channel,
        address: Address | UnixAddress,
        name: str,
        timeout: float,
        silence_max: float,
    ) -> Work[Transport]:
        host, settings, group = self._host, self.settings, self._group()
        return Transport.open(
            host, settings, channel, address, name, timeout, silence_max, group=group
        )

    def _group(self) -> str:
        """The group that the client asked for; `*` if it has no name and several addresses."""
        asked = self.settings.queue_manager
        if asked in ("", "*"):
            return "*" if self._has_alternatives else ""
        return "" if required_name(asked) else asked

    def _short_silence(self) -> float:
        return self.settings.heartbeat_timeout or _FAILOVER_SILENCE_SECONDS

    def _silence_max(self, channel: Channel) -> float:
        """Leaving a slow node early helps only if another queue manager may take over."""
        may_leave = self._has_alternatives and not required_name(self.settings.queue_manager)
        if may_leave and reconnect_mode(self.settings, channel) == "yes":
            return self._short_silence()
        return self.settings.heartbeat_timeout or _PINNED_SILENCE_SECONDS

    async def _follow(
        self, channel: Channel, location: pb.Location, timeout: float
    ) -> Transport | None:
        def dial(address: Address | UnixAddress) -> Work[Transport]:
            name, silence_max = location.queue_manager, self._short_silence()
            return self._dial(channel, address, name, timeout, silence_max)

        if transport := await find_active(self._host, channel, location, dial, timeout):
            with contextlib.ExitStack() as cleanup:
                cleanup.callback(transport.close)
                await transport.admit(timeout)
                cleanup.pop_all()
        return transport

    async def _successor(self, lost: Transport, deadline: Deadline) -> Transport | None:
        """The active replica of a lost queue manager. The ordinary search reports any failure."""
        # Half of the remaining time stays for that search.
        timeout = min(deadline.remaining() / 2, self.settings.connect_timeout)
        with contextlib.suppress(MQError):
            if found := await self._follow(lost.channel, lost.identity.location, timeout):
                if found.identity.queue_manager_id == lost.identity.queue_manager_id:
                    return found
                found.close()
        return None

    async def _channels(self, name: str) -> Iterator[Channel]:
        definitions = self._definitions
        if isinstance(definitions, Channel):
            return iter([definitions])
        return await self._host.in_thread(lambda: definitions.order(name))


def _candidates(
    channels: Iterator[Channel], lost: Transport | None, same: bool
) -> Iterator[tuple[Channel, Address | UnixAddress | None]]:
    """The lost address may be frozen: it goes last, unless its queue manager is needed."""
    last = []
    for channel in channels:
        for address in [None] if channel.unusable else channel.addresses:
            if not lost or (address == lost.address) == same:
                yield channel, address
            else:
                last.append((channel, address))
    yield from last


def _running(attempts: dict[Task[Transport], str]) -> list[Task[Transport]]:
    return [task for task in attempts if not task.done]


def _take_winner(attempts: dict[Task[Transport], str]) -> Transport | None:
    """Remove and return the first success. An error of the application's own code is raised."""
    for task in attempts:
        if task.done and not isinstance(task.error, MQError):
            del attempts[task]
            return task.result()
    return None


def _connect_error(target: str, attempts: list[tuple[str, MQError]]) -> ConnectError:
    # A replica that answers says more than one that is down.
    answered = (error.reason for _, error in attempts if error.reason in MAY_HAVE_MOVED)
    reason = attempts[-1][1].reason
    if reason == Reason.HOST_NOT_AVAILABLE:
        reason = next(answered, reason)
    return ConnectError(reason, f"cannot connect to {target}", attempts)
