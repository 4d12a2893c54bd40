"""Puts, gets, transactions, consumers, topics and request/reply."""

import random
import subprocess
import sys
import threading

import pytest
from harness import PATIENCE, background, fails, wait_until

from ferrymq import Message
from ferrymq._direct_stream import DirectStream

NODES = 2


def test_descriptor_and_properties_round_trip(connection, queue):
    properties = {"a": True, "b": -7, "c": 2**40, "d": 1.5, "e": "é", "f": b"\0", "g": None}
    sent = Message("grüß", properties=properties, priority=7, expiry=900, correlation_id=b"42")
    message_id = connection.put(queue, sent)
    got = connection.get(queue)
    assert (got.text, got.format, got.priority, got.persistent) == ("grüß", "MQSTR", 7, True)
    assert (got.message_id, got.correlation_id) == (message_id, b"42" + bytes(22))
    assert got.properties == properties
    assert 600 < got.expiry <= 900
    assert connection.get(queue) is None


@pytest.mark.parametrize("size", [0, 256 << 10, (256 << 10) + 1, 4 << 20])
def test_bodies_arrive_whole(connection, queue, size):
    data = random.Random(1).randbytes(size)
    connection.put(queue, data)
    with connection.transaction() as transaction:
        transaction.put(queue, data)
    assert connection.get(queue).data == data
    with connection.consume(queue) as consumer, next(consumer) as delivery:
        assert delivery.message.data == data


@pytest.mark.parametrize(("ccsid", "codec"), [(37, "cp037"), (819, "latin-1"), (1200, "utf-16-le")])
def test_text_is_decoded_by_its_ccsid(connection, queue, ccsid, codec):
    connection.put(queue, Message("café".encode(codec), ccsid=ccsid, format="MQSTR"))
    assert connection.get(queue).text == "café"


def test_get_matches_ids_and_selectors(connection, queue):
    messages = [Message(f"{n}", correlation_id=b"%d" % n, properties={"n": n}) for n in range(4)]
    ids = [connection.put(queue, message) for message in messages]
    assert connection.get(queue, message_id=ids[3]).text == "3"
    assert connection.get(queue, correlation_id=b"2").text == "2"
    assert connection.get(queue, selector="n > 0").text == "1"
    assert [message.text for message in connection.browse(queue)] == ["0"]


def test_refusals_leave_the_connection_usable(connection, queue, caplog):
    with fails(2085, "MISSING"):
        connection.put("MISSING", "x")
    with fails(2085):
        connection.consume("MISSING")
    with fails(2010):
        connection.put(queue, bytes(5 << 20))
    with fails(9004):
        connection.put(queue, Message(properties={"a": bytes(5 << 20)}))
    with pytest.raises(TypeError, match="bytes or str"):
        connection.put(queue, 7)
    with pytest.raises(ValueError, match="delay"):
        connection.put(queue, "x", delay=-1)
    assert connection.get(queue) is None
    assert "reconnecting" not in caplog.text


def test_a_delayed_message_is_hidden_until_it_is_due(connection, queue):
    connection.put(queue, "tomorrow", delay=86400)
    connection.put(queue, "soon", delay=0.1)
    assert connection.get(queue, timeout=PATIENCE).text == "soon"
    assert connection.get(queue) is None
    with connection.open(queue, inquire=True) as opened:
        assert opened.inquire("CurrentQDepth") == {"CurrentQDepth": 1}


def test_a_transaction_is_all_or_nothing(connection, qm1, queue, define):
    def move(*targets):
        with connection.transaction() as transaction:
            message = transaction.get(queue)
            for target in targets:
                transaction.put(target, message)
        return transaction, message

    target = define()
    connection.put(queue, "x")
    with fails(2085):
        move(target, "MISSING")
    assert (qm1.texts(queue), qm1.texts(target)) == (["x"], [])
    transaction, message = move(target)
    assert (qm1.texts(queue), qm1.texts(target), message.backout_count) == ([], ["x"], 1)
    with fails(2255):
        transaction.put(target, "late")


