"""Metrics, log levels, releases and traces on a running uniform cluster."""

import contextlib
import html
import json
import os
import re
import signal
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from ferrymq import Message

from conftest import unavailable
from nodes import PATIENCE, Cluster, Http, Queue, wait_until

INIT_OPTIONS = ["--uniform"]
TRACE = "7d1c9e52a04b4f6c8e3d5b2a19f07c64"
CONTEXT = {"traceparent": f"00-{TRACE}-3f9a1c7e5b2d8046-01", "tracestate": "shop=eu,bank=a:1"}
IBM = "/ibmmq/rest/v2/messaging/qmgr/QM1"
TEXT = {"Content-Type": "text/plain"}


@pytest.fixture(scope="module")
def replicas(cluster: Cluster) -> None:
    cluster.mqsc("QM3", "ALTER QMGR REPLICAS(node1,node2,node3)")
    cluster.cli("QM3", "replica", "status", "QM3", "--wait")


def metric(cluster: Cluster, name: str, by: str, node: str = "QM1") -> dict[str, float]:
    """The values of a metric by one of its labels."""
    with Http(f"http://{cluster.node(node).ready['metrics_address']}", "") as http:
        text = http.get("/metrics").text
    found = re.findall(rf'(?m)^ferrymq_{name}\{{.*?\b{by}="(.*?)"[,}}].*?(\S+)$', text)
    return {label: float(value) for label, value in found}


def test_a_backlog_is_monitored_under_its_subscription(single: Cluster) -> None:
    single.node("QM1").configure("metrics", "max_objects = 2")
    single.start()
    with single.connect() as connection:
        for name in ["archive", 'a "b"', "third", "fourth"]:
            connection.subscribe("news/#", durable_name=name).close()
        single.cli("QM1", "pub", "news/a", "x", "--count=7", "--persistent")
        depths = {"archive": 7, r"a \"b\"": 7, "_other": 14}
        assert metric(single, "subscription_depth", "subscription") == depths
        assert metric(single, "subscription_depth", "topic") == {"news/#": 7, "": 14}
        assert metric(single, "subscription_oldest_message_age_seconds", "topic")["news/#"] > 0
        with single.console("administrator") as console:
            total = r"Queued messages(\s|<[^>]*>)*28<"
            wait_until(lambda: re.search(total, console.get("/console/").text))
            assert "SYSTEM.MANAGED.DURABLE" in console.get("/console/queues").text
        with connection.subscribe("news/#", durable_name="archive"), connection.subscribe("other"):
            handles = dict.fromkeys(depths, 0) | {"archive": 1, "_non_durable": 1}
            assert metric(single, "subscription_input_handles", "subscription") == handles

        # Without a dead-letter queue, a rejected publication is held on its managed queue.
        single.mqsc("QM1", "ALTER QMGR DEADQ(' ')")
        with connection.subscribe("news/#", durable_name="third") as publications:
            next(iter(publications)).reject("unreadable")
        wait_until(lambda: any("MANAGED" in it for it in metric(single, "alert", "queue")))


def test_system_and_dynamic_queues_of_applications_are_monitored(cluster: Cluster) -> None:
    cluster.mqsc("QM1", "DEFINE QMODEL(KEPT) DEFTYPE(PERMDYN)")
    with cluster.queue("QM1").connect() as connection:
        connection.open("KEPT", put=True, dynamic_name="INVOICES").close()
        for name in ["INVOICES", "SYSTEM.DEAD.LETTER.QUEUE"]:
            connection.put(name, "x")
            assert metric(cluster, "queue_depth", "queue")[name] == 1
    cluster.cli("QM1", "put", "ORDERS@QM2", "x")
    names = metric(cluster, "queue_oldest_message_age_seconds", "queue")
    assert any(name.startswith("SYSTEM.CLUSTER.TRANSMIT.") and "QM2" in name for name in names)
    assert not any(name.startswith("SYSTEM.ADMIN.") for name in names)
    for command in [["put", "invoices", "x"], ["queue", "show", "INVOCIES"]]:
        error = cluster.attempt(*command, f"--url={cluster.url('QM1')}").stderr.decode()
        assert re.search(r"id you mean '?INVOICES", error)


