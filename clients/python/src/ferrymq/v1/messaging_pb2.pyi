from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Persistence(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PERSISTENCE_UNSPECIFIED: _ClassVar[Persistence]
    PERSISTENCE_NON_PERSISTENT: _ClassVar[Persistence]
    PERSISTENCE_PERSISTENT: _ClassVar[Persistence]

class ContextOption(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CONTEXT_OPTION_UNSPECIFIED: _ClassVar[ContextOption]
    CONTEXT_OPTION_NONE: _ClassVar[ContextOption]
    CONTEXT_OPTION_PASS_IDENTITY: _ClassVar[ContextOption]
    CONTEXT_OPTION_PASS_ALL: _ClassVar[ContextOption]
    CONTEXT_OPTION_SET_IDENTITY: _ClassVar[ContextOption]
    CONTEXT_OPTION_SET_ALL: _ClassVar[ContextOption]

class PropertyOption(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    PROPERTY_OPTION_UNSPECIFIED: _ClassVar[PropertyOption]
    PROPERTY_OPTION_AS_QUEUE_DEFINED_IN_DATA: _ClassVar[PropertyOption]
    PROPERTY_OPTION_IN_DESCRIPTOR: _ClassVar[PropertyOption]
    PROPERTY_OPTION_FORCE_HEADER: _ClassVar[PropertyOption]
    PROPERTY_OPTION_COMPATIBILITY: _ClassVar[PropertyOption]
    PROPERTY_OPTION_NONE: _ClassVar[PropertyOption]

class InputUse(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    INPUT_USE_UNSPECIFIED: _ClassVar[InputUse]
    INPUT_USE_AS_QUEUE_DEFINED: _ClassVar[InputUse]
    INPUT_USE_SHARED: _ClassVar[InputUse]
    INPUT_USE_EXCLUSIVE: _ClassVar[InputUse]

class Binding(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    BINDING_UNSPECIFIED: _ClassVar[Binding]
    BINDING_ON_OPEN: _ClassVar[Binding]
    BINDING_NOT_FIXED: _ClassVar[Binding]
    BINDING_ON_GROUP: _ClassVar[Binding]

class CloseOption(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CLOSE_OPTION_UNSPECIFIED: _ClassVar[CloseOption]
    CLOSE_OPTION_DELETE: _ClassVar[CloseOption]
    CLOSE_OPTION_DELETE_PURGE: _ClassVar[CloseOption]
    CLOSE_OPTION_KEEP_SUBSCRIPTION: _ClassVar[CloseOption]
    CLOSE_OPTION_REMOVE_SUBSCRIPTION: _ClassVar[CloseOption]

class BrowseStep(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    BROWSE_STEP_UNSPECIFIED: _ClassVar[BrowseStep]
    BROWSE_STEP_FIRST: _ClassVar[BrowseStep]
    BROWSE_STEP_NEXT: _ClassVar[BrowseStep]
    BROWSE_STEP_UNDER_CURSOR: _ClassVar[BrowseStep]

class BackoutAction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    BACKOUT_ACTION_UNSPECIFIED: _ClassVar[BackoutAction]
    BACKOUT_ACTION_REDELIVER: _ClassVar[BackoutAction]
    BACKOUT_ACTION_RELEASED: _ClassVar[BackoutAction]
    BACKOUT_ACTION_ISOLATED: _ClassVar[BackoutAction]
    BACKOUT_ACTION_MOVED: _ClassVar[BackoutAction]
    BACKOUT_ACTION_DISCARDED: _ClassVar[BackoutAction]
    BACKOUT_ACTION_HELD: _ClassVar[BackoutAction]

class ConsumeMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CONSUME_MODE_UNSPECIFIED: _ClassVar[ConsumeMode]
    CONSUME_MODE_NO_SYNCPOINT: _ClassVar[ConsumeMode]
    CONSUME_MODE_SETTLE: _ClassVar[ConsumeMode]

class Settlement(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SETTLEMENT_UNSPECIFIED: _ClassVar[Settlement]
    SETTLEMENT_COMMIT: _ClassVar[Settlement]
    SETTLEMENT_BACK_OUT: _ClassVar[Settlement]
    SETTLEMENT_JOIN: _ClassVar[Settlement]

class UnitOfWorkState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    UNIT_OF_WORK_STATE_UNSPECIFIED: _ClassVar[UnitOfWorkState]
    UNIT_OF_WORK_STATE_COMMITTED: _ClassVar[UnitOfWorkState]
    UNIT_OF_WORK_STATE_BACKED_OUT: _ClassVar[UnitOfWorkState]
    UNIT_OF_WORK_STATE_UNKNOWN: _ClassVar[UnitOfWorkState]
PERSISTENCE_UNSPECIFIED: Persistence
PERSISTENCE_NON_PERSISTENT: Persistence
PERSISTENCE_PERSISTENT: Persistence
CONTEXT_OPTION_UNSPECIFIED: ContextOption
CONTEXT_OPTION_NONE: ContextOption
CONTEXT_OPTION_PASS_IDENTITY: ContextOption
CONTEXT_OPTION_PASS_ALL: ContextOption
CONTEXT_OPTION_SET_IDENTITY: ContextOption
CONTEXT_OPTION_SET_ALL: ContextOption
PROPERTY_OPTION_UNSPECIFIED: PropertyOption
PROPERTY_OPTION_AS_QUEUE_DEFINED_IN_DATA: PropertyOption
PROPERTY_OPTION_IN_DESCRIPTOR: PropertyOption
PROPERTY_OPTION_FORCE_HEADER: PropertyOption
PROPERTY_OPTION_COMPATIBILITY: PropertyOption
PROPERTY_OPTION_NONE: PropertyOption
INPUT_USE_UNSPECIFIED: InputUse
INPUT_USE_AS_QUEUE_DEFINED: InputUse
INPUT_USE_SHARED: InputUse
INPUT_USE_EXCLUSIVE: InputUse
BINDING_UNSPECIFIED: Binding
BINDING_ON_OPEN: Binding
BINDING_NOT_FIXED: Binding
BINDING_ON_GROUP: Binding
CLOSE_OPTION_UNSPECIFIED: CloseOption
CLOSE_OPTION_DELETE: CloseOption
CLOSE_OPTION_DELETE_PURGE: CloseOption
CLOSE_OPTION_KEEP_SUBSCRIPTION: CloseOption
CLOSE_OPTION_REMOVE_SUBSCRIPTION: CloseOption
BROWSE_STEP_UNSPECIFIED: BrowseStep
BROWSE_STEP_FIRST: BrowseStep
BROWSE_STEP_NEXT: BrowseStep
BROWSE_STEP_UNDER_CURSOR: BrowseStep
BACKOUT_ACTION_UNSPECIFIED: BackoutAction
BACKOUT_ACTION_REDELIVER: BackoutAction
BACKOUT_ACTION_RELEASED: BackoutAction
BACKOUT_ACTION_ISOLATED: BackoutAction
BACKOUT_ACTION_MOVED: BackoutAction
BACKOUT_ACTION_DISCARDED: BackoutAction
BACKOUT_ACTION_HELD: BackoutAction
CONSUME_MODE_UNSPECIFIED: ConsumeMode
CONSUME_MODE_NO_SYNCPOINT: ConsumeMode
CONSUME_MODE_SETTLE: ConsumeMode
SETTLEMENT_UNSPECIFIED: Settlement
SETTLEMENT_COMMIT: Settlement
SETTLEMENT_BACK_OUT: Settlement
SETTLEMENT_JOIN: Settlement
UNIT_OF_WORK_STATE_UNSPECIFIED: UnitOfWorkState
UNIT_OF_WORK_STATE_COMMITTED: UnitOfWorkState
UNIT_OF_WORK_STATE_BACKED_OUT: UnitOfWorkState
UNIT_OF_WORK_STATE_UNKNOWN: UnitOfWorkState

class MessageDescriptor(_message.Message):
    __slots__ = ("report", "message_type", "expiry", "feedback", "encoding", "coded_character_set_id", "format", "priority", "persistence", "message_id", "correlation_id", "backout_count", "reply_to_queue", "reply_to_queue_manager", "user_identifier", "put_application_name", "put_time_ms", "group_id", "message_sequence_number", "offset", "message_flags", "original_length", "accounting_token", "application_identity_data", "put_application_type", "application_origin_data", "properties", "failure")
    REPORT_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TYPE_FIELD_NUMBER: _ClassVar[int]
    EXPIRY_FIELD_NUMBER: _ClassVar[int]
    FEEDBACK_FIELD_NUMBER: _ClassVar[int]
    ENCODING_FIELD_NUMBER: _ClassVar[int]
    CODED_CHARACTER_SET_ID_FIELD_NUMBER: _ClassVar[int]
    FORMAT_FIELD_NUMBER: _ClassVar[int]
    PRIORITY_FIELD_NUMBER: _ClassVar[int]
    PERSISTENCE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    BACKOUT_COUNT_FIELD_NUMBER: _ClassVar[int]
    REPLY_TO_QUEUE_FIELD_NUMBER: _ClassVar[int]
    REPLY_TO_QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    USER_IDENTIFIER_FIELD_NUMBER: _ClassVar[int]
    PUT_APPLICATION_NAME_FIELD_NUMBER: _ClassVar[int]
    PUT_TIME_MS_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_SEQUENCE_NUMBER_FIELD_NUMBER: _ClassVar[int]
    OFFSET_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FLAGS_FIELD_NUMBER: _ClassVar[int]
    ORIGINAL_LENGTH_FIELD_NUMBER: _ClassVar[int]
    ACCOUNTING_TOKEN_FIELD_NUMBER: _ClassVar[int]
    APPLICATION_IDENTITY_DATA_FIELD_NUMBER: _ClassVar[int]
    PUT_APPLICATION_TYPE_FIELD_NUMBER: _ClassVar[int]
    APPLICATION_ORIGIN_DATA_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    report: int
    message_type: int
    expiry: int
    feedback: int
    encoding: int
    coded_character_set_id: int
    format: str
    priority: int
    persistence: Persistence
    message_id: bytes
    correlation_id: bytes
    backout_count: int
    reply_to_queue: str
    reply_to_queue_manager: str
    user_identifier: str
    put_application_name: str
    put_time_ms: int
    group_id: bytes
    message_sequence_number: int
    offset: int
    message_flags: int
    original_length: int
    accounting_token: bytes
    application_identity_data: str
    put_application_type: int
    application_origin_data: str
    properties: _containers.RepeatedCompositeFieldContainer[Property]
    failure: FailureRecord
    def __init__(self, report: _Optional[int] = ..., message_type: _Optional[int] = ..., expiry: _Optional[int] = ..., feedback: _Optional[int] = ..., encoding: _Optional[int] = ..., coded_character_set_id: _Optional[int] = ..., format: _Optional[str] = ..., priority: _Optional[int] = ..., persistence: _Optional[_Union[Persistence, str]] = ..., message_id: _Optional[bytes] = ..., correlation_id: _Optional[bytes] = ..., backout_count: _Optional[int] = ..., reply_to_queue: _Optional[str] = ..., reply_to_queue_manager: _Optional[str] = ..., user_identifier: _Optional[str] = ..., put_application_name: _Optional[str] = ..., put_time_ms: _Optional[int] = ..., group_id: _Optional[bytes] = ..., message_sequence_number: _Optional[int] = ..., offset: _Optional[int] = ..., message_flags: _Optional[int] = ..., original_length: _Optional[int] = ..., accounting_token: _Optional[bytes] = ..., application_identity_data: _Optional[str] = ..., put_application_type: _Optional[int] = ..., application_origin_data: _Optional[str] = ..., properties: _Optional[_Iterable[_Union[Property, _Mapping]]] = ..., failure: _Optional[_Union[FailureRecord, _Mapping]] = ...) -> None: ...

class FailureRecord(_message.Message):
    __slots__ = ("current", "total_failed", "redrive_count", "deaths", "deaths_left_out", "cycles", "poison_cycles", "job", "removed")
    CURRENT_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FAILED_FIELD_NUMBER: _ClassVar[int]
    REDRIVE_COUNT_FIELD_NUMBER: _ClassVar[int]
    DEATHS_FIELD_NUMBER: _ClassVar[int]
    DEATHS_LEFT_OUT_FIELD_NUMBER: _ClassVar[int]
    CYCLES_FIELD_NUMBER: _ClassVar[int]
    POISON_CYCLES_FIELD_NUMBER: _ClassVar[int]
    JOB_FIELD_NUMBER: _ClassVar[int]
    REMOVED_FIELD_NUMBER: _ClassVar[int]
    current: Death
    total_failed: int
    redrive_count: int
    deaths: _containers.RepeatedCompositeFieldContainer[PastDeaths]
    deaths_left_out: int
    cycles: int
    poison_cycles: int
    job: int
    removed: Removal
    def __init__(self, current: _Optional[_Union[Death, _Mapping]] = ..., total_failed: _Optional[int] = ..., redrive_count: _Optional[int] = ..., deaths: _Optional[_Iterable[_Union[PastDeaths, _Mapping]]] = ..., deaths_left_out: _Optional[int] = ..., cycles: _Optional[int] = ..., poison_cycles: _Optional[int] = ..., job: _Optional[int] = ..., removed: _Optional[_Union[Removal, _Mapping]] = ...) -> None: ...

class Removal(_message.Message):
    __slots__ = ("until_ms", "by")
    FROM_FIELD_NUMBER: _ClassVar[int]
    UNTIL_MS_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    until_ms: int
    by: str
    def __init__(self, until_ms: _Optional[int] = ..., by: _Optional[str] = ..., **kwargs) -> None: ...

class Death(_message.Message):
    __slots__ = ("reason", "cause", "cause_hash", "queue_manager", "queue", "failed", "last_consumer", "time_ms", "by")
    REASON_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    CAUSE_HASH_FIELD_NUMBER: _ClassVar[int]
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    FAILED_FIELD_NUMBER: _ClassVar[int]
    LAST_CONSUMER_FIELD_NUMBER: _ClassVar[int]
    TIME_MS_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    reason: int
    cause: str
    cause_hash: int
    queue_manager: str
    queue: str
    failed: int
    last_consumer: str
    time_ms: int
    by: str
    def __init__(self, reason: _Optional[int] = ..., cause: _Optional[str] = ..., cause_hash: _Optional[int] = ..., queue_manager: _Optional[str] = ..., queue: _Optional[str] = ..., failed: _Optional[int] = ..., last_consumer: _Optional[str] = ..., time_ms: _Optional[int] = ..., by: _Optional[str] = ...) -> None: ...

class PastDeaths(_message.Message):
    __slots__ = ("queue", "reason", "count", "first_ms", "last_ms")
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    FIRST_MS_FIELD_NUMBER: _ClassVar[int]
    LAST_MS_FIELD_NUMBER: _ClassVar[int]
    queue: str
    reason: int
    count: int
    first_ms: int
    last_ms: int
    def __init__(self, queue: _Optional[str] = ..., reason: _Optional[int] = ..., count: _Optional[int] = ..., first_ms: _Optional[int] = ..., last_ms: _Optional[int] = ...) -> None: ...

class Property(_message.Message):
    __slots__ = ("name", "boolean", "bytes", "int8", "int16", "int32", "int64", "float32", "float64", "string")
    NAME_FIELD_NUMBER: _ClassVar[int]
    BOOLEAN_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    INT8_FIELD_NUMBER: _ClassVar[int]
    INT16_FIELD_NUMBER: _ClassVar[int]
    INT32_FIELD_NUMBER: _ClassVar[int]
    INT64_FIELD_NUMBER: _ClassVar[int]
    FLOAT32_FIELD_NUMBER: _ClassVar[int]
    FLOAT64_FIELD_NUMBER: _ClassVar[int]
    STRING_FIELD_NUMBER: _ClassVar[int]
    name: str
    boolean: bool
    bytes: bytes
    int8: int
    int16: int
    int32: int
    int64: int
    float32: float
    float64: float
    string: str
    def __init__(self, name: _Optional[str] = ..., boolean: _Optional[bool] = ..., bytes: _Optional[bytes] = ..., int8: _Optional[int] = ..., int16: _Optional[int] = ..., int32: _Optional[int] = ..., int64: _Optional[int] = ..., float32: _Optional[float] = ..., float64: _Optional[float] = ..., string: _Optional[str] = ...) -> None: ...

class Message(_message.Message):
    __slots__ = ("descriptor", "data")
    DESCRIPTOR_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    descriptor: MessageDescriptor
    data: bytes
    def __init__(self, descriptor: _Optional[_Union[MessageDescriptor, _Mapping]] = ..., data: _Optional[bytes] = ...) -> None: ...

class PutRequest(_message.Message):
    __slots__ = ("queue_manager", "queue", "object_queue_manager", "message", "unit_of_work_id", "context", "context_handle", "new_message_id", "new_correlation_id", "fail_if_quiescing", "topic_object", "topic_string", "retain", "warn_if_no_subscriptions", "delivery_delay_ms")
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    OBJECT_QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    UNIT_OF_WORK_ID_FIELD_NUMBER: _ClassVar[int]
    CONTEXT_FIELD_NUMBER: _ClassVar[int]
    CONTEXT_HANDLE_FIELD_NUMBER: _ClassVar[int]
    NEW_MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    NEW_CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    FAIL_IF_QUIESCING_FIELD_NUMBER: _ClassVar[int]
    TOPIC_OBJECT_FIELD_NUMBER: _ClassVar[int]
    TOPIC_STRING_FIELD_NUMBER: _ClassVar[int]
    RETAIN_FIELD_NUMBER: _ClassVar[int]
    WARN_IF_NO_SUBSCRIPTIONS_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    queue: str
    object_queue_manager: str
    message: Message
    unit_of_work_id: bytes
    context: ContextOption
    context_handle: int
    new_message_id: bool
    new_correlation_id: bool
    fail_if_quiescing: bool
    topic_object: str
    topic_string: str
    retain: bool
    warn_if_no_subscriptions: bool
    delivery_delay_ms: int
    def __init__(self, queue_manager: _Optional[str] = ..., queue: _Optional[str] = ..., object_queue_manager: _Optional[str] = ..., message: _Optional[_Union[Message, _Mapping]] = ..., unit_of_work_id: _Optional[bytes] = ..., context: _Optional[_Union[ContextOption, str]] = ..., context_handle: _Optional[int] = ..., new_message_id: _Optional[bool] = ..., new_correlation_id: _Optional[bool] = ..., fail_if_quiescing: _Optional[bool] = ..., topic_object: _Optional[str] = ..., topic_string: _Optional[str] = ..., retain: _Optional[bool] = ..., warn_if_no_subscriptions: _Optional[bool] = ..., delivery_delay_ms: _Optional[int] = ...) -> None: ...

class PutResponse(_message.Message):
    __slots__ = ("message_id", "correlation_id", "resolved_queue", "resolved_queue_manager", "reason", "group_id", "message_sequence_number")
    MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    RESOLVED_QUEUE_FIELD_NUMBER: _ClassVar[int]
    RESOLVED_QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_SEQUENCE_NUMBER_FIELD_NUMBER: _ClassVar[int]
    message_id: bytes
    correlation_id: bytes
    resolved_queue: str
    resolved_queue_manager: str
    reason: int
    group_id: bytes
    message_sequence_number: int
    def __init__(self, message_id: _Optional[bytes] = ..., correlation_id: _Optional[bytes] = ..., resolved_queue: _Optional[str] = ..., resolved_queue_manager: _Optional[str] = ..., reason: _Optional[int] = ..., group_id: _Optional[bytes] = ..., message_sequence_number: _Optional[int] = ...) -> None: ...

class Conversion(_message.Message):
    __slots__ = ("coded_character_set_id", "encoding")
    CODED_CHARACTER_SET_ID_FIELD_NUMBER: _ClassVar[int]
    ENCODING_FIELD_NUMBER: _ClassVar[int]
    coded_character_set_id: int
    encoding: int
    def __init__(self, coded_character_set_id: _Optional[int] = ..., encoding: _Optional[int] = ...) -> None: ...

class GetRequest(_message.Message):
    __slots__ = ("queue_manager", "queue", "wait_ms", "message_id", "correlation_id", "length_max", "group_id", "message_sequence_number", "all_messages_available", "fail_if_quiescing", "selector", "convert", "properties", "message_token")
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    LENGTH_MAX_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_SEQUENCE_NUMBER_FIELD_NUMBER: _ClassVar[int]
    ALL_MESSAGES_AVAILABLE_FIELD_NUMBER: _ClassVar[int]
    FAIL_IF_QUIESCING_FIELD_NUMBER: _ClassVar[int]
    SELECTOR_FIELD_NUMBER: _ClassVar[int]
    CONVERT_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    queue: str
    wait_ms: int
    message_id: bytes
    correlation_id: bytes
    length_max: int
    group_id: bytes
    message_sequence_number: int
    all_messages_available: bool
    fail_if_quiescing: bool
    selector: str
    convert: Conversion
    properties: PropertyOption
    message_token: bytes
    def __init__(self, queue_manager: _Optional[str] = ..., queue: _Optional[str] = ..., wait_ms: _Optional[int] = ..., message_id: _Optional[bytes] = ..., correlation_id: _Optional[bytes] = ..., length_max: _Optional[int] = ..., group_id: _Optional[bytes] = ..., message_sequence_number: _Optional[int] = ..., all_messages_available: _Optional[bool] = ..., fail_if_quiescing: _Optional[bool] = ..., selector: _Optional[str] = ..., convert: _Optional[_Union[Conversion, _Mapping]] = ..., properties: _Optional[_Union[PropertyOption, str]] = ..., message_token: _Optional[bytes] = ...) -> None: ...

class NoMessage(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class GetResponse(_message.Message):
    __slots__ = ("message", "none", "data_length", "reason", "examined", "message_length", "message_token")
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    NONE_FIELD_NUMBER: _ClassVar[int]
    DATA_LENGTH_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    EXAMINED_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_LENGTH_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    message: Message
    none: NoMessage
    data_length: int
    reason: int
    examined: int
    message_length: int
    message_token: bytes
    def __init__(self, message: _Optional[_Union[Message, _Mapping]] = ..., none: _Optional[_Union[NoMessage, _Mapping]] = ..., data_length: _Optional[int] = ..., reason: _Optional[int] = ..., examined: _Optional[int] = ..., message_length: _Optional[int] = ..., message_token: _Optional[bytes] = ...) -> None: ...

class BrowseRequest(_message.Message):
    __slots__ = ("queue_manager", "queue", "message_id", "correlation_id", "limit", "group_id", "message_sequence_number", "all_messages_available", "selector", "properties", "wait_ms", "length_max", "convert", "fail_if_quiescing")
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_SEQUENCE_NUMBER_FIELD_NUMBER: _ClassVar[int]
    ALL_MESSAGES_AVAILABLE_FIELD_NUMBER: _ClassVar[int]
    SELECTOR_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    LENGTH_MAX_FIELD_NUMBER: _ClassVar[int]
    CONVERT_FIELD_NUMBER: _ClassVar[int]
    FAIL_IF_QUIESCING_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    queue: str
    message_id: bytes
    correlation_id: bytes
    limit: int
    group_id: bytes
    message_sequence_number: int
    all_messages_available: bool
    selector: str
    properties: PropertyOption
    wait_ms: int
    length_max: int
    convert: Conversion
    fail_if_quiescing: bool
    def __init__(self, queue_manager: _Optional[str] = ..., queue: _Optional[str] = ..., message_id: _Optional[bytes] = ..., correlation_id: _Optional[bytes] = ..., limit: _Optional[int] = ..., group_id: _Optional[bytes] = ..., message_sequence_number: _Optional[int] = ..., all_messages_available: _Optional[bool] = ..., selector: _Optional[str] = ..., properties: _Optional[_Union[PropertyOption, str]] = ..., wait_ms: _Optional[int] = ..., length_max: _Optional[int] = ..., convert: _Optional[_Union[Conversion, _Mapping]] = ..., fail_if_quiescing: _Optional[bool] = ...) -> None: ...

class BrowseResponse(_message.Message):
    __slots__ = ("message", "position", "examined", "reason", "message_length", "message_token")
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    EXAMINED_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_LENGTH_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    message: Message
    position: int
    examined: int
    reason: int
    message_length: int
    message_token: bytes
    def __init__(self, message: _Optional[_Union[Message, _Mapping]] = ..., position: _Optional[int] = ..., examined: _Optional[int] = ..., reason: _Optional[int] = ..., message_length: _Optional[int] = ..., message_token: _Optional[bytes] = ...) -> None: ...

class SessionRequest(_message.Message):
    __slots__ = ("calls",)
    CALLS_FIELD_NUMBER: _ClassVar[int]
    calls: _containers.RepeatedCompositeFieldContainer[SessionCall]
    def __init__(self, calls: _Optional[_Iterable[_Union[SessionCall, _Mapping]]] = ...) -> None: ...

class SessionCall(_message.Message):
    __slots__ = ("call_id", "begin", "put", "get", "commit", "back", "consume", "credit", "settle", "cancel", "chunk", "open", "close", "browse", "unlock", "inquire", "set", "subscribe", "request_publications")
    CALL_ID_FIELD_NUMBER: _ClassVar[int]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    PUT_FIELD_NUMBER: _ClassVar[int]
    GET_FIELD_NUMBER: _ClassVar[int]
    COMMIT_FIELD_NUMBER: _ClassVar[int]
    BACK_FIELD_NUMBER: _ClassVar[int]
    CONSUME_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    SETTLE_FIELD_NUMBER: _ClassVar[int]
    CANCEL_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    OPEN_FIELD_NUMBER: _ClassVar[int]
    CLOSE_FIELD_NUMBER: _ClassVar[int]
    BROWSE_FIELD_NUMBER: _ClassVar[int]
    UNLOCK_FIELD_NUMBER: _ClassVar[int]
    INQUIRE_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIBE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_PUBLICATIONS_FIELD_NUMBER: _ClassVar[int]
    call_id: int
    begin: BeginCall
    put: PutCall
    get: GetCall
    commit: CommitCall
    back: BackCall
    consume: ConsumeCall
    credit: CreditCall
    settle: SettleCall
    cancel: CancelCall
    chunk: ChunkCall
    open: OpenCall
    close: CloseCall
    browse: BrowseCall
    unlock: UnlockCall
    inquire: InquireCall
    set: SetCall
    subscribe: SubscribeCall
    request_publications: RequestPublicationsCall
    def __init__(self, call_id: _Optional[int] = ..., begin: _Optional[_Union[BeginCall, _Mapping]] = ..., put: _Optional[_Union[PutCall, _Mapping]] = ..., get: _Optional[_Union[GetCall, _Mapping]] = ..., commit: _Optional[_Union[CommitCall, _Mapping]] = ..., back: _Optional[_Union[BackCall, _Mapping]] = ..., consume: _Optional[_Union[ConsumeCall, _Mapping]] = ..., credit: _Optional[_Union[CreditCall, _Mapping]] = ..., settle: _Optional[_Union[SettleCall, _Mapping]] = ..., cancel: _Optional[_Union[CancelCall, _Mapping]] = ..., chunk: _Optional[_Union[ChunkCall, _Mapping]] = ..., open: _Optional[_Union[OpenCall, _Mapping]] = ..., close: _Optional[_Union[CloseCall, _Mapping]] = ..., browse: _Optional[_Union[BrowseCall, _Mapping]] = ..., unlock: _Optional[_Union[UnlockCall, _Mapping]] = ..., inquire: _Optional[_Union[InquireCall, _Mapping]] = ..., set: _Optional[_Union[SetCall, _Mapping]] = ..., subscribe: _Optional[_Union[SubscribeCall, _Mapping]] = ..., request_publications: _Optional[_Union[RequestPublicationsCall, _Mapping]] = ...) -> None: ...

class BeginCall(_message.Message):
    __slots__ = ("unit_of_work_id",)
    UNIT_OF_WORK_ID_FIELD_NUMBER: _ClassVar[int]
    unit_of_work_id: bytes
    def __init__(self, unit_of_work_id: _Optional[bytes] = ...) -> None: ...

class BeginAnswer(_message.Message):
    __slots__ = ("unit_of_work_id",)
    UNIT_OF_WORK_ID_FIELD_NUMBER: _ClassVar[int]
    unit_of_work_id: bytes
    def __init__(self, unit_of_work_id: _Optional[bytes] = ...) -> None: ...

class PutCall(_message.Message):
    __slots__ = ("put", "syncpoint", "data_length", "brief", "handle", "logical_order")
    PUT_FIELD_NUMBER: _ClassVar[int]
    SYNCPOINT_FIELD_NUMBER: _ClassVar[int]
    DATA_LENGTH_FIELD_NUMBER: _ClassVar[int]
    BRIEF_FIELD_NUMBER: _ClassVar[int]
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    LOGICAL_ORDER_FIELD_NUMBER: _ClassVar[int]
    put: PutRequest
    syncpoint: bytes
    data_length: int
    brief: bool
    handle: int
    logical_order: bool
    def __init__(self, put: _Optional[_Union[PutRequest, _Mapping]] = ..., syncpoint: _Optional[bytes] = ..., data_length: _Optional[int] = ..., brief: _Optional[bool] = ..., handle: _Optional[int] = ..., logical_order: _Optional[bool] = ...) -> None: ...

class GetCall(_message.Message):
    __slots__ = ("get", "syncpoint", "wait_unlimited", "handle", "under_cursor", "accept_truncated", "syncpoint_if_persistent", "logical_order")
    GET_FIELD_NUMBER: _ClassVar[int]
    SYNCPOINT_FIELD_NUMBER: _ClassVar[int]
    WAIT_UNLIMITED_FIELD_NUMBER: _ClassVar[int]
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    UNDER_CURSOR_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    SYNCPOINT_IF_PERSISTENT_FIELD_NUMBER: _ClassVar[int]
    LOGICAL_ORDER_FIELD_NUMBER: _ClassVar[int]
    get: GetRequest
    syncpoint: bytes
    wait_unlimited: bool
    handle: int
    under_cursor: bool
    accept_truncated: bool
    syncpoint_if_persistent: bool
    logical_order: bool
    def __init__(self, get: _Optional[_Union[GetRequest, _Mapping]] = ..., syncpoint: _Optional[bytes] = ..., wait_unlimited: _Optional[bool] = ..., handle: _Optional[int] = ..., under_cursor: _Optional[bool] = ..., accept_truncated: _Optional[bool] = ..., syncpoint_if_persistent: _Optional[bool] = ..., logical_order: _Optional[bool] = ...) -> None: ...

class OpenCall(_message.Message):
    __slots__ = ("queue", "object_queue_manager", "input", "browse", "output", "inquire", "save_all_context", "pass_identity_context", "pass_all_context", "set_identity_context", "set_all_context", "fail_if_quiescing", "selector", "set", "dynamic_queue", "co_operative", "topic_object", "topic_string", "binding")
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    OBJECT_QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    INPUT_FIELD_NUMBER: _ClassVar[int]
    BROWSE_FIELD_NUMBER: _ClassVar[int]
    OUTPUT_FIELD_NUMBER: _ClassVar[int]
    INQUIRE_FIELD_NUMBER: _ClassVar[int]
    SAVE_ALL_CONTEXT_FIELD_NUMBER: _ClassVar[int]
    PASS_IDENTITY_CONTEXT_FIELD_NUMBER: _ClassVar[int]
    PASS_ALL_CONTEXT_FIELD_NUMBER: _ClassVar[int]
    SET_IDENTITY_CONTEXT_FIELD_NUMBER: _ClassVar[int]
    SET_ALL_CONTEXT_FIELD_NUMBER: _ClassVar[int]
    FAIL_IF_QUIESCING_FIELD_NUMBER: _ClassVar[int]
    SELECTOR_FIELD_NUMBER: _ClassVar[int]
    SET_FIELD_NUMBER: _ClassVar[int]
    DYNAMIC_QUEUE_FIELD_NUMBER: _ClassVar[int]
    CO_OPERATIVE_FIELD_NUMBER: _ClassVar[int]
    TOPIC_OBJECT_FIELD_NUMBER: _ClassVar[int]
    TOPIC_STRING_FIELD_NUMBER: _ClassVar[int]
    BINDING_FIELD_NUMBER: _ClassVar[int]
    queue: str
    object_queue_manager: str
    input: InputUse
    browse: bool
    output: bool
    inquire: bool
    save_all_context: bool
    pass_identity_context: bool
    pass_all_context: bool
    set_identity_context: bool
    set_all_context: bool
    fail_if_quiescing: bool
    selector: str
    set: bool
    dynamic_queue: str
    co_operative: bool
    topic_object: str
    topic_string: str
    binding: Binding
    def __init__(self, queue: _Optional[str] = ..., object_queue_manager: _Optional[str] = ..., input: _Optional[_Union[InputUse, str]] = ..., browse: _Optional[bool] = ..., output: _Optional[bool] = ..., inquire: _Optional[bool] = ..., save_all_context: _Optional[bool] = ..., pass_identity_context: _Optional[bool] = ..., pass_all_context: _Optional[bool] = ..., set_identity_context: _Optional[bool] = ..., set_all_context: _Optional[bool] = ..., fail_if_quiescing: _Optional[bool] = ..., selector: _Optional[str] = ..., set: _Optional[bool] = ..., dynamic_queue: _Optional[str] = ..., co_operative: _Optional[bool] = ..., topic_object: _Optional[str] = ..., topic_string: _Optional[str] = ..., binding: _Optional[_Union[Binding, str]] = ...) -> None: ...

class OpenAnswer(_message.Message):
    __slots__ = ("handle", "resolved_queue", "resolved_queue_manager")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    RESOLVED_QUEUE_FIELD_NUMBER: _ClassVar[int]
    RESOLVED_QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    handle: int
    resolved_queue: str
    resolved_queue_manager: str
    def __init__(self, handle: _Optional[int] = ..., resolved_queue: _Optional[str] = ..., resolved_queue_manager: _Optional[str] = ...) -> None: ...

class CloseCall(_message.Message):
    __slots__ = ("handle", "option")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    OPTION_FIELD_NUMBER: _ClassVar[int]
    handle: int
    option: CloseOption
    def __init__(self, handle: _Optional[int] = ..., option: _Optional[_Union[CloseOption, str]] = ...) -> None: ...

class SubscribeCall(_message.Message):
    __slots__ = ("name", "topic_object", "topic_string", "character_wildcards", "selector", "queue", "queue_manager", "correlation_id", "user_data", "expiry", "durable", "create", "resume", "new_publications_only", "on_request", "without_properties", "fail_if_quiescing")
    NAME_FIELD_NUMBER: _ClassVar[int]
    TOPIC_OBJECT_FIELD_NUMBER: _ClassVar[int]
    TOPIC_STRING_FIELD_NUMBER: _ClassVar[int]
    CHARACTER_WILDCARDS_FIELD_NUMBER: _ClassVar[int]
    SELECTOR_FIELD_NUMBER: _ClassVar[int]
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    USER_DATA_FIELD_NUMBER: _ClassVar[int]
    EXPIRY_FIELD_NUMBER: _ClassVar[int]
    DURABLE_FIELD_NUMBER: _ClassVar[int]
    CREATE_FIELD_NUMBER: _ClassVar[int]
    RESUME_FIELD_NUMBER: _ClassVar[int]
    NEW_PUBLICATIONS_ONLY_FIELD_NUMBER: _ClassVar[int]
    ON_REQUEST_FIELD_NUMBER: _ClassVar[int]
    WITHOUT_PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    FAIL_IF_QUIESCING_FIELD_NUMBER: _ClassVar[int]
    name: str
    topic_object: str
    topic_string: str
    character_wildcards: bool
    selector: str
    queue: str
    queue_manager: str
    correlation_id: bytes
    user_data: str
    expiry: int
    durable: bool
    create: bool
    resume: bool
    new_publications_only: bool
    on_request: bool
    without_properties: bool
    fail_if_quiescing: bool
    def __init__(self, name: _Optional[str] = ..., topic_object: _Optional[str] = ..., topic_string: _Optional[str] = ..., character_wildcards: _Optional[bool] = ..., selector: _Optional[str] = ..., queue: _Optional[str] = ..., queue_manager: _Optional[str] = ..., correlation_id: _Optional[bytes] = ..., user_data: _Optional[str] = ..., expiry: _Optional[int] = ..., durable: _Optional[bool] = ..., create: _Optional[bool] = ..., resume: _Optional[bool] = ..., new_publications_only: _Optional[bool] = ..., on_request: _Optional[bool] = ..., without_properties: _Optional[bool] = ..., fail_if_quiescing: _Optional[bool] = ...) -> None: ...

class SubscribeAnswer(_message.Message):
    __slots__ = ("handle", "name", "subscription_id", "topic", "queue", "queue_handle", "resumed")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIPTION_ID_FIELD_NUMBER: _ClassVar[int]
    TOPIC_FIELD_NUMBER: _ClassVar[int]
    QUEUE_FIELD_NUMBER: _ClassVar[int]
    QUEUE_HANDLE_FIELD_NUMBER: _ClassVar[int]
    RESUMED_FIELD_NUMBER: _ClassVar[int]
    handle: int
    name: str
    subscription_id: bytes
    topic: str
    queue: str
    queue_handle: int
    resumed: bool
    def __init__(self, handle: _Optional[int] = ..., name: _Optional[str] = ..., subscription_id: _Optional[bytes] = ..., topic: _Optional[str] = ..., queue: _Optional[str] = ..., queue_handle: _Optional[int] = ..., resumed: _Optional[bool] = ...) -> None: ...

class RequestPublicationsCall(_message.Message):
    __slots__ = ("handle",)
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    handle: int
    def __init__(self, handle: _Optional[int] = ...) -> None: ...

class PublicationsAnswer(_message.Message):
    __slots__ = ("publications",)
    PUBLICATIONS_FIELD_NUMBER: _ClassVar[int]
    publications: int
    def __init__(self, publications: _Optional[int] = ...) -> None: ...

class InquireCall(_message.Message):
    __slots__ = ("handle", "names")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    NAMES_FIELD_NUMBER: _ClassVar[int]
    handle: int
    names: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, handle: _Optional[int] = ..., names: _Optional[_Iterable[str]] = ...) -> None: ...

class Attribute(_message.Message):
    __slots__ = ("name", "integer", "text")
    NAME_FIELD_NUMBER: _ClassVar[int]
    INTEGER_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    name: str
    integer: int
    text: str
    def __init__(self, name: _Optional[str] = ..., integer: _Optional[int] = ..., text: _Optional[str] = ...) -> None: ...

class InquireAnswer(_message.Message):
    __slots__ = ("attributes", "reason")
    ATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    attributes: _containers.RepeatedCompositeFieldContainer[Attribute]
    reason: int
    def __init__(self, attributes: _Optional[_Iterable[_Union[Attribute, _Mapping]]] = ..., reason: _Optional[int] = ...) -> None: ...

class SetCall(_message.Message):
    __slots__ = ("handle", "attributes")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    ATTRIBUTES_FIELD_NUMBER: _ClassVar[int]
    handle: int
    attributes: _containers.RepeatedCompositeFieldContainer[Attribute]
    def __init__(self, handle: _Optional[int] = ..., attributes: _Optional[_Iterable[_Union[Attribute, _Mapping]]] = ...) -> None: ...

class BrowseCall(_message.Message):
    __slots__ = ("handle", "step", "message_id", "correlation_id", "lock", "group_id", "message_sequence_number", "logical_order", "all_messages_available", "fail_if_quiescing", "convert", "properties", "wait_ms", "wait_unlimited", "length_max", "accept_truncated", "message_token", "unmarked", "mark", "mark_for_all", "unmark", "unmark_for_all")
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    STEP_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    CORRELATION_ID_FIELD_NUMBER: _ClassVar[int]
    LOCK_FIELD_NUMBER: _ClassVar[int]
    GROUP_ID_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_SEQUENCE_NUMBER_FIELD_NUMBER: _ClassVar[int]
    LOGICAL_ORDER_FIELD_NUMBER: _ClassVar[int]
    ALL_MESSAGES_AVAILABLE_FIELD_NUMBER: _ClassVar[int]
    FAIL_IF_QUIESCING_FIELD_NUMBER: _ClassVar[int]
    CONVERT_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    WAIT_UNLIMITED_FIELD_NUMBER: _ClassVar[int]
    LENGTH_MAX_FIELD_NUMBER: _ClassVar[int]
    ACCEPT_TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_TOKEN_FIELD_NUMBER: _ClassVar[int]
    UNMARKED_FIELD_NUMBER: _ClassVar[int]
    MARK_FIELD_NUMBER: _ClassVar[int]
    MARK_FOR_ALL_FIELD_NUMBER: _ClassVar[int]
    UNMARK_FIELD_NUMBER: _ClassVar[int]
    UNMARK_FOR_ALL_FIELD_NUMBER: _ClassVar[int]
    handle: int
    step: BrowseStep
    message_id: bytes
    correlation_id: bytes
    lock: bool
    group_id: bytes
    message_sequence_number: int
    logical_order: bool
    all_messages_available: bool
    fail_if_quiescing: bool
    convert: Conversion
    properties: PropertyOption
    wait_ms: int
    wait_unlimited: bool
    length_max: int
    accept_truncated: bool
    message_token: bytes
    unmarked: bool
    mark: bool
    mark_for_all: bool
    unmark: bool
    unmark_for_all: bool
    def __init__(self, handle: _Optional[int] = ..., step: _Optional[_Union[BrowseStep, str]] = ..., message_id: _Optional[bytes] = ..., correlation_id: _Optional[bytes] = ..., lock: _Optional[bool] = ..., group_id: _Optional[bytes] = ..., message_sequence_number: _Optional[int] = ..., logical_order: _Optional[bool] = ..., all_messages_available: _Optional[bool] = ..., fail_if_quiescing: _Optional[bool] = ..., convert: _Optional[_Union[Conversion, _Mapping]] = ..., properties: _Optional[_Union[PropertyOption, str]] = ..., wait_ms: _Optional[int] = ..., wait_unlimited: _Optional[bool] = ..., length_max: _Optional[int] = ..., accept_truncated: _Optional[bool] = ..., message_token: _Optional[bytes] = ..., unmarked: _Optional[bool] = ..., mark: _Optional[bool] = ..., mark_for_all: _Optional[bool] = ..., unmark: _Optional[bool] = ..., unmark_for_all: _Optional[bool] = ...) -> None: ...

class UnlockCall(_message.Message):
    __slots__ = ("handle",)
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    handle: int
    def __init__(self, handle: _Optional[int] = ...) -> None: ...

class CommitCall(_message.Message):
    __slots__ = ("unit_of_work_id",)
    UNIT_OF_WORK_ID_FIELD_NUMBER: _ClassVar[int]
    unit_of_work_id: bytes
    def __init__(self, unit_of_work_id: _Optional[bytes] = ...) -> None: ...

class BackCall(_message.Message):
    __slots__ = ("unit_of_work_id", "cause", "reject", "release")
    UNIT_OF_WORK_ID_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    REJECT_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    unit_of_work_id: bytes
    cause: str
    reject: bool
    release: bool
    def __init__(self, unit_of_work_id: _Optional[bytes] = ..., cause: _Optional[str] = ..., reject: _Optional[bool] = ..., release: _Optional[bool] = ...) -> None: ...

class DoneAnswer(_message.Message):
    __slots__ = ("reason", "backouts")
    REASON_FIELD_NUMBER: _ClassVar[int]
    BACKOUTS_FIELD_NUMBER: _ClassVar[int]
    reason: int
    backouts: _containers.RepeatedCompositeFieldContainer[BackoutResult]
    def __init__(self, reason: _Optional[int] = ..., backouts: _Optional[_Iterable[_Union[BackoutResult, _Mapping]]] = ...) -> None: ...

class BackoutResult(_message.Message):
    __slots__ = ("message_id", "delivery", "action", "attempt", "attempts_max", "delay_ms", "moved_to", "text")
    MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_FIELD_NUMBER: _ClassVar[int]
    ACTION_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_MAX_FIELD_NUMBER: _ClassVar[int]
    DELAY_MS_FIELD_NUMBER: _ClassVar[int]
    MOVED_TO_FIELD_NUMBER: _ClassVar[int]
    TEXT_FIELD_NUMBER: _ClassVar[int]
    message_id: bytes
    delivery: int
    action: BackoutAction
    attempt: int
    attempts_max: int
    delay_ms: int
    moved_to: str
    text: str
    def __init__(self, message_id: _Optional[bytes] = ..., delivery: _Optional[int] = ..., action: _Optional[_Union[BackoutAction, str]] = ..., attempt: _Optional[int] = ..., attempts_max: _Optional[int] = ..., delay_ms: _Optional[int] = ..., moved_to: _Optional[str] = ..., text: _Optional[str] = ...) -> None: ...

class ConsumeCall(_message.Message):
    __slots__ = ("get", "mode", "credit", "input", "handle", "tells_shown")
    GET_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    INPUT_FIELD_NUMBER: _ClassVar[int]
    HANDLE_FIELD_NUMBER: _ClassVar[int]
    TELLS_SHOWN_FIELD_NUMBER: _ClassVar[int]
    get: GetRequest
    mode: ConsumeMode
    credit: int
    input: InputUse
    handle: int
    tells_shown: bool
    def __init__(self, get: _Optional[_Union[GetRequest, _Mapping]] = ..., mode: _Optional[_Union[ConsumeMode, str]] = ..., credit: _Optional[int] = ..., input: _Optional[_Union[InputUse, str]] = ..., handle: _Optional[int] = ..., tells_shown: _Optional[bool] = ...) -> None: ...

class CreditCall(_message.Message):
    __slots__ = ("consumer", "credit", "shown")
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    SHOWN_FIELD_NUMBER: _ClassVar[int]
    consumer: int
    credit: int
    shown: int
    def __init__(self, consumer: _Optional[int] = ..., credit: _Optional[int] = ..., shown: _Optional[int] = ...) -> None: ...

class SettleCall(_message.Message):
    __slots__ = ("consumer", "deliveries", "settlement", "unit_of_work_id", "credit", "cause", "reject", "release")
    CONSUMER_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    SETTLEMENT_FIELD_NUMBER: _ClassVar[int]
    UNIT_OF_WORK_ID_FIELD_NUMBER: _ClassVar[int]
    CREDIT_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    REJECT_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    consumer: int
    deliveries: _containers.RepeatedScalarFieldContainer[int]
    settlement: Settlement
    unit_of_work_id: bytes
    credit: int
    cause: str
    reject: bool
    release: bool
    def __init__(self, consumer: _Optional[int] = ..., deliveries: _Optional[_Iterable[int]] = ..., settlement: _Optional[_Union[Settlement, str]] = ..., unit_of_work_id: _Optional[bytes] = ..., credit: _Optional[int] = ..., cause: _Optional[str] = ..., reject: _Optional[bool] = ..., release: _Optional[bool] = ...) -> None: ...

class CancelCall(_message.Message):
    __slots__ = ("call_id",)
    CALL_ID_FIELD_NUMBER: _ClassVar[int]
    call_id: int
    def __init__(self, call_id: _Optional[int] = ...) -> None: ...

class ChunkCall(_message.Message):
    __slots__ = ("data",)
    DATA_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    def __init__(self, data: _Optional[bytes] = ...) -> None: ...

class SessionResponse(_message.Message):
    __slots__ = ("answers",)
    ANSWERS_FIELD_NUMBER: _ClassVar[int]
    answers: _containers.RepeatedCompositeFieldContainer[SessionAnswer]
    def __init__(self, answers: _Optional[_Iterable[_Union[SessionAnswer, _Mapping]]] = ...) -> None: ...

class SessionAnswer(_message.Message):
    __slots__ = ("call_id", "begin", "put", "puts", "get", "done", "deliveries", "chunk", "error", "open", "inquire", "subscribe", "publications")
    CALL_ID_FIELD_NUMBER: _ClassVar[int]
    BEGIN_FIELD_NUMBER: _ClassVar[int]
    PUT_FIELD_NUMBER: _ClassVar[int]
    PUTS_FIELD_NUMBER: _ClassVar[int]
    GET_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    OPEN_FIELD_NUMBER: _ClassVar[int]
    INQUIRE_FIELD_NUMBER: _ClassVar[int]
    SUBSCRIBE_FIELD_NUMBER: _ClassVar[int]
    PUBLICATIONS_FIELD_NUMBER: _ClassVar[int]
    call_id: int
    begin: BeginAnswer
    put: PutResponse
    puts: PutsAnswer
    get: GetResponse
    done: DoneAnswer
    deliveries: Deliveries
    chunk: ChunkAnswer
    error: Error
    open: OpenAnswer
    inquire: InquireAnswer
    subscribe: SubscribeAnswer
    publications: PublicationsAnswer
    def __init__(self, call_id: _Optional[int] = ..., begin: _Optional[_Union[BeginAnswer, _Mapping]] = ..., put: _Optional[_Union[PutResponse, _Mapping]] = ..., puts: _Optional[_Union[PutsAnswer, _Mapping]] = ..., get: _Optional[_Union[GetResponse, _Mapping]] = ..., done: _Optional[_Union[DoneAnswer, _Mapping]] = ..., deliveries: _Optional[_Union[Deliveries, _Mapping]] = ..., chunk: _Optional[_Union[ChunkAnswer, _Mapping]] = ..., error: _Optional[_Union[Error, _Mapping]] = ..., open: _Optional[_Union[OpenAnswer, _Mapping]] = ..., inquire: _Optional[_Union[InquireAnswer, _Mapping]] = ..., subscribe: _Optional[_Union[SubscribeAnswer, _Mapping]] = ..., publications: _Optional[_Union[PublicationsAnswer, _Mapping]] = ...) -> None: ...

class PutsAnswer(_message.Message):
    __slots__ = ("message_ids",)
    MESSAGE_IDS_FIELD_NUMBER: _ClassVar[int]
    message_ids: bytes
    def __init__(self, message_ids: _Optional[bytes] = ...) -> None: ...

class Deliveries(_message.Message):
    __slots__ = ("deliveries",)
    DELIVERIES_FIELD_NUMBER: _ClassVar[int]
    deliveries: _containers.RepeatedCompositeFieldContainer[Delivery]
    def __init__(self, deliveries: _Optional[_Iterable[_Union[Delivery, _Mapping]]] = ...) -> None: ...

class Delivery(_message.Message):
    __slots__ = ("delivery", "message", "data_length", "examined", "reason")
    DELIVERY_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    DATA_LENGTH_FIELD_NUMBER: _ClassVar[int]
    EXAMINED_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    delivery: int
    message: Message
    data_length: int
    examined: int
    reason: int
    def __init__(self, delivery: _Optional[int] = ..., message: _Optional[_Union[Message, _Mapping]] = ..., data_length: _Optional[int] = ..., examined: _Optional[int] = ..., reason: _Optional[int] = ...) -> None: ...

class ChunkAnswer(_message.Message):
    __slots__ = ("data", "delivery")
    DATA_FIELD_NUMBER: _ClassVar[int]
    DELIVERY_FIELD_NUMBER: _ClassVar[int]
    data: bytes
    delivery: int
    def __init__(self, data: _Optional[bytes] = ..., delivery: _Optional[int] = ...) -> None: ...

class Error(_message.Message):
    __slots__ = ("completion_code", "reason", "reason_name", "object", "queue_manager", "message", "message_length")
    COMPLETION_CODE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    REASON_NAME_FIELD_NUMBER: _ClassVar[int]
    OBJECT_FIELD_NUMBER: _ClassVar[int]
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_LENGTH_FIELD_NUMBER: _ClassVar[int]
    completion_code: int
    reason: int
    reason_name: str
    object: str
    queue_manager: str
    message: str
    message_length: int
    def __init__(self, completion_code: _Optional[int] = ..., reason: _Optional[int] = ..., reason_name: _Optional[str] = ..., object: _Optional[str] = ..., queue_manager: _Optional[str] = ..., message: _Optional[str] = ..., message_length: _Optional[int] = ...) -> None: ...

class GetUnitOfWorkRequest(_message.Message):
    __slots__ = ("queue_manager", "unit_of_work_id")
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    UNIT_OF_WORK_ID_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    unit_of_work_id: bytes
    def __init__(self, queue_manager: _Optional[str] = ..., unit_of_work_id: _Optional[bytes] = ...) -> None: ...

class GetUnitOfWorkResponse(_message.Message):
    __slots__ = ("state", "message_id", "open")
    STATE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    OPEN_FIELD_NUMBER: _ClassVar[int]
    state: UnitOfWorkState
    message_id: bytes
    open: bool
    def __init__(self, state: _Optional[_Union[UnitOfWorkState, str]] = ..., message_id: _Optional[bytes] = ..., open: _Optional[bool] = ...) -> None: ...

class ResolveUnitOfWorkRequest(_message.Message):
    __slots__ = ("queue_manager", "unit_of_work_id", "age_ms", "queue_manager_id", "put")
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    UNIT_OF_WORK_ID_FIELD_NUMBER: _ClassVar[int]
    AGE_MS_FIELD_NUMBER: _ClassVar[int]
    QUEUE_MANAGER_ID_FIELD_NUMBER: _ClassVar[int]
    PUT_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    unit_of_work_id: bytes
    age_ms: int
    queue_manager_id: str
    put: PutRequest
    def __init__(self, queue_manager: _Optional[str] = ..., unit_of_work_id: _Optional[bytes] = ..., age_ms: _Optional[int] = ..., queue_manager_id: _Optional[str] = ..., put: _Optional[_Union[PutRequest, _Mapping]] = ...) -> None: ...

class ResolveUnitOfWorkResponse(_message.Message):
    __slots__ = ("state", "message_id")
    STATE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_ID_FIELD_NUMBER: _ClassVar[int]
    state: UnitOfWorkState
    message_id: bytes
    def __init__(self, state: _Optional[_Union[UnitOfWorkState, str]] = ..., message_id: _Optional[bytes] = ...) -> None: ...

class HandshakeRequest(_message.Message):
    __slots__ = ("queue_manager",)
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    def __init__(self, queue_manager: _Optional[str] = ...) -> None: ...

class HandshakeResponse(_message.Message):
    __slots__ = ("queue_manager", "queue_manager_id", "user", "max_message_length", "version", "location")
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    QUEUE_MANAGER_ID_FIELD_NUMBER: _ClassVar[int]
    USER_FIELD_NUMBER: _ClassVar[int]
    MAX_MESSAGE_LENGTH_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    LOCATION_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    queue_manager_id: str
    user: str
    max_message_length: int
    version: str
    location: Location
    def __init__(self, queue_manager: _Optional[str] = ..., queue_manager_id: _Optional[str] = ..., user: _Optional[str] = ..., max_message_length: _Optional[int] = ..., version: _Optional[str] = ..., location: _Optional[_Union[Location, _Mapping]] = ...) -> None: ...

class GetChannelTableRequest(_message.Message):
    __slots__ = ("queue_manager",)
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    def __init__(self, queue_manager: _Optional[str] = ...) -> None: ...

class GetChannelTableResponse(_message.Message):
    __slots__ = ("json",)
    JSON_FIELD_NUMBER: _ClassVar[int]
    json: str
    def __init__(self, json: _Optional[str] = ...) -> None: ...

class LocateRequest(_message.Message):
    __slots__ = ("queue_manager", "channel", "requester", "wait_ms", "min_epoch")
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    CHANNEL_FIELD_NUMBER: _ClassVar[int]
    REQUESTER_FIELD_NUMBER: _ClassVar[int]
    WAIT_MS_FIELD_NUMBER: _ClassVar[int]
    MIN_EPOCH_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    channel: str
    requester: bool
    wait_ms: int
    min_epoch: int
    def __init__(self, queue_manager: _Optional[str] = ..., channel: _Optional[str] = ..., requester: _Optional[bool] = ..., wait_ms: _Optional[int] = ..., min_epoch: _Optional[int] = ...) -> None: ...

class LocateResponse(_message.Message):
    __slots__ = ("location",)
    LOCATION_FIELD_NUMBER: _ClassVar[int]
    location: Location
    def __init__(self, location: _Optional[_Union[Location, _Mapping]] = ...) -> None: ...

class Location(_message.Message):
    __slots__ = ("queue_manager", "active", "epoch", "addresses")
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    active: bool
    epoch: int
    addresses: _containers.RepeatedScalarFieldContainer[str]
    def __init__(self, queue_manager: _Optional[str] = ..., active: _Optional[bool] = ..., epoch: _Optional[int] = ..., addresses: _Optional[_Iterable[str]] = ...) -> None: ...
