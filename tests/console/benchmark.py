"""Measures the console's page times, and what ten open consoles cost messaging.

Set FERRYMQ_BIN to a release binary.
"""

import argparse
import json
import os
import re
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from html import unescape
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from nodes import Cluster, Http, Queue, eventually

GROUPS = 20
# After this time without viewers, the node samples at its idle interval.
IDLE_SAMPLING_SECONDS = 10
LIVE_PAGES = ["", "queues", "dead-letters", "channels", "dead-letters/jobs"]
OTHER_PAGES = [
    "queues?search=99&sort=Queue",
    "dead-letters/poison",
    "dead-letters/log",
    "rules",
    "rules/policies",
    "clients",
    "cluster",
    "security",
    "security/audit",
    "mqsc",
]


def populate(cluster: Cluster, queues: int, dead_letters: int) -> Queue:
    cluster.add_user("administrator", "administrator")
    origins = [f"APP.{number}" for number in range(queues)]
    cluster.mqsc(
        "QM1",
        "DEFINE QLOCAL(DEAD) USAGE(DLQ) MAXDEPTH(999999999)",
        *(f"DEFINE QLOCAL({name}) MAXDEPTH(999999999)" for name in ["BENCH", *origins]),
    )
    # A move makes dead letters much faster than failing each one. The last group starts deep down.
    for index, origin in enumerate(origins[:GROUPS]):
        count = len(range(index, dead_letters, GROUPS))
        cluster.cli(
            "QM1",
            "bench",
            "put",
            f"--queue={origin}",
            f"--messages={count}",
            "--size=256",
            "--window=1024",
        )
        cluster.cli("QM1", "dlq", "move", origin, "DEAD", "--all", "--yes")
    return Queue(cluster, "QM1", "DEAD")


def last_link(console: Http, path: str, page: str) -> str:
    return unescape(re.findall(rf'href="(/console/{page}\?[^"]+)"', console.get(path).text)[-1])


def measure_pages(console: Http, dlq: Queue) -> None:
    group = last_link(console, "/console/dead-letters", "queues/messages")
    pages = {page or "overview": f"/console/{page}" for page in LIVE_PAGES + OTHER_PAGES} | {
        "queue status": dlq.page("status"),
        "queue settings": dlq.page("settings"),
        "first messages": dlq.page(),
        "messages of a group": group,
        "search without a match": f"{dlq.page()}&contains=absent",
        "one message": last_link(console, group, "queues/message"),
    }
    print(f"{'server time in ms (target: under 200)':40}median    max")
    for name, path in pages.items():
        responses = [console.get(path) for _ in range(11)]
        assert {response.status_code for response in responses} == {200}, path
        times = [int(response.headers["server-timing"].split("=")[1]) for response in responses]
        print(f"{name:40}{median(times):6} {max(times):6}", flush=True)


@contextmanager
def watching(consoles: list[Http]) -> Iterator[None]:
    """Makes the requests of open browser tabs: the event stream, and an update for each event."""
    closed = threading.Event()

    def watch(console: Http, page: str) -> None:
        with console.get("/console/events", stream=True) as events:
            for _ in filter(None, events.iter_lines()):
                if closed.is_set():
                    return
                console.get(f"/console/{page}", headers={"HX-Request": "true"}).raise_for_status()

    with ThreadPoolExecutor(len(consoles)) as pool:
        tabs = pool.map(watch, consoles, LIVE_PAGES * len(consoles))
        try:
            yield
        finally:
            closed.set()
        list(tabs)


def measure_throughput(cluster: Cluster, rounds: int, seconds: int) -> None:
    def cpu_ticks() -> int:
        fields = Path(f"/proc/{cluster.processes['QM1'].pid}/stat").read_text().split()
        return int(fields[13]) + int(fields[14])

    def idle_percent() -> float:
        time.sleep(IDLE_SAMPLING_SECONDS)
        before = cpu_ticks()
        time.sleep(2 * seconds)
        return 100 * (cpu_ticks() - before) / os.sysconf("SC_CLK_TCK") / (2 * seconds)

    def load() -> tuple[float, float]:
        # The same pause before every run, so that none pays for the checkpoint of the last.
        time.sleep(IDLE_SAMPLING_SECONDS)
        before = cpu_ticks()
        report = json.loads(
            cluster.cli("QM1", "bench", "putget", f"--duration={seconds}s", "-o", "json")
        )
        return report["rate"], (cpu_ticks() - before) / report["messages"]

    consoles = [cluster.console("administrator") for _ in range(10)]
    idle = idle_percent()
    with watching(consoles):
        print(f"idle node, % of a core: {idle:.1f} without consoles, {idle_percent():.1f} with ten")
    rates, costs = [], []
    for _ in range(rounds):
        alone = load()
        with watching(consoles):
            watched = load()
        rates.append(watched[0] / alone[0])
        costs.append(watched[1] / alone[1])
    for name, ratios in [
        ("throughput (target: over 0.95)", rates),
        ("node CPU per message", costs),
    ]:
        spread = f"{min(ratios):.2f} to {max(ratios):.2f}"
        print(f"ten consoles / none, {name}: {median(ratios):.2f} ({spread})")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--queues", type=int, default=10_000)
    parser.add_argument("--dead-letters", type=int, default=1_000_000)
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=int, default=20)
    options = parser.parse_args()
    with TemporaryDirectory(prefix="ferrymq-bench-") as directory:
        cluster = Cluster(Path(directory), 1)
        try:
            cluster.start()
            dlq = populate(cluster, options.queues, options.dead_letters)
            console = cluster.console("administrator")
            total = f"{options.dead_letters:,} dead letters"
            eventually(lambda: total in console.get("/console/dead-letters").text, True)
            print(f"{options.queues:,} queues, {total}")
            measure_pages(console, dlq)
            measure_throughput(cluster, options.rounds, options.seconds)
        finally:
            cluster.kill(*cluster.processes)


if __name__ == "__main__":
    main()
