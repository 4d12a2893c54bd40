"""Authority and operators' commands across the members of a uniform cluster."""

import contextlib
import html
import json
import os
import random
import re
from collections.abc import Callable, Iterator
from itertools import product

import ferrymq
import pytest

from conftest import unavailable
from nodes import PATIENCE, Cluster, Http, Queue, wait_until

INIT_OPTIONS = ["--uniform"]
ADMITTED = "mqext.ferrymq.topics"
MEMBERS = ["QM1", "QM2", "QM3"]

# Defined on QM2. The objects named OWN.* exist only there.
DESTINATIONS = """
DEFINE TOPIC(PRICES) TOPICSTR('prices')
DEFINE TOPIC(FX) TOPICSTR('prices/fx')
DEFINE QLOCAL(PLAIN)
DEFINE QLOCAL('pay-slips')
DEFINE QALIAS(ALIAS) TARGET(PLAIN)
DEFINE QALIAS(PRICES.IN) TARGET(PRICES) TARGTYPE(TOPIC)
DEFINE QLOCAL(OWN.PLAIN) UNIFORM(NO)
DEFINE QALIAS(OWN.FX) TARGET(FX) TARGTYPE(TOPIC) UNIFORM(NO)
DEFINE QALIAS(OWN.KNOWN) TARGET(FX) TARGTYPE(TOPIC) UNIFORM(NO) CLUSTER(UNIFORM)
DEFINE QREMOTE(OWN.ONWARD) RNAME(PRICES.IN) RQMNAME(QM3) UNIFORM(NO)
DEFINE QLOCAL(OWN.XMIT) USAGE(XMITQ) UNIFORM(NO)
DEFINE QREMOTE(BANK) RQMNAME(BANK) XMITQ(OWN.XMIT) UNIFORM(NO) CLUSTER(UNIFORM)
DEFINE QREMOTE(SECOND) RQMNAME(QM2)
DEFINE QLOCAL(SIGNED)
SET POLICY(SIGNED) SIGNALG(SHA256) SIGNER('CN=app')
DEFINE QALIAS(OWN.SIGNED) TARGET(SIGNED) UNIFORM(NO)
DEFINE QMODEL(AUTO.MODEL) DEFTYPE(PERMDYN) SHARE DEFSOPT(SHARED)
ALTER CHANNEL(APP.AMQP) CHLTYPE(AMQP) AUTOQ(AUTO.MODEL) TPROOT(PRICES)
SET AUTHREC PROFILE(SYSTEM.BASE.TOPIC) OBJTYPE(TOPIC) GROUP('Applications') AUTHRMV(PUB)
SET CHLAUTH(SYSTEM.REST) TYPE(USERMAP) CLNTUSER('app') USERSRC(CHANNEL)
"""
SHARED = ["PLAIN", "pay-slips", "ALIAS", "PRICES.IN"]
QUEUES = SHARED + [f"OWN.{it}" for it in ["PLAIN", "FX", "KNOWN", "ONWARD", "XMIT", "SIGNED"]]
# Each name as it is written on QM1, and on QM2.
NAMES = [(f"{queue}@{qmgr}", queue) for queue, qmgr in product(QUEUES, ["QM2", "SECOND"])]
NAMES += [(name, name) for name in ["OWN.KNOWN", "IN@BANK"]]
PROFILES = [("QUEUE", name, "PUT,DSP") for name in [*QUEUES, "AUTO.MODEL"]]
PROFILES += [("TOPIC", "PRICES", "PUB"), ("TOPIC", "FX", "PUB"), ("RQMNAME", "BANK", "PUT")]


@pytest.fixture(scope="module")
def destinations(cluster: Cluster) -> None:
    cluster.mqsc("QM2", DESTINATIONS)


