"""Messages, and their conversion to and from the wire format."""

import math
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from enum import IntEnum

from . import _charsets
from .errors import MQError, Reason, _ArgumentError
from .v1 import messaging_pb2 as pb

PropertyValue = bool | int | float | str | bytes | None

_BODY_TYPES = (bytes, str, bytearray, memoryview)
_ID_BYTES = 24
_EXPIRY_SECONDS_MAX = (2**32 - 1) // 10
_UTF16_CCSIDS = (1200, 13488, 17584)
_MQENC_INTEGER_NORMAL = 0x1
_PERSISTENCE = {
    None: pb.PERSISTENCE_UNSPECIFIED,
    False: pb.PERSISTENCE_NON_PERSISTENT,
    True: pb.PERSISTENCE_PERSISTENT,
}

MQRO_PASS_CORREL_ID = 0x40
MQRO_PASS_MSG_ID = 0x80
MQRO_PASS_DISCARD_AND_EXPIRY = 0x4000
MQRO_DISCARD_MSG = 0x0800_0000


class MessageType(IntEnum):
    """MQMT_* values. Applications may use their own from 65536."""

    REQUEST = 1
    REPLY = 2
    REPORT = 4
    DATAGRAM = 8


@dataclass(frozen=True, kw_only=True)
class Message:
    """Data and descriptor (MQMD). Ids shorter than 24 bytes are padded with zero bytes."""

    body: bytes | str = field(default=b"", kw_only=False, repr=False)
    """A str is sent as UTF-8 with format MQSTR. Read it through `data` or `text`."""
    properties: Mapping[str, PropertyValue] = field(default_factory=dict)
    persistent: bool | None = None
    """None: the queue's DEFPSIST."""
    priority: int | None = None
    """0 to 9. None: the queue's DEFPRTY."""
    expiry: float | None = None
    """Seconds to live. None: unlimited."""
    message_id: bytes = b""
    correlation_id: bytes = b""
    reply_to_queue: str = ""
    reply_to_queue_manager: str = ""
    message_type: int = MessageType.DATAGRAM
    report: int = 0
    feedback: int = 0
    format: str = ""
    ccsid: int = 1208
    encoding: int = 546
    group_id: bytes = b""
    sequence_number: int = 1
    flags: int = 0

    # The queue manager sets the remaining fields.
    backout_count: int = 0
    user: str = ""
    application: str = ""
    put_time: datetime | None = None
    failure: pb.FailureRecord | None = None

    @property
    def data(self) -> bytes:
        """The body as bytes."""
        return self.body.encode() if isinstance(self.body, str) else self.body

    @property
    def text(self) -> str:
        """The body decoded by its CCSID. Raises `UnicodeError`, or `LookupError` for the CCSID."""
        if isinstance(self.body, str):
            return self.body
        if self.ccsid not in _UTF16_CCSIDS:
            return _charsets.decode(self.body, self.ccsid)
        if self.body.startswith((b"\xff\xfe", b"\xfe\xff")):
            return self.body.decode("utf-16")
        big_endian = self.encoding & _MQENC_INTEGER_NORMAL
        return self.body.decode("utf-16-be" if big_endian else "utf-16-le")

    @property
    def topic(self) -> str | None:
        """The topic string of a publication."""
        topic = self.properties.get("mqps.Top")
        return topic if isinstance(topic, str) else None


MessageLike = Message | bytes | str


def as_message(message: MessageLike) -> Message:
    return message if isinstance(message, Message) else Message(message)


def milliseconds(name: str, seconds: float) -> int:
    if not 0 <= seconds < math.inf:
        raise ValueError(f"{name} must be a finite number of seconds, 0 or more, not {seconds}")
    return math.ceil(seconds * 1000)


def _tenths(name: str, expiry: float) -> int:
    """An expiry in the descriptor's unit. The queue manager may enforce a lower maximum."""
    if not 0 < expiry < _EXPIRY_SECONDS_MAX:
        text = f"{name} must be more than 0 and less than {_EXPIRY_SECONDS_MAX:.0f} seconds"
        raise _ArgumentError(Reason.EXPIRY_ERROR, f"{text}, not {expiry}")
    return math.ceil(milliseconds(name, expiry) / 100)


def padded_id(name: str, value: bytes) -> bytes:
    if not isinstance(value, bytes):
        raise TypeError(f"{name} must be bytes, not {type(value).__name__}")
    if len(value) > _ID_BYTES:
        raise ValueError(f"{name} has {len(value)} bytes; the limit is {_ID_BYTES}")
    return value and value.ljust(_ID_BYTES, b"\0")


