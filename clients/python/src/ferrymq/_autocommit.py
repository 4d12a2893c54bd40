"""Calls outside a transaction: each takes effect once, or raises."""

import functools
import os
from collections.abc import Callable
from dataclasses import replace

from ._handles import QueueHandle, received
from ._link import Link
from ._requests import Destination, Get, Put, put_result
from ._retry import Deadline
from ._session import Session
from ._tasks import Future, Interrupted, wait
from ._unit import Unit, new_unit_id
from ._unseen import Unseen
from .errors import (
    BackedOutError,
    ConnectionLostError,
    InDoubtError,
    MQError,
    Reason,
    TimeLimitError,
)
from .message import (
    MQRO_PASS_CORREL_ID,
    MQRO_PASS_DISCARD_AND_EXPIRY,
    Message,
    MessageLike,
    MessageType,
    _tenths,
    as_message,
)
from .v1 import messaging_pb2 as pb

_CLOSED = (Reason.HCONN_ERROR, Reason.HOBJ_ERROR)


class Autocommit:
    """The puts and gets of a connection."""

    def __init__(self, link: Link) -> None:
        self._link = link
        self._unseen = Unseen(link, functools.partial(self.put, cleanup=True))
        link.register(self)

    async def put(self, put: Put, *, cleanup: bool = False) -> bytes:
        async def put_on(session: Session) -> pb.PutResponse:
            link = self._link
            with await session.gate.enter("call"):
                call = await put.call(session)
                unit_id = call.put.put.unit_of_work_id = new_unit_id()
                answer = await link.make_final(session, call, unit_id, put.description)
                session.gate.note_put(call.put.put.message.descriptor, answer)
            return answer

        return put_result(self._link, await self._link.run(put_on, cleanup=cleanup))

    async def get(self, get: Get) -> Message | None:
        await self._link.settle()
        get.taken = self._unseen.take(get) or await self._link.run(
            lambda session: self._get_on(session, get)
        )
        return received(self._link, get.taken) if get.taken else None

    def undo(self, get: Get | None = None) -> None:
        """The application did not receive the result of a put, or of `get`."""
        if get and get.taken:
            self._unseen.keep(get, get.taken)

    async def rescue(self, get: Get, abandon: Callable[[], None]) -> Message | None:
        """The message of an interrupted get, if only its caller can save it."""
        get.taken = await self._unseen.rescue(get, abandon)
        if get.doubt:
            raise get.doubt
        return received(self._link, get.taken) if get.taken else None

    async def channel_table(self) -> str:
        async def ask(session: Session) -> pb.GetChannelTableResponse:
            request, response = pb.GetChannelTableRequest(), pb.GetChannelTableResponse
            timeout = self._link.settings.call_timeout
            return await session.transport.call("GetChannelTable", request, response, timeout)

        return (await self._link.run(ask)).json

    async def restore(self, session: Session) -> None:
        """Nothing of it lives at the node."""

    def give_back(self) -> None:
        self._unseen.give_back()

    def close(self) -> Future[None]:
        self.give_back()
        return self._link.clean_up(self._link.settle())

    async def _get_on(self, session: Session, get: Get) -> pb.GetResponse | None:
        # Under syncpoint, so that a message whose answer is lost stays on its queue.
        call = await get.call(session)
        unit = Unit(self._link, session, unseen=True)
        try:
            with unit.discarded_on_error():
                taken = await unit.take(call, get.deadline)
            if taken is None:
                unit.discard()
                return None
            await self._commit(unit, get, taken)
        except BackedOutError as error:
            self._link.check_open()
            if isinstance(error.__cause__, ConnectionLostError):
                raise error.__cause__ from None
            raise
        return taken

    async def _commit(self, unit: Unit, get: Get, taken: pb.GetResponse) -> None:
        async def commit() -> None:
            try:
                await unit.commit()
            except InDoubtError as error:
                error.message, get.doubt = received(self._link, taken), error
                raise

        task = self._link.host.spawn(commit())
        self._link.calls.add(task)
        try:
            await wait(task)
        except Interrupted as interruption:
            cause = interruption.error
            if not isinstance(cause, TimeLimitError) and cause.reason not in _CLOSED:
                self._unseen.keep(get, taken, task)
                raise
            # The caller still waits, and gets the message with an `InDoubtError`.
            task.cancel(cause)
        task.result()


class Exchange:
    """One request and its reply."""

    def __init__(self, calls: Autocommit, replies: QueueHandle, timeout: float) -> None:
        if timeout is None:
            raise TypeError("a request's timeout must be a number of seconds, not None")
        self._calls = calls
        self._replies = replies
        self._timeout = timeout
        self._deadline = Deadline(timeout)
        self._get: Get | None = None

    async def run(
        self, queue: Destination, message: MessageLike, queue_manager: str, temporary: bool
    ) -> Message:
        request = self._request(as_message(message), temporary)
        put = Put(request).to_queue(queue, queue_manager).answered_on(self._replies)
        subject = "the request"
        try:
            message_id = await self._calls.put(put)
        except InDoubtError as error:
            if not self._timed_out(error.__cause__):
                raise
        else:
            subject = f"request {message_id.hex()}"
            expected = (
                request.correlation_id if request.report & MQRO_PASS_CORREL_ID else message_id
            )
            self._get = Get(self._replies, None, correlation_id=expected)
            self._get.deadline = self._deadline
            try:
                if reply := await self._calls.get(self._get):
                    return reply
            except Interrupted as interruption:
                if isinstance(interruption.error, TimeLimitError):
                    text = f"no reply to {subject} within the time limit"
                    interruption.error = TimeLimitError(Reason.CALL_INTERRUPTED, text)
                if not self._timed_out(interruption.error):
                    raise
        text = f"no reply to {subject} within {self._timeout:g} s"
        raise MQError(Reason.NO_MSG_AVAILABLE, text, self._replies.name)

    def undo(self) -> None:
        self._calls.undo(self._get)

    async def rescue(self, abandon: Callable[[], None]) -> Message | None:
        if self._get:
            return await self._calls.rescue(self._get, abandon)
        abandon()
        return None

    def _timed_out(self, error: BaseException | None) -> bool:
        return isinstance(error, TimeLimitError) and not self._deadline.remaining()

    def _request(self, message: Message, temporary: bool) -> Message:
        request = replace(
            message,
            message_type=MessageType.REQUEST,
            reply_to_queue=self._replies.name,
            reply_to_queue_manager="",
        )
        if request.expiry is None:
            _tenths("timeout, which is also the request's expiry,", self._timeout)
            report = request.report | MQRO_PASS_DISCARD_AND_EXPIRY
            request = replace(request, expiry=self._timeout, report=report)
        if request.persistent is None and temporary:
            request = replace(request, persistent=False)
        if request.report & MQRO_PASS_CORREL_ID and not any(request.correlation_id):
            request = replace(request, correlation_id=os.urandom(24))
        return request
