"""The dead-letter service, the poison service, the log, purging and redelivery policies."""

from playwright.sync_api import Page, expect

from nodes import Cluster, Queue, wait_until
from ui import button, check_accessibility, follow, press, reaches, row, shows

NODES = 2


def add_rule(page: Page, operation: str, action: str) -> None:
    page.goto("/console/rules?qmgr=QM2")
    follow(page, "Add rule")
    page.get_by_label("Name", exact=True).fill(operation.upper())
    page.get_by_label("Message operation").fill(operation)
    page.get_by_label("(DLQACT)").select_option(label=action)
    for keyword in ["MAXCYCLES", "CYCLEDELAY", "PSNDELAY"]:
        page.get_by_label(f"({keyword})").fill("1")
    press(page, "Preview")
    press(page, "Save rule")
    expect(row(page, operation)).to_contain_text(action)


def set_poison_action(page: Page, rule: str, action: str) -> None:
    page.goto("/console/rules?qmgr=QM2")
    follow(page, rule)
    page.get_by_label("(PSNACT)").select_option(label=action)
    press(page, "Preview")
    press(page, "Save rule")


def test_both_services_act_per_operation_and_the_log_shows_it(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    poison = Queue(cluster, "QM2", f"{queue.name};POISON")
    for operation in ["charge", "quote", "refund"]:
        queue.dead_letter("down", operation, operation=operation)
    add_rule(page, "quote", "Kill the message")
    add_rule(page, "charge", "Start a new retry cycle")
    check_accessibility(page)
    wait_until(queue.dlq.bodies, ["refund"])
    assert queue.fail("down") == ["charge"]

    page.goto("/console/dead-letters/poison")
    shows(page, poison.name)
    assert poison.bodies() == ["charge"]
    set_poison_action(page, "CHARGE", "Start another retry cycle")
    assert queue.fail("down") + queue.fail("down") == ["charge", "charge"]
    wait_until(poison.bodies, ["charge"])
    set_poison_action(page, "CHARGE", "Kill the message")
    wait_until(poison.bodies, [])
    assert (queue.bodies(), queue.dlq.bodies()) == ([], ["refund"])

    page.goto("/console/dead-letters/log?qmgr=QM2")
    page.get_by_label("Queue", exact=True).fill(queue.dlq.name)
    press(page, "Filter")
    expect(row(page, "QUOTE")).to_contain_text("removed")
    check_accessibility(page)


def test_a_purge_needs_the_name_and_is_undone_from_the_log(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    queue.put("a", "b")
    page.goto(queue.page("status"))
    check_accessibility(page)
    press(page, "Purge")
    page.get_by_label("to confirm").fill("ANOTHER.QUEUE")
    button(page, f"Discard 2 messages from {queue.name}").click()
    shows(page, "Nothing was changed")
    assert queue.bodies() == ["a", "b"]
    page.get_by_label("to confirm").fill(queue.name)
    press(page, f"Discard 2 messages from {queue.name}")
    reaches(page, "done")
    assert queue.bodies() == []

    page.goto(f"/console/dead-letters/log?qmgr=QM2&queue={queue.name}")
    press(page, "Undo")
    press(page, "Restore 2 messages")
    reaches(page, "done")
    assert queue.bodies() == ["a", "b"]


def test_a_policy_plots_its_inherited_schedule_and_saves_safely(
    page: Page, cluster: Cluster
) -> None:
    cluster.mqsc(
        "QM2", "DEFINE REDELIVERY('PLOT.>') MAXFAIL(3) INITDELAY(500) BACKOFF(EXP) MAXDELAY(3000)"
    )
    page.goto("/console/rules/policy?qmgr=QM2")
    page.get_by_label("Queue name pattern").fill("PLOT.*.EU")
    page.get_by_label("(MAXFAIL)").fill("5")
    press(page, "Preview")
    press(page, "Save policy")
    card = page.locator(".card").filter(has_text="PLOT.*.EU")
    expect(card.locator("li strong")).to_have_text(["500 ms", "1 s", "2 s", "3 s"])
    check_accessibility(page)

    follow(card, "Settings")
    cluster.mqsc("QM2", "ALTER REDELIVERY('PLOT.*.EU') DLQEXPIRY(77)")
    page.get_by_label("(MAXFAIL)").fill("")
    button(page, "Preview").click()
    shows(page, "9014")
    page.reload()
    page.get_by_label("(MAXFAIL)").fill("")
    press(page, "Preview")
    press(page, "Save policy")
    expect(card.locator("li strong")).to_have_text(["500 ms", "1 s"])
    assert "DLQEXPIRY(77)" in cluster.mqsc("QM2", "DISPLAY REDELIVERY('PLOT.*.EU') ALL")
