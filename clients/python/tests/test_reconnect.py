"""Killed and frozen nodes, and lost requests and answers."""

import signal
import threading

import pytest
from harness import PATIENCE, background, entry, fails, wait_until
from launcher import QUICK

import ferrymq
from ferrymq import InDoubtError, Message

NODES = 3
ELECTION_TIMEOUT = QUICK


@pytest.fixture
def connect(cluster, proxy, qm2, table):
    """Connects to QM1 through the proxy, with QM2 as the alternative."""
    ccdt = table(entry(proxy.port), entry(qm2.port))
    return lambda **options: cluster.connect("*ANY", ccdt=ccdt, **options)


def prepare(connection, queue, kind):
    """Return a function whose one call makes a message final."""
    if kind == "put":
        return lambda: connection.put(queue, "once")
    transaction = connection.transaction()
    transaction.put(queue, "once")
    return transaction.commit


def test_failover_restores_handles_consumers_and_subscriptions(connect, qm1, queue):
    with connect() as connection:
        output, consumer = connection.open(queue, put=True), connection.consume(queue)
        subscription = connection.subscribe("failover")
        waiting = background(next, consumer)
        transaction = connection.transaction()
        transaction.put(output, "uncommitted")
        qm1.stop()
        with fails(2003):
            transaction.put(output, "too late")
        with fails(2003):
            transaction.commit()
        connection.put(output, "moved")
        connection.publish("failover", "published")
        assert connection.queue_manager == "QM2"
        assert waiting.result(PATIENCE).message.text == "moved"
        assert next(subscription).message.text == "published"
    qm1.restart()
    assert qm1.texts(queue) == []


@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGTERM])
def test_a_named_connection_waits_for_its_queue_manager(connection, qm1, queue, how):
    qm1.mqsc(
        "DEFINE QMODEL(PERMANENT) REPLACE DEFTYPE(PERMDYN)",
        "SET AUTHREC PROFILE(PERMANENT) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(GET,INQ,DSP)",
    )
    permanent = connection.open("PERMANENT", get=True, dynamic_name="KEPT.*")
    temporary = connection.open("SYSTEM.DEFAULT.MODEL.QUEUE", get=True, dynamic_name="TEMP.*")
    name = temporary.name
    connection.put(permanent.name, Message("kept", persistent=True))
    waiting = background(next, connection.consume(queue))
    qm1.stop(how)
    put = background(connection.put, queue, "after")
    qm1.restart()
    assert waiting.result(PATIENCE).message.message_id == put.result(PATIENCE)
    connection.put(name, "same name")
    assert connection.get(temporary).text == "same name"
    assert connection.get(permanent).text == "kept"


def test_a_frozen_node_is_left(cluster, connect, qm1, queue):
    with cluster.connect("QM2") as other:
        other.put(queue, "at QM2")
    with connect(heartbeat_timeout=None) as connection, qm1.frozen():
        assert connection.get(queue).text == "at QM2"


def test_an_idle_connection_outlives_its_heartbeat_timeout(connect, queue):
    with connect(heartbeat_timeout=5, reconnect="no") as connection:
        assert connection.get(queue, timeout=7) is None


@pytest.mark.parametrize("kind", ["put", "commit"])
def test_a_lost_answer_is_settled_by_id(connect, proxy, qm1, qm2, queue, kind):
    with connect() as connection:
        finish = prepare(connection, queue, kind)
        proxy.lose_answers()
        result = background(finish)
        wait_until(lambda: qm1.texts(queue))
        proxy.cut()
        result.result(PATIENCE)
    assert (qm1.texts(queue), qm2.texts(queue)) == (["once"], [])


@pytest.mark.parametrize("kind", ["put", "commit"])
def test_work_at_a_dead_node_is_in_doubt_and_not_repeated(connect, proxy, qm1, qm2, queue, kind):
    with connect(in_doubt_timeout=None) as connection:
        finish = prepare(connection, queue, kind)
        proxy.lose_answers()
        result = background(finish)
        wait_until(lambda: qm1.texts(queue))
        qm1.stop()
        proxy.cut()
        doubt = result.exception(PATIENCE)
        assert (type(doubt), doubt.reason, doubt.queue_manager) == (InDoubtError, 9002, "QM1")
        connection.put(queue, "next")
    with fails(9002):
        doubt.resolve(0.1)
    qm1.restart()
    assert doubt.resolve(PATIENCE) is True
    assert (qm1.texts(queue), qm2.texts(queue)) == (["once"], ["next"])


