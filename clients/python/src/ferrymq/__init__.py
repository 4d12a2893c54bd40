"""Client for FerryMQ queue managers. Start with `connect`, or `ferrymq.aio.connect` for asyncio."""

from ._job import time_limit
from .connection import Connection, connect
from .consumer import Batch, Consumer, Delivery, Subscription
from .errors import (
    BackedOutError,
    CcdtError,
    ConnectError,
    ConnectionLostError,
    InDoubtError,
    MQError,
    Reason,
    TimeLimitError,
)
from .message import Message, MessageType
from .queue import Queue
from .requester import Requester
from .transaction import Backout, Transaction

__all__ = [
    "BackedOutError",
    "Backout",
    "Batch",
    "CcdtError",
    "ConnectError",
    "Connection",
    "ConnectionLostError",
    "Consumer",
    "Delivery",
    "InDoubtError",
    "MQError",
    "Message",
    "MessageType",
    "Queue",
    "Reason",
    "Requester",
    "Subscription",
    "TimeLimitError",
    "Transaction",
    "connect",
    "time_limit",
]
