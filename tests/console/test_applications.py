"""The pages that show how applications are spread over a uniform cluster."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from tempfile import TemporaryDirectory

import ferrymq
import pytest
from playwright.sync_api import Page, expect

from nodes import PATIENCE, Cluster
from ui import check_accessibility, follow, row, shows

MARKUP = "<b>it's</b> a*"


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with TemporaryDirectory(prefix="ferrymq-console-") as directory:
        cluster = Cluster(Path(directory), 2, "--uniform")
        try:
            cluster.start()
            cluster.add_user("administrator", "administrator")
            yield cluster
        finally:
            cluster.kill(*cluster.processes)


def connect(cluster: Cluster, name: str, application: str) -> ferrymq.Connection:
    certs = Path(cluster.ca).parent
    return ferrymq.connect(
        name,
        ccdt=certs.with_name("ccdt.json"),
        application=application,
        ca=cluster.ca,
        cert=certs / "app.crt",
        key=certs / "app.key",
        connect_timeout=PATIENCE,
        heartbeat_timeout=PATIENCE,
    )


def test_the_spread_and_the_reasons_for_staying_are_shown(page: Page, cluster: Cluster) -> None:
    page.goto("/console/clients")
    follow(page, "Applications")
    shows(page, "No application is connected")
    with ExitStack() as stack:
        for _ in range(2):
            command = cluster.spawn("QM1", "reply", "ORDERS", "--echo", asks_for="*UNIFORM")
            stack.enter_context(command)
            stack.callback(command.kill)
        stack.enter_context(connect(cluster, "QM1", MARKUP))
        expect(row(page, "ferrymq").locator(".badge")).to_have_text(["even", "QM1: 1", "QM2: 1"])
        expect(row(page, MARKUP)).to_contain_text("not movable")
        check_accessibility(page)

        cluster.mqsc("QM1", "SUSPEND QMGR CLUSTER(UNIFORM)")
        expect(row(page, "ferrymq").locator(".badge")).to_have_text(["even", "QM1: 0", "QM2: 2"])
        follow(page, MARKUP)
        expect(page.get_by_role("heading", level=1)).to_have_text(MARKUP)
        expect(row(page, "NOTRECONN")).to_contain_text("did not connect to a group")
        check_accessibility(page)