@pytest.mark.usefixtures("replicas")
def test_syncs_commits_and_replication_are_timed(cluster: Cluster) -> None:
    series = [("journal_sync", "QM1", "QM1"), ("commit", "QM1", "QM1")]
    series += [(name, "QM3", "QM3") for name in ["journal_sync", "commit", "replication"]]

    def counts() -> list[float]:
        return [metric(cluster, f"{it}_seconds_count", "qmgr", at)[of] for it, of, at in series]

    name = cluster.queue("QM1").name
    wait_until(lambda: metric(cluster, "replication_seconds_count", "qmgr", "QM3"))
    before = counts()
    for qmgr in ["QM1", "QM3"]:
        Queue(cluster, qmgr, name).put("x")
    wait_until(lambda: all(new > old for new, old in zip(counts(), before, strict=True)))
    assert metric(cluster, "journal_sync_seconds_sum", "qmgr")["QM3"] > 0, "of the standby"
    assert metric(cluster, "replication_seconds_count", "qmgr") == {}


def test_refused_sign_ins_are_counted_by_interface(cluster: Cluster) -> None:
    expected = metric(cluster, "sign_ins_refused_total", "interface")
    with cluster.http() as http:
        http.get("/api/v1/queues", auth=("administrator", "wrong"))
        http.post("/console/sign-in", {"user": "administrator", "password": "wrong"})
    cluster.attempt("put", "ORDERS", "x", f"--url={cluster.url('QM1')}", "--channel=MISSING")
    with cluster.http("read-only") as http:
        assert http.post("/api/v1/queues/ORDERS/messages", json={"body": ""}).status_code == 403
    for interface in ["rest", "console", "grpc"]:
        expected[interface] += 1
    assert metric(cluster, "sign_ins_refused_total", "interface") == expected


def test_the_log_level_changes_by_command_and_by_sighup(cluster: Cluster) -> None:
    def level(*arguments: str) -> str:
        answer = cluster.cli("QM1", "cluster", "log-level", *arguments, "-ojson")
        return "{node} {level}".format(**json.loads(answer))

    def is_logged(word: str) -> bool:
        cluster.mqsc("QM2", f"DEFINE QLOCAL({word})")
        return word in node.log.read_text()

    node = cluster.node("QM2")
    assert level("warn", "--node=node2") == "node2 warn"
    assert [level(), level("--node=2")] == ["node1 info", "node2 warn"]
    assert not is_logged("QUIET")
    for qmgr in ["QM1", "QM2"]:
        assert re.search("CN=admin.*set-log-level.*warn", cluster.cli(qmgr, "log", "audit"))

    original = node.config.read_text()
    for given, logged, now in [("loud", "FMQ9066W", "warn"), ("debug", "warn to debug", "debug")]:
        node.configure("log", f'level = "{given}"')
        node.process.send_signal(signal.SIGHUP)
        wait_until(lambda logged=logged: logged in node.log.read_text())
        assert level("--node=node2") == f"node2 {now}"
        node.config.write_text(original)
    assert is_logged("LOUD")
    level("info", "--node=node2")


@pytest.mark.usefixtures("replicas")
def test_each_node_shows_its_release(cluster: Cluster) -> None:
    [release] = metric(cluster, "build_info", "version")
    members = json.loads(cluster.cli("QM1", "cluster", "members", "-ojson"))["members"]
    assert [it["release"] for it in members] == [release] * 3
    assert cluster.run("status", f"--url={cluster.url('QM1')}").count(f"\t{release}\n") == 3
    version = "".join(part.zfill(2) for part in release.split(".")) + "00"
    assert cluster.mqsc("QM1", "DISPLAY CLUSQMGR(*) VERSION").count(f"VERSION({version})") == 3
    with cluster.console("read-only") as console:
        assert console.get("/console/cluster").text.count(f">{release}<") == 3


def context_of(properties: Any) -> dict[str, str]:
    return {name: properties[name] for name in CONTEXT if name in properties}


def test_rest_carries_a_valid_trace_context_in_headers(cluster: Cluster, rest: Http) -> None:
    queue = cluster.queue("QM1")
    native, ibm = f"/api/v1/queues/{queue.name}/messages", f"{IBM}/queue/{queue.name}/message"
    for sent, expected in [(CONTEXT, CONTEXT), (CONTEXT | {"traceparent": "00-1"}, {}), ({}, {})]:
        rest.post(native, json={"body": "x"}, headers=sent).raise_for_status()
        assert context_of(rest.delete(ibm).headers) == expected
        rest.post(ibm, "x", headers=sent | TEXT).raise_for_status()
        got = rest.post(f"{native}:get")
        assert context_of(got.headers) == expected
        assert got.json()["trace_id"] == (TRACE if expected else None)
    own = {"traceparent": CONTEXT["traceparent"].replace("7d1c", "aaaa")}
    rest.post(native, json={"body": "x", "properties": own}, headers=CONTEXT)
    assert context_of(rest.delete(ibm).headers) == own


