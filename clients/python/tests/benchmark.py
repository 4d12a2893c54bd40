"""Measures this client's failover and CCDT resolution. Needs FERRYMQ_BIN."""

import contextlib
import json
import statistics
import time
import timeit

from harness import Cluster, entry
from launcher import QUICK

import ferrymq
from ferrymq._tls import TlsFiles
from ferrymq.ccdt.source import shared_source

RUNS = 5


def show(label, seconds):
    median, worst = statistics.median(seconds) * 1000, max(seconds) * 1000
    print(f"{label:44} median {median:7.1f} ms, worst {worst:7.1f} ms")


@contextlib.contextmanager
def killed(node):
    node.stop()
    yield
    node.restart()


def failover(cluster, fault):
    with ferrymq.connect("*ANY", ccdt=cluster.directory / "ccdt.json", **cluster.tls) as connection:
        connection.put("ORDERS", "before")
        start = time.monotonic()
        with fault(next(node for node in cluster.nodes if node.name == connection.queue_manager)):
            while True:
                with contextlib.suppress(ferrymq.InDoubtError):
                    connection.put("ORDERS", "after")
                    return time.monotonic() - start


def resolution(directory):
    weight = {"connectionManagement": {"clientWeight": 1, "affinity": "none"}}
    path = directory / "large.json"
    path.write_text(json.dumps({"channel": [entry(n + 1) | weight for n in range(10_000)]}))
    source = shared_source(str(path), TlsFiles())
    source.order("*ANY")
    return timeit.repeat(lambda: next(source.order("*ANY")), number=1, repeat=RUNS)


def main():
    with Cluster(3, election_timeout=QUICK) as cluster:
        show("choose among 10,000 CCDT entries", resolution(cluster.directory))
        cluster.start()
        for label, fault in [("killed", killed), ("frozen", lambda node: node.frozen())]:
            show(
                f"first put after the node is {label}",
                [failover(cluster, fault) for _ in range(RUNS)],
            )


if __name__ == "__main__":
    main()
