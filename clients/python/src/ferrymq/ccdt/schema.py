"""Decodes a JSON CCDT and checks its keys and types."""

from __future__ import annotations

import difflib
import json
from typing import Any

from ..errors import CcdtError

SIZE_BYTES_MAX = 16 * 1024 * 1024

# A dict describes an object, a list an array, a range an integer, and a tuple a choice of words.
_COUNT = range(-1, 1_000_000_000)
_LOCAL_PORT = range(65536)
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
        "localAddress": [
            {
                "host": str,
                "port": _LOCAL_PORT,
                "portRange": {"low": _LOCAL_PORT, "high": _LOCAL_PORT},
            }
        ],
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
_TABLE = {"$schema": str, "channel": [_CHANNEL]}


def load(data: bytes) -> Any:
    """Return the checked document, without nulls, with trimmed strings and standard spellings."""
    if len(data) > SIZE_BYTES_MAX:
        raise CcdtError(f"the table is larger than {SIZE_BYTES_MAX // 2**20} MiB")
    if data.startswith(b"AMQR"):
        raise CcdtError(
            "this is a binary channel table (AMQCLCHL.TAB), and only JSON is supported. List its "
            "channels with IBM's `runmqsc -n`, define them here, and run `ferrymq ccdt export`"
        )
    try:
        text = data.decode(json.detect_encoding(data)).lstrip("\ufeff").removesuffix("\x1a")
        text = text.replace("\r\n", "\n").replace("\r", "\n")
        # Objects become tuples of pairs, which keeps duplicate keys visible.
        document = json.loads(text, object_pairs_hook=tuple)
    except UnicodeDecodeError as error:
        line = data.count(b"\n", 0, error.start) + 1
        raise CcdtError(f"line {line}: invalid {error.encoding}; save the file as UTF-8") from None
    except json.JSONDecodeError as error:
        raise CcdtError(
            f"line {error.lineno}, column {error.colno}: {error.msg} "
            "(JSON allows no comments, trailing commas or placeholders)"
        ) from None
    except (RecursionError, ValueError):
        raise CcdtError("the JSON is nested too deeply or has too long a number") from None
    return _check(document, _TABLE, "$")


def _check(value: object, schema: object, path: str) -> object:
    match schema:
        case dict():
            if isinstance(value, tuple):
                return _check_members(value, schema, path)
            expected = "an object"
        case list():
            if isinstance(value, list):
                return [_check(item, schema[0], f"{path}[{i}]") for i, item in enumerate(value)]
            expected = "an array"
        case range():
            if type(value) is int and value in schema:
                return value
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


def _check_members(
    members: tuple[tuple[str, object], ...], schema: dict[str, object], path: str
) -> dict[str, object]:
    checked = {}
    for key, value in members:
        member_path = f"{path}.{key[:60]}"
        if key not in schema:
            known = difflib.get_close_matches(key[:60], schema, 1) or schema
            raise CcdtError(f"unknown key; expected {' or '.join(known)}", member_path)
        if key in checked:
            raise CcdtError("duplicate key; remove one of them", member_path)
        checked[key] = None if value is None else _check(value, schema[key], member_path)
    return {key: value for key, value in checked.items() if value is not None}
