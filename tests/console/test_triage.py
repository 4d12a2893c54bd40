"""Previews of rules and policies, the causes within a group, and the message log."""

import json
import re

from playwright.sync_api import Page, expect

from nodes import Cluster, Http, wait_until
from ui import button, check_page, follow, press, reaches, row, shows

NODES = 2


def attributes(cluster: Cluster, rule: str) -> dict[str, str]:
    shown = dict(re.findall(r"(\w+)\((.*?)\)", cluster.mqsc("QM1", f"DISPLAY DLQRULE({rule}) ALL")))
    return {name: value for name, value in shown.items() if not re.match("ALT|DLQRULE", name)}


def test_a_rule_starts_from_the_defaults_and_every_change_is_previewed(
    page: Page, cluster: Cluster
) -> None:
    queue = cluster.queue("QM1")
    queue.dead_letter("ledger locked", "a", "b")
    queue.dead_letter("invalid IBAN", "c")
    page.goto("/console/rules/rule?qmgr=QM1")
    page.get_by_label("Name", exact=True).fill("ALARM")
    page.get_by_label("(ALERT)").select_option("YES")
    page.get_by_label("(ORIGQ)").fill(queue.name)
    press(page, "Preview")
    expect(row(page, queue.dlq.name)).to_contain_text("3Stay for an operator")
    press(page, "Save rule")
    cluster.mqsc("QM1", f"DEFINE DLQRULE(TWIN) ALERT(YES) ORIGQ('{queue.name}')")
    assert attributes(cluster, "ALARM") == attributes(cluster, "TWIN") != {}

    # Deleting a rule exposes its messages to the next one.
    cluster.mqsc("QM1", "ALTER DLQRULE(TWIN) CAUSE('*IBAN') DLQACT(KILL)")
    follow(page, "ALARM")
    press(page, "Delete rule")
    expect(row(page, "by rule TWIN")).to_contain_text(re.compile("1Kill.*at once"))
    follow(page, "Back to the form")

    page.get_by_label("(DLQACT)").select_option("FORWARD")
    button(page, "Preview").click()
    expect(page.locator("#notices")).to_contain_text("FWDQ")
    page.get_by_label("(DLQACT)").select_option("RETRY")
    page.get_by_label("(CAUSE)").fill("*locked")
    press(page, "Preview")
    expect(row(page, "by rule ALARM")).to_contain_text(re.compile("2Retry.*from"))
    follow(page, "Back to the form")
    expect(page.get_by_label("(CAUSE)")).to_have_value("*locked")
    page.get_by_label("(CYCLEDELAY)").fill("0")
    press(page, "Preview")
    expect(row(page, "by rule ALARM")).to_contain_text(re.compile("2Retry.*at once"))
    check_page(page, screenshot="rule-preview")
    assert queue.dlq.bodies() == ["a", "b", "c"]
    press(page, "Save rule")
    wait_until(lambda: (queue.bodies(), queue.dlq.bodies()), (["a", "b"], []))

    assert queue.fail("ledger locked") == ["a"]
    wait_until(queue.bodies, ["b", "a"])
    page.reload()
    expect(row(page, "ALARM")).to_contain_text("1 matched3 actions")
    follow(page, "ALARM")
    press(page, "Delete rule")
    press(page, "Delete rule")
    expect(row(page, "ALARM")).to_have_count(0)
    cluster.mqsc("QM1", "DELETE DLQRULE(TWIN)")


def test_a_policy_change_is_previewed_for_dead_letters_and_waiting_messages(
    page: Page, cluster: Cluster
) -> None:
    queue = cluster.queue("QM2")
    queue.dead_letter("down", "dead")
    cluster.mqsc("QM2", f"ALTER REDELIVERY('{queue.name}') MAXFAIL(5)")
    queue.put("failed", "fresh")
    queue.fail("down")
    queue.cli("put", "expiring", "--expiry", "1h")
    page.goto(f"/console/rules/policy?qmgr=QM2&name={queue.name}")
    typed = {"MAXFAIL": "1", "DLQEXPIRY": "1", "DLQPREFIX": "DLQ."}
    chosen = {"NPDLQ": "NO", "EXPACT": "DLQ"}
    for keyword, value in typed.items():
        page.get_by_label(f"({keyword})").fill(value)
    for keyword, value in chosen.items():
        page.get_by_label(f"({keyword})").select_option(value)
    press(page, "Preview")
    for effect in ["Remove by DLQEXPIRY", "Dead-letter instead", "Dead-letter on", "The new sett"]:
        expect(row(page, effect).get_by_role("cell").nth(1)).to_have_text("1")
    assert queue.dlq.bodies() == ["dead"]
    press(page, "Save policy")
    shown = cluster.mqsc("QM2", f"DISPLAY REDELIVERY('{queue.name}') ALL")
    assert all(f"{keyword}({value})" in shown for keyword, value in (typed | chosen).items())
    wait_until(queue.dlq.bodies, [])
    assert queue.get() == ["fresh"]

    page.goto(f"/console/rules/policy?qmgr=QM2&name={queue.name}")
    press(page, "Delete policy")
    expect(row(page, "Discard on expiry")).to_contain_text(queue.name)