def generated_records(cluster: Cluster, seeds: int) -> Iterator[None]:
    """Opens a random half of the profiles to applications, and then the other half."""
    for seed, half in product(range(seeds), [False, True]):
        source, commands = random.Random(seed), []
        for kind, name, authorities in PROFILES:
            record = f"SET AUTHREC PROFILE('{name}') OBJTYPE({kind}) GROUP('Applications')"
            commands.append(f"{record} AUTHADD({authorities})")
            if (source.random() < 0.5) == half:
                commands.append(f"{record} AUTHRMV({authorities})")
        cluster.mqsc("QM2", *commands)
        for qmgr in ["QM1", "QM3"]:
            # A member answers a change once it has every earlier one.
            cluster.mqsc(qmgr, f"ALTER QLOCAL(PLAIN) DESCR('{seed} {half}')")
        print("records:", seed, half)
        yield


def is_allowed(call: Callable[[], object]) -> bool:
    try:
        call()
    except ferrymq.MQError as error:
        if error.reason != 2035:
            raise
        return False
    return True


def may_put(connection: ferrymq.Connection, name: str) -> bool:
    if name.startswith("topic://"):
        return is_allowed(lambda: connection.publish(name.removeprefix("topic://"), "x"))
    queue, _, qmgr = name.partition("@")
    return is_allowed(lambda: connection.open(queue, put=True, queue_manager=qmgr).close())


def explain(cluster: Cluster, channel: str, name: str, *options: str) -> bool:
    need = "pub" if name.startswith("topic://") or options else "put"
    client = [f"--via={channel}", f"--client-cert={cluster.tls['cert']}", f"--need={need}"]
    shown = cluster.cli("QM1", "auth", "explain", "-", name, *client, *options, "-ojson")
    return json.loads(shown)["allowed"]


def test_whatever_init_writes_passes_config_check(cluster: Cluster) -> None:
    reports = [cluster.cli(qmgr, "config", "check", "-ojson") for qmgr in MEMBERS]
    for size, uniform in product([1, 3], [[], ["--uniform"], ["--uniform=SHOP"]]):
        for replicas in [[], ["--replicas=3"]] if size == 3 else [[]]:
            with Cluster(size, *uniform, *replicas) as other:
                script = max(other.directory.rglob("*.mqsc"))
                reports.append(cluster.run("config", "check", str(script), "-ojson"))
    for report in reports:
        checked = json.loads(report)
        assert checked.pop("common_grants")
        assert checked == {"refused": [], "findings": [], "warnings": []}


@pytest.mark.usefixtures("destinations")
def test_a_put_to_another_member_needs_the_authority_that_it_needs_there(cluster: Cluster) -> None:
    with cluster.connect("QM1") as here, cluster.connect("QM2") as there:
        # The creator of a queue needs no record for it, but that says nothing about QM2's queue.
        here.open("SYSTEM.DEFAULT.MODEL.QUEUE", get=True, dynamic_name="OWN.PLAIN")
        verdicts = set()
        for _ in generated_records(cluster, 4):
            expected = {name: may_put(there, own) for name, own in NAMES}
            assert {name: may_put(here, name) for name in expected} == expected
            verdicts |= set(expected.items())
        assert all((name, False) in verdicts for name, _ in NAMES)
        assert all((name, True) in verdicts for name, own in NAMES if own != "OWN.SIGNED")

        assert may_put(here, "LATE@QM2")
        cluster.mqsc("QM2", "DEFINE QALIAS(LATE) TARGET(SIGNED) UNIFORM(NO)")
        wait_until(lambda: not may_put(here, "LATE@QM2"))


