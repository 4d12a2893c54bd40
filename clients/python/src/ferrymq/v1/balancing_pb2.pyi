from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Obstacle(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    OBSTACLE_UNSPECIFIED: _ClassVar[Obstacle]
    OBSTACLE_TRANSACTION: _ClassVar[Obstacle]
    OBSTACLE_CONCURRENT_WORK: _ClassVar[Obstacle]
    OBSTACLE_REPLY: _ClassVar[Obstacle]
    OBSTACLE_GROUP: _ClassVar[Obstacle]
    OBSTACLE_DYNAMIC_QUEUE: _ClassVar[Obstacle]
    OBSTACLE_SUBSCRIPTION: _ClassVar[Obstacle]
    OBSTACLE_EXCLUSIVE_INPUT: _ClassVar[Obstacle]
    OBSTACLE_BROWSE: _ClassVar[Obstacle]
    OBSTACLE_BINDING: _ClassVar[Obstacle]
    OBSTACLE_TARGET_UNUSABLE: _ClassVar[Obstacle]
    OBSTACLE_TARGET_FULL: _ClassVar[Obstacle]
OBSTACLE_UNSPECIFIED: Obstacle
OBSTACLE_TRANSACTION: Obstacle
OBSTACLE_CONCURRENT_WORK: Obstacle
OBSTACLE_REPLY: Obstacle
OBSTACLE_GROUP: Obstacle
OBSTACLE_DYNAMIC_QUEUE: Obstacle
OBSTACLE_SUBSCRIPTION: Obstacle
OBSTACLE_EXCLUSIVE_INPUT: Obstacle
OBSTACLE_BROWSE: Obstacle
OBSTACLE_BINDING: Obstacle
OBSTACLE_TARGET_UNUSABLE: Obstacle
OBSTACLE_TARGET_FULL: Obstacle

class AwaitMoveRequest(_message.Message):
    __slots__ = ("queue_manager", "instance", "obstacle", "declined", "declined_because")
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    INSTANCE_FIELD_NUMBER: _ClassVar[int]
    OBSTACLE_FIELD_NUMBER: _ClassVar[int]
    DECLINED_FIELD_NUMBER: _ClassVar[int]
    DECLINED_BECAUSE_FIELD_NUMBER: _ClassVar[int]
    queue_manager: str
    instance: str
    obstacle: Obstacle
    declined: int
    declined_because: Obstacle
    def __init__(self, queue_manager: _Optional[str] = ..., instance: _Optional[str] = ..., obstacle: _Optional[_Union[Obstacle, str]] = ..., declined: _Optional[int] = ..., declined_because: _Optional[_Union[Obstacle, str]] = ...) -> None: ...

class AwaitMoveResponse(_message.Message):
    __slots__ = ("move", "pause_ms")
    MOVE_FIELD_NUMBER: _ClassVar[int]
    PAUSE_MS_FIELD_NUMBER: _ClassVar[int]
    move: Move
    pause_ms: int
    def __init__(self, move: _Optional[_Union[Move, _Mapping]] = ..., pause_ms: _Optional[int] = ...) -> None: ...

class Move(_message.Message):
    __slots__ = ("id", "cluster", "queue_manager", "addresses", "limit")
    ID_FIELD_NUMBER: _ClassVar[int]
    CLUSTER_FIELD_NUMBER: _ClassVar[int]
    QUEUE_MANAGER_FIELD_NUMBER: _ClassVar[int]
    ADDRESSES_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    id: int
    cluster: str
    queue_manager: str
    addresses: _containers.RepeatedScalarFieldContainer[str]
    limit: int
    def __init__(self, id: _Optional[int] = ..., cluster: _Optional[str] = ..., queue_manager: _Optional[str] = ..., addresses: _Optional[_Iterable[str]] = ..., limit: _Optional[int] = ...) -> None: ...

class ConfirmArrivalRequest(_message.Message):
    __slots__ = ("instance", "move")
    INSTANCE_FIELD_NUMBER: _ClassVar[int]
    MOVE_FIELD_NUMBER: _ClassVar[int]
    instance: str
    move: Move
    def __init__(self, instance: _Optional[str] = ..., move: _Optional[_Union[Move, _Mapping]] = ...) -> None: ...

class ConfirmArrivalResponse(_message.Message):
    __slots__ = ("confirmed",)
    CONFIRMED_FIELD_NUMBER: _ClassVar[int]
    confirmed: bool
    def __init__(self, confirmed: _Optional[bool] = ...) -> None: ...
