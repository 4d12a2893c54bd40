"""Run with `gunicorn --preload gunicorn_app:app`. Each worker connects after the fork."""

import functools
from collections.abc import Callable
from typing import Any

import ferrymq


@functools.cache
def connection() -> ferrymq.Connection:
    return ferrymq.connect(reconnect_timeout=None)


def app(environ: dict[str, Any], start_response: Callable[..., object]) -> list[bytes]:
    order = ferrymq.Message(environ["wsgi.input"].read(), persistent=True)
    try:
        status, body = "200 OK", connection().put("ORDERS", order, timeout=5).hex()
    except ferrymq.InDoubtError:
        status, body = "504 Gateway Timeout", "the order may have been accepted"
    except ferrymq.MQError:
        status, body = "503 Service Unavailable", "the order was not accepted"
    start_response(status, [("Content-Type", "text/plain")])
    return [body.encode()]
