"""Requests that are repeated, and selections that a script left unset."""

import json
from concurrent.futures import ThreadPoolExecutor
from itertools import count

import pytest

from nodes import Cluster, Http, wait_until


def test_a_request_that_met_an_outage_can_be_repeated_and_acts_once(
    rest: Http, cluster: Cluster
) -> None:
    queue, dead = cluster.queue("QM3"), cluster.queue("QM3")
    dead.dead_letter("failed", "dead")
    url = f"/api/v1/queues/{queue.name}/messages?qmgr=QM3"
    retry = f"/api/v1/queues/{dead.dlq.name}:retry?qmgr=QM3"
    answered, failed = [], []

    def put(http: Http, body: str) -> int:
        headers = {"Idempotency-Key": f"{queue.name} {body}"}
        return http.post(url, json={"body": body}, headers=headers).status_code

    def produce(name: str) -> None:
        with cluster.http("administrator") as http:
            for body in (f"{name}{number}" for number in count()):
                if (status := put(http, body)) != 201:
                    failed.append((body, status))
                    return
                answered.append(body)

    try:
        # The node dies with puts in flight, whose outcome is then unknown.
        with ThreadPoolExecutor(8) as pool:
            producers = [pool.submit(produce, name) for name in "abcdefgh"]
            try:
                wait_until(lambda: len(answered) > 40, True)
            finally:
                cluster.node("QM3").stop()
            for producer in producers:
                producer.result()
        failed.append(("late", put(rest, "late")))
        assert {status for _, status in failed} == {503}
        assert rest.post(retry, json={}, headers={"Idempotency-Key": "r"}).status_code == 503
        with rest.get("/api/v1/events/stream", stream=True) as stream:
            data = (line[6:] for line in stream.iter_lines() if line.startswith(b"data: "))
            assert any(
                "QM3" in event.get("unavailable", []) or "cause" in event
                for event in map(json.loads, data)
            )
    finally:
        cluster.start()
    wait_until(lambda: rest.get(url).status_code, 200)

    for body, _ in failed * 2:
        assert put(rest, body) == 201
    with cluster.http("administrator") as other:
        other.origin = cluster.origins["QM2"]
        assert put(other, answered[0]) == put(other, failed[0][0]) == 201
    assert sorted(queue.bodies()) == sorted(answered + [body for body, _ in failed])
    assert rest.post(retry, json={}, headers={"Idempotency-Key": "r"}).status_code == 202
    wait_until(dead.bodies, ["dead"])


@pytest.mark.parametrize("action", ["Q:purge", "Q:move", "Q:retry", "dlq:retry"])
def test_null_in_a_selection_is_refused(rest: Http, cluster: Cluster, action: str) -> None:
    queue = cluster.queue("QM1")
    queue.dead_letter("failed", "kept")
    url = "/api/v1/" + action.replace("Q", f"queues/{queue.dlq.name}")
    fields = rest.get("/api/openapi.json").json()["components"]["schemas"]["Filter"]["properties"]
    assert "origin" in fields
    assert not [name for name, field in fields.items() if "null" in field["type"]]
    bodies = [{"filter": {name: None}} for name in fields]
    bodies += [{"filter": None}, {"filter": [None] * len(fields)}, {"limit": None}]
    for body in bodies:
        response = rest.post(url, json=body | ({"target": queue.name} if "move" in action else {}))
        assert response.status_code == 400, body
        assert "is null" in response.json()["detail"]
    assert queue.dlq.bodies() == ["kept"]
