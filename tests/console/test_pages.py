"""Signing in, and the pages for queues, clients, users and MQSC."""

import json
import subprocess
from pathlib import Path

import requests
from playwright.sync_api import Browser, Page, expect

from nodes import BINARY, PASSWORD, PATIENCE, Cluster, Queue, environment
from ui import check_accessibility, follow, press, row, shows, sign_in


def test_sign_in_returns_to_the_page_that_was_asked_for(page: Page, cluster: Cluster) -> None:
    page.goto("/console/")
    press(page, "Sign out")
    page.goto("/console/queues?search=ORDERS.BACK")
    sign_in(page, cluster.user("read-only"), "wrong")
    shows(page, "not valid")
    check_accessibility(page)
    sign_in(page, "read-only")
    expect(row(page, "ORDERS.BACKOUT")).to_have_count(3)
    expect(page.get_by_role("link", name="Create queue")).to_have_count(0)
    page.keyboard.type("gn")
    expect(page.get_by_role("heading", level=1)).to_have_text("Cluster")


def test_a_queue_is_created_used_and_deleted(page: Page, cluster: Cluster) -> None:
    name = "mixed/Case%2F.."
    page.goto("/console/queues/new?qmgr=QM2")
    page.get_by_label("Name (case").fill(name)
    page.get_by_label("(MAXDEPTH)").fill("1")
    press(page, "Create queue on QM2")
    follow(page, "Put a message")
    page.get_by_label("Body").fill("hello")
    press(page, "Put message")
    page.goto("/console/")
    follow(row(page, f"{name} is 100 % full"), "Raise the limit")
    check_accessibility(page)
    page.get_by_label("(MAXDEPTH)").fill("7")
    press(page, "Save")
    press(page, "Inhibit puts")
    report = cluster.mqsc("QM2", f"DISPLAY QLOCAL('{name}') MAXDEPTH PUT")
    assert {"MAXDEPTH(7)", "PUT(DISABLED)"} <= set(report.split())
    assert Queue(cluster, "QM2", name).get() == ["hello"]
    follow(page, "Settings")
    page.get_by_label("to confirm").fill(name)
    press(page, "Delete queue")
    assert name not in cluster.mqsc("QM2", "DISPLAY QLOCAL(*)")


def test_a_live_update_keeps_focus_and_input(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM3")
    page.goto(f"/console/queues?search={queue.name}")
    field = page.get_by_label("Name contains")
    field.fill("half typed")
    queue.put(*"abcdefg")
    expect(row(page, queue.name).get_by_role("cell").nth(3)).to_have_text("7")
    expect(field).to_be_focused()
    expect(field).to_have_value("half typed")
    check_accessibility(page)


def test_a_client_is_disconnected_and_the_ccdt_downloaded(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    with cluster.spawn("QM2", "reply", queue.name, "--echo") as client:
        try:
            page.goto("/console/clients?qmgr=QM2")
            expect(row(page, queue.name)).to_contain_text("ADMIN.SVRCONN")
            check_accessibility(page)
            connection = row(page, queue.name).locator("small").first.inner_text()
            press(row(page, queue.name), "Disconnect")
            expect(row(page, connection)).to_have_count(0)
        finally:
            client.kill()
    with page.expect_download() as download:
        page.get_by_role("link", name="Download CCDT").click()
    channels = json.loads(download.value.path().read_text())["channel"]
    assert {c["clientConnection"]["queueManager"] for c in channels} == {"QM1", "QM2", "QM3", "ANY"}


def test_users_are_managed_explained_and_audited(page: Page, cluster: Cluster) -> None:
    page.goto("/console/security/user")
    page.get_by_label("Name", exact=True).fill("night-shift")
    page.get_by_label("Password").fill(PASSWORD)
    page.get_by_label("dlq-operator").check()
    check_accessibility(page)
    press(page, "Save user")
    session = cluster.console("night-shift")
    assert session.get("/console/dead-letters").status_code == 200
    follow(row(page, "night-shift"), "Edit")
    page.get_by_label("dlq-operator").uncheck()
    press(page, "Save user")
    assert session.get("/console/dead-letters").headers["location"].startswith("/console/sign-in")

    follow(page, "Explain access")
    page.get_by_label("User", exact=True).fill("night-shift")
    page.get_by_label("Queue", exact=True).fill("ORDERS")
    press(page, "Explain")
    shows(page, "User night-shift lacks the authority")
    shows(page, "Not checked: SSLPEER, CHLAUTH")
    shows(page, "SET AUTHREC")
    check_accessibility(page)
    follow(page, "Audit log")
    expect(row(page, "night-shift").filter(has_text="sign-in")).to_contain_text("console")
    press(page, "Verify hash chain")
    shows(page, "intact")
    check_accessibility(page)


def test_the_mqsc_box_runs_a_script_once(page: Page, cluster: Cluster) -> None:
    page.goto("/console/mqsc?qmgr=QM3")
    page.get_by_label("Commands").fill("* comment\nDEFINE QLOCAL(FROM.BOX) +\n MAXDEPTH(9)\nDEFIN")
    press(page, "Run on QM3")
    page.reload()
    expect(page.locator(".card .badge")).to_have_text(["succeeded", "failed"])
    check_accessibility(page)
    assert "MAXDEPTH(9)" in cluster.mqsc("QM3", "DISPLAY QLOCAL(FROM.BOX) MAXDEPTH")


def test_the_other_pages_are_accessible_on_a_narrow_screen(page: Page) -> None:
    page.set_viewport_size({"width": 320, "height": 640})
    for path in ["", "cluster", "security", "rules/rule", "dead-letters/jobs", "../api/docs", "x"]:
        assert page.goto(f"/console/{path}").status == (404 if path == "x" else 200)
        assert page.evaluate("document.documentElement.scrollWidth") == 320, path
        check_accessibility(page)


def test_dev_prints_a_link_that_signs_in(browser: Browser, tmp_path: Path) -> None:
    env = environment(tmp_path) | {"FERRYMQ_ADMIN_PASSWORD": "from the environment"}
    command = [BINARY, "dev", "--ephemeral", "--port=0", "--amqp=127.0.0.1:0"]
    with (
        subprocess.Popen(command, env=env, stdout=subprocess.PIPE, text=True) as dev,
        browser.new_page(java_script_enabled=False) as page,
    ):
        try:
            link = next(line.split()[1] for line in dev.stdout if line.startswith("console:"))
            origin = link.partition("/console/")[0]
            page.set_default_timeout(PATIENCE * 1000)
            assert page.goto(link + "0").status == 401
            page.goto(link)
            shows(page, "Needs attention")
            page.goto(f"{origin}/console/queues/put?queue=DEV.QUEUE.1")
            page.get_by_label("Body").fill("without JavaScript")
            press(page, "Put message")
            auth = ("admin", "from the environment")
            got = requests.post(f"{origin}/api/v1/queues/DEV.QUEUE.1/messages:get", auth=auth)
            assert got.json()["body"] == "without JavaScript"
            events = requests.get(f"{origin}/api/v1/events/stream", auth=auth, stream=True)
        finally:
            dev.terminate()
        assert "event: reset" in events.text
        assert dev.wait(PATIENCE) == 0
