"""A JSON request takes memory in proportion to its length."""

import re
from collections.abc import Callable
from pathlib import Path

import pytest

from nodes import Cluster, Http

NODES = 1
LENGTH = 16_000_000
PUT, QUEUE = "/api/v1/queues/ORDERS/messages", "/api/v1/queues/ORDERS"
MQSC, IBM_QUEUE = "/ibmmq/rest/v2/admin/action/qmgr/QM1/mqsc", "/ibmmq/rest/v1/admin/qmgr/QM1/queue"
NESTED, VALUES, TEXT = "array of arrays or objects", "2048 values", "131072 bytes"


def objects() -> str:
    return "[" + '{"a":0},' * (LENGTH // 8) + "{}]"


def numbers() -> str:
    return "[" + "0," * (LENGTH // 2) + "0]"


def members() -> str:
    return "{" + ",".join(f'"{number:07}":0' for number in range(LENGTH // 12)) + "}"


def text() -> str:
    """An error message would repeat each of these characters as six."""
    return '"' + "\x7f" * LENGTH + '"'


def lines() -> str:
    return '"' + "a line\\n" * (LENGTH // 8) + '"'


def memory(cluster: Cluster, field: str) -> int:
    status = Path(f"/proc/{cluster.nodes[0].process.pid}/status").read_text()
    return int(re.findall(rf"{field}:\s*(\d+)", status)[0]) * 1024


@pytest.mark.parametrize(
    ("method", "path", "template", "value", "cause"),
    [
        ("POST", PUT, '{"body":"x","properties":{"a":%s}}', objects, NESTED),
        ("POST", PUT, '{"body":"x","properties":%s}', members, VALUES),
        ("POST", PUT, '{"body":"x","priority":%s}', text, TEXT),
        ("POST", PUT, '{"body":%s}', lines, "MSG_TOO_BIG"),
        ("PATCH", QUEUE, '{"attributes":{"descr":%s}}', numbers, VALUES),
        ("POST", f"{QUEUE}:purge", '{"filter":%s}', objects, NESTED),
        ("POST", "/api/v1/dlq:retry", '{"canary":%s}', numbers, VALUES),
        ("POST", "/api/v1/cluster:transfer", "{%s:0}", text, TEXT),
        ("POST", MQSC, '{"body":%s,"type":"runCommand"}', numbers, VALUES),
        ("POST", MQSC, '{"type":"runCommand","parameters":{"command":%s}}', text, TEXT),
        ("POST", IBM_QUEUE, '{"name":"Q","general":%s}', members, VALUES),
        ("PATCH", f"{IBM_QUEUE}/ORDERS", '{"body":%s}', lines, "body"),
    ],
)
def test_regression_a_refused_request_takes_at_most_eight_times_its_length(
    cluster: Cluster,
    rest: Http,
    method: str,
    path: str,
    template: str,
    value: Callable[[], str],
    cause: str,
) -> None:
    body = (template % value()).encode()
    # Checking the password takes memory once for each connection.
    assert rest.get(QUEUE).status_code == 200
    # Resets the peak.
    Path(f"/proc/{cluster.nodes[0].process.pid}/clear_refs").write_text("5")
    before = memory(cluster, "VmRSS")
    response = rest.request(method, path, data=body)
    assert memory(cluster, "VmHWM") - before <= 8 * len(body)
    assert (response.status_code // 100, cause in response.text) == (4, True), response.text[:500]


def test_a_message_can_have_all_its_properties(rest: Http, cluster: Cluster) -> None:
    queue = cluster.queue("QM1")
    properties = {f"p{number:04}": "x" * 50 for number in range(1024)}
    message = {"body": "y" * 200_000, "properties": properties}
    assert rest.post(f"/api/v1/queues/{queue.name}/messages", json=message).status_code == 201
    assert queue.bodies() == [message["body"]]
