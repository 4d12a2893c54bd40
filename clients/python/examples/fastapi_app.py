"""Run with `uvicorn fastapi_app:app`."""

import contextlib
from collections.abc import AsyncIterator

from fastapi import FastAPI, HTTPException, Request

import ferrymq.aio


@contextlib.asynccontextmanager
async def lifespan(app: FastAPI) -> AsyncIterator[None]:
    async with ferrymq.aio.connect(retry_timeout=30, reconnect_timeout=None) as connection:
        app.state.mq = connection
        yield


app = FastAPI(lifespan=lifespan)


@app.post("/orders")
async def add_order(request: Request) -> str:
    connection: ferrymq.aio.Connection = app.state.mq
    order = ferrymq.Message(await request.body(), persistent=True)
    try:
        return (await connection.put("ORDERS", order, timeout=5)).hex()
    except ferrymq.InDoubtError as error:
        raise HTTPException(504, "the order may have been accepted") from error
    except ferrymq.MQError as error:
        raise HTTPException(503, "the order was not accepted") from error
