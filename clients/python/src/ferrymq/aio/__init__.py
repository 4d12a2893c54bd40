"""The asyncio interface. Start with `connect`; messages and errors are those of `ferrymq`."""

from ._driver import resolve
from .connection import Connection, connect
from .consumer import Batch, Consumer, Delivery, Subscription
from .queue import Queue, Requester
from .transaction import Transaction

__all__ = [
    "Batch",
    "Connection",
    "Consumer",
    "Delivery",
    "Queue",
    "Requester",
    "Subscription",
    "Transaction",
    "connect",
    "resolve",
]
