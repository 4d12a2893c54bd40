"""Client channel definitions and addresses, and their URL and MQSERVER notations."""

import ipaddress
import re
from dataclasses import dataclass
from typing import Literal, NamedTuple

from .errors import MQError, Reason

Reconnect = Literal["yes", "no", "queue_manager", "disabled"]

DEFAULT_PORT = 1414
DEFAULT_CIPHER_SPEC = "ANY_TLS12_OR_HIGHER"
CHANNEL_NAME = re.compile(r"[A-Za-z0-9._/%]{1,20}")
QUEUE_MANAGER_NAME = re.compile(r"[A-Za-z0-9._/%]{0,48}")


class Address(NamedTuple):
    host: str
    port: int

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"


class UnixAddress(NamedTuple):
    path: str

    def __str__(self) -> str:
        return f"unix:{self.path}"


@dataclass(frozen=True, eq=False)
class Channel:
    """A client channel definition (CLNTCONN)."""

    name: str
    addresses: tuple[Address | UnixAddress, ...]
    queue_manager: str = ""
    weight: int = 0
    preferred: bool = True
    reconnect: Reconnect = "yes"
    cipher_spec: str = ""
    peer_name: str = ""
    max_message_length: int = 0
    unusable: str = ""
    """Why no connection is made through this definition, if that is so."""
    member: str = ""
    """The queue manager, if the table lacks it and a uniform cluster has moved the client there."""


def is_host(host: str) -> bool:
    if ":" not in host:
        return bool(re.fullmatch(r"[\w-]{1,63}(\.[\w-]{1,63})*\.?", host, re.ASCII))
    try:
        ipaddress.IPv6Address(host)
    except ValueError:
        return False
    return True


def is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host.lower() == "localhost"


def parse_url(url: str, channel: str) -> Channel:
    channel = channel.rstrip(" ")
    if channel and not CHANNEL_NAME.fullmatch(channel):
        raise MQError(Reason.CLIENT_CONN_ERROR, f"{channel!r} is not a valid channel name")
    if match := re.fullmatch(r"unix:(?://)?(.+)", url):
        return Channel(channel, (UnixAddress(match[1]),))
    scheme, _, rest = url.removesuffix("/").partition("://")
    addresses = parse_addresses(rest)
    if scheme not in ("http", "https") or not addresses:
        expected = "https://host:port[,host:port], http://127.0.0.1:port or unix:PATH"
        raise MQError(Reason.CLIENT_CONN_ERROR, f"invalid URL; use {expected}", redacted(url))
    return Channel(channel, addresses, cipher_spec=DEFAULT_CIPHER_SPEC if scheme == "https" else "")


def parse_addresses(text: str) -> tuple[Address, ...]:
    """Parse `host:port[,host:port]`. The result is empty if any item is invalid."""
    return _addresses(text, r"(\[.+\]|[^:]+)(?::([0-9]{1,5}))?")


def parse_connection_name(text: str) -> tuple[Address, ...]:
    """Parse `host(port)[,host(port)]`. The result is empty if any item is invalid."""
    return _addresses(text, r"([^ (]+) *(?:\( *([0-9]{1,5}) *\))?")


def parse_mqserver(text: str, tls: bool) -> Channel:
    match = re.fullmatch(rf"({CHANNEL_NAME.pattern})/(?i:TCP)/(.+)", text.strip())
    addresses = parse_connection_name(match[2]) if match else ()
    if not match or not addresses:
        expected = "CHANNEL/TCP/host(port)[,host(port)]"
        raise MQError(Reason.CLIENT_CONN_ERROR, f"invalid MQSERVER {text!r}; use {expected}")
    return Channel(match[1], addresses, cipher_spec=DEFAULT_CIPHER_SPEC if tls else "")


def redacted(url: str) -> str:
    """The URL without its user, password and query, which may hold secrets."""
    return re.sub(r"(?<=://)[^/]*@|\?.*", "", url)


def _addresses(text: str, pattern: str) -> tuple[Address, ...]:
    """Parse a comma-separated list. The result is empty if any item is invalid."""
    addresses = []
    for item in text.split(","):
        match = re.fullmatch(pattern, item.strip())
        if not match:
            return ()
        address = Address(match[1].strip("[]"), int(match[2] or DEFAULT_PORT))
        if not is_host(address.host) or not 0 < address.port < 65536:
            return ()
        addresses.append(address)
    return tuple(addresses)
