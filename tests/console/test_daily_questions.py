"""Where a message is, what is wrong, and changes that would do nothing."""

import json
import re

from playwright.sync_api import Page, expect

from nodes import Cluster, Http, Queue, wait_until
from ui import button, check_page, follow, press, row, shows

LONG = "a-queue-with-a-very-long-name-" + "x" * 96


def test_the_console_and_rest_tell_one_timeline(page: Page, cluster: Cluster, rest: Http) -> None:
    queue = cluster.queue("QM2", "MSGLOG(YES)")
    sent = cluster.cli("QM1", "put", f"{queue.name}@QM2", "x").strip()
    queue.fail("HTTP 503")
    operator = cluster.http("dlq-operator").get("/api/v1/timeline", params={"id": sent}).json()
    assert [it["queue"] for it in operator["places"]] == [queue.dlq.name]
    cluster.cli("QM2", "dlq", "retry", queue.dlq.name, "--all", "--yes")
    queue.get()
    events = ["received", "failed", "dead_lettered", "retried", "got"]
    told = rest.get("/api/v1/timeline", params={"id": sent}).json()
    assert [it["event"] for it in told["events"]] == events
    assert (told["places"], told["gaps"]) == ([], [])
    printed = json.loads(cluster.cli("QM1", "find", sent, "-o", "json"))
    assert [it["reason"] for it in printed["events"]] == events

    page.goto(f"/console/dead-letters/log?qmgr=QM2&queue={queue.name}&event=retried")
    short = row(page, queue.dlq.name).locator("code").last.inner_text()
    page.goto(f"/console/dead-letters/log?qmgr=QM2&id={short}")
    expect(page.locator("tbody tr")).to_have_count(len(events))
    page.goto(f"/console/queues/find?id={short}")
    expect(page.locator("tbody .badge")).to_have_text([it.replace("_", " ") for it in events])
    shows(page, "channel QM1.TO.QM2 from QM1")
    shows(page, "No queue has it now")
    check_page(page, "timeline")


def test_a_paused_receiver_and_a_stopped_svrconn_need_attention(
    page: Page, cluster: Cluster
) -> None:
    cluster.mqsc(
        "QM3",
        "ALTER QLOCAL(ORDERS) PUT(DISABLED)",
        "ALTER CHANNEL(QM1.TO.QM3) CHLTYPE(RCVR) MRRTY(999999) MRTMR(200)",
        "STOP CHANNEL(APP.SVRCONN)",
    )
    cluster.cli("QM1", "put", "ORDERS.QM3", "x", "--count=200")
    page.goto("/console/")
    expect(row(page, "Channel QM1.TO.QM3 is paused")).to_contain_text("MQRC_PUT_INHIBITED")
    shows(page, "Single copies")
    check_page(page, "problems")
    stopped = row(page, "Channel APP.SVRCONN is stopped")
    press(stopped, "Start channel")
    expect(stopped).to_have_count(0)
    page.goto("/console/channels")
    expect(page.locator(".map a.bad")).to_contain_text("paused")
    expect(row(page, "RCVR on QM3, from QM1").locator(".number").last).to_have_text("0")
    cluster.mqsc("QM3", "ALTER QLOCAL(ORDERS) PUT(ENABLED)")
    expect(row(page, "RCVR on QM3, from QM1").locator(".number").last).to_have_text("200")
    expect(page.locator(".map a.bad")).to_have_count(0)


def test_fourteen_channels_and_long_names_fit(page: Page, cluster: Cluster) -> None:
    there = re.search(r"CONNAME\((.*?\))\)", cluster.mqsc("QM2", "DISPLAY CHANNEL(QM2.TO.QM1) ALL"))
    for n in range(13):
        cluster.mqsc("QM1", f"DEFINE CHANNEL(LANE.{n}) CHLTYPE(RCVR)")
        cluster.mqsc(
            "QM2",
            f"DEFINE QLOCAL(LANE.{n}) USAGE(XMITQ)",
            f"DEFINE CHANNEL(LANE.{n}) CHLTYPE(SDR) XMITQ(LANE.{n}) CONNAME('{there[1]}')",
        )
    cluster.mqsc("QM1", "DEFINE CHANNEL(ASTRAY) CHLTYPE(RCVR)")
    cluster.mqsc("QM2", "DEFINE CHANNEL(ASTRAY) CHLTYPE(SDR) XMITQ(LANE.1) CONNAME('localhost(1)')")
    cluster.mqsc("QM2", "START CHANNEL(LANE.0)")
    page.goto("/console/channels")
    expect(row(page, "SSLCIPH is blank")).not_to_contain_text("not available")
    expect(row(page, "SDR on QM2, to localhost(1)")).to_contain_text("ASTRAY")
    expect(page.locator(".map a").filter(has_text="14 channels")).to_contain_text("1 failing")
    frame = page.locator(".map").bounding_box()
    for label in page.locator(".map rect").all():
        box = label.bounding_box()
        assert frame["y"] <= box["y"] <= frame["y"] + frame["height"] - box["height"]
    check_page(page, "fourteen-channels")
    cluster.mqsc("QM2", "STOP CHANNEL(LANE.0) STATUS(INACTIVE)")

    cluster.mqsc("QM1", f"DEFINE QLOCAL('{LONG}')", f"DEFINE REDELIVERY('{LONG}') MAXFAIL(1)")
    Queue(cluster, "QM1", LONG).dead_letter("a long name", "x")
    for name, path in [("queues", "queues"), ("groups", "dead-letters")]:
        page.goto(f"/console/{path}?qmgr=QM1")
        shows(page, LONG)
        check_page(page, f"long-name-{name}")
    page.goto(f"/console/dead-letters/log?qmgr=QM1&queue={LONG}")
    check_page(page, "long-name-log")
    page.goto("/console/queues/status?qmgr=QM1&queue=price-feed")
    style = "it => getComputedStyle(it, '::first-letter').textTransform"
    assert page.locator(".sentence").evaluate(style) == "none"


