"""Finds the channel definitions, and tries their addresses in order."""

from __future__ import annotations

import contextlib
import itertools
import os
from collections.abc import Iterator

from ._endpoint import (
    Address,
    Channel,
    UnixAddress,
    parse_connection_name,
    parse_mqserver,
    parse_url,
)
from ._replicas import find_active
from ._retry import Deadline
from ._settings import Settings, setting
from ._tls import TlsFiles
from ._transport import Transport
from .ccdt.selection import required_name
from .ccdt.source import Source, shared_source
from .errors import ConnectError, MQError, Reason
from .v1 import messaging_pb2 as pb

_FAILOVER_SILENCE_SECONDS = 2.0
_SOLE_ADDRESS_SILENCE_SECONDS = 20.0
_DIAGNOSIS_SECONDS = 2.0
_MAY_HAVE_MOVED = (Reason.STANDBY_Q_MGR, Reason.Q_MGR_NOT_AVAILABLE, Reason.Q_MGR_QUIESCING)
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
    return os.environ.get("MQCCDTURL") or table


def _admit_or_locate(transport: Transport, timeout: float) -> pb.Location | None:
    """Return None if the client is admitted, or the location that a standby reports."""
    try:
        transport.admit(timeout)
    except MQError as error:
        with contextlib.suppress(MQError):
            if error.reason in _MAY_HAVE_MOVED and (location := transport.locate(timeout)):
                return location
        raise
    return None


class Connector:
    def __init__(self, settings: Settings, definitions: Channel | Source) -> None:
        self._settings = settings
        self._definitions = definitions

    def connect(
        self, deadline: Deadline, lost: Transport | None = None, *, same: bool = False
    ) -> Transport:
        """Try each address once. With `same`, accept only the queue manager of `lost`."""
        if lost and lost.is_replicated and (successor := self._successor(lost, deadline)):
            return successor
        wanted = lost.identity if lost and same else None
        name = wanted.queue_manager if wanted else required_name(self._settings.queue_manager)
        attempts: list[tuple[str, MQError]] = []
        candidates = self._candidates(lost, same)
        first_two = list(itertools.islice(candidates, 2))
        silence_max = self._settings.heartbeat_timeout or (
            _FAILOVER_SILENCE_SECONDS if len(first_two) > 1 else _SOLE_ADDRESS_SILENCE_SECONDS
        )
        for channel, address in itertools.chain(first_two, candidates):
            timeout = deadline.remaining(self._settings.connect_timeout)
            if attempts and not timeout:
                break
            try:
                if address is None:
                    raise MQError(Reason.CLIENT_CONN_ERROR, channel.unusable)
                transport = self._open(channel, address, name, timeout, silence_max)
                if not wanted or transport.identity.queue_manager_id == wanted.queue_manager_id:
                    return transport
                transport.close()
                text = "this is another queue manager with the same name"
                raise MQError(Reason.RECONNECT_QMID_MISMATCH, text, name)
            except MQError as error:
                attempts.append((str(address or channel.name), error))
                is_last = address is None or address == channel.addresses[-1]
                if is_last and not same and isinstance(self._definitions, Source):
                    self._definitions.report_failure(channel)
        target = name or self._settings.queue_manager or "a queue manager"
        # A replica that answers says more than one that is down.
        answered = (error.reason for _, error in attempts if error.reason in _MAY_HAVE_MOVED)
        reason = attempts[-1][1].reason
        if reason == Reason.HOST_NOT_AVAILABLE:
            reason = next(answered, reason)
        raise ConnectError(reason, f"cannot connect to {target}", attempts)

    def _open(
        self,
        channel: Channel,
        address: Address | UnixAddress,
        name: str,
        timeout: float,
        silence_max: float,
    ) -> Transport:
        """Connect to an address or, if it is a standby, to the active replica."""
        transport = Transport(self._settings, channel, address, name, timeout, silence_max)
        with contextlib.ExitStack() as cleanup:
            cleanup.callback(transport.close)
            location = _admit_or_locate(transport, timeout)
            if transport.is_replicated and silence_max > self._replica_silence_max():
                # The sole address has alternatives after all, so it needs the shorter heartbeat.
                location = transport.identity.location
            if location:
                if active := self._follow(channel, location, timeout):
                    return active
                # By now the standby can tell whether the majority is lost.
                try:
                    transport.admit(timeout)
                except MQError as error:
                    self._diagnose(channel, location.queue_manager, error, timeout)
                    raise
            cleanup.pop_all()
            return transport

    def _diagnose(self, channel: Channel, name: str, error: MQError, timeout: float) -> None:
        """Raise a standby's 2543 with the cause, if a connection to the active replica fails."""
        active = parse_connection_name(error.object_name)
        if error.reason != Reason.STANDBY_Q_MGR or not channel.cipher_spec or not active:
            return
        try:
            Transport(self._settings, channel, active[0], name, timeout, _DIAGNOSIS_SECONDS).close()
        except MQError as cause:
            text = f"connecting to the active replica failed: {cause}. {error.text}"
            raise MQError(error.reason, text, error.object_name) from cause

    def _replica_silence_max(self) -> float:
        return self._settings.heartbeat_timeout or _FAILOVER_SILENCE_SECONDS

    def _follow(self, channel: Channel, location: pb.Location, timeout: float) -> Transport | None:
        def dial(address: Address | UnixAddress) -> Transport:
            name, silence_max = location.queue_manager, self._replica_silence_max()
            return Transport(self._settings, channel, address, name, timeout, silence_max)

        if transport := find_active(channel, location, dial, timeout):
            with contextlib.ExitStack() as cleanup:
                cleanup.callback(transport.close)
                transport.admit(timeout)
                cleanup.pop_all()
        return transport

    def _successor(self, lost: Transport, deadline: Deadline) -> Transport | None:
        """The active replica of a lost queue manager. The ordinary search reports any failure."""
        # Half of the remaining time stays for that search.
        timeout = min(deadline.remaining() / 2, self._settings.connect_timeout)
        with contextlib.suppress(MQError):
            if found := self._follow(lost.channel, lost.identity.location, timeout):
                if found.identity.queue_manager_id == lost.identity.queue_manager_id:
                    return found
                found.close()
        return None

    def _candidates(
        self, lost: Transport | None, same: bool
    ) -> Iterator[tuple[Channel, Address | UnixAddress | None]]:
        """The lost address may be frozen: it goes last, unless its queue manager is needed."""
        if isinstance(self._definitions, Channel):
            channels = iter([self._definitions])
        else:
            channels = self._definitions.order(self._settings.queue_manager)
        last = []
        for channel in channels:
            for address in [None] if channel.unusable else channel.addresses:
                if not lost or (address == lost.address) == same:
                    yield channel, address
                else:
                    last.append((channel, address))
        yield from last