def reply_for(request: Message, reply: Message) -> Message:
    """Fill in the descriptor of a reply as the request and its report options ask."""
    if not request.reply_to_queue:
        raise MQError(Reason.MISSING_REPLY_TO_Q, "the message names no reply queue")
    options = request.report
    if options & MQRO_PASS_DISCARD_AND_EXPIRY and reply.expiry is None:
        report = reply.report | options & MQRO_DISCARD_MSG
        reply = replace(reply, expiry=request.expiry, report=report)
    # An AMQP requester expects its message id, or else its correlation id.
    jms_id = request.properties.get("jms.Mid", request.properties.get("jms.Cid"))
    is_set = "jms.Cid" in reply.properties or "JMSCorrelationID" in reply.properties
    if "mqext.amqp" in request.properties and jms_id is not None and not is_set:
        reply = replace(reply, properties={**reply.properties, "jms.Cid": jms_id})
    correlation_id = request.correlation_id if options & MQRO_PASS_CORREL_ID else request.message_id
    return replace(
        reply,
        message_type=MessageType.REPLY,
        message_id=request.message_id if options & MQRO_PASS_MSG_ID else reply.message_id,
        correlation_id=correlation_id,
        priority=request.priority if reply.priority is None else reply.priority,
        persistent=request.persistent if reply.persistent is None else reply.persistent,
    )


def to_wire(message: Message) -> pb.Message:
    write_wire(message, wire := pb.Message())
    return wire


def write_wire(message: Message, wire: pb.Message) -> None:
    """Fill in an empty `wire`. Most fields of most messages are empty, and are skipped."""
    if not isinstance(message.body, _BODY_TYPES):
        raise TypeError(f"a message body must be bytes or str, not {type(message.body).__name__}")
    is_text = isinstance(message.body, str)
    if is_text and message.ccsid != 1208:
        raise ValueError(f"a str body is sent as UTF-8; pass bytes for CCSID {message.ccsid}")
    descriptor = wire.descriptor
    descriptor.persistence = _PERSISTENCE[message.persistent]
    descriptor.message_type = message.message_type
    descriptor.coded_character_set_id = message.ccsid
    descriptor.encoding = message.encoding
    descriptor.message_sequence_number = message.sequence_number
    for name, value in message.properties.items():
        descriptor.properties.append(_property(name, value))
    if message.priority is not None:
        descriptor.priority = message.priority
    if message.message_id != b"":
        descriptor.message_id = padded_id("message_id", message.message_id)
    if message.correlation_id != b"":
        descriptor.correlation_id = padded_id("correlation_id", message.correlation_id)
    if message.group_id != b"":
        descriptor.group_id = padded_id("group_id", message.group_id)
    if message.reply_to_queue:
        descriptor.reply_to_queue = message.reply_to_queue
    if message.reply_to_queue_manager:
        descriptor.reply_to_queue_manager = message.reply_to_queue_manager
    if message.report:
        descriptor.report = message.report
    if message.feedback:
        descriptor.feedback = message.feedback
    if message.flags:
        descriptor.message_flags = message.flags
    if name := message.format.rstrip(" ") or ("MQSTR" if is_text else ""):
        descriptor.format = name
    if message.expiry is not None:
        descriptor.expiry = _tenths("expiry", message.expiry)
    wire.data = bytes(message.data)


def from_wire(message: pb.Message) -> Message:
    descriptor = message.descriptor
    return Message(
        message.data,
        properties={item.name: oneof_value(item) for item in descriptor.properties},
        persistent=descriptor.persistence == pb.PERSISTENCE_PERSISTENT,
        priority=descriptor.priority,
        expiry=descriptor.expiry / 10 if descriptor.HasField("expiry") else None,
        message_id=descriptor.message_id,
        correlation_id=descriptor.correlation_id,
        reply_to_queue=descriptor.reply_to_queue,
        reply_to_queue_manager=descriptor.reply_to_queue_manager,
        message_type=descriptor.message_type or MessageType.DATAGRAM,
        report=descriptor.report,
        feedback=descriptor.feedback,
        format=descriptor.format.rstrip(),
        ccsid=descriptor.coded_character_set_id or 1208,
        encoding=descriptor.encoding or 546,
        group_id=descriptor.group_id,
        sequence_number=descriptor.message_sequence_number or 1,
        flags=descriptor.message_flags,
        backout_count=descriptor.backout_count,
        user=descriptor.user_identifier,
        application=descriptor.put_application_name,
        put_time=_put_time(descriptor.put_time_ms),
        failure=descriptor.failure if descriptor.HasField("failure") else None,
    )


def oneof_value(item: pb.Property | pb.Attribute) -> PropertyValue:
    kind = item.WhichOneof("value")
    return getattr(item, kind) if kind else None


def _put_time(time_ms: int) -> datetime | None:
    try:
        return datetime.fromtimestamp(time_ms / 1000, UTC)
    except ValueError, OverflowError, OSError:
        # A sender that sets the context can write any number; the message must stay readable.
        return None


def _property(name: str, value: PropertyValue) -> pb.Property:
    match value:
        case None:
            return pb.Property(name=name)
        case bool():
            return pb.Property(name=name, boolean=value)
        case int() if -(2**31) <= value < 2**31:
            return pb.Property(name=name, int32=value)
        case int():
            return pb.Property(name=name, int64=value)
        case float():
            return pb.Property(name=name, float64=value)
        case str():
            return pb.Property(name=name, string=value)
        case bytes():
            return pb.Property(name=name, bytes=value)
    raise TypeError(f"property {name!r} must be None, bool, int, float, str or bytes")