@pytest.mark.parametrize("cause", ["option", "default", "default of an open queue"])
def test_a_non_persistent_put_is_not_repeated_after_a_restart(
    connect, connection, proxy, qm1, qm2, queue, cause
):
    if cause != "option":
        qm1.mqsc(f"ALTER QLOCAL({queue}) DEFPSIST(NO)")
    message = Message("x", persistent=False if cause == "option" else None)
    with connect() as producer:
        destination = producer.open(queue, put=True) if "open" in cause else queue
        proxy.lose_answers()
        result = background(producer.put, destination, message)
        assert connection.get(queue, timeout=PATIENCE).text == "x"
        qm1.restart()
        proxy.cut()
        assert result.exception(PATIENCE).reason == 9002
    assert qm1.texts(queue) + qm2.texts(queue) == []


def test_a_put_that_never_arrived_is_repeated_once(connect, proxy, qm1, qm2, queue):
    with connect() as connection:
        proxy.lose_requests()
        result = background(connection.put, queue, "x" * 5000)
        wait_until(lambda: proxy.lost_bytes > 5000)
        proxy.cut(tell_server=False)
        result.result(PATIENCE)
    assert qm1.texts(queue) + qm2.texts(queue) == ["x" * 5000]


def test_a_commit_that_never_arrived_is_backed_out(connect, proxy, qm1, queue):
    with connect() as connection:
        commit = prepare(connection, queue, "commit")
        proxy.lose_requests()
        result = background(commit)
        wait_until(lambda: proxy.lost_bytes > 50)
        proxy.cut(tell_server=False)
        assert result.exception(PATIENCE).reason == 2003
    assert qm1.texts(queue) == []


def test_a_message_lost_on_its_way_to_a_get_is_delivered_again(connect, connection, proxy, queue):
    with connect(reconnect="queue_manager") as getter:
        result = background(getter.get, queue, timeout=PATIENCE)
        assert getter.get(queue, timeout=0.2) is None
        proxy.lose_answers()
        connection.put(queue, "x")
        wait_until(lambda: proxy.lost_bytes)
        proxy.cut()
        assert result.result(PATIENCE).text == "x"


def test_no_request_is_sent_while_a_lost_session_owns_the_reply_queue(connect, proxy, qm1, queue):
    reconnected = threading.Event()
    options = {"reconnect": "queue_manager", "on_reconnect": lambda _: reconnected.set()}
    with connect(**options) as connection, connection.requester() as requester:
        proxy.lose_requests()
        proxy.lose_answers()
        proxy.cut(tell_server=False)
        assert reconnected.wait(PATIENCE)
        with fails(2556, "reply queue .* nothing was sent"):
            requester.request(queue, Message("x", expiry=3600), timeout=0.2)
    assert qm1.texts(queue) == []


def test_a_durable_subscriber_must_name_its_queue_manager(cluster, connect, qm1, qm2):
    advice = "name the queue manager, such as QM1, or use a uniform cluster"
    with connect() as of_group, fails(2436, advice):
        of_group.subscribe("news", durable_name="archive")
    either = {"url": f"https://{qm1.address},{qm2.address}", "channel": "APP.SVRCONN"}
    with ferrymq.connect("", **either, **cluster.tls) as unnamed, fails(2436, advice):
        unnamed.subscribe("news", durable_name="archive")


def test_a_durable_subscriber_returns_to_its_publications(cluster, table, connection, proxy):
    with cluster.connect("QM1", ccdt=table(entry(proxy.port, name="QM1"))) as subscriber:
        subscription = subscriber.subscribe("pinned", durable_name="pinned")
        proxy.cut()
        connection.publish("pinned", "x")
        assert next(subscription).message.text == "x"


@pytest.mark.parametrize(("default", "asked"), [("no", None), ("yes", "no"), ("disabled", "yes")])
def test_reconnect_can_be_turned_off(cluster, proxy, table, queue, default, asked):
    ccdt = table(entry(proxy.port) | {"connectionManagement": {"defaultReconnect": default}})
    with cluster.connect("*ANY", ccdt=ccdt, reconnect=asked) as connection:
        proxy.cut()
        with fails(2009, "reconnect is off"):
            connection.get(queue)


def test_reconnecting_ends_at_its_timeout_or_on_close(cluster, connection, qm1, queue):
    with cluster.connect(reconnect_timeout=0.3) as impatient:
        qm1.stop()
        waiting = background(connection.get, queue)
        with fails(2556, qm1.address):
            impatient.get(queue)
    connection.close()
    assert waiting.exception(PATIENCE).reason == 2018