def test_a_locked_message_its_queue_and_its_holder_name_each_other(
    page: Page, cluster: Cluster
) -> None:
    queue = cluster.queue("QM1")
    queue.put("one", "two")
    with queue.connect() as connection, connection.transaction() as transaction:
        transaction.get(queue.name)
        page.goto("/console/clients?qmgr=QM1")
        holder = row(page, queue.name)
        identity = holder.locator("small").first.inner_text()
        follow(holder, "1 locked")
        follow(row(page, "one"), "…")
        shows(page, "Locked by")
        shows(page, identity)
        follow(page, "View the queue's consumers")
        expect(row(page, identity).locator(".number").last).to_contain_text("1")
        check_page(page, "consumers")


def test_references_to_missing_queues_are_named(page: Page, cluster: Cluster, rest: Http) -> None:
    target = cluster.queue("QM1")
    source = cluster.queue("QM1", f"BOQNAME({target.name})")
    cluster.mqsc("QM1", f"DEFINE SUB(FEED) TOPICSTR('feed') DEST({target.name})")
    page.goto(target.page("settings"))
    page.get_by_label("to confirm").fill(target.name)
    press(page, "Delete queue")
    shows(page, "Nothing has changed yet")
    shows(page, f"BOQNAME of QLOCAL('{source.name}'), DEST of SUB('FEED')")
    deleted = rest.delete(f"/api/v1/queues/{target.name}")
    assert "DEST of SUB('FEED')" in deleted.headers["FerryMQ-Warning"]
    defined = rest.put("/api/v1/queues/LOST", json={"attributes": {"streamq": "NO.SUCH"}})
    assert "there is no queue NO.SUCH" in defined.headers["FerryMQ-Warning"]

    source.put("waiting")
    page.goto(source.page("settings"))
    page.get_by_label("(BOQNAME)").fill("NO.SUCH")
    press(page, "Save")
    press(page, "Cancel")
    expect(page.get_by_label("(BOQNAME)")).to_have_value("NO.SUCH")
    press(page, "Save")
    press(page, "Change queue")
    shows(page, "there is no queue NO.SUCH")


def test_a_rule_made_from_a_group_acts(page: Page, cluster: Cluster) -> None:
    backouts = cluster.queue("QM1")
    queue = cluster.queue("QM1", f"BOTHRESH(1) BOQNAME({backouts.name})")
    for status in [502, 503]:
        queue.dead_letter(f"HTTP {status}", str(status))
    page.goto(f"/console/dead-letters?search={backouts.name}")
    follow(page, "HTTP <number>")
    follow(page, "Make a rule")
    expect(page.get_by_label("(SELECTOR)")).to_be_visible()
    page.get_by_label("Name").fill("HTTP")
    page.get_by_label("(CYCLEDELAY)").fill("0")
    page.get_by_label("(CAUSE)").fill("timeout*")
    press(page, "Preview")
    shows(page, 'their cause is "HTTP <number>"')
    follow(page, "Back to the form")
    page.get_by_label("(CAUSE)").fill("HTTP <number>")
    press(page, "Preview")
    expect(row(page, "by rule HTTP").locator(".number")).to_have_text("2")
    press(page, "Save rule")
    wait_until(queue.bodies, ["502", "503"])


def test_the_log_offers_undo_only_where_it_works(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM1")
    cluster.mqsc("QM1", f"DEFINE DLQRULE(KILL) ORIGQ({queue.name}) CAUSE('spam') DLQACT(KILL)")
    queue.dead_letter("spam", "killed")
    wait_until(queue.dlq.bodies, [])
    queue.put("erased")
    queue.cli("purge", "--undo-for=0", "--all", "--yes")
    page.goto(f"/console/dead-letters/log?qmgr=QM1&queue={queue.name}")
    expect(row(page, "dead lettered")).to_contain_text("spam")
    expect(row(page, "cleared")).to_have_count(1)
    expect(button(page, "Undo")).to_have_count(0)
    page.goto(f"/console/dead-letters/log?qmgr=QM1&queue={queue.dlq.name}")
    press(row(page, "removed"), "Restore")
    press(page, "Restore 1 message from SYSTEM.REMOVED.MESSAGES")
    wait_until(queue.dlq.bodies, ["killed"])
    page.goto(f"/console/dead-letters/log?qmgr=QM1&queue={queue.dlq.name}&event=restored")
    expect(row(page, "restored")).to_have_count(1)
    expect(button(page, "Undo")).to_have_count(0)


def test_the_request_of_keda_gets_the_depth(cluster: Cluster) -> None:
    queue = cluster.queue("QM1")
    queue.put("one", "two")
    request = {"type": "runCommandJSON", "command": "display", "qualifier": "qlocal"}
    request |= {"name": queue.name, "responseParameters": ["CURDEPTH"]}
    with cluster.http("read-only") as http:
        answer = http.post("/ibmmq/rest/v2/admin/action/qmgr/QM1/mqsc", json=request).json()
    assert answer["commandResponse"][0]["parameters"]["curdepth"] == 2
