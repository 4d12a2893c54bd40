"""`connect` and the connection that it returns."""

import os
from collections.abc import Callable, Iterator

from . import _requests
from ._base import BaseConnection, handle_of, opening
from ._closing import Closing
from ._driver import Driver
from ._endpoint import Reconnect
from ._handles import Cursor, QueueHandle
from ._job import Call, closing
from ._operations import Operations
from ._settings import Secret
from .consumer import Consumer, Subscription
from .errors import MQError
from .message import Message
from .queue import Queue
from .requester import Requester
from .transaction import Transaction


def connect(
    queue_manager: str | None = None,
    *,
    url: str | None = None,
    channel: str | None = None,
    ccdt: str | os.PathLike[str] | None = None,
    ca: str | os.PathLike[str] | None = None,
    cert: str | os.PathLike[str] | None = None,
    key: str | os.PathLike[str] | None = None,
    key_password: Secret | None = None,
    user: str | None = None,
    password: Secret | None = None,
    token: Secret | None = None,
    application: str | None = None,
    reconnect: Reconnect | None = None,
    connect_timeout: float = 10.0,
    heartbeat_timeout: float | None = None,
    call_timeout: float = 60.0,
    reconnect_timeout: float | None = 1800.0,
    in_doubt_timeout: float | None = None,
    retry_timeout: float | None = 0.0,
    on_disconnect: Callable[[MQError], object] | None = None,
    on_reconnect: Callable[[str], object] | None = None,
) -> Connection:
    """Connect to a queue manager. Times are in seconds.

    Omitted arguments come from the same environment variables as for the `ferrymq` command.

    Args:
        queue_manager: A name, `*GROUP`, or blank.
        url: `https://host:port[,host:port]`, `http://` on loopback, or `unix:PATH`.
        channel: The SVRCONN channel to use with `url`.
        ccdt: The path or URL of a JSON client channel definition table.
        ca, cert, key: PEM files.
        key_password, password, token: A str, a `pathlib.Path` to read, or a function.
        user: The user that `password` belongs to.
        application: The name that operators see. Default: the script's name.
        reconnect: Overrides the CCDT's defaultReconnect, unless that is disabled.
        connect_timeout: For being admitted at one address.
        heartbeat_timeout: How long a node may be silent before it counts as frozen.
            Default: 2 if another queue manager or replica can take over, otherwise 20.
        call_timeout: How long a live node may take to answer a call.
        reconnect_timeout: How long a call keeps trying to reconnect. None: without limit.
        in_doubt_timeout: How long to ask for the outcome of a lost put or commit.
            Default: 0.5 if its node has failed and another queue manager can take over, else 20.
        retry_timeout: How long to retry the first connection. 0: try each address once.
            None: without limit.
        on_disconnect: Called with the cause when the connection is lost.
        on_reconnect: Called with the queue manager's name when the connection is restored.
            Both run on a thread of their own, and may use the connection.

    Raises:
        ConnectError: With each address tried and why it failed.
        CcdtError: The table is unreadable or invalid, or has no matching entry.
    """
    link = Driver(dict(locals()))
    return link.run(link.opening(), lambda _: Connection(link))


class Connection(Operations, BaseConnection, Closing):
    """A connection that reconnects by itself. Thread-safe; a forked child must connect anew.

    Each put or get on the connection takes effect once, or raises.
    """

    def __init__(self, link: Driver) -> None:
        self._link = link
        self._target = link.autocommit

    def transaction(self) -> Transaction:
        """Begin a transaction. Several may be open at once."""
        link = self._link
        return link.run(self._begin(), lambda unit: Transaction(link, unit.session, unit.id))

    def open(
        self,
        queue: str,
        *,
        put: bool = False,
        get: bool = False,
        inquire: bool = False,
        exclusive: bool = False,
        selector: str = "",
        queue_manager: str = "",
        dynamic_name: str = "",
    ) -> Queue:
        """Open a queue for the given uses. `exclusive` opens it for get and keeps others out.

        For a model queue pass `dynamic_name`, such as `APP.*`: the queue to create and restore.
        """
        call = _requests.open_call(
            queue, put, get, inquire, exclusive, selector, queue_manager, dynamic_name
        )
        handle = QueueHandle(self._link.core, call)
        return self._link.run(opening(handle), lambda _: Queue(self._link, handle))

    def consume(
        self,
        queue: str | Queue,
        *,
        selector: str = "",
        prefetch: int = 1,
        idle_timeout: float | None = None,
        max_open: int | None = None,
        convert: bool = False,
    ) -> Consumer:
        """Consume a queue. Iteration ends after `idle_timeout` seconds without a message.

        A `prefetch` above 1 reads ahead, and lets later messages overtake one that is backed out.
        `max_open` limits the messages that are locked at once: iteration waits until a delivery
        has ended. With `convert`, the queue manager converts text to UTF-8.
        """
        link = self._link
        handle = _requests.consumer_queue(link.core, handle_of(queue, link), selector)
        owned = handle if isinstance(queue, str) else None
        consumer = Consumer(
            link, handle, owned, prefetch, idle_timeout, max_open=max_open, convert=convert
        )
        return link.run(opening(consumer._feed), lambda _: consumer)

    def subscribe(
        self,
        topic: str,
        *,
        durable_name: str = "",
        selector: str = "",
        retained: bool = True,
        prefetch: int = 1,
        idle_timeout: float | None = None,
        max_open: int | None = None,
        convert: bool = False,
    ) -> Subscription:
        """Subscribe to a topic string, which may have the wildcards `#` and `+`.

        `durable_name` creates or resumes a durable subscription. That needs a named queue manager
        or a uniform cluster (2436). `retained=False` skips retained publications.
        """
        call = _requests.subscribe_call(topic, durable_name, selector, retained)
        subscription = Subscription(
            self._link, call, prefetch, idle_timeout, max_open=max_open, convert=convert
        )
        return self._link.run(opening(subscription._feed), lambda _: subscription)

    def requester(
        self, reply_queue: str = "", *, model: str = "SYSTEM.DEFAULT.MODEL.QUEUE"
    ) -> Requester:
        """Open `reply_queue`, which requesters may share, or else create one from `model`."""
        handle = _requests.reply_queue(self._link.core, reply_queue, model)
        replies = Queue(self._link, handle)
        return self._link.run(
            opening(handle), lambda _: Requester(self, replies, handle.is_temporary)
        )

    def browse(self, queue: str, *, selector: str = "", convert: bool = False) -> Iterator[Message]:
        """Yield a queue's messages without removing them.

        The cursor does not survive a reconnect: iteration raises `ConnectionLostError`.
        """
        cursor = Cursor(self._link.core, queue, selector, convert)
        try:
            while message := self._link.run(Call(cursor.next)):
                yield message
            self._link.close(closing(cursor.close))
        finally:
            self._link.post(cursor.close)

    def channel_table(self) -> str:
        """Return the cluster's CCDT as JSON, built from its CLNTCONN definitions."""
        return self._link.run(Call(self._link.autocommit.channel_table))

    def close(self) -> None:
        """Close all handles, end the calls that wait, and disconnect. Safe in a signal handler.

        Open transactions are released. If the caller is handling an exception, they are backed out.
        """
        self._link.close(self._close())
        self._link.raise_postponed()
