"""A queue's consumers, the details of clients, and the system settings."""

import json
from pathlib import Path

from playwright.sync_api import Page, expect

from nodes import Cluster
from ui import button, check_page, follow, press, row, shows


def test_a_consumer_is_named_with_its_certificate_and_unit_of_work(
    page: Page, cluster: Cluster
) -> None:
    queue = cluster.queue("QM2")
    page.goto(queue.page("status"))
    shows(page, "No consumers")
    queue.put("held")
    with (
        cluster.connect("QM2", application="billing <i>") as client,
        client.open(queue.name, get=True) as handle,
        client.transaction() as transaction,
    ):
        assert transaction.get(handle).text == "held"
        consumer = row(page, "billing <i>")
        expect(consumer).to_contain_text("CN=")
        expect(consumer).to_contain_text("1 get, 0 puts")
        expect(page.get_by_role("img", name="Messages per second")).to_be_visible()
        check_page(page, "queue-status")
        follow(page, "All clients")
        expect(consumer).to_contain_text(queue.name)
        expect(consumer).to_contain_text("OU=Applications")
        expect(consumer).to_contain_text("1 get, 0 puts")
        expect(consumer.locator("time")).to_have_count(1)
        check_page(page, "clients")


def test_disks_certificates_and_the_export_cover_every_node(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM3", "MAXDEPTH(77)")
    page.goto("/console/")
    follow(page.get_by_role("navigation", name="Main"), "System")
    expect(page.locator("[data-label='Free for data']")).to_contain_text(["iB"] * 3)
    for qmgr in cluster.origins:
        expect(row(page, f"CN={qmgr},")).to_contain_text("d left")
    expect(row(page, "node1, node2, node3")).to_contain_text("CA")
    check_page(page, "system")
    with page.expect_download() as download:
        page.get_by_role("link", name="Export QM3").click()
    script = download.value.path().read_text()
    assert queue.name in script
    assert "MAXDEPTH(77)" in script


def test_a_backup_is_created_and_listed(page: Page, cluster: Cluster, tmp_path: Path) -> None:
    (tmp_path / "interrupted/qmgrs").mkdir(parents=True)
    page.goto("/console/settings/backups?directory=relative")
    shows(page, "give the absolute path of an existing directory")
    page.get_by_label("Directory on node1").fill(str(tmp_path))
    press(page, "List backups")
    expect(row(page, "interrupted")).to_contain_text("incomplete")
    for name, error in [("../outside", "cannot contain a slash"), ("interrupted", "it exists")]:
        page.get_by_label("Name", exact=True).fill(name)
        button(page, "Back up node1").click()
        shows(page, error)
    page.get_by_label("Name", exact=True).fill("nightly")
    press(page, "Back up node1")
    expect(row(page, "nightly").locator(".badge")).to_have_text("complete")
    check_page(page, "backups")
    assert json.loads((tmp_path / "nightly/manifest.json").read_text())["node"] == "node1"
    cluster.run("backup", "verify", str(tmp_path / "nightly"))

    for role in ["read-only", "dlq-operator", "auditor"]:
        console = cluster.console(role)
        settings = console.get("/console/settings")
        assert settings.status_code == 200
        assert "settings/backups" not in settings.text
        assert console.get(f"/console/settings/backups?directory={tmp_path}").status_code == 403
