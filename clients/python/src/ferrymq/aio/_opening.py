"""Results that can be awaited, or used directly in `async with` and `async for`."""

from collections.abc import AsyncIterator, Coroutine, Generator
from typing import Any, Protocol

from .consumer import Consumer, Delivery


class _Managed(Protocol):
    async def __aenter__(self) -> object: ...

    async def __aexit__(self, kind: Any, error: Any, traceback: Any, /) -> None: ...


class Opening[Object: _Managed](Coroutine[Any, Any, Object]):
    """A coroutine whose result is an asynchronous context manager."""

    def __init__(self, work: Coroutine[Any, Any, Object]) -> None:
        self._work = work

    def __await__(self) -> Generator[Any, None, Object]:
        return self._work.__await__()

    def send(self, value: Any) -> Any:
        return self._work.send(value)

    def throw(self, *exception: Any) -> Any:
        return self._work.throw(*exception)

    def close(self) -> None:
        self._work.close()

    async def __aenter__(self) -> Object:
        self._object = await self._work
        await self._object.__aenter__()
        return self._object

    async def __aexit__(self, kind: Any, error: Any, traceback: Any) -> None:
        await self._object.__aexit__(kind, error, traceback)


class OpeningConsumer[C: Consumer](Opening[C]):
    def __aiter__(self) -> AsyncIterator[Delivery]:
        return _OpeningLoop(self._work)


class _OpeningLoop:
    # Not an asynchronous generator, which asyncio would finalize only later.

    def __init__(self, work: Coroutine[Any, Any, Consumer]) -> None:
        self._work = work
        self._deliveries: AsyncIterator[Delivery] | None = None

    def __aiter__(self) -> _OpeningLoop:
        return self

    async def __anext__(self) -> Delivery:
        if self._deliveries is None:
            self._deliveries = aiter(await self._work)
        return await anext(self._deliveries)
