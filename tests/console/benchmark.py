"""Measures the console's page times, and what ten open consoles cost messaging.

Set FERRYMQ_BIN to a release binary.
"""

import argparse
import json
import os
import re
import sys
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from html import unescape
from pathlib import Path
from statistics import median
from urllib.parse import urlsplit

import requests

from nodes import Cluster, Http, Queue, wait_until

GROUPS = 20
# After this time without viewers, the node samples at its idle interval.
IDLE_SAMPLING_SECONDS = 10
LIVE_PAGES = ["", "queues", "dead-letters", "channels", "dead-letters/jobs"]
TARGET_MS = 200
ROUTES = Path(__file__).parents[2] / "crates/ferrymq-web/src/console/mod.rs"
# They take as long as their size or their connection requires.
STREAMS = {"events", "queues/export", "queues/download", "settings/export", "clients/ccdt.json"}


def populate(cluster: Cluster, queues: int, dead_letters: int) -> Queue:
    cluster.user("administrator")
    origins = [f"APP.{number}" for number in range(queues)]
    cluster.mqsc(
        "QM1",
        "DEFINE QLOCAL(DEAD) USAGE(DLQ) MAXDEPTH(999999999)",
        "DEFINE QLOCAL(REQUESTS)",
        "DEFINE QLOCAL(PARTNER) USAGE(XMITQ)",
        "DEFINE CHANNEL(TO.PARTNER) CHLTYPE(SVR) XMITQ(PARTNER)",
        "DEFINE TOPIC(PRICES) TOPICSTR('prices')",
        "DEFINE SUB(ALL.PRICES) TOPICOBJ(PRICES) DEST(REQUESTS)",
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


def route(url: str) -> str:
    return urlsplit(url).path.removeprefix("/console/")


def is_page(name: str) -> bool:
    return name not in STREAMS and not name.endswith("export") and not name.startswith("assets/")


def crawl(console: Http, start: list[str]) -> list[str]:
    """The start pages, and one address for each other page that can be reached from them."""
    urls, seen = list(start), {route(url) for url in start}
    for url in urls:
        for link in map(unescape, re.findall(r'href="(/console/[^"]*)"', console.get(url).text)):
            if is_page(route(link)) and route(link) not in seen:
                seen.add(route(link))
                urls.append(link)
    return urls


def report(name: str, responses: list[requests.Response]) -> bool:
    """Prints a page's times. Returns whether it always answered, with a median under the target."""
    if failures := [it.status_code for it in responses if it.status_code not in (200, 303)]:
        print(f"{'HTTP':>6} {failures[0]:6}  {name[:100]}  FAILED", flush=True)
        return False
    times = [int(it.headers["server-timing"].split("=")[1]) for it in responses]
    slow = "  SLOW" if median(times) >= TARGET_MS else ""
    print(f"{median(times):6} {max(times):6}  {name[:100]}{slow}", flush=True)
    return not slow


def preview(console: Http, dlq: Queue, action: str) -> requests.Response:
    """Presses a button for all messages of the queue."""
    form = dict(re.findall(r'name="(csrf|nonce)" value="([^"]+)"', console.get("/console/").text))
    form |= {"qmgr": dlq.qmgr, "queue": dlq.name, "action": action}
    return console.post("/console/dead-letters/preview", data=form)


def start_job(dlq: Queue) -> str:
    """Retries one dead letter as a canary, and returns the address of the job's page."""
    with dlq.cluster.http("administrator") as rest:
        job = rest.post(f"/api/v1/queues/{dlq.name}:retry", json={"canary": [1], "limit": 1})
    assert job.status_code == 202, job.text
    return f"/console/dead-letters/job?qmgr={dlq.qmgr}&id={job.json()['id']}"


def measure_pages(console: Http, dlq: Queue, backups: str, is_uniform: bool) -> bool:
    """Whether the median of every page is under the target."""
    job = start_job(dlq)
    definition = f"qmgr={dlq.qmgr}&action=define"
    rule = "DLQACT=RETRY&POISONACT=MOVE&PSNACT=IGNORE&ALERT=NO&OBSERVE=NO"
    group = last_link(console, "/console/dead-letters", "queues/messages")
    previews = [preview(console, dlq, "retry")]
    start = [
        "/console/",
        "/console/queues",
        "/console/queues?search=99&sort=Queue",
        "/console/search?search=99",
        f"/console/search?search={'ab' * 24}",
        f"/console/queues/find?id={'ab' * 24}",
        f"/console/rules/rule/preview?{definition}&name=ALL&{rule}",
        f"/console/rules/policy/preview?{definition}&name=APP.%3E&MAXFAIL=3&DLQEXPIRY=60",
        f"/console/settings/backups?directory={backups}",
        f"/console/dead-letters/move?qmgr={dlq.qmgr}&queue={dlq.name}",
        "/console/security/explain?user=administrator&queue=APP.0",
        *(dlq.page(tab) for tab in ["status", "settings", "messages"]),
        Queue(dlq.cluster, dlq.qmgr, "REQUESTS").page("status"),
        group,
        f"{dlq.page()}&contains=absent",
        f"{dlq.page()}&order=newest",
        f"{dlq.page()}&state=held",
        f"{dlq.page()}&correl=absent",
        last_link(console, group, "queues/message"),
        previews[0].headers["location"],
        job,
    ]
    if is_uniform:
        start.append("/console/queues/uniform?cluster=UNIFORM&queue=APP.0")
    urls = crawl(console, start)
    previews += [preview(console, dlq, "retry") for _ in range(2)]
    print(f"median    max  server time in ms (target: under {TARGET_MS})")
    results = [report(url, [console.get(url) for _ in range(11)]) for url in urls]
    results.append(report("POST /console/dead-letters/preview", previews))
    routes = re.findall(r'\(\s*"([a-z/.-]*)",\s*(?:get\(|definition\()', ROUTES.read_text())
    missed = {name for name in routes if is_page(name) and not name.startswith("/")}
    missed -= {route(url) for url in urls}
    print("not timed:", ", ".join(sorted(missed)) or "none")
    return all(results)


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
        fields = Path(f"/proc/{cluster.nodes[0].process.pid}/stat").read_text().split()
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
    parser.add_argument("--rounds", type=int, default=5, help="0 times only the pages")
    parser.add_argument("--seconds", type=int, default=20)
    parser.add_argument("--uniform", action="store_true", help="as a uniform cluster of one")
    options = parser.parse_args()
    with Cluster(1, *(["--uniform"] if options.uniform else [])) as cluster:
        directory = str(cluster.directory)
        cluster.start()
        dlq = populate(cluster, options.queues, options.dead_letters)
        console = cluster.console("administrator")
        total = f"{options.dead_letters:,} dead letters"
        wait_until(lambda: total in console.get("/console/dead-letters").text, True)
        print(f"{options.queues:,} queues, {total}")
        with cluster.spawn("QM1", "reply", "REQUESTS", "--echo") as client:
            try:
                wait_until(lambda: "REQUESTS" in console.get("/console/clients").text, True)
                is_fast = measure_pages(console, dlq, directory, options.uniform)
            finally:
                client.kill()
        if options.rounds:
            measure_throughput(cluster, options.rounds, options.seconds)
    sys.exit(0 if is_fast else 1)


if __name__ == "__main__":
    main()