def test_a_backout_says_what_happened(connection, define):
    backout = define()
    queue = define(f"BOTHRESH(2) BOQNAME({backout})")
    for text in "ab":
        connection.put(queue, text)
    with connection.consume(queue) as consumer:
        assert next(consumer).release()[0].action == "released"
        (first,) = next(consumer).back_out()
        assert (first.action, first.attempt, first.attempts_max) == ("redeliver", 1, 2)
        assert str(first).startswith("attempt 1 of 2")
        assert f"moved to {backout}" in str(next(consumer).back_out("no stock")[0])
        assert next(consumer).reject("malformed")[0].moved_to == backout
    causes = [(m.text, m.failure.current.cause) for m in connection.browse(backout)]
    assert causes == [("a", "no stock"), ("b", "malformed")]


@pytest.mark.parametrize("prefetch", [1, 50])
def test_leaving_a_consumer_does_not_count_against_prefetched_messages(
    cluster, connection, define, prefetch
):
    queue = define("BOTHRESH(1)")
    for number in range(20):
        connection.put(queue, str(number))
    for number in range(3):
        with cluster.connect() as other, next(other.consume(queue, prefetch=prefetch)) as delivery:
            assert delivery.message.text == str(number)
    left = [(message.text, message.backout_count) for message in connection.browse(queue)]
    assert left == [(str(number), 0) for number in range(3, 20)]


CRASHING_CONSUMER = """
import os, sys, ferrymq
for delivery in ferrymq.connect().consume(sys.argv[1], prefetch=int(sys.argv[2])):
    if delivery.message.text == "poison":
        os._exit(9)
    delivery.commit()
    if delivery.message.text == "last":
        break
"""


@pytest.mark.parametrize("prefetch", ["1", "50"])
def test_only_the_message_that_crashes_its_consumer_is_dead_lettered(
    cluster, connection, qm1, define, prefetch
):
    backout = define()
    queue = define(f"BOTHRESH(2) BOQNAME({backout})")
    for text in ["a", "poison", "b", "c", "last"]:
        connection.put(queue, text)
    command = [sys.executable, "-c", CRASHING_CONSUMER, queue, prefetch]
    while status := subprocess.call(command, env=cluster.environment("app")):
        assert status == 9
        wait_until(lambda: qm1.status(queue, "IPPROCS") == "0")
    assert (qm1.texts(queue), qm1.texts(backout)) == ([], ["poison"])


def test_a_consumer_resumes_after_get_was_inhibited(connection, qm1, queue):
    with connection.consume(queue) as consumer:
        assert consumer.receive(0.01) is None
        qm1.mqsc(f"ALTER QLOCAL({queue}) GET(DISABLED)")
        with fails(2016):
            next(consumer)
        qm1.mqsc(f"ALTER QLOCAL({queue}) GET(ENABLED)")
        connection.put(queue, "x")
        assert next(consumer).message.text == "x"


def test_a_consumer_carries_on_after_the_idle_timeout(own_node):
    own_node.configure("sessions", 'unit_of_work_idle = "5s"')
    own_node.restart()
    with own_node.cluster.connect() as connection:
        for text in "abc":
            connection.put("ORDERS", text)
        consumer = connection.consume("ORDERS", prefetch=3)
        delivery = next(consumer)
        wait_until(lambda: len(own_node.texts("ORDERS")) == 3)
        with fails(2003):
            delivery.commit()
        assert next(consumer).message.text == "a"


def test_close_ends_waiting_calls_and_leaves_no_threads(cluster, queue):
    before = set(threading.enumerate())
    with cluster.connect() as connection:
        consumed = background(list, connection.consume(queue))
        got = background(connection.get, queue, timeout=None)
        assert connection.get(queue, timeout=0.1) is None
    assert consumed.result(PATIENCE) == []
    assert got.exception(PATIENCE).reason == 2018
    wait_until(lambda: set(threading.enumerate()) <= before)


def test_publications_reach_matching_and_later_subscribers(connection):
    connection.publish("rates/eur", "1.08", retain=True)
    with connection.subscribe("rates/#") as rates:
        connection.publish("news", "unrelated")
        connection.publish("rates/gbp", "1.27")
        for expected in [("rates/eur", "1.08"), ("rates/gbp", "1.27")]:
            with next(rates) as delivery:
                assert (delivery.message.topic, delivery.message.text) == expected


