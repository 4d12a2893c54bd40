"""The REST paths of IBM MQ."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from nodes import PASSWORD, Cluster, Http, Queue

BASE = "/ibmmq/rest/v3"
TEXT = {"Content-Type": "text/plain;charset=utf-8"}


def resource(queue: Queue) -> str:
    return f"{BASE}/messaging/qmgr/{queue.qmgr}/queue/{queue.name}/message"


@pytest.mark.tools
def test_pymqrest_administers_queues_and_channels(cluster: Cluster) -> None:
    program = Path(__file__).with_name("pymqrest_program.py")
    url = f"{cluster.origins['QM1']}/ibmmq/rest/v2"
    env = os.environ | {"REQUESTS_CA_BUNDLE": cluster.ca}
    subprocess.run([sys.executable, program, url, "administrator", PASSWORD], env=env, check=True)


def test_login_cookie_and_csrf_header(cluster: Cluster) -> None:
    cluster.user("read-only")
    http, login = cluster.http(), f"{BASE}/login"
    assert http.get(login).json()["error"][0]["msgId"] == "MQWB0104E"
    assert http.post(login, json={"username": "read-only", "password": "no"}).status_code == 401
    assert http.post(login, json={"username": "read-only", "password": PASSWORD}).status_code == 204
    assert "MQWebAdminRO" in http.get(login).json()["user"][0]["role"]
    running = [{"name": name, "state": "running"} for name in ["QM1", "QM2", "QM3"]]
    assert http.get(f"{BASE}/admin/qmgr").json() == {"qmgr": running}
    assert http.get(f"{BASE}/admin/qmgr/QM9").json()["error"][0]["reasonCode"] == 2058
    assert http.delete(login).json()["error"][0]["msgId"] == "MQWB0100E"
    assert http.delete(login, headers={"ibm-mq-rest-csrf-token": ""}).status_code == 204
    assert http.get(login).status_code == 401


def test_mqsc_as_text_and_extension_attributes(rest: Http) -> None:
    url = f"{BASE}/admin/action/qmgr/QM3/mqsc"
    text = {"type": "runCommand", "parameters": {"command": "DISPLAY QREMOTE(ORDERS.*) RQMNAME"}}
    first, second = rest.post(url, json=text).json()["commandResponse"]
    assert "RQMNAME(QM1)" in first["text"][0]
    assert "RQMNAME(QM2)" in second["text"][0]
    failed = rest.post(url, json=text | {"parameters": {"command": "DELETE QLOCAL(NONE)"}}).json()
    assert (failed["overallReasonCode"], failed["commandResponse"][0]["reasonCode"]) == (3008, 2085)
    display = {
        "type": "runCommandJSON",
        "command": "display",
        "qualifier": "qlocal",
        "name": "ORDERS",
    }
    named = rest.post(url, json=display | {"responseParameters": ["dlqsvc"]}).json()
    assert named["commandResponse"][0]["parameters"]["dlqsvc"] == "NO"


def test_a_message_keeps_its_headers(rest: Http, cluster: Cluster) -> None:
    url = resource(cluster.queue("QM2"))
    headers = {
        "ibm-mq-md-correlationId": "order 17",
        "ibm-mq-md-persistence": "persistent",
        "ibm-mq-md-priority": "7",
        "ibm-mq-md-replyTo": "REPLIES@QM1",
        "ibm-mq-usr": 'count;5;integer,note;"a,b;\\"c";string',
    }
    assert rest.post(url, "other", headers=TEXT).status_code == 201
    put = rest.post(url, "grüße".encode(), headers=TEXT | headers)
    assert put.status_code == 201
    message_id = put.headers["ibm-mq-md-messageId"]
    listed = rest.get(f"{url}list?limit=1").json()["messages"]
    assert listed == [{"messageId": message_id, "correlationId": "order 17", "format": "MQSTR"}]
    assert rest.get(url.replace("v3", "v2")).headers["ibm-mq-md-messageId"] == message_id[3:]
    for spelling in [f"ID:{b'order 17'.hex()}", f"ID:{b'order 17'.hex():0<48}"]:
        assert rest.get(url, params={"correlationId": spelling}).text == "grüße"
    assert rest.get(url, params={"correlationId": "order 17" * 5}).status_code == 204
    got = rest.delete(url, params={"correlationId": "order 17"})
    assert got.text == "grüße"
    assert {name: got.headers[name] for name in headers} == headers
    assert rest.delete(url, params={"messageId": message_id, "wait": 10}).status_code == 204


def test_a_put_without_a_persistence_follows_defpsist(rest: Http, cluster: Cluster) -> None:
    url, header = resource(cluster.queue("QM2")), "ibm-mq-md-persistence"
    for stated, stored in [({}, "persistent"), ({header: "nonPersistent"}, "nonPersistent")]:
        assert rest.post(url, "x", headers=TEXT | stated).status_code == 201
        assert rest.delete(url).headers[header] == stored


def test_bad_requests_lose_no_message(rest: Http, cluster: Cluster) -> None:
    queue = cluster.queue("QM3")
    url, binary = resource(queue), "application/octet-stream"
    assert rest.post(url, b"\xff", headers=TEXT).status_code == 400
    assert rest.post(url, "x", headers={"Content-Type": "image/png"}).status_code == 415
    for name in ["md-expiry", "md-priority", "md-persistence", "usr"]:
        assert rest.post(url, "x", headers=TEXT | {f"ibm-mq-{name}": "-1"}).status_code == 400
    assert rest.post(url, b"\xff\x00", headers={"Content-Type": binary}).status_code == 201
    for query in ["messageId=" + "0" * 48, "messageId=", "correlationId=", "messageid=1"]:
        assert rest.delete(f"{url}?{query}").status_code == 400
    assert rest.delete(url).status_code == 501
    assert rest.delete(url, headers={"Accept": binary}).content == b"\xff\x00"
    cluster.mqsc("QM3", f"ALTER QLOCAL({queue.name}) GET(DISABLED)")
    assert rest.delete(url).status_code == 405
    assert rest.get(f"{url}list").json() == {"messages": []}


def test_regression_a_message_with_large_properties_stays(rest: Http, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    queue.put("fits", trace="x" * 2800)
    queue.put("large", trace="x" * 17000)
    fits = rest.delete(resource(queue))
    assert fits.text == "fits"
    # The default buffer of nginx.
    assert sum(len(f"{name}: {value}\r\n") for name, value in fits.headers.items()) < 4000
    refused = rest.delete(resource(queue))
    assert refused.status_code == 501
    assert queue.bodies() == ["large"]
    advice = refused.json()["error"][0]["message"].split("POST ")[1].split(",")[0]
    message = rest.post(advice).json()
    assert message["body"] == "large"
    assert "x" * 17000 in str(message["properties"])
    assert queue.bodies() == []


def test_competing_gets_receive_each_message_once(rest: Http, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    bodies = [f"m{number:02}" for number in range(30)]
    with ThreadPoolExecutor(3) as pool:
        gets = [pool.submit(rest.delete, f"{resource(queue)}?wait=60000") for _ in bodies]
        queue.put(*bodies)
    assert sorted(get.result().text for get in gets) == bodies


def test_a_user_without_roles_has_what_authority_records_grant(cluster: Cluster) -> None:
    queue = cluster.queue("QM3")
    http = cluster.http("no-role")
    assert http.post(resource(queue), "refused", headers=TEXT).status_code == 403
    cluster.mqsc(
        "QM3",
        "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('no-role') AUTHADD(CONNECT)",
        f"SET AUTHREC PROFILE({queue.name}) OBJTYPE(QUEUE) PRINCIPAL('no-role') AUTHADD(PUT)",
    )
    assert http.post(resource(queue), "allowed", headers=TEXT).status_code == 201
    assert http.delete(resource(queue)).status_code == 403
    assert queue.bodies() == ["allowed"]
