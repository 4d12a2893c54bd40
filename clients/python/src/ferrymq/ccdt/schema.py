"""Decodes a CCDT and checks its keys and types."""

import difflib
import functools
import json
import re
from collections.abc import Iterator
from typing import Any, NamedTuple

from .. import _text_file
from ..errors import CcdtError
from . import _binary

SIZE_BYTES_MAX = 16 * 1024 * 1024

# A dict describes an object, a list an array, a range an integer, and a tuple a choice of words.
# None accepts any value.
_COUNT = range(-1, 1_000_000_000)
_EXIT = {"name": str, "userData": str}
_CHANNEL = {
    "name": str,
    "type": ("clientConnection",),
    "clientConnection": {
        "connection": [{"host": str, "port": range(1, 65536)}],
        "queueManager": str,
        "queueManagerName": str,
    },
    "compression": {"header": [str], "message": [str]},
    "connectionManagement": {
        "affinity": ("preferred", "none"),
        "clientWeight": range(100),
        "defaultReconnect": ("yes", "no", "queueManager", "qmgr", "disabled"),
        "heartbeatInterval": _COUNT,
        "keepAliveInterval": _COUNT,
        "disconnectInterval": _COUNT,
        "sharingConversations": _COUNT,
        "localAddress": [None],
    },
    "exits": {"security": _EXIT, "send": [_EXIT], "receive": [_EXIT]},
    "general": {"description": str, "maximumMessageLength": range(100 * 1024 * 1024 + 1)},
    "timestamps": {"altered": str},
    "transmissionSecurity": {
        "cipherSpecification": str,
        "certificateLabel": str,
        "certificatePeerName": str,
    },
}
_CONTAINERS: dict[type, str] = {tuple: "an object", list: "an array"}
_TABLE = {"$schema": None, "channel": [_CHANNEL]}
_SECURITY_KEYS = {
    "transmissionSecurity": "directly in the entry",
    "cipherSpecification": "in transmissionSecurity",
    "certificatePeerName": "in transmissionSecurity",
    "exits": "directly in the entry",
}
_MQSC_SECURITY_KEYS = {"sslciph": "cipherSpecification", "sslpeer": "certificatePeerName"}
_NEAR_MISS_RATIO = 0.75
_ABBREVIATION_LENGTH_MIN = 6


class UnknownKey(NamedTuple):
    path: str
    advice: str
    is_security: bool
    """Whether it may stand for a security setting."""
    meant: list[str]
    """The paths of the keys that it resembles."""


def load(data: bytes, unknown: list[UnknownKey] | None = None) -> Any:
    """Return the checked document, without nulls, with trimmed strings and standard spellings.

    Unknown keys are left out, and appended to `unknown`.
    """
    if len(data) > SIZE_BYTES_MAX:
        raise CcdtError(f"the table is larger than {SIZE_BYTES_MAX // 2**20} MiB")
    if data.startswith(_binary.MAGIC):
        data = _binary.to_json(data, SIZE_BYTES_MAX)
    try:
        text = _text_file.decode(data)
        if not text.strip():
            raise CcdtError("the table is empty", "$")
        # Objects become tuples of pairs, which keeps duplicate keys visible.
        document = json.loads(text, object_pairs_hook=tuple, parse_constant=_refuse_constant)
    except UnicodeError as error:
        raise CcdtError(str(error)) from None
    except json.JSONDecodeError as error:
        raise CcdtError(
            f"line {error.lineno}, column {error.colno}: {error.msg} "
            "(JSON allows no comments, trailing commas or placeholders)"
        ) from None
    except RecursionError, ValueError:
        raise CcdtError("the JSON is nested too deeply or has too long a number") from None
    return _check(document, _TABLE, "$", [] if unknown is None else unknown)


def _refuse_constant(name: str) -> None:
    raise CcdtError(f"{name} is not a JSON value")


def _check(value: object, schema: object, path: str, unknown: list[UnknownKey]) -> object:
    match schema:
        case None:
            return value
        case dict():
            if isinstance(value, tuple):
                return _check_members(value, schema, path, unknown)
            expected = "an object"
        case list():
            if isinstance(value, list):
                return [
                    _check(item, schema[0], f"{path}[{i}]", unknown) for i, item in enumerate(value)
                ]
            expected = "an array"
        case range():
            if (number := _integer(value)) is not None and number in schema:
                return number
            expected = f"an integer from {schema[0]} to {schema[-1]}"
        case tuple():
            for word in schema:
                if isinstance(value, str) and value.strip().lower() == word.lower():
                    return word
            expected = " or ".join(map(json.dumps, schema))
        case _:
            if isinstance(value, str):
                return value.strip()
            expected = "a string"
    found = _CONTAINERS.get(type(value)) or json.dumps(value)[:60]
    raise CcdtError(f"expected {expected}, found {found}", path)


def _integer(value: object) -> int | None:
    """Also accept 1414.0 and "1414", which templates produce."""
    if isinstance(value, str) and re.fullmatch(r"[+-]?[0-9]{1,18}", value.strip()):
        return int(value)
    if isinstance(value, float) and value.is_integer():
        return int(value)
    return value if type(value) is int else None


def _check_members(
    members: tuple[tuple[str, object], ...],
    schema: dict[str, object],
    path: str,
    unknown: list[UnknownKey],
) -> dict[str, object]:
    checked = {}
    for key, value in members:
        member_path = f"{path}.{key[:60]}"
        if key not in schema:
            advice, is_security, meant = _advice(key[:60], tuple(schema))
            # Any key below `exits` may stand for an exit that the channel relies on.
            is_security = is_security or ".exits" in path
            if is_security and path == "$":
                # It was meant for every entry.
                raise CcdtError(advice, member_path)
            paths = [f"{path}.{name}" for name in meant]
            unknown.append(UnknownKey(member_path, advice, is_security, paths))
            # At the root, an unknown key may hold entries that were taken out of use.
            if path != "$":
                unknown.extend(_security_keys(value, member_path))
            continue
        if key in checked:
            raise CcdtError("duplicate key; remove one of them", member_path)
        checked[key] = None if value is None else _check(value, schema[key], member_path, unknown)
    return {key: value for key, value in checked.items() if value is not None}


def _security_keys(value: object, path: str) -> Iterator[UnknownKey]:
    """The misplaced security keys in the value of an unknown key."""
    for key, member in value if isinstance(value, tuple) else ():
        member_path = f"{path}.{key[:60]}"
        advice, is_security, _ = _advice(key[:60], ())
        if is_security:
            yield UnknownKey(member_path, advice, True, [])
        yield from _security_keys(member, member_path)


@functools.lru_cache(maxsize=256)
def _advice(key: str, known: tuple[str, ...]) -> tuple[str, bool, list[str]]:
    """Say what to write instead, whether that is a security key, and which keys are similar."""
    names = {name.lower(): name for name in (*known, *_SECURITY_KEYS)} | _MQSC_SECURITY_KEYS
    close = difflib.get_close_matches(key.lower(), names, 1, _NEAR_MISS_RATIO)
    if not close and len(key) >= _ABBREVIATION_LENGTH_MIN:
        close = [name for name in names if key.lower() in name]
    meant = [names[name] for name in close]
    security = [name for name in meant if name in _SECURITY_KEYS]
    if security and security[0] not in known:
        return f"unknown key; {security[0]} belongs {_SECURITY_KEYS[security[0]]}", True, meant
    return f"unknown key; expected {' or '.join(meant or known)}", bool(security), meant
