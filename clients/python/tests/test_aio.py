"""The asyncio interface."""

import annotationlib
import asyncio
import inspect

import pytest
from harness import PATIENCE, contents, fails, wait_until

import ferrymq
from ferrymq import aio


@pytest.mark.parametrize(
    "name", ["Connection", "Transaction", "Delivery", "Batch", "Subscription", "Queue", "Requester"]
)
def test_both_interfaces_have_the_same_methods_and_arguments(name):
    def parameters(member):
        # As text, because each interface has its own classes of the same names.
        return inspect.signature(member, annotation_format=annotationlib.Format.STRING).parameters

    def methods(module):
        members = [*inspect.getmembers(getattr(module, name)), ("connect", module.connect)]
        return {
            name: parameters(member) if callable(member) else None
            for name, member in members
            if not name.startswith("_")
        }

    assert methods(aio) == methods(ferrymq)


def test_transactions_topics_and_concurrent_requests(dev, orders):
    async def serve(requests):
        async for delivery in requests:
            async with delivery:
                await delivery.reply(delivery.message, f"re {delivery.message.text}")

    async def main():
        async with aio.connect(**dev.options) as connection:
            async with connection.open(orders, put=True, inquire=True) as queue:
                async with connection.transaction() as transaction:
                    await transaction.put(queue, bytes(1 << 20))
                assert await queue.inquire("CurrentQDepth") == {"CurrentQDepth": 1}
            assert [len(message.data) async for message in connection.browse(orders)] == [1 << 20]
            assert (await connection.get(orders)).data == bytes(1 << 20)
            async with connection.subscribe("news", durable_name="reader") as news:
                await connection.publish("news", "hello")
                assert (await (await anext(news)).release())[0].action == "released"
                await news.unsubscribe()
            async with connection.requester() as requester, connection.consume(orders) as requests:
                server = asyncio.create_task(serve(requests))
                calls = (requester.request(orders, str(n), timeout=PATIENCE) for n in range(3))
                replies = await asyncio.gather(*calls)
            await server
            assert [reply.text for reply in replies] == [f"re {n}" for n in range(3)]

    asyncio.run(main())


def test_more_waiting_gets_than_a_node_allows_do_not_block_the_connection(dev, orders):
    async def main():
        async with aio.connect(**dev.options) as connection:
            ids = [b"%d" % number for number in range(1, 271)]
            gets = [connection.get(orders, timeout=None, correlation_id=id_) for id_ in ids]
            *others, last = map(asyncio.create_task, gets)
            await asyncio.sleep(0)
            await connection.put(orders, ferrymq.Message("x", correlation_id=ids[-1]))
            assert (await last).text == "x"
        ends = await asyncio.gather(*others, return_exceptions=True)
        assert {error.reason for error in ends} == {2018}

    asyncio.run(main())


def test_a_get_that_is_given_up_takes_no_later_message(dev, local, orders):
    async def main():
        async with aio.connect(**dev.options) as connection:
            with pytest.raises(asyncio.TimeoutError):
                await asyncio.wait_for(connection.get(orders, timeout=None), 0.05)
            await connection.put(orders, "x")
            assert contents(local, orders) == [("x", 0)]

    asyncio.run(main())


def test_the_end_of_the_event_loop_releases_a_cancelled_workers_messages(dev, local, orders):
    for text in "ab":
        local.put(orders, text)

    async def work(busy):
        async with aio.connect(**dev.options) as connection:
            async for delivery in connection.consume(orders, prefetch=2):
                async with delivery:
                    busy.set_result(delivery.message.text)
                    await asyncio.Event().wait()

    async def main():
        busy = asyncio.get_running_loop().create_future()
        worker = asyncio.create_task(work(busy))
        return worker, await busy

    assert asyncio.run(main())[1] == "a"
    wait_until(lambda: len(contents(local, orders)) == 2)
    assert contents(local, orders) == [("a", 0), ("b", 0)]


def test_a_lost_answer_is_resolved_over_tls_and_callbacks_run(cluster, proxy, qm1, queue):
    async def main():
        events = asyncio.Queue()
        options = {"on_disconnect": events.put_nowait, "on_reconnect": events.put}
        options |= {"channel": "APP.SVRCONN", "connect_timeout": PATIENCE, **cluster.tls}
        async with aio.connect(
            "QM1", url=f"https://127.0.0.1:{proxy.port}", **options
        ) as connection:
            proxy.lose_answers()
            put = asyncio.create_task(connection.put(queue, "once"))
            await asyncio.to_thread(wait_until, lambda: len(qm1.texts(queue)) == 1)
            with fails(9002) as caught:
                await connection.put(queue, "in doubt", timeout=0)
            await asyncio.to_thread(wait_until, lambda: len(qm1.texts(queue)) == 2)
            proxy.cut()
            await put
            assert ((await events.get()).reason, await events.get()) == (2009, "QM1")
        assert await aio.resolve(caught.value, PATIENCE) is True

    asyncio.run(main())
    assert qm1.texts(queue) == ["once", "in doubt"]