def test_a_durable_subscription_collects_until_it_is_removed(connection, qm1):
    connection.subscribe("audit", durable_name="auditor").close()
    connection.publish("audit", "kept")
    with fails(2432):
        connection.subscribe("other", durable_name="auditor")
    with connection.subscribe("audit", durable_name="auditor") as subscription:
        with next(subscription) as delivery:
            assert delivery.message.text == "kept"
        subscription.unsubscribe()
    assert qm1.run("mqsc", "-e", "DISPLAY SUB('auditor')").returncode != 0


@pytest.mark.parametrize("named", [False, True])
def test_concurrent_requests_across_a_channel_get_their_own_replies(
    cluster, connection, queue, named
):
    with (
        connection.requester(queue if named else "") as requester,
        cluster.connect("QM2") as server,
    ):
        requests = [
            Message(text, report=report) for text, report in zip("abc", [0, 0, 0x40], strict=True)
        ]
        replies = [
            background(requester.request, queue, request, queue_manager="QM2", timeout=PATIENCE)
            for request in requests
        ]
        for request in reversed([server.get(queue, timeout=PATIENCE) for _ in requests]):
            server.reply(request, request.text.upper())
        assert [reply.result(PATIENCE).text for reply in replies] == ["A", "B", "C"]
        with fails(2033, "no reply"):
            requester.request(queue, "anyone?", timeout=0.1)


@pytest.mark.parametrize(
    ("asked", "given", "expected"),
    [
        ({"mqext.amqp": b"", "jms.Mid": "m", "jms.Cid": "c"}, {}, {"jms.Cid": "m"}),
        ({"mqext.amqp": b"", "jms.Cid": "c"}, {}, {"jms.Cid": "c"}),
        ({"mqext.amqp": b"", "jms.Mid": "m"}, {"JMSCorrelationID": "own"}, {"jms.Cid": "own"}),
        ({"jms.Mid": "m"}, {}, {}),
    ],
)
def test_the_reply_to_an_amqp_request_has_its_id(connection, queue, asked, given, expected):
    connection.reply(Message(reply_to_queue=queue, properties=asked), Message(properties=given))
    assert connection.get(queue).properties == expected


EBCDIC = [37, 273, 277, 280, 284, 297, 500, 1047, 1140, 1141, 1142, 1144, 1145, 1147, 1148]
SAMPLES = {ccsid: bytes(range(0x40, 0xBC)) + bytes(range(0xBD, 0xFF)) for ccsid in EBCDIC}
SAMPLES |= dict.fromkeys([813, 878, 912, 913, 914, 915, 916, 921, 1089, 1168], b"a\xe4\xe7")
SAMPLES |= dict.fromkeys([*range(5346, 5355), 950, 954, 970, 1363, 1386, 1392, 5488], b"a\xc4\xe1")
SAMPLES |= {943: b"a\x93\xfa"}


def test_text_agrees_with_the_queue_managers_conversion(local, orders):
    for ccsid, data in SAMPLES.items():
        local.put(orders, Message(data, ccsid=ccsid, format="MQSTR", persistent=False))
    texts = [message.text for message in local.browse(orders)]
    converted = list(local.browse(orders, convert=True))
    assert [(m.ccsid, m.data.decode()) for m in converted] == [(1208, text) for text in texts]
    assert local.get(orders, convert=True).ccsid == 1208
    with local.consume(orders, prefetch=2, convert=True) as consumer:
        assert next(consumer).message.ccsid == 1208


def test_the_public_interface_of_grpcio_replaces_a_changed_private_one(dev, orders, monkeypatch):
    with dev.connect() as connection:
        assert isinstance(connection._link.core.session.transport.wire._send.__self__, DirectStream)
    monkeypatch.setattr("ferrymq._direct_stream.cygrpc", None)
    with dev.connect() as connection:
        connection.put(orders, "x")
        assert connection.get(orders).text == "x"


def test_a_channel_name_may_be_padded_with_blanks(cluster, qm1):
    with cluster.connect(url=f"https://{qm1.address}", channel="APP.SVRCONN".ljust(20)) as padded:
        assert padded.user == "app"
