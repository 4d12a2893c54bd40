"""FerryMQ's own REST API."""

import base64
import json
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from requests import Response

from nodes import EXHAUSTIVE, PASSWORD, Cluster, Http, wait_until

NODES = 2


def finished(rest: Http, accepted: Response) -> dict[str, Any]:
    assert accepted.status_code == 202, accepted.text
    wait_until(lambda: rest.get(accepted.headers["location"]).json()["state"], "done")
    return rest.get(accepted.headers["location"]).json()


def every(rest: Http, path: str) -> Iterator[dict[str, Any]]:
    cursor = None
    while True:
        page = rest.get(path, params={"limit": 2, "cursor": cursor}).json()
        assert len(page["items"]) <= 2
        yield from page["items"]
        if not (cursor := page["next_cursor"]):
            return


def test_queues_are_defined_listed_altered_and_deleted(rest: Http) -> None:
    rest.params = {"qmgr": "QM2"}
    url = "/api/v1/queues/REST."
    for name in "CAB":
        assert rest.put(url + name, json={"attributes": {"maxdepth": 5}}).status_code == 204
    names = [queue["name"] for queue in every(rest, "/api/v1/queues?prefix=REST.")]
    assert names == ["REST.A", "REST.B", "REST.C"]
    version = {"If-Match": rest.get(url + "A").headers["etag"]}
    for depth, status in [(6, 204), (7, 412)]:
        change = {"attributes": {"maxdepth": depth}}
        assert rest.patch(url + "A", json=change, headers=version).status_code == status
    assert rest.get(url + "A").json()["attributes"]["maxdepth"] == 6
    assert rest.delete(url + "A").status_code == 204
    missing = rest.get(url + "A")
    assert missing.headers["content-type"] == "application/problem+json"
    assert (missing.status_code, missing.json()["mqrc"]) == (404, 2085)


def test_an_idempotency_key_makes_a_put_and_a_get_act_once(rest: Http, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    rest.params = {"qmgr": "QM2"}
    url = f"/api/v1/queues/{queue.name}/messages"
    message = {
        "body": "AP8=",
        "encoding": "base64",
        "properties": {"n": 2**62, "ok": True, "s": "1"},
    }
    key = {"Idempotency-Key": "put"}
    [message_id] = {rest.post(url, json=message, headers=key).json()["message_id"] for _ in "12"}
    assert rest.post(url, json={"body": "different"}, headers=key).status_code == 422
    assert rest.get(f"{url}/{message_id}/body").content == b"\x00\xff"
    queue.put("next")
    for _ in range(2):
        got = rest.post(f"{url}:get", headers={"Idempotency-Key": "get"}).json()
        assert {name: got[name] for name in message} == message
    assert queue.bodies() == ["next"]


def test_dead_letters_are_retried_purged_and_restored(rest: Http, cluster: Cluster) -> None:
    queue = cluster.queue("QM1")
    queue.dead_letter("timeout", "a", "b", "c")
    queue.dead_letter("invalid", "d", "e")
    url = f"/api/v1/queues/{queue.dlq.name}"
    messages = list(every(rest, f"{url}/messages"))
    assert [message["body"] for message in messages] == list("abcde")
    groups = {
        g["cause"]: g for g in every(rest, "/api/v1/dlq/groups") if g["queue"] == queue.dlq.name
    }
    retry = {"filter": {"cause_hash": groups["timeout"]["cause_hash"], "origin": queue.name}}
    assert finished(rest, rest.post(f"{url}:retry", json=retry | {"dry_run": True}))["moved"] == 3
    assert queue.bodies() == []
    finished(rest, rest.post("/api/v1/dlq:retry", json=retry))
    assert queue.bodies() == ["a", "b", "c"]

    for query, body in [("?limit=1", {}), ("", {"filtre": {}}), ("", {"filter": {"selector": ""}})]:
        assert rest.post(f"{url}:purge{query}", json=body).status_code == 400
    purge = finished(rest, rest.post(f"{url}:purge", json={}))
    assert (purge["moved"], queue.dlq.bodies()) == (2, [])
    finished(rest, rest.post(f"/api/v1/jobs/{purge['id']}:undo"))
    last = messages[-1]["message_id"]
    finished(rest, rest.delete(f"{url}/messages/{last}"))
    assert queue.dlq.bodies() == ["d"]
    events = [entry["event"] for entry in every(rest, f"/api/v1/dlq/log?message_id={last}")]
    assert events == ["removed", "restored", "removed", "dead_lettered"]


def test_the_event_stream_resumes(rest: Http, cluster: Cluster) -> None:
    def events(last_id: str) -> Iterator[dict[str, str]]:
        headers = {"Last-Event-ID": last_id}
        with rest.get("/api/v1/events/stream", headers=headers, stream=True) as stream:
            event, silence = {}, 0
            for line in stream.iter_lines(decode_unicode=True):
                silence += line.startswith(":")
                assert silence < 6, "only keep-alive comments arrive"
                name, _, event[name] = line.partition(": ")
                if name == "data":
                    yield event

    start = next(events("1"))
    assert start["event"] == "reset"
    queue = cluster.queue("QM2")
    queue.put("a", "b")
    change = {"name": queue.name, "depth": 2}
    live, replayed = (
        next(e for e in events(start["id"]) if change in json.loads(e["data"]).get("changes", []))
        for _ in range(2)
    )
    assert live["id"] == replayed["id"]
    assert live["event"] == "queue"


def test_schemathesis_finds_no_server_error(single: Cluster, tmp_path: Path) -> None:
    # Its own node, because it purges and deletes whatever it finds.
    cluster = single
    cluster.start()
    cluster.user("administrator")
    queue = cluster.queue("QM1")
    queue.dead_letter("failed", *"abcdef")
    # A real queue takes the requests past the 404. A get would wait for up to a minute.
    (tmp_path / "schemathesis.toml").write_text(
        '[parameters]\n"query.wait" = 0\n'
        '[[operations]]\ninclude-path-regex = "^/queues/.queue.[/:]"\n'
        f'parameters = {{ queue = "{queue.dlq.name}", qmgr = "QM1", wait = 0 }}\n'
        '[[operations]]\ninclude-path = "/queues/{queue}"\n'
        'parameters = { queue = "ORDERS", qmgr = "QM1" }\n'
    )
    credentials = base64.b64encode(f"administrator:{PASSWORD}".encode()).decode()
    command = [
        Path(sys.executable).with_name("schemathesis"),
        "run",
        f"{cluster.origins['QM1']}/api/openapi.json",
        f"--header=Authorization: Basic {credentials}",
        f"--tls-verify={cluster.ca}",
        "--checks=not_a_server_error,content_type_conformance,response_schema_conformance",
        "--exclude-path=/events/stream",
        "--phases=coverage,fuzzing",
        f"--max-examples={15 if EXHAUSTIVE else 3}",
        "--request-timeout=90",
        "--suppress-health-check=all",
        "--seed=1",
    ]
    subprocess.run(command, cwd=tmp_path, check=True)
