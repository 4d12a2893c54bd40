"""The pages that show how applications are spread over a uniform cluster."""

from contextlib import ExitStack

from playwright.sync_api import Page, expect

from nodes import Cluster
from ui import check_accessibility, follow, row, shows

NODES = 2
INIT_OPTIONS = ["--uniform"]
MARKUP = "<b>it's</b> a*"


def test_the_spread_and_the_reasons_for_staying_are_shown(page: Page, cluster: Cluster) -> None:
    page.goto("/console/clients")
    follow(page, "Applications")
    shows(page, "No application is connected")
    with ExitStack() as stack:
        for _ in range(2):
            command = cluster.spawn("QM1", "reply", "ORDERS", "--echo", asks_for="*UNIFORM")
            stack.enter_context(command)
            stack.callback(command.kill)
        stack.enter_context(cluster.connect("QM1", application=MARKUP))
        expect(row(page, "ferrymq").locator(".badge")).to_have_text(["even", "QM1: 1", "QM2: 1"])
        expect(row(page, MARKUP)).to_contain_text("not movable")
        check_accessibility(page)

        cluster.mqsc("QM1", "SUSPEND QMGR CLUSTER(UNIFORM)")
        expect(row(page, "ferrymq").locator(".badge")).to_have_text(["even", "QM1: 0", "QM2: 2"])
        follow(page, MARKUP)
        expect(page.get_by_role("heading", level=1)).to_have_text(MARKUP)
        expect(row(page, "NOTRECONN")).to_contain_text("did not connect to a group")
        check_accessibility(page)
