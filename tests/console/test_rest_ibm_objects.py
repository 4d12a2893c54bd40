"""IBM MQ's version 1 resources, its topic path and its JSON layout."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from nodes import PASSWORD, Cluster, Http

NODES = 2
ADMIN = "/ibmmq/rest/v1/admin/qmgr/QM2"
TEXT = {"Content-Type": "text/plain"}


def test_the_queue_resource(rest: Http, cluster: Cluster) -> None:
    queues, url = f"{ADMIN}/queue", f"{ADMIN}/queue/V1%2Fa"
    settings = {"general": {"description": "it's"}, "storage": {"maximumDepth": 7}}
    created = rest.post(queues, json={"name": "V1/a"} | settings)
    assert (created.status_code, created.headers["location"]) == (201, url)
    assert not rest.post(f"{queues}?noReplace", json={"name": "V1/a"}).ok
    assert rest.get(url).text == '{"queue": [{\n  "name": "V1/a",\n  "type": "local"\n}]}'
    chosen = rest.get(f"{url}?attributes=general.description,storage.maximumDepth").json()
    assert chosen == {"queue": [{"name": "V1/a", "type": "local"} | settings]}

    # Whatever can be read can be written back.
    [whole] = rest.get(f"{url}?attributes=*").json()["queue"]
    assert whole.pop("timestamps")["created"].endswith(".000Z")
    del whole["events"]["serviceInterval"]
    whole["trigger"]["enabled"] = whole["general"]["inhibitGet"] = True
    whole["applicationDefaults"]["messagePersistence"] = "persistent"
    assert rest.patch(url, json=whole).status_code == 204
    shown = cluster.mqsc("QM2", "DISPLAY QLOCAL('V1/a')").split()
    assert {"TRIGGER", "GET(DISABLED)", "DEFPSIST(YES)", "MAXDEPTH(7)"} <= set(shown)
    for change in [{"storage": {"depth": 1}}, {"storage": {"maximumDepth": None}}, {"name": "B"}]:
        assert rest.patch(url, json=change).status_code == 400

    remote = {"name": "V1/b", "remote": {"queueName": "B", "qmgrName": "QM1"}}
    assert rest.post(f"{queues}/", json=remote).status_code == 201
    assert rest.get(f"{queues}?name=V1*&type=remote").json()["queue"] == [
        remote | {"type": "remote"}
    ]
    cluster.cli("QM2", "put", "V1/a", "kept")
    deep = "name=V1*&status=status.currentDepth&filter=status.currentDepth:greaterThan:0"
    assert rest.get(f"{queues}?{deep}").json()["queue"] == [
        {"name": "V1/a", "type": "local", "status": {"currentDepth": 1}}
    ]
    assert rest.get(f"{queues}?name=NONE*").json() == {"queue": []}
    for query in ["attributes=colour", "type=large", "filter=name", "nmae=V1*"]:
        assert rest.get(f"{queues}?{query}").status_code == 400

    assert cluster.http("read-only").delete(f"{url}?purge").status_code == 403
    assert not rest.delete(f"{url}?purge=false").ok
    assert rest.delete(f"{url}?purge&keepAuthorityRecords").status_code == 204
    assert rest.delete(f"{queues}/V1%2Fb").status_code == 204
    assert rest.get(url).json()["error"][0]["reasonCode"] == 2085
    assert rest.get(queues.replace("v1", "v2")).status_code == 404


def test_the_channel_resource(rest: Http, cluster: Cluster) -> None:
    cluster.mqsc(
        "QM2",
        "DEFINE QLOCAL(V1.XMIT) USAGE(XMITQ)",
        "DEFINE CHANNEL(V1.SDR) CHLTYPE(SDR) CONNAME('localhost(1)') XMITQ(V1.XMIT) BATCHSZ(7)",
        "STOP CHANNEL(V1.SDR)",
    )
    url = f"{ADMIN}/channel"
    query = "attributes=batch.messageLimit&status=currentStatus.state"
    assert rest.get(f"{url}/V1.SDR?{query}").json()["channel"] == [
        {
            "name": "V1.SDR",
            "type": "sender",
            "sender": {
                "connection": [{"host": "localhost", "port": 1}],
                "transmissionQueueName": "V1.XMIT",
            },
            "batch": {"messageLimit": 7},
            "currentStatus": [{"state": "stopped"}],
        }
    ]
    everything = rest.get(f"{url}?attributes=*&status=*").json()["channel"]
    assert {"sender", "receiver"} <= {channel["type"] for channel in everything}
    for state, names in [("stopped", ["V1.SDR"]), ("running", [])]:
        found = rest.get(f"{url}?name=V1*&filter=currentStatus.state:equalTo:{state}").json()
        assert [channel["name"] for channel in found["channel"]] == names
    assert rest.get(f"{url}/APP.SVRCONN").status_code == 404
    cluster.mqsc("QM2", "DELETE CHANNEL(V1.SDR)", "DELETE QLOCAL(V1.XMIT)")


def test_a_publication_reaches_a_subscription(rest: Http, cluster: Cluster) -> None:
    queue, base = cluster.queue("QM2"), "/ibmmq/rest/v2/messaging/qmgr/QM2"
    cluster.mqsc("QM2", f"DEFINE SUB(V1.SUB) TOPICSTR('rest/#') DEST({queue.name})")
    for topic in ["rest/a.b/message", "rest%2Fc"]:
        assert rest.post(f"{base}/topic/{topic}/message", topic, headers=TEXT).status_code == 201
    assert rest.post(f"{base}/topic/rest/a", "no", headers=TEXT).status_code == 404
    refused = cluster.http("read-only").post(f"{base}/topic/rest/a/message", "no", headers=TEXT)
    assert refused.status_code == 403
    assert queue.bodies() == ["rest/a.b/message", "rest%2Fc"]
    for limit, is_partial in [(1, True), (2, False)]:
        listed = rest.get(f"{base}/queue/{queue.name}/messagelist?limit={limit}")
        assert (len(listed.json()["messages"]), "warning" in listed.headers) == (limit, is_partial)
    cluster.mqsc("QM2", "DELETE SUB(V1.SUB)")


@pytest.mark.tools
def test_pymqrest_checks_a_replicated_queue_manager(single: Cluster) -> None:
    cluster = single
    cluster.nodes[0].configure("replication", 'nodes = ["node1"]')
    cluster.start()
    cluster.user("administrator")
    assert "ROLE(ACTIVE)" in cluster.mqsc("QM1", "DISPLAY QMSTATUS")
    assert "CMDSERV(RUNNING)" in cluster.mqsc("QM1", "DISPLAY CMDSERV")
    program = Path(__file__).with_name("pymqrest_health.py")
    url = f"{cluster.origins['QM1']}/ibmmq/rest/v2"
    command = [sys.executable, program, url, "administrator", PASSWORD, cluster.directory / "certs"]
    subprocess.run(command, env=os.environ | {"REQUESTS_CA_BUNDLE": cluster.ca}, check=True)
    status = {"type": "runCommandJSON", "command": "display", "qualifier": "qmstatus"}
    answer = cluster.http("administrator").post(
        "/ibmmq/rest/v2/admin/action/qmgr/QM1/mqsc",
        json=status | {"responseParameters": ["role"]},
    )
    assert answer.json()["commandResponse"][0]["parameters"]["role"] == "ACTIVE"