def test_a_trace_follows_its_message_and_finds_the_dead_letter(
    cluster: Cluster, rest: Http
) -> None:
    def dead_letter(qmgr: str) -> dict[str, Any]:
        search = ["dlq", "browse", f"--trace={TRACE}", "-ondjson"]
        [line] = wait_until(lambda: cluster.cli(qmgr, *search)).splitlines()
        return json.loads(line)

    # A publication crosses a channel to the subscription's queue, and is backed out there.
    queue = cluster.queue("QM2")
    queue.dead_letter("of another trace", "x", traceparent=f"00-{'1' * 32}-{'1' * 16}-01")
    cluster.mqsc("QM2", f"DEFINE SUB(TRACED) TOPICSTR('traced') DEST({queue.name}) DESTQMGR(QM2)")
    rest.post(f"{IBM}/topic/traced/message", "first", headers=CONTEXT | TEXT).raise_for_status()
    queue.fail("broken")
    message_id = dead_letter("QM2")["message_id"]
    assert f"Trace id: {TRACE}" in cluster.cli("QM2", "dlq", "show", message_id)
    listed = rest.get(f"/api/v1/queues/{queue.dlq.name}/messages?qmgr=QM2&trace_id={TRACE}")
    assert [it["message_id"] for it in listed.json()["items"]] == [message_id]
    with cluster.console("dlq-operator") as console:
        for page in [f"/console/queues/find?id={TRACE}", f"{queue.dlq.page()}&trace={TRACE}"]:
            [link] = re.findall(r'href="(/console/queues/message\?.*?)"', console.get(page).text)
            shown = console.get(html.unescape(link)).text
            assert re.search(rf"Trace id(\s|<[^>]*>)*{TRACE}<", shown)

    cluster.cli("QM2", "dlq", "retry", f"--trace={CONTEXT['traceparent']}")
    assert queue.fail("broken again") == ["first"]
    cluster.cli("QM2", "dlq", "edit", message_id, "--body=second", "--property=fixed=yes")
    # It is redistributed to a consumer, who sends it to a queue that the receiver lacks.
    with Queue(cluster, "QM1", queue.name).connect() as connection:
        message = connection.get(queue.name, timeout=PATIENCE)
        assert (message.text, context_of(message.properties)) == ("second", CONTEXT)
        onward = Message("third", persistent=True, properties=context_of(message.properties))
        connection.put("LATE", onward, queue_manager="QM3")
    assert dead_letter("QM3")["dead_letter"]["mqrc"] == 2085
    cluster.mqsc("QM3", "DEFINE QLOCAL(LATE)")
    cluster.cli("QM3", "dlq", "retry", f"--trace={TRACE}")
    assert context_of(rest.post("/api/v1/queues/LATE/messages:get?qmgr=QM3").headers) == CONTEXT


def test_aliases_ordered_queues_and_subscriptions_keep_a_trace(cluster: Cluster) -> None:
    ordered = cluster.queue("QM1", "ORDERKEY('*')").name
    cluster.mqsc(
        "QM1",
        f"DEFINE QALIAS(TO.ORDERED) TARGET({ordered})",
        f"DEFINE QREMOTE(VIA.QM2) RNAME({ordered}) RQMNAME(QM2)",
        "DEFINE TOPIC(ROUTES) TOPICSTR('routes')",
        "DEFINE QALIAS(TO.ROUTES) TARGET(ROUTES) TARGTYPE(TOPIC)",
    )
    traced = [f"--property={name}={value}" for name, value in CONTEXT.items()]

    def received(qmgr: str, *command: str) -> tuple[str, dict[str, str]]:
        line = cluster.cli(qmgr, *command, "--count=1", f"--wait={PATIENCE}s", "-ondjson")
        return json.loads(line)["body"], context_of(json.loads(line)["properties"])

    # The first use makes QM1 the queue's home. The other two members forward their puts to it.
    with Queue(cluster, "QM1", ordered).connect() as connection:
        assert connection.get(ordered, timeout=0) is None
    for qmgr, name in [("QM1", "VIA.QM2"), *((it, "TO.ORDERED") for it in cluster.origins)]:
        cluster.cli(qmgr, "put", name, qmgr, *traced)
        assert received("QM1", "get", ordered) == (qmgr, CONTEXT), name
    cluster.cli("QM1", "pub", "routes", "retained", "--retain", *traced)
    assert received("QM2", "sub", "routes", "--durable=routes") == ("retained", CONTEXT)
    cluster.cli("QM3", "put", "TO.ROUTES", "durable", *traced)
    assert received("QM2", "sub", "routes", "--durable=routes") == ("durable", CONTEXT)


