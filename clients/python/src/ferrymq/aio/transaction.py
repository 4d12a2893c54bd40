"""Puts, gets and transactions."""

import contextlib
from typing import Self

from .._base import BaseOperations, BaseTransaction, handle_of
from .._requests import Get, Put
from .._unit import Unit
from ..errors import MQError
from ..message import Message, MessageLike
from ..transaction import Backout, _backouts
from ._driver import Driver
from .queue import Queue


class Operations(BaseOperations):
    _link: Driver

    async def put(
        self,
        queue: str | Queue,
        message: MessageLike,
        *,
        queue_manager: str = "",
        delay: float = 0,
        timeout: float | None = None,
    ) -> bytes:
        """See `ferrymq.Connection.put`."""
        return await self._link.run(self._put(queue, message, queue_manager, delay, timeout))

    async def publish(
        self,
        topic: str,
        message: MessageLike,
        *,
        retain: bool = False,
        delay: float = 0,
        timeout: float | None = None,
    ) -> bytes:
        """See `ferrymq.Connection.publish`."""
        return await self._link.run(
            self._send(Put(message, delay).to_topic(topic, retain), timeout)
        )

    async def reply(
        self, request: Message, message: MessageLike, *, timeout: float | None = None
    ) -> bytes:
        """See `ferrymq.Connection.reply`."""
        return await self._link.run(self._send(Put.reply(request, message), timeout))

    async def get(
        self,
        queue: str | Queue,
        *,
        timeout: float | None = 0,
        message_id: bytes = b"",
        correlation_id: bytes = b"",
        selector: str = "",
        convert: bool = False,
    ) -> Message | None:
        """See `ferrymq.Connection.get`."""
        source = handle_of(queue, self._link)
        get = Get(source, timeout, message_id, correlation_id, selector, convert)
        return await self._link.run(self._get(get))


class Transaction(Operations, BaseTransaction):
    """Like `ferrymq.Transaction`. A cancellation in `async with` releases its messages."""

    def __init__(self, link: Driver, unit: Unit) -> None:
        self._attach(link, unit.session, unit.id)

    async def commit(self) -> None:
        """Make the work durable. Raises `BackedOutError` or `InDoubtError`."""
        await self._link.run(self._commit())

    async def back_out(self, cause: str = "") -> list[Backout]:
        """Undo the work, counting a failed attempt for each message that was got."""
        return _backouts(await self._link.run(self._back(cause)))

    async def reject(self, cause: str) -> list[Backout]:
        """Undo the work and dead-letter the messages that were got, without further attempts."""
        return _backouts(await self._link.run(self._back(cause, reject=True)))

    async def release(self) -> list[Backout]:
        """Undo the work without counting a failed attempt."""
        return _backouts(await self._link.run(self._back(release=True)))

    async def __aenter__(self) -> Self:
        self._managed = True
        return self

    async def __aexit__(self, kind: object, error: BaseException | None, traceback: object) -> None:
        if self.ended:
            return
        if error is None:
            await self.commit()
        elif isinstance(error, GeneratorExit):
            # A coroutine that is being finalized cannot wait.
            self._link.post(self._target.discard)
        else:
            # The block's own exception is the one to report.
            with contextlib.suppress(MQError):
                await self._link.close(self._after(error))