def test_a_group_names_its_pattern_and_a_preview_its_exact_causes(
    page: Page, cluster: Cluster, rest: Http
) -> None:
    queue = cluster.queue("QM2")
    queue.dead_letter("HTTP 401", "denied")
    queue.dead_letter("HTTP 503", "busy", "busy too")
    (group,) = json.loads(cluster.cli("QM2", "dlq", "groups", queue.dlq.name, "-o", "json"))
    assert (group["cause"], group["label"]) == ("HTTP 401", "HTTP <number>")
    assert "HTTP <number>" in cluster.cli("QM2", "dlq", "groups", queue.dlq.name)

    purge = f"/api/v1/queues/{queue.dlq.name}:purge?qmgr=QM2"
    job = rest.post(purge, json={"dry_run": True, "filter": {"cause_text": "503"}})
    causes = {"items": [{"cause": "HTTP 503", "count": 2}], "partial": False}
    wait_until(lambda: rest.get(job.headers["location"]).json()["causes"], causes)
    both = {"cause_text": "503", "cause_hash": group["cause_hash"]}
    assert rest.post(purge, json={"filter": both}).status_code == 400

    groups = f"/console/dead-letters?search={queue.name}"
    page.goto(groups)
    expect(row(page, "HTTP <number>").get_by_role("button")).to_have_text(["Retry", "Discard"])
    follow(page, "HTTP <number>")
    expect(page.get_by_role("heading", level=1)).to_have_text("HTTP <number>")
    expect(page.locator(".sidebar [aria-current]")).to_contain_text("Dead letters")
    page.goto(groups)
    press(row(page, "HTTP <number>"), "Discard")
    expect(page.locator("tbody tr")).to_have_text(["HTTP 5032", "HTTP 4011"])
    check_page(page, screenshot="causes")

    page.goto("/console/dead-letters?qmgr=QM2&search=503")
    follow(row(page, queue.dlq.name), "Show only causes that contain 503")
    press(page, "Discard all matching")
    page.get_by_label("to confirm").fill(queue.dlq.name)
    press(page, f"Discard 2 messages from {queue.dlq.name}")
    reaches(page, "done")
    assert queue.dlq.bodies() == ["denied"]


def test_the_log_is_filtered_by_event_user_and_time_and_exported(
    page: Page, cluster: Cluster, rest: Http
) -> None:
    queue = cluster.queue("QM2")
    queue.dead_letter("code 17", "a", "b")
    rest.post(f"/api/v1/queues/{queue.dlq.name}:purge?qmgr=QM2", json={"limit": 1})
    wait_until(queue.dlq.bodies, ["b"])
    log = f"/console/dead-letters/log?qmgr=QM2&queue={queue.dlq.name}"
    rows = page.locator("tbody tr")
    for query, count in [
        ("", 3),
        ("event=removed", 1),
        ("user=ADMINISTRATOR", 1),
        ("from=2000-01-01T00:00&until=2200-01-01T00:00", 3),
        ("from=2200-01-01T00:00", 0),
        ("until=2000-01-01T00:00", 0),
    ]:
        page.goto(f"{log}&{query}")
        shows(page, "Message log of QM2")
        expect(rows).to_have_count(count)
    page.goto(f"{log}&from=yesterday")
    shows(page, "needs a time")

    page.goto(log)
    page.get_by_label("Event").select_option("dead_lettered")
    press(page, "Filter")
    expect(rows).to_contain_text(["code 17"] * 2)
    check_page(page, screenshot="log")
    with page.expect_download() as export:
        page.get_by_role("link", name="Export").click()
    exported = [json.loads(line) for line in export.value.path().read_text().splitlines()]
    listed = rest.get(f"/api/v1/dlq/log?qmgr=QM2&queue={queue.dlq.name}&event=dead_lettered")
    assert exported == listed.json()["items"]
    assert len(exported) == 2


def test_a_preview_says_that_it_left_out_locked_messages(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    queue.put("locked", "free")
    with queue.connect() as connection, connection.transaction() as transaction:
        assert transaction.get(queue.name)
        page.goto(f"/console/rules/policy?qmgr=QM2&name={queue.name}")
        press(page, "Delete policy")
        shows(page, "Not counted: 1 message on QM2")
        shows(page, "at least 1")