@pytest.mark.usefixtures("replicas")
def test_expiry_failover_and_operators_actions_keep_a_trace(cluster: Cluster) -> None:
    trace = "5e" * 16
    context = CONTEXT | {"traceparent": CONTEXT["traceparent"].replace(TRACE, trace)}
    queue, parked = cluster.queue("QM3"), cluster.queue("QM3")
    dlq = queue.dlq.name

    def act(*command: str, stdin: bytes = b"") -> str:
        return cluster.cli("QM3", "dlq", *command, stdin=stdin)

    cluster.mqsc("QM3", f"ALTER REDELIVERY('{queue.name}') EXPACT(DLQ)")
    with queue.connect() as connection:
        connection.put(queue.name, Message("x", expiry=0.1, properties=context))
    wait_until(lambda: act("browse", f"--trace={trace}"))
    for node in ["node1", "node3"]:
        cluster.cli("QM3", "replica", "switch", "QM3", f"--to={node}")
    act("purge", dlq, f"--trace={trace}", "--yes")
    act("undo", f"--trace={trace}", "--yes")
    exported = act("export", dlq, f"--trace={trace}")
    act("purge", dlq, f"--trace={trace}", "--undo-for=0", "--yes")
    act("import", "-", stdin=exported.encode())
    act("move", dlq, parked.name, f"--trace={trace}", "--expiry=never", "--yes")
    cluster.mqsc("QM3", f"MOVE QLOCAL({parked.name}) TOQLOCAL({queue.name})")
    assert [context_of(it["properties"]) for it in queue.messages()] == [context]


@pytest.fixture
def amqp(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> Iterator[Callable[[str], Any]]:
    """Connects to a virtual host of the first node."""
    monkeypatch.syspath_prepend(os.path.join(os.environ.get("FERRYMQ_AMQP_CLIENTS", ""), "proton"))
    try:
        from proton import SSLDomain
        from proton.utils import BlockingConnection
    except ImportError:
        unavailable("traces over AMQP", "Qpid Proton is not installed")
    tls = SSLDomain(SSLDomain.MODE_CLIENT)
    tls.set_trusted_ca_db(cluster.ca)
    tls.set_peer_authentication(SSLDomain.VERIFY_PEER)
    tls.set_credentials(str(cluster.tls["cert"]), str(cluster.tls["key"]), None)
    [address] = re.findall(r'(?m)^amqp = "(.*?)"', cluster.node("QM1").config.read_text())
    options = {"timeout": PATIENCE, "ssl_domain": tls, "sni": "localhost"}
    with contextlib.ExitStack() as stack:
        yield lambda host: stack.enter_context(
            contextlib.closing(
                BlockingConnection(f"amqps://{address}", virtual_host=host, **options)
            )
        )


@pytest.mark.tools
def test_amqp_carries_trace_context(
    cluster: Cluster, rest: Http, amqp: Callable[[str], Any]
) -> None:
    name, connection = cluster.queue("QM1").name, amqp("QM1")
    rest.post(f"{IBM}/queue/{name}/message", "x", headers=CONTEXT | TEXT)
    receiver = connection.create_receiver(name)
    message = receiver.receive()
    receiver.accept()
    receiver.close()
    assert context_of(message.properties) == CONTEXT
    connection.create_sender(name).send(message)
    assert context_of(rest.post(f"/api/v1/queues/{name}/messages:get").headers) == CONTEXT


@pytest.mark.tools
def test_a_uniform_cluster_in_the_wrong_case_is_refused(amqp: Callable[[str], Any]) -> None:
    for host in ["*UNIFORM", "*ANY"]:
        amqp(host).create_sender("ORDERS")
    with pytest.raises(Exception, match="differs only in case from the name of a uniform cluster"):
        amqp("*uniform").create_sender("ORDERS")


def test_the_time_of_a_current_backup_survives_a_restart(cluster: Cluster, tmp_path: Path) -> None:
    def last() -> float:
        return metric(cluster, "last_backup_timestamp_seconds", "qmgr", "QM2")["QM2"]

    # One node's backup is no consistent cut of a uniform cluster.
    alone = ["backup", "create", str(tmp_path / "alone"), "--url", cluster.url("QM2"), "-m", "QM2"]
    assert cluster.attempt(*alone).returncode == 3
    assert last() == 0
    cluster.cli("QM1", "backup", "create", "--cluster", str(tmp_path / "all"))
    cluster.node("QM2").restart()
    manifest = json.loads((tmp_path / "all/node2/manifest.json").read_text())
    assert last() == manifest["begun_ms"] // 1000
