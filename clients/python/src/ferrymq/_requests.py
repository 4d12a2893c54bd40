"""Turns the arguments of calls into protocol requests."""

from ._handles import QueueHandle
from ._link import Link
from ._retry import Deadline
from ._session import Session
from ._tasks import Interrupted
from .errors import InDoubtError, Reason, TimeLimitError
from .message import (
    Message,
    MessageLike,
    as_message,
    milliseconds,
    padded_id,
    reply_for,
    write_wire,
)
from .v1 import messaging_pb2 as pb

Destination = str | QueueHandle


class Put:
    """Calls are built per session, because handle numbers change at a reconnect."""

    def __init__(self, message: MessageLike | pb.Message, delay: float = 0) -> None:
        self._call = pb.SessionCall()
        self._request = request = self._call.put.put
        if isinstance(message, pb.Message):
            request.message.CopyFrom(message)
        else:
            write_wire(as_message(message), request.message)
        if delay != 0:
            request.delivery_delay_ms = milliseconds("delay", delay)
        self._handle: QueueHandle | None = None
        self._replies: QueueHandle | None = None

    @classmethod
    def reply(cls, request: Message, message: MessageLike) -> Put:
        reply = cls(reply_for(request, as_message(message)))
        return reply.to_queue(request.reply_to_queue, request.reply_to_queue_manager)

    def to_queue(self, queue: Destination, queue_manager: str = "") -> Put:
        if isinstance(queue, str):
            self._request.queue, self._request.object_queue_manager = queue, queue_manager
        elif queue_manager:
            raise ValueError("for an open queue, pass queue_manager to open() instead")
        else:
            self._handle = queue
        return self

    def to_topic(self, topic: str, retain: bool) -> Put:
        self._request.topic_string, self._request.retain = topic, retain
        return self

    def answered_on(self, replies: QueueHandle) -> Put:
        """Send it only once `replies` is open: a lost session may still own that queue."""
        self._replies = replies
        return self

    def description(self) -> pb.PutRequest:
        """What decides its persistence: the destination, and the message's own option."""
        put = self._request
        described = pb.PutRequest(
            queue=put.queue,
            object_queue_manager=put.object_queue_manager,
            topic_string=put.topic_string,
        )
        if self._handle:
            described = self._handle.destination
        described.message.descriptor.persistence = put.message.descriptor.persistence
        return described

    async def call(self, session: Session) -> pb.SessionCall:
        if self._replies:
            try:
                await self._replies.number(session)
            except Interrupted as interruption:
                if isinstance(interruption.error, TimeLimitError):
                    text = "the reply queue is not yet restored after a reconnect; nothing was sent"
                    interruption.error = TimeLimitError(Reason.RECONNECT_TIMED_OUT, text)
                raise
        call = pb.SessionCall()
        call.CopyFrom(self._call)
        if self._handle:
            call.put.handle = await self._handle.number(session)
        return call


def put_result(link: Link, answer: pb.PutResponse) -> bytes:
    if answer.reason:
        link.warn("put to %s succeeded with warning %d", answer.resolved_queue, answer.reason)
    return answer.message_id


class Get:
    """One get. `taken` is the message as it was received, once there is one."""

    def __init__(
        self,
        queue: Destination,
        timeout: float | None,
        message_id: bytes = b"",
        correlation_id: bytes = b"",
        selector: str = "",
        convert: bool = False,
    ) -> None:
        self.queue = queue
        self.deadline = Deadline(timeout)
        self.request = get_request(convert)
        self.request.queue = queue if isinstance(queue, str) else ""
        self.request.message_id = padded_id("message_id", message_id)
        self.request.correlation_id = padded_id("correlation_id", correlation_id)
        self.request.selector = selector
        self.taken: pb.GetResponse | None = None
        self.doubt: InDoubtError | None = None

    async def call(self, session: Session) -> pb.GetCall:
        handle = 0 if isinstance(self.queue, str) else await self.queue.number(session)
        return pb.GetCall(get=self.request, handle=handle)


def get_request(convert: bool) -> pb.GetRequest:
    conversion = pb.Conversion() if convert else None
    return pb.GetRequest(properties=pb.PROPERTY_OPTION_IN_DESCRIPTOR, convert=conversion)


def open_call(
    queue: str,
    put: bool,
    get: bool,
    inquire: bool,
    exclusive: bool,
    selector: str,
    queue_manager: str,
    dynamic_name: str,
) -> pb.OpenCall:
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
    return call


def consumer_queue(link: Link, queue: Destination, selector: str) -> QueueHandle:
    if isinstance(queue, str):
        use = pb.INPUT_USE_AS_QUEUE_DEFINED
        return QueueHandle(link, pb.OpenCall(queue=queue, selector=selector, input=use))
    if selector:
        raise ValueError("for an open queue, pass selector to open() instead")
    return queue


def reply_queue(link: Link, name: str, model: str) -> QueueHandle:
    if name:
        call = pb.OpenCall(queue=name, input=pb.INPUT_USE_SHARED)
    else:
        use = pb.INPUT_USE_AS_QUEUE_DEFINED
        call = pb.OpenCall(queue=model, dynamic_queue="AMQ.*", input=use, inquire=True)
    return QueueHandle(link, call, delete_dynamic=True)


def subscribe_call(
    topic: str, durable_name: str, selector: str, retained: bool
) -> pb.SubscribeCall:
    return pb.SubscribeCall(
        topic_string=topic,
        name=durable_name,
        durable=bool(durable_name),
        create=True,
        resume=bool(durable_name),
        selector=selector,
        new_publications_only=not retained,
    )
