"""`connect` and the connection that it returns."""

from __future__ import annotations

import contextlib
import os
import sys
from collections.abc import Iterator

from ._closing import Closing
from ._connector import Connector, locate
from ._endpoint import Reconnect
from ._handles import QueueHandle
from ._link import Link, uptime
from ._operations import GetBuilder, Operations, PutBuilder, send_put
from ._session import NotSentError, Session
from ._settings import Credentials, Secret, Settings, read_secret, secret_file, setting
from ._tls import TlsFiles
from .consumer import PREFETCH_MAX, Consumer, Subscription
from .errors import BackedOutError, ConnectionLostError, InDoubtError
from .message import Message, from_wire
from .queue import Queue, handle_of
from .requester import Requester
from .transaction import Transaction, new_unit_id
from .v1 import messaging_pb2 as pb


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
    reconnect_timeout: float = 1800.0,
    in_doubt_timeout: float | None = None,
) -> Connection:
    """Connect to a queue manager, trying each address once. Times are in seconds.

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
            Default: 2 if there is another address, otherwise 20.
        call_timeout: How long a live node may take to answer a call.
        reconnect_timeout: How long a call keeps trying to reconnect.
        in_doubt_timeout: How long to ask for the outcome of a lost put or commit.
            Default: 20 if only that queue manager can serve the connection, otherwise 0.5.

    Raises:
        ConnectError: With each address tried and why it failed.
        CcdtError: The table is unreadable or invalid, or has no matching entry.
    """
    tls = TlsFiles(
        setting(ca, "FERRYMQ_CA"),
        setting(cert, "FERRYMQ_CERT"),
        setting(key, "FERRYMQ_KEY") if cert is None else os.fspath(key or ""),
        read_secret(key_password or secret_file("FERRYMQ_KEY_PASSWORD_FILE") or ""),
    )
    settings = Settings(
        queue_manager=setting(queue_manager, "FERRYMQ_QMGR").strip(),
        application=application or os.path.basename(sys.argv[0]) or "python",
        tls=tls,
        credentials=Credentials(user, password, token),
        reconnect=reconnect,
        connect_timeout=connect_timeout,
        heartbeat_timeout=heartbeat_timeout,
        call_timeout=call_timeout,
        reconnect_timeout=reconnect_timeout,
        in_doubt_timeout=in_doubt_timeout,
    )
    definitions = locate(url or "", os.fspath(ccdt or ""), channel, tls)
    return Connection(Link(settings, Connector(settings, definitions)))


