"""The queues and dead letters of a uniform cluster, shown as one."""

from collections.abc import Iterator
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from playwright.sync_api import Page, expect

from nodes import Cluster, Queue
from ui import check_accessibility, follow, row, shows


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with TemporaryDirectory(prefix="ferrymq-console-") as directory:
        cluster = Cluster(Path(directory), 3, "--uniform")
        try:
            cluster.start()
            cluster.add_user("administrator", "administrator")
            yield cluster
        finally:
            cluster.kill(*cluster.processes)


def test_a_queue_and_its_dead_letters_are_one_with_the_instances_beneath(
    page: Page, cluster: Cluster
) -> None:
    name = cluster.queue("QM1").name
    for qmgr, bodies in [("QM2", ["a"]), ("QM3", ["b", "c"])]:
        Queue(cluster, qmgr, f"{name}@{qmgr}").put(*bodies)
        Queue(cluster, qmgr, name).fail("HTTP 503", len(bodies))
    for qmgr in ["QM1", "QM3"]:
        cluster.cli(qmgr, "put", "ORDERS", "waiting")

    orders = row(page, "ORDERS").filter(has_not_text="BACKOUT")
    page.goto("/console/queues?search=ORDERS")
    expect(orders).to_have_count(1)
    expect(orders.get_by_role("cell").nth(3)).to_have_text("2")
    expect(orders).to_contain_text("UNIFORM3 members")
    follow(orders, "ORDERS")
    for qmgr, depth in [("QM1", "1"), ("QM2", "0"), ("QM3", "1")]:
        expect(row(page, qmgr).get_by_role("cell").nth(1)).to_have_text(depth)
    check_accessibility(page)

    page.goto("/console/dead-letters")
    shows(page, "3 dead letters in 1 group")
    expect(row(page, "HTTP 503").get_by_role("cell").nth(2)).to_have_text("3")
    expect(row(page, "on QM3").get_by_role("cell").nth(2)).to_have_text("2")
    check_accessibility(page)

    cluster.kill("QM3")
    page.goto("/console/queues?search=ORDERS")
    expect(orders).to_contain_text("2 of 3 members")
    follow(orders, "ORDERS")
    expect(row(page, "QM3")).to_contain_text("not available")
