"""Objects that `async with` closes, and results that can be awaited or used directly in it."""

from abc import ABC, abstractmethod
from collections.abc import Coroutine, Generator
from typing import Any, Protocol, Self


class _Managed(Protocol):
    async def __aenter__(self) -> object: ...

    async def __aexit__(self, kind: Any, error: Any, traceback: Any, /) -> None: ...


class Closing(ABC):
    @abstractmethod
    async def close(self) -> None: ...

    async def __aenter__(self) -> Self:
        return self

    async def __aexit__(self, *exception: object) -> None:
        await self.close()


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