@pytest.mark.usefixtures("destinations")
def test_explain_agrees_with_native_and_rest_calls(cluster: Cluster) -> None:
    names = [name for name, _ in NAMES if "@SECOND" not in name or "PRICES" in name]
    names += [*SHARED, "PLAIN@QM1", "topic://prices/fx/eur", "topic://other"]
    with cluster.connect("QM1") as connection, cluster.http() as rest:
        rest.cert = (str(cluster.tls["cert"]), str(cluster.tls["key"]))
        rest.headers["ibm-mq-rest-csrf-token"] = ""
        for _ in generated_records(cluster, 1):
            for name in names:
                assert explain(cluster, "APP.SVRCONN", name) == may_put(connection, name), name
            by_object = explain(cluster, "APP.SVRCONN", "FX", "--type=topic")
            assert by_object == may_put(connection, "topic://prices/fx")
            for name in SHARED:
                answer = rest.post(f"/api/v1/queues/{name}/messages", json={"body": "x"})
                assert answer.ok or answer.status_code == 403, answer.text
                assert explain(cluster, "SYSTEM.REST", name) == answer.ok, name


@pytest.mark.tools
@pytest.mark.usefixtures("destinations")
def test_explain_agrees_with_amqp_links(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.syspath_prepend(os.path.join(os.environ.get("FERRYMQ_AMQP_CLIENTS", ""), "proton"))
    try:
        from proton import SSLDomain
        from proton.utils import BlockingConnection, LinkDetached
    except ImportError:
        unavailable("auth explain over AMQP", "Qpid Proton is not installed")
    tls = SSLDomain(SSLDomain.MODE_CLIENT)
    tls.set_trusted_ca_db(cluster.ca)
    # Proton compares DNS names only, and the nodes have IP addresses.
    tls.set_peer_authentication(SSLDomain.VERIFY_PEER)
    tls.set_credentials(str(cluster.tls["cert"]), str(cluster.tls["key"]), None)
    [address] = re.findall(r'(?m)^amqp = "(.*?)"', cluster.node("QM1").config.read_text())
    names = [*SHARED, "queue:///PLAIN", "queue://BANK/IN", "topic://fx/eur", "topic://other"]
    names += [f"queue://QM2/{queue}" for queue in ["pay-slips", "PRICES.IN", "OWN.FX"]]
    names += ["NEW.ONE", "new one"]
    connection = BlockingConnection(f"amqps://{address}", timeout=PATIENCE, ssl_domain=tls)
    with contextlib.closing(connection):
        for turn, _ in enumerate(generated_records(cluster, 1)):
            for name in names:
                explained, refusal = explain(cluster, "APP.AMQP", name), None
                try:
                    connection.create_sender(name, name=f"{turn} {name}").close()
                except LinkDetached as error:
                    refusal = error.condition
                assert refusal == (None if explained else "amqp:unauthorized-access"), name


def filled(cluster: Cluster, *counts: int, cause: str = "") -> str:
    """A new queue with so many messages on each member. With a cause they are dead letters."""
    name = cluster.queue("QM1").name
    for qmgr, count in zip(MEMBERS, counts, strict=True):
        cluster.mqsc(qmgr, f"ALTER QLOCAL({name}) DESCR('known to {qmgr}')")
        if count:
            Queue(cluster, qmgr, f"{name}@{qmgr}").put(*["x"] * count)
        if count and cause:
            Queue(cluster, qmgr, name).fail(cause, count)
    if cause:
        # Otherwise the consumers that have just left could still attract retried messages.
        cluster.mqsc("QM1", f"ALTER QLOCAL({name}) GET(DISABLED)")
    return name


def depths(rest: Http, name: str) -> list[int]:
    pages = [rest.get(f"/api/v1/queues?prefix={name}&qmgr={qmgr}").json() for qmgr in MEMBERS]
    return [sum(queue["depth"] for queue in page["items"]) for page in pages]


def attempt(cluster: Cluster, command: str) -> str:
    done = cluster.attempt("--url", cluster.url("QM1"), *command.split())
    return (done.stdout + done.stderr).decode()


@pytest.mark.usefixtures("destinations")
def test_a_name_that_becomes_a_topic_alias_needs_pub(cluster: Cluster, rest: Http) -> None:
    with cluster.connect("QM1") as connection:
        handle = connection.open("SOON", put=True, queue_manager="QM2")
        connection.put(handle, "before")
        wait_until(lambda: "SOON" in cluster.cli("QM2", "dlq", "groups"))
        cluster.mqsc("QM1", "STOP CHANNEL(UC.QM2)")
        wait_until(lambda: "STOPPED" in cluster.mqsc("QM1", "DISPLAY CHSTATUS(UC.QM2)"))
        connection.put(handle, ferrymq.Message("on its way", properties={ADMITTED: "closed"}))
        cluster.mqsc(
            "QM2",
            "DEFINE TOPIC(CLOSED) TOPICSTR('closed')",
            "DEFINE QLOCAL(HEARD)",
            "DEFINE SUB(HEARD) TOPICOBJ(CLOSED) DEST(HEARD)",
            "DEFINE QALIAS(SOON) TARGET(CLOSED) TARGTYPE(TOPIC)",
        )
        wait_until(lambda: not may_put(connection, "SOON@QM2"))
        assert not is_allowed(lambda: connection.put(handle, "after"))
        cluster.mqsc("QM1", "START CHANNEL(UC.QM2)")
        wait_until(lambda: cluster.cli("QM2", "dlq", "groups").count("SOON"), 2)
        assert "2035" in attempt(cluster, "dlq retry --origin SOON --cluster")
        assert depths(rest, "HEARD") == [0, 0, 0]

        grant = "SET AUTHREC PROFILE(CLOSED) OBJTYPE(TOPIC) GROUP('Applications') AUTHADD(PUB)"
        cluster.mqsc("QM1", grant, "DEFINE QREMOTE(TO.SOON) RNAME(SOON) RQMNAME(QM2)")
        for target in [handle, "TO.SOON"]:
            connection.put(target, "allowed")
            heard = connection.get("HEARD", timeout=PATIENCE)
            assert heard.text == "allowed"
            assert ADMITTED not in heard.properties


@pytest.mark.usefixtures("destinations")
def test_a_partner_needs_pub_for_another_members_own_alias(cluster: Cluster, rest: Http) -> None:
    grant = "SET AUTHREC PRINCIPAL('partner')"
    tls = "SSLCIPH(ANY_TLS12_OR_HIGHER) UNIFORM(NO)"
    cluster.mqsc("QM2", "DEFINE QLOCAL(RATES)", "DEFINE SUB(RATES) TOPICOBJ(FX) DEST(RATES)")
    cluster.mqsc(
        "QM1",
        f"DEFINE CHANNEL(PARTNER) CHLTYPE(RCVR) MCAUSER('partner') PUTAUT(DEF) {tls}",
        "SET CHLAUTH(PARTNER) TYPE(SSLPEERMAP) SSLPEER('OU=Nodes') USERSRC(CHANNEL)",
        f"{grant} OBJTYPE(QMGR) AUTHADD(CONNECT,SETALL)",
        f"{grant} OBJTYPE(QUEUE) PROFILE(OWN.FX) AUTHADD(PUT,SETALL)",
    )
    address = f"CONNAME('127.0.0.1({cluster.node('QM1').port})')"
    cluster.mqsc(
        "QM3",
        "DEFINE QLOCAL(OUT) USAGE(XMITQ) UNIFORM(NO)",
        "DEFINE QREMOTE(TO.FX) RNAME(OWN.FX) RQMNAME(QM2) XMITQ(OUT) UNIFORM(NO)",
        f"DEFINE CHANNEL(PARTNER) CHLTYPE(SDR) XMITQ(OUT) {address} {tls}",
        "START CHANNEL(PARTNER)",
    )
    Queue(cluster, "QM3", "TO.FX").put("refused")
    wait_until(lambda: "OWN.FX" in cluster.cli("QM1", "dlq", "groups"))
    attempt(cluster, "dlq retry --origin OWN.FX")
    wait_until(lambda: "OWN.FX" in cluster.cli("QM2", "dlq", "groups"))
    assert depths(rest, "RATES") == [0, 0, 0]
    cluster.mqsc("QM1", f"{grant} OBJTYPE(TOPIC) PROFILE(FX) AUTHADD(PUB)")
    Queue(cluster, "QM3", "TO.FX").put("allowed")
    wait_until(lambda: depths(rest, "RATES"), [0, 1, 0])


def test_a_command_on_one_member_names_what_remains_on_the_others(cluster: Cluster) -> None:
    name = filled(cluster, 1, 2, 3)
    for report in [
        attempt(cluster, f"purge {name} --all --yes"),
        cluster.mqsc("QM1", f"CLEAR QLOCAL({name})"),
        cluster.mqsc("QM1", f"MOVE QLOCAL({name}) TOQLOCAL(ORDERS)"),
    ]:
        assert re.search("only QM1.*: 2 on QM2, 3 on QM3.*--cluster", report), report
    assert "not QM2, QM3" in attempt(cluster, "dlq retry --dry-run")
    assert "every member" in cluster.mqsc("QM1", f"ALTER QLOCAL({name}) PUT(DISABLED)")


def test_one_purge_and_one_undo_cover_the_cluster(cluster: Cluster, rest: Http) -> None:
    name = filled(cluster, 1, 2, 3)
    purge = f"purge {name} --cluster --yes"
    assert "6 messages match" in attempt(cluster, f"{purge} --all --expect 1")
    report = attempt(cluster, f"{purge} --all --expect 6")
    assert "Removed 6 of 6" in report
    assert "QM3: 3 of 3" in report
    assert depths(rest, name) == [0, 0, 0]
    assert "Restored 6 of 6" in attempt(cluster, report.partition("To undo: ferrymq")[2])
    assert depths(rest, name) == [1, 2, 3]
    limited = json.loads(attempt(cluster, f"{purge} --first 2 -ojson"))
    assert limited["members"] == {"QM1": 1, "QM2": 1}
    assert depths(rest, name) == [0, 1, 3]
    assert "no other member has it" in attempt(cluster, "purge MISSING --cluster --all --yes")
    cluster.mqsc("QM1", "DEFINE QLOCAL(SITE) UNIFORM(NO)")
    assert "UNIFORM(NO)" in attempt(cluster, "purge SITE --cluster --all --yes")


def test_rest_retries_and_undoes_on_every_member(cluster: Cluster, rest: Http) -> None:
    name = filled(cluster, 0, 2, 3, cause="HTTP 503")
    operator = cluster.http("dlq-operator")

    def run(path: str, **body: object) -> dict:
        accepted = operator.post(f"/api/v1/{path}", json=body)
        assert accepted.status_code == 202, accepted.text
        wait_until(lambda: rest.get(accepted.headers["location"]).json()["state"], "done")
        return operator.get(accepted.headers["location"]).json()

    retry = f"queues/DLQ.{name}:retry"
    assert run(f"{retry}?qmgr=QM2", dry_run=True)["other_members"] == ["QM1", "QM3"]
    preview = run(retry, dry_run=True, cluster=True)
    assert preview["causes"]["items"] == [{"cause": "HTTP 503", "count": 5}]
    job = run(retry, cluster=True)
    assert (job["members"], job["other_members"]) == ({"QM1": 0, "QM2": 2, "QM3": 3}, [])
    assert depths(rest, name) == [0, 2, 3]
    refused = operator.post(f"/api/v1/queues/{name}:purge", json={"cluster": True})
    assert refused.status_code == 403
    elsewhere = {"cluster": True, "target": "ORDERS"}
    assert operator.post(f"/api/v1/queues/DLQ.{name}:move", json=elsewhere).status_code == 403
    assert run(f"jobs/{job['id']}:undo")["moved"] == 5
    assert depths(rest, f"DLQ.{name}") == [0, 2, 3]
    assert rest.post(f"/api/v1/{retry}", json={"cluster": True, "canary": [1]}).status_code == 400


def test_an_undo_takes_back_a_retry_that_has_moved_on(cluster: Cluster, rest: Http) -> None:
    name = filled(cluster, 0, 0, 0)
    Queue(cluster, "QM1", name).dead_letter("HTTP 503", "a", "b", "c")
    report = attempt(cluster, f"dlq retry DLQ.{name} --all --cluster")
    with cluster.connect("QM2") as connection:
        assert connection.get(connection.open(name, get=True), timeout=PATIENCE)
        wait_until(lambda: depths(rest, name), [0, 2, 0])
        assert "Restored 2 of 2" in attempt(cluster, report.partition("To undo: ferrymq")[2])
        assert depths(rest, f"DLQ.{name}") == [0, 2, 0]
        assert f"to {name} (" in attempt(cluster, f"dlq retry DLQ.{name} --all --cluster")


def test_a_bound_dead_letter_moves_and_its_retry_returns(cluster: Cluster, rest: Http) -> None:
    name = filled(cluster, 3, 0, 0, cause="HTTP 503")
    assert Queue(cluster, "QM2", f"DLQ.{name}").get() == ["x"]
    wait_until(lambda: depths(rest, f"DLQ.{name}"), [0, 2, 0])
    assert f"to {name}@QM1" in attempt(cluster, f"dlq retry DLQ.{name} --all --cluster")
    wait_until(lambda: depths(rest, name), [2, 0, 0])


def test_a_purge_names_the_messages_between_members(cluster: Cluster, rest: Http) -> None:
    name = filled(cluster, 1, 0, 0)
    purge = f"purge {name} --all --cluster --yes"
    cluster.mqsc("QM1", "STOP CHANNEL(UC.QM2) MODE(FORCE)")
    wait_until(lambda: "STOPPED" in cluster.mqsc("QM1", "DISPLAY CHSTATUS(UC.QM2)"))
    Queue(cluster, "QM1", f"{name}@QM2").put("x")
    report = attempt(cluster, purge)
    cluster.mqsc("QM1", "START CHANNEL(UC.QM2)")
    assert re.search("not examined.*from QM1 to QM2.*repeat", report), report
    assert "To undo" in report
    wait_until(lambda: depths(rest, name), [0, 1, 0])
    assert "Removed 1 of 1" in attempt(cluster, purge)


def test_the_pages_of_the_clusters_log_have_each_entry_once(cluster: Cluster) -> None:
    name = filled(cluster, 40, 0, 70)
    cluster.cli("QM1", "purge", name, "--all", "--cluster", "--yes")
    console, older, ids = cluster.console("administrator"), [f"?queue={name}"], []
    while older:
        text = html.unescape(console.get(f"/console/dead-letters/log{older[0]}").text)
        ids += re.findall(r"\?id=(\w{48})", text)
        older = re.findall(r'log(\?[^"]*)"[^>]*>Older', text)
    assert len(ids) == len(set(ids)) == 110


def test_nothing_is_purged_or_hidden_while_a_member_is_down(cluster: Cluster) -> None:
    name = filled(cluster, 1, 2, 3)
    cluster.mqsc(
        "QM3",
        "DEFINE QMODEL(KEPT) DEFTYPE(PERMDYN) DEFPSIST(YES)",
        "SET AUTHREC PROFILE(KEPT) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(PUT,INQ,DSP)",
    )
    with cluster.connect("QM3") as connection:
        connection.put(connection.open("KEPT", put=True, dynamic_name="TAKEN"), "x")
    cluster.node("QM3").stop()
    report = attempt(cluster, f"purge {name} --all --cluster --yes")
    assert re.search("member QM3.*no member was changed", report), report
    report = attempt(cluster, f"purge {name} --all --yes")
    assert "Removed 1 of 1" in report
    assert "2 on QM2, an unknown number on QM3" in report
    cluster.mqsc("QM1", f"DEFINE QALIAS(TAKEN) TARGET({name})")
    cluster.node("QM3").start()
    cluster.node("QM3").wait_ready()
    display = "DISPLAY QLOCAL(SYSTEM.*) DESCR"
    wait_until(lambda: "Was TAKEN" in cluster.mqsc("QM3", display))
