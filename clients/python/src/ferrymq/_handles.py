"""Queue and subscription handles that survive a reconnect."""

import contextlib
from abc import ABC, abstractmethod

from ._link import STALE_SESSION_SECONDS, Link
from ._retry import Backoff
from ._session import Session
from ._tasks import Callback, Future, Scope, Task, wait
from .errors import ConnectionLostError, MQError, Reason
from .message import Message, PropertyValue, from_wire, oneof_value
from .v1 import balancing_pb2 as balancing
from .v1 import messaging_pb2 as pb

_MQQDT_PERMANENT_DYNAMIC = 2
_MQQDT_TEMPORARY_DYNAMIC = 3
_IN_USE = (Reason.OBJECT_IN_USE, Reason.OBJECT_ALREADY_EXISTS, Reason.SUBSCRIPTION_IN_USE)


def _closed_error() -> MQError:
    return MQError(Reason.HOBJ_ERROR, "the handle is closed")


async def _close_handle(
    session: Session, handle: int, option: pb.CloseOption = pb.CLOSE_OPTION_UNSPECIFIED
) -> None:
    await session.call(pb.SessionCall(close=pb.CloseCall(handle=handle, option=option)))


def _obstacle(call: pb.OpenCall) -> balancing.Obstacle | None:
    if call.dynamic_queue:
        return balancing.OBSTACLE_DYNAMIC_QUEUE
    if call.input == pb.INPUT_USE_EXCLUSIVE:
        return balancing.OBSTACLE_EXCLUSIVE_INPUT
    return balancing.OBSTACLE_BROWSE if call.browse else None


class Handle[State](ABC):
    """An object at the queue manager that is opened again on each new session."""

    is_durable = False

    def __init__(self, link: Link, obstacle: balancing.Obstacle | None) -> None:
        """`obstacle` is why the object would not be the same on another queue manager."""
        self.link = link
        self._obstacle = obstacle
        self.calls = Scope()
        # The open is a task of its own, so that an interrupted caller cannot leak the handle.
        self._opening: tuple[Session, Task[State]] | None = None
        self._closing: Future[None] | None = None

    async def open(self) -> None:
        if self._obstacle and not self._closing:
            self.link.objects.obstacles[self] = self._obstacle
        try:
            await self.link.settle()
            await self.link.run(self.restore)
            self.link.check_open()
        except BaseException:
            self.close()
            raise
        self.link.register(self)
        if not self._closing:
            self.link.objects.handles[self] = None

    async def restore(self, session: Session) -> State:
        if self._closing:
            raise _closed_error()
        if session.failure:
            raise ConnectionLostError(session.failure.reason, session.failure.text)
        if not self._opening or self._opening[0] is not session or self._opening[1].error:
            self._opening = session, self.link.host.spawn(self._open(session))
        task = self._opening[1]
        await wait(task)
        return task.result()

    @property
    def is_of_requester(self) -> bool:
        """Whether it is a requester's temporary queue, which holds nothing between requests."""
        return False

    def is_on(self, session: Session) -> bool:
        return bool(self._opening and self._opening[0] is session and not self._opening[1].error)

    async def reopen(self, target: Session) -> Callback:
        """Open it on the target of a move. The result makes the handle use that."""
        task = self.link.host.spawn(self._open(target))
        await wait(task)
        state = task.result()

        def adopt() -> None:
            if self._closing:
                self.link.clean_up(self._release(target, state))
            else:
                self._opening = target, task

        return adopt

    async def on(self, session: Session) -> State:
        """Return the state on `session`, waiting for the old session to release the object."""
        backoff = None
        while True:
            try:
                return await self.restore(session)
            except MQError as error:
                backoff = backoff or Backoff(STALE_SESSION_SECONDS)
                if error.reason not in _IN_USE or not await backoff.pause():
                    raise

    @abstractmethod
    async def number(self, session: Session) -> int:
        """The handle number of the queue on `session`."""

    def give_back(self) -> None:  # noqa: B027
        """A handle holds no messages."""

    def close(self) -> Future[None]:
        if not self._closing:
            self.link.unregister(self)
            self.link.objects.handles.pop(self, None)
            self.link.objects.obstacles.pop(self, None)
            self.link.end_calls(self.calls, _closed_error)
            self._closing = self.link.clean_up(self._close())
        return self._closing

    async def _close(self) -> None:
        if self._opening:
            session, task = self._opening
            await wait(task)
            with contextlib.suppress(ConnectionLostError):
                if not task.error:
                    await self._release(session, task.result())

    @abstractmethod
    async def _open(self, session: Session) -> State: ...

    @abstractmethod
    async def _release(self, session: Session, state: State) -> None: ...


