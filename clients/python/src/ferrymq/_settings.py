"""Connection settings and credentials."""

import base64
import math
import os
import re
import sys
from collections.abc import Callable
from dataclasses import dataclass, fields
from pathlib import Path
from typing import Any, get_args

from . import _text_file
from ._endpoint import QUEUE_MANAGER_NAME, Reconnect
from ._tls import TlsFiles
from .errors import MQError, Reason

Secret = str | Path | Callable[[], str]
"""The secret itself, a file that holds it, or a function that returns it."""

_SECRET_BYTES_MAX = 16 * 1024
_SPECIAL_TIMEOUTS = (
    ("reconnect_timeout", math.inf),
    ("retry_timeout", math.inf),
    ("retry_timeout", 0),
)


class Credentials:
    """A password or a token. Files and functions are read again for each connection."""

    def __init__(self, user: str | None, password: Secret | None, token: Secret | None) -> None:
        if user is None and password is None and token is None:
            token = secret_file("FERRYMQ_TOKEN_FILE")
        if token is None:
            user = setting(user, "FERRYMQ_USER")
            password = secret_file("FERRYMQ_PASSWORD_FILE") if password is None else password
        elif user or password:
            raise ValueError("pass either a token or a user and password, not both")
        if bool(user) != bool(password):
            raise ValueError(
                "user (FERRYMQ_USER) and password (FERRYMQ_PASSWORD_FILE) are needed together"
            )
        if user and ":" in user:
            raise ValueError("a user name cannot contain a colon")
        self._user, self._password, self._token = user, password, token

    @property
    def is_set(self) -> bool:
        return bool(self._password) or self._token is not None

    def authorization(self) -> str:
        if self._token is not None:
            token = read_secret(self._token).strip()
            if not re.fullmatch(r"[!-~]+", token):
                raise MQError(Reason.NOT_AUTHORIZED, "the token must be one line of ASCII text")
            return f"Bearer {token}"
        if self._password:
            pair = f"{self._user}:{read_secret(self._password)}"
            return f"Basic {base64.b64encode(pair.encode()).decode()}"
        return ""


@dataclass(frozen=True, kw_only=True)
class Settings:
    """The validated arguments of `connect`."""

    queue_manager: str
    application: str
    tls: TlsFiles
    credentials: Credentials
    reconnect: Reconnect | None
    connect_timeout: float
    heartbeat_timeout: float | None
    call_timeout: float
    reconnect_timeout: float | None
    in_doubt_timeout: float | None
    retry_timeout: float | None
    on_disconnect: Callable[[MQError], object] | None
    on_reconnect: Callable[[str], object] | None

    @classmethod
    def of(cls, arguments: dict[str, Any]) -> Settings:
        """Complete the arguments of `connect` from the environment."""
        cert, key = arguments["cert"], arguments["key"]
        key_password = arguments["key_password"] or secret_file("FERRYMQ_KEY_PASSWORD_FILE")
        completed: dict[str, Any] = arguments | {
            "queue_manager": setting(arguments["queue_manager"], "FERRYMQ_QMGR").strip(),
            "application": arguments["application"] or os.path.basename(sys.argv[0]) or "python",
            "tls": TlsFiles(
                setting(arguments["ca"], "FERRYMQ_CA"),
                setting(cert, "FERRYMQ_CERT"),
                setting(key, "FERRYMQ_KEY") if cert is None else os.fspath(key or ""),
                read_secret(key_password or ""),
            ),
            "credentials": Credentials(
                arguments["user"], arguments["password"], arguments["token"]
            ),
        }
        return cls(**{field.name: completed[field.name] for field in fields(cls)})

    def __post_init__(self) -> None:
        if not QUEUE_MANAGER_NAME.fullmatch(self.queue_manager.removeprefix("*")):
            text = "not a queue manager name or *GROUP; pass an address as url=..."
            raise MQError(Reason.Q_MGR_NAME_ERROR, text, self.queue_manager)
        if self.reconnect not in (None, *get_args(Reconnect)):
            raise ValueError(f"reconnect must be one of {get_args(Reconnect)}")
        for name, value in vars(self).items():
            if value is None or (name, value) in _SPECIAL_TIMEOUTS:
                continue
            if name.endswith("_timeout") and not 0 < value < math.inf:
                raise ValueError(f"{name} must be a positive number of seconds, not {value}")
            if name.startswith("on_") and not callable(value):
                raise TypeError(f"{name} must be a function, not {type(value).__name__}")


def setting(argument: str | os.PathLike[str] | None, variable: str) -> str:
    return os.environ.get(variable, "") if argument is None else os.fspath(argument)


def secret_file(variable: str) -> Path | None:
    return Path(path) if (path := os.environ.get(variable)) else None


def read_secret(secret: Secret) -> str:
    if not isinstance(secret, Path):
        return secret if isinstance(secret, str) else secret()
    try:
        with secret.open("rb") as file:
            data = file.read(_SECRET_BYTES_MAX + 1)
        if len(data) <= _SECRET_BYTES_MAX:
            return _text_file.decode(data).rstrip("\r\n")
        cause = f"it is longer than {_SECRET_BYTES_MAX} bytes"
    except OSError as error:
        cause = str(error.strerror)
    except UnicodeError as error:
        cause = str(error)
    raise MQError(Reason.NOT_AUTHORIZED, f"cannot read the secret: {cause}", str(secret))
