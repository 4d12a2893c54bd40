"""A long operation on a replicated queue manager outlives its active replica."""

import json

from nodes import PASSWORD, Cluster, Http, wait_until


def test_a_retry_continues_after_a_failover_and_is_undone_as_one(replicated: Cluster) -> None:
    cluster = replicated
    queue = cluster.queue("QM1")
    bodies = [f"m{number}" for number in range(127)]
    queue.dead_letter("ledger down", bodies[0])
    queue.put(*bodies[1:])
    cluster.cli("QM1", "dlq", "move", queue.name, queue.dlq.name, "--all", "--yes")
    # On a busy machine, QM1 may have left its first node by now.
    status = json.loads(cluster.cli("QM1", "replica", "status", "QM1", "-o", "json"))
    active = status["qmgrs"][0]["active"].replace("node", "QM")
    survivor = "QM3" if active == "QM2" else "QM2"
    rest = Http(cluster.origins[survivor], cluster.ca)
    rest.auth = (b"administrator", PASSWORD.encode())
    rest.headers["ibm-mq-rest-csrf-token"] = ""

    def on(name: str) -> list[str]:
        page = rest.get(f"/api/v1/queues/{name}/messages?qmgr=QM1&limit=200").json()
        return [message["body"] for message in page["items"]]

    def finished(started) -> dict:
        assert started.status_code == 202, started.text
        location = started.headers["location"]
        wait_until(lambda: rest.get(location).json()["state"] != "running", True)
        return rest.get(location).json()

    with rest:
        retry = f"/api/v1/queues/{queue.dlq.name}:retry?qmgr=QM1"
        # The response follows the first page.
        started = rest.post(retry, json={"rate": 20, "limit": 120})
        cluster.node(active).stop()
        job = finished(started)
        assert (job["state"], job["moved"], job["errors"]) == ("done", 120, [])
        assert "FMQ9683I" in cluster.node(survivor).log.read_text()
        assert (on(queue.name), on(queue.dlq.name)) == (bodies[:120], bodies[120:])

        undone = finished(rest.post(f"/api/v1/jobs/{job['id']}:undo?qmgr=QM1"))
        assert (undone["state"], undone["moved"]) == ("done", 120)
        assert (on(queue.name), on(queue.dlq.name)) == ([], bodies)

    # With a second node down, nothing serves, and the banner must not say otherwise.
    others = [qmgr for qmgr in cluster.origins if qmgr not in (active, survivor)]
    with Http(cluster.origins[survivor], cluster.ca) as console:
        console.post("/console/sign-in", data={"user": "administrator", "password": PASSWORD})
        cluster.node(others[0]).stop()
        banner = "read-only. No queue manager is available"
        wait_until(lambda: banner in console.get("/console/").text, True)