class QueueHandle(Handle[pb.OpenAnswer]):
    """An open queue. A dynamic queue keeps its name when it is restored."""

    def __init__(self, link: Link, call: pb.OpenCall, *, delete_dynamic: bool = False) -> None:
        super().__init__(link, _obstacle(call))
        self._call = call
        self._delete_dynamic = delete_dynamic
        self._definition_type = 0

    @property
    def name(self) -> str:
        return self._call.dynamic_queue or self._call.queue

    @property
    def destination(self) -> pb.PutRequest:
        """Where its puts go."""
        return pb.PutRequest(queue=self.name, object_queue_manager=self._call.object_queue_manager)

    @property
    def is_temporary(self) -> bool:
        return self._definition_type == _MQQDT_TEMPORARY_DYNAMIC

    @property
    def is_of_requester(self) -> bool:
        return self._delete_dynamic and self.is_temporary

    async def number(self, session: Session) -> int:
        return (await self.on(session)).handle

    async def inquire(self, names: tuple[str, ...]) -> dict[str, PropertyValue]:
        async def ask(session: Session) -> pb.SessionAnswer:
            call = pb.InquireCall(handle=await self.number(session), names=names)
            return await session.call(pb.SessionCall(inquire=call))

        answer = await self.link.run(ask)
        return {item.name: oneof_value(item) for item in answer.inquire.attributes}

    async def _open(self, session: Session) -> pb.OpenAnswer:
        try:
            opened = (await session.call(pb.SessionCall(open=self._call))).open
        except MQError as error:
            survived = self._definition_type == _MQQDT_PERMANENT_DYNAMIC
            if error.reason != Reason.OBJECT_ALREADY_EXISTS or not survived:
                raise
            call = pb.SessionCall(open=self._call)
            call.open.queue = self.name
            return (await session.call(call)).open
        # Without a `dynamic_queue`, a model queue makes one whose name starts so.
        is_unnamed = opened.resolved_queue.startswith("AMQ.") and opened.resolved_queue != self.name
        if is_unnamed and not self._closing:
            self.link.objects.obstacles[self] = balancing.OBSTACLE_DYNAMIC_QUEUE
        if self._call.dynamic_queue:
            inquire = pb.InquireCall(handle=opened.handle, names=["DefinitionType"])
            answer = await session.call(pb.SessionCall(inquire=inquire))
            for attribute in answer.inquire.attributes:
                self._definition_type = attribute.integer
            is_dynamic = self._definition_type >= _MQQDT_PERMANENT_DYNAMIC
            if not is_dynamic or opened.resolved_queue == self._call.queue:
                await _close_handle(session, opened.handle)
                raise MQError(Reason.OPTIONS_ERROR, "not a model queue", self._call.queue)
            self._call.dynamic_queue = opened.resolved_queue
        return opened

    async def _release(self, session: Session, state: pb.OpenAnswer) -> None:
        if self._delete_dynamic and self._definition_type == _MQQDT_PERMANENT_DYNAMIC:
            await _close_handle(session, state.handle, pb.CLOSE_OPTION_DELETE_PURGE)
        else:
            await _close_handle(session, state.handle)


class Cursor(QueueHandle):
    """A queue that is open for browse. Its position does not survive a reconnect."""

    def __init__(self, link: Link, queue: str, selector: str, convert: bool) -> None:
        super().__init__(link, pb.OpenCall(queue=queue, browse=True, selector=selector))
        self._convert = pb.Conversion() if convert else None

    async def next(self) -> Message | None:
        if not self._opening:
            await self.open()
            self.link.unregister(self)
        assert self._opening, "set by open"
        session, opened = self._opening
        browse = pb.BrowseCall(
            handle=opened.result().handle,
            step=pb.BROWSE_STEP_NEXT,
            properties=pb.PROPERTY_OPTION_IN_DESCRIPTOR,
            convert=self._convert,
        )
        answer = (await session.call(pb.SessionCall(browse=browse))).get
        return received(self.link, answer) if answer.HasField("message") else None


class SubscriptionHandle(Handle[pb.SubscribeAnswer]):
    """A subscription with a managed queue."""

    def __init__(self, link: Link, call: pb.SubscribeCall) -> None:
        super().__init__(link, balancing.OBSTACLE_SUBSCRIPTION)
        self._call = call
        self.is_durable = call.durable

    async def number(self, session: Session) -> int:
        return (await self.on(session)).queue_handle

    async def remove(self) -> None:
        async def remove_on(session: Session) -> None:
            state = await self.on(session)
            # Both at once, so that an interruption cannot separate them.
            closed = session.submit(pb.SessionCall(close=pb.CloseCall(handle=state.queue_handle)))
            option = pb.CLOSE_OPTION_REMOVE_SUBSCRIPTION
            await _close_handle(session, state.handle, option)
            await session.result(closed)

        await self.link.settle()
        await self.link.run(remove_on)
        self._opening = None
        self.close()

    async def _open(self, session: Session) -> pb.SubscribeAnswer:
        return (await session.call(pb.SessionCall(subscribe=self._call))).subscribe

    async def _release(self, session: Session, state: pb.SubscribeAnswer) -> None:
        # An interrupted `remove` has closed the handles already.
        for handle in (state.queue_handle, state.handle):
            try:
                await _close_handle(session, handle)
            except MQError as error:
                if error.reason != Reason.HOBJ_ERROR:
                    raise


def received(link: Link, answer: pb.GetResponse | pb.Delivery) -> Message:
    if answer.reason:
        message_id = answer.message.descriptor.message_id.hex()
        link.warn("message %s was received with warning %d", message_id, answer.reason)
    return from_wire(answer.message)
