"""Turns a CCDT into channel definitions."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, NamedTuple

from .._endpoint import CHANNEL_NAME, DEFAULT_PORT, QUEUE_MANAGER_NAME, Address, Channel, is_host
from .._peer_name import PeerPattern
from .._tls import CIPHER_SPECS
from ..errors import CcdtError
from . import schema

_NO_EFFECT = {
    ("clientConnection", "queueManagerName"): "the key is called queueManager",
    ("connectionManagement", "disconnectInterval"): "idle connections stay open",
    ("connectionManagement", "heartbeatInterval"): "use heartbeat_timeout",
    ("connectionManagement", "keepAliveInterval"): "use heartbeat_timeout",
    ("connectionManagement", "localAddress"): "the operating system chooses the local address",
    ("connectionManagement", "sharingConversations"): "each connection has its own socket",
    ("transmissionSecurity", "certificateLabel"): "use cert and key",
}
_REQUIRED = "this key is required"


class Finding(NamedTuple):
    path: str
    text: str

    def __str__(self) -> str:
        return f"{self.path}: {self.text}"


@dataclass(frozen=True)
class Table:
    channels: list[Channel]
    warnings: list[Finding]


def parse(data: bytes) -> Table:
    """Parse a table, or raise `CcdtError` with the JSON path or the line.

    An unknown key is a warning. A misspelled or misplaced security key makes its entry unusable.
    """
    unknown: list[schema.UnknownKey] = []
    document = schema.load(data, unknown)
    try:
        return _table(document, unknown)
    except CcdtError as error:
        for key in unknown:
            if error.path in key.meant and error.text.endswith(_REQUIRED):
                raise CcdtError(key.advice, key.path) from None
        raise


def _table(document: dict[str, Any], unknown: list[schema.UnknownKey]) -> Table:
    table = Table([], [])
    near_misses: dict[str, list[Finding]] = {}
    for path, advice, is_security, _ in unknown:
        if is_security and path.startswith("$.channel["):
            near_misses.setdefault(path.partition("]")[0] + "]", []).append(Finding(path, advice))
        else:
            table.warnings.append(Finding(path, f"ignored: {advice}"))
    for index, entry in enumerate(_required(document, "channel", "$")):
        path = f"$.channel[{index}]"
        obstacles = near_misses.get(path, [])
        obstacles += [Finding(f"{path}.{key}", text) for key, text in _obstacles(entry, path)]
        table.channels.append(_channel(entry, path, "; ".join(map(str, obstacles))))
        table.warnings.extend(obstacles)
        for key, advice in _ineffective(entry):
            table.warnings.append(Finding(f"{path}.{key}", f"no effect; {advice}"))
    return table


def _ineffective(entry: dict[str, Any]) -> Iterator[tuple[str, str]]:
    for (section, key), advice in _NO_EFFECT.items():
        if entry.get(section, {}).get(key, "") not in ("", []):
            yield f"{section}.{key}", advice
    for key, methods in entry.get("compression", {}).items():
        for index, method in enumerate(methods):
            if method.lower() != "none":
                yield f"compression.{key}[{index}]", "nothing is compressed"


def _required(members: dict[str, Any], key: str, path: str) -> Any:
    if key not in members:
        raise CcdtError(_REQUIRED, f"{path}.{key}")
    return members[key]


def _cipher_spec(name: str) -> str:
    """IBM MQ's name for a cipher spec, which may be given as its cipher suite, as in Java."""
    name = re.sub(r"^TLS_(ECDHE_\w+)_WITH_", r"\1_", name.upper())
    return re.sub(r"^TLS13_", "TLS_", name)


def _channel(entry: dict[str, Any], path: str, unusable: str) -> Channel:
    name = _required(entry, "name", path)
    _required(entry, "type", path)
    queue_manager = entry.get("clientConnection", {}).get("queueManager", "")
    if not CHANNEL_NAME.fullmatch(name):
        raise CcdtError("expected 1 to 20 letters, digits or . _ / %", f"{path}.name")
    if not QUEUE_MANAGER_NAME.fullmatch(queue_manager):
        text = "expected up to 48 letters, digits or . _ / %"
        raise CcdtError(text, f"{path}.clientConnection.queueManager")
    management = entry.get("connectionManagement", {})
    security = entry.get("transmissionSecurity", {})
    reconnect = management.get("defaultReconnect", "yes")
    return Channel(
        name=name,
        addresses=tuple(_addresses(entry, path)),
        queue_manager=queue_manager,
        weight=management.get("clientWeight", 0),
        preferred=management.get("affinity") != "none",
        reconnect="queue_manager" if reconnect in ("queueManager", "qmgr") else reconnect,
        cipher_spec=_cipher_spec(security.get("cipherSpecification", "")),
        peer_name=security.get("certificatePeerName", ""),
        max_message_length=entry.get("general", {}).get("maximumMessageLength", 0),
        unusable=unusable,
    )


def _addresses(entry: dict[str, Any], path: str) -> Iterator[Address]:
    for index, item in enumerate(entry.get("clientConnection", {}).get("connection", [])):
        host = _required(item, "host", f"{path}.clientConnection.connection[{index}]")
        yield Address(host.strip("[]"), item.get("port", DEFAULT_PORT))


def _obstacles(entry: dict[str, Any], path: str) -> Iterator[tuple[str, str]]:
    """Yield the key and cause of each setting that makes this one entry unusable."""
    addresses = list(_addresses(entry, path))
    if not addresses:
        text = 'the entry has no address; add one, such as [{"host": "mq1", "port": 1414}]'
        yield "clientConnection.connection", text
    for index, address in enumerate(addresses):
        if not is_host(address.host):
            text = f"{address.host[:60]!r} is not a host name or IP address"
            yield f"clientConnection.connection[{index}].host", text
    for kind, exits in entry.get("exits", {}).items():
        for index, item in enumerate([exits] if kind == "security" else exits):
            if item.get("name"):
                key = kind if kind == "security" else f"{kind}[{index}]"
                yield f"exits.{key}.name", "exits are not supported; remove it to use this entry"
    security = entry.get("transmissionSecurity", {})
    cipher_spec = security.get("cipherSpecification")
    if cipher_spec and _cipher_spec(cipher_spec) not in CIPHER_SPECS:
        text = f"unsupported cipher spec {cipher_spec[:60]!r}; use ANY_TLS12_OR_HIGHER"
        text += " (`ferrymq ccdt convert --replace-ciphers` replaces old ones)"
        yield "transmissionSecurity.cipherSpecification", text
    if peer_name := security.get("certificatePeerName"):
        key = "transmissionSecurity.certificatePeerName"
        if not cipher_spec:
            yield key, "a peer name needs TLS; set a cipherSpecification"
        try:
            PeerPattern(peer_name)
        except ValueError as error:
            yield key, str(error)