class Connection(Operations, Closing):
    """A connection that reconnects by itself. Thread-safe; do not use it across a fork.

    Each put or get on the connection takes effect once, or raises.
    """

    @property
    def queue_manager(self) -> str:
        """The queue manager last connected to. In a group it can change at a reconnect."""
        return self._link.identity.queue_manager

    @property
    def user(self) -> str:
        """The user that the queue manager admitted this connection as."""
        return self._link.identity.user

    def transaction(self) -> Transaction:
        """Begin a transaction. Several may be open at once."""
        return self._link.run(self._begin)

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
        call = pb.OpenCall(
            queue=queue,
            object_queue_manager=queue_manager,
            output=put,
            inquire=inquire or bool(dynamic_name),
            selector=selector,
            dynamic_queue=dynamic_name,
        )
        if get or exclusive:
            call.input = pb.INPUT_USE_EXCLUSIVE if exclusive else pb.INPUT_USE_AS_QUEUE_DEFINED
        return Queue(self._link, QueueHandle(self._link, call))

    def consume(
        self,
        queue: str | Queue,
        *,
        selector: str = "",
        prefetch: int = 1,
        idle_timeout: float | None = None,
    ) -> Consumer:
        """Consume a queue. Iteration ends after `idle_timeout` seconds without a message.

        A `prefetch` above 1 is faster, but lets later messages overtake one that is backed out.
        """
        _check_prefetch(prefetch)
        owned = None
        if isinstance(queue, str):
            call = pb.OpenCall(queue=queue, selector=selector, input=pb.INPUT_USE_AS_QUEUE_DEFINED)
            owned = QueueHandle(self._link, call)
            queue = Queue(self._link, owned)
        elif selector:
            raise ValueError("for an open queue, pass selector to open() instead")
        return Consumer(self._link, handle_of(queue, self._link), owned, prefetch, idle_timeout)

    def subscribe(
        self,
        topic: str,
        *,
        durable_name: str = "",
        selector: str = "",
        retained: bool = True,
        prefetch: int = 1,
        idle_timeout: float | None = None,
    ) -> Subscription:
        """Subscribe to a topic string, which may have the wildcards `#` and `+`.

        `durable_name` creates or resumes a durable subscription. While one is open, the connection
        reconnects only to the same queue manager. `retained=False` skips retained publications.
        """
        _check_prefetch(prefetch)
        call = pb.SubscribeCall(
            topic_string=topic,
            name=durable_name,
            durable=bool(durable_name),
            create=True,
            resume=bool(durable_name),
            selector=selector,
            new_publications_only=not retained,
        )
        return Subscription(self._link, call, prefetch, idle_timeout)

    def requester(
        self, reply_queue: str = "", *, model: str = "SYSTEM.DEFAULT.MODEL.QUEUE"
    ) -> Requester:
        """Open `reply_queue`, which requesters may share, or else create one from `model`."""
        if reply_queue:
            call = pb.OpenCall(queue=reply_queue, input=pb.INPUT_USE_SHARED)
        else:
            use = pb.INPUT_USE_AS_QUEUE_DEFINED
            call = pb.OpenCall(queue=model, dynamic_queue="AMQ.*", input=use, inquire=True)
        handle = QueueHandle(self._link, call, delete_dynamic=True)
        return Requester(self, Queue(self._link, handle), handle.is_temporary)

    def browse(self, queue: str, *, selector: str = "") -> Iterator[Message]:
        """Yield a queue's messages without removing them.

        The cursor does not survive a reconnect: iteration raises `ConnectionLostError`.
        """
        call = pb.OpenCall(queue=queue, browse=True, selector=selector)
        with contextlib.closing(QueueHandle(self._link, call)) as handle:
            session, opened = self._link.run(lambda session: (session, handle.on(session)))
            browse = pb.BrowseCall(
                handle=opened.handle,
                step=pb.BROWSE_STEP_NEXT,
                properties=pb.PROPERTY_OPTION_IN_DESCRIPTOR,
            )
            while (answer := session.call(pb.SessionCall(browse=browse)).get).HasField("message"):
                yield from_wire(answer.message)

    def channel_table(self) -> str:
        """Return the cluster's CCDT as JSON, built from its CLNTCONN definitions."""
        request, timeout = pb.GetChannelTableRequest(), self._link.settings.call_timeout
        transport = self._link.run(lambda session: session.transport)
        return transport.call("GetChannelTable", request, pb.GetChannelTableResponse, timeout).json

    def close(self) -> None:
        """Close all handles and disconnect. Open transactions are backed out."""
        self._link.close()

    def _begin(self, session: Session) -> Transaction:
        unit_id = new_unit_id()
        session.call(pb.SessionCall(begin=pb.BeginCall(unit_of_work_id=unit_id)))
        return Transaction(self._link, session, unit_id)

    def _put(self, build: PutBuilder) -> bytes:
        return self._link.run(lambda session: self._put_once(session, build(session)))

    def _put_once(self, session: Session, call: pb.PutCall) -> bytes:
        """Raises `ConnectionLostError` only if the put is safe to repeat."""
        unit_id = call.put.unit_of_work_id = new_unit_id()
        sent_at = uptime()
        try:
            return send_put(session, call)
        except NotSentError:
            raise
        except ConnectionLostError:
            persistent = call.put.message.descriptor.persistence != pb.PERSISTENCE_NON_PERSISTENT
            outcome = self._link.resolve(session.transport, unit_id, sent_at, persistent=persistent)
            if outcome.state == pb.UNIT_OF_WORK_STATE_COMMITTED:
                return outcome.message_id
            raise

    def _get(self, build: GetBuilder) -> Message | None:
        return self._link.run(lambda session: self._get_once(session, build))

    def _get_once(self, session: Session, build: GetBuilder) -> Message | None:
        # Under syncpoint, so that a message whose answer is lost stays on its queue.
        try:
            with self._begin(session) as transaction:
                message = transaction._get(build)
                if message is None:
                    transaction.release()
        except InDoubtError as error:
            error.message = message
            raise
        except BackedOutError as error:
            if isinstance(error.__cause__, ConnectionLostError):
                raise error.__cause__ from None
            raise
        return message


def _check_prefetch(prefetch: int) -> None:
    if not 1 <= prefetch <= PREFETCH_MAX:
        raise ValueError(f"prefetch must be from 1 to {PREFETCH_MAX}, not {prefetch}")
