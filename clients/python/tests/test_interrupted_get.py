"""`Connection.get` is interrupted after its commit was sent."""

import asyncio
import contextlib
import signal
import sys
import threading

import pytest
from harness import PATIENCE, Proxy, contents, fails, wait_until

from ferrymq import Message, aio
from ferrymq._job import Job
from ferrymq._session import Session

COA, COD = 0x100, 0x800


@pytest.fixture
def at_commit(monkeypatch):
    """Calls a function once, just before the next commit leaves."""
    actions, flush = [], Session.flush

    def hooked(session):
        if actions and any(call.HasField("commit") for call, _ in session._outgoing):
            actions.pop()()
        flush(session)

    monkeypatch.setattr(Session, "flush", hooked)
    monkeypatch.setattr("ferrymq._unseen._RESCUE_SECONDS", PATIENCE)
    return actions.append


@pytest.fixture
def signal_at_commit(at_commit):
    handled = threading.Event()

    def send():
        signal.pthread_kill(threading.main_thread().ident, signal.SIGUSR1)
        handled.wait(PATIENCE)

    def arrange(action, first=lambda: None):
        handled.clear()
        signal.signal(signal.SIGUSR1, lambda *_: (handled.set(), action()))
        at_commit(lambda: (first(), send()))

    previous = signal.getsignal(signal.SIGUSR1)
    yield arrange
    signal.signal(signal.SIGUSR1, previous)


def test_a_user_who_may_not_put_receives_the_message_and_then_the_exception(
    cluster, qm1, queue, signal_at_commit
):
    with cluster.connect() as connection:
        for text in "ab":
            connection.put(queue, text)
    qm1.mqsc(f"SET AUTHREC PROFILE({queue}) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(GET)")
    connection = cluster.connect()
    with fails(2035):
        connection.put(queue, "refused")
    for text, later in [("a", lambda: connection.get(queue)), ("b", connection.close)]:
        signal_at_commit(sys.exit)
        assert connection.get(queue).text == text
        connection.channel_table()
        with pytest.raises(SystemExit):
            later()
    assert qm1.status(queue, "CURDEPTH") == "0"


def test_a_handler_that_closes_and_exits_loses_no_message(dev, local, orders, signal_at_commit):
    local.put(orders, "x")
    connection, received = dev.connect(), []
    signal_at_commit(lambda: (connection.close(), sys.exit()))
    with pytest.raises(SystemExit), connection:
        received.append(connection.get(orders).text)
    assert received == ["x"]


def test_a_kept_message_holds_its_place_on_a_full_queue(dev, local, signal_at_commit):
    queue = dev.define("MAXDEPTH(1)")
    local.put(queue, "x")
    with dev.connect() as connection:
        signal_at_commit(sys.exit)
        with pytest.raises(SystemExit):
            connection.get(queue)
        with fails(2053):
            local.put(queue, "y")
    assert contents(local, queue) == [("x", 0)]


def test_the_next_get_returns_a_kept_message_in_order(local, orders, signal_at_commit, monkeypatch):
    monkeypatch.setattr("ferrymq._unseen._KEEP_SECONDS", 3600)
    for text in "ab":
        local.put(orders, text)
    signal_at_commit(sys.exit)
    with pytest.raises(SystemExit):
        local.get(orders)
    assert [local.get(orders).text, local.get(orders).text, local.get(orders)] == ["a", "b", None]


def test_a_commit_that_outlasts_the_time_limit_is_in_doubt_with_its_message(
    dev, local, orders, at_commit, monkeypatch
):
    local.put(orders, "x")
    jobs, start = [], Job.start
    monkeypatch.setattr(Job, "start", lambda job: (jobs.append(job), start(job)))
    with (
        contextlib.closing(Proxy(dev.port)) as proxy,
        dev.connect(url=f"http://127.0.0.1:{proxy.port}") as connection,
    ):
        at_commit(lambda: (proxy.lose_answers(), jobs[-1]._expire()))
        with fails(9002) as caught:
            connection.get(orders)
        wait_until(lambda: "CURDEPTH(0)" in dev.mqsc(f"DISPLAY QLOCAL({orders}) CURDEPTH"))
        proxy.cut()
        assert (caught.value.message.text, caught.value.resolve(PATIENCE)) == ("x", True)
    assert contents(local, orders) == []


def test_an_interrupted_commit_without_an_answer_is_in_doubt_with_its_message(
    dev, local, orders, signal_at_commit, monkeypatch
):
    monkeypatch.setattr("ferrymq._unseen._RESCUE_SECONDS", 0.01)
    local.put(orders, "x")
    with contextlib.closing(Proxy(dev.port)) as proxy:
        connection = dev.connect(url=f"http://127.0.0.1:{proxy.port}")
        signal_at_commit(sys.exit, first=proxy.lose_answers)
        with fails(9002) as caught:
            connection.get(orders)
    assert caught.value.message.text == "x"
    with pytest.raises(SystemExit):
        connection.close()


def test_a_message_that_is_put_back_causes_no_second_report(dev, local, orders, signal_at_commit):
    reports = dev.define()
    local.put(orders, Message("x", report=COA | COD, reply_to_queue=reports))
    with dev.connect() as connection:
        signal_at_commit(sys.exit)
        with pytest.raises(SystemExit):
            connection.get(orders)
    assert local.get(orders).text == "x"
    assert [report.feedback for report in local.browse(reports)] == [259, 260]


def test_a_task_that_cannot_put_back_is_cancelled_at_its_next_await(dev, local, orders, at_commit):
    local.put(orders, "x")
    source, received = dev.get_only(orders), []

    async def work(connection):
        received.append((await connection.get(source)).text)
        await asyncio.Event().wait()

    async def main():
        async with aio.connect(**dev.options) as connection:
            task = asyncio.create_task(work(connection))

            def cancel_until_received():
                # As a cancel scope of anyio does.
                if not received:
                    task.cancel("stop")
                    asyncio.get_running_loop().call_soon(cancel_until_received)

            at_commit(cancel_until_received)
            with pytest.raises(asyncio.CancelledError):
                await task

    asyncio.run(main())
    assert (received, contents(local, orders)) == (["x"], [])


def test_a_timeout_that_comes_too_late_leaves_no_cancellation(dev, local, orders, at_commit):
    local.put(orders, "x")
    source = dev.get_only(orders)

    async def main():
        async with aio.connect(**dev.options) as connection:
            async with asyncio.timeout(None) as limit:
                at_commit(lambda: limit.reschedule(0))
                message = await connection.get(source)
            assert await connection.get(source) is None
            assert (message.text, limit.expired()) == ("x", True)

    asyncio.run(main())


def test_a_cancelled_task_that_is_only_the_get_leaves_the_message_to_the_next(
    dev, local, orders, at_commit
):
    local.put(orders, "x")
    source = dev.get_only(orders)

    async def main():
        async with aio.connect(**dev.options) as connection:
            task = asyncio.create_task(connection.get(source))
            at_commit(task.cancel)
            await asyncio.wait([task])
            assert task.cancelled()
            assert (await connection.get(source)).text == "x"

    asyncio.run(main())
    assert contents(local, orders) == []
