"""The queues and dead letters of a uniform cluster, shown as one."""

from playwright.sync_api import Page, expect

from nodes import Cluster, Http, Queue
from ui import check_accessibility, follow, press, reaches, row, shows

INIT_OPTIONS = ["--uniform"]


def test_a_form_says_which_members_a_change_reaches(page: Page, cluster: Cluster) -> None:
    for path, scope in [
        ("topics/topic", "to every member"),
        ("security/authority", "to every member"),
        ("security/channel-rule", "to every member"),
        ("channels/definition?name=APP.AMQP", "to every member"),
        ("channels/definition?name=UC.QM1", "only to QM1"),
        ("topics/subscription", "only to QM1"),
    ]:
        page.goto(f"/console/{path}")
        shows(page, f"A change applies {scope}")
    name = cluster.queue("QM1").name
    Queue(cluster, "QM3", f"{name}@QM3").put("a", "b")
    page.goto(f"/console/queues/settings?queue={name}")
    page.get_by_label("to confirm").fill(name)
    press(page, "Delete queue")
    shows(page, "every member of the uniform cluster")
    shows(page, f"{name} on QM3 holds 2 messages")
    press(page, "Delete queue and erase 2 messages")
    assert name not in cluster.mqsc("QM3", "DISPLAY QLOCAL(*)")


def test_an_action_names_its_reach_and_can_cover_every_member(page: Page, cluster: Cluster) -> None:
    name = cluster.queue("QM1").name

    def fail_on(qmgr: str, *bodies: str) -> None:
        Queue(cluster, qmgr, f"{name}@{qmgr}").put(*bodies)
        Queue(cluster, qmgr, name).fail("no stock", len(bodies))

    fail_on("QM2", "a")
    fail_on("QM3", "b", "c")
    page.goto(f"/console/queues/status?qmgr=QM1&queue={name}")
    shows(page, "puts and gets applies to every member of uniform cluster UNIFORM")
    follow(page, "Open the whole queue")
    press(page, "Inhibit puts")
    assert "PUT(DISABLED)" in cluster.mqsc("QM2", f"DISPLAY QLOCAL({name}) PUT")
    press(page, "Allow puts")

    page.goto("/console/")
    problem = row(page, f"DLQ.{name}")
    expect(problem).to_contain_text(["3 dead letters"])
    expect(problem).to_contain_text("QM3also QM2")
    follow(problem, "Review and retry")
    press(page, "Discard all")
    shows(page, "Nothing has changed yet")
    check_accessibility(page)
    fail_on("QM2", "after the preview")
    page.get_by_label("to confirm").fill(f"DLQ.{name}")
    press(page, f"Discard 3 messages from DLQ.{name}")
    reaches(page, "done")
    assert Queue(cluster, "QM2", name).dlq.bodies() == ["after the preview"]
    press(page, "Undo")
    press(page, "Restore 3 messages")
    reaches(page, "done")

    page.goto(Queue(cluster, "QM2", name).dlq.page("status"))
    press(page, "Purge")
    shows(page, "This covers only QM2, not QM1 (0 messages), QM3 (2 messages).")
    press(page, "Preview on all members")
    page.get_by_label("to confirm").fill(f"DLQ.{name}")
    press(page, f"Discard 4 messages from DLQ.{name}")
    reaches(page, "done")


def test_rest_reads_an_ordered_queue_at_its_home(cluster: Cluster, rest: Http) -> None:
    cluster.mqsc("QM2", "DEFINE QLOCAL(KEYED) ORDERKEY('key')")
    path = "/ibmmq/rest/v3/messaging/qmgr/{}/queue/KEYED/message"
    text = {"Content-Type": "text/plain;charset=utf-8"}
    assert rest.post(path.format("QM2"), data="a", headers=text).status_code == 201
    assert rest.get(path.format("QM1")).text == "a"
    assert rest.delete(path.format("QM3")).text == "a"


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
    expect(row(page, "HTTP <number>").get_by_role("cell").nth(2)).to_have_text("3")
    expect(row(page, "on QM3").get_by_role("cell").nth(2)).to_have_text("2")
    check_accessibility(page)

    preview = f"/console/rules/rule/preview?name=R&action=define&DLQACT=KILL&ORIGQ={name}"
    preview += "&ALERT=NO&OBSERVE=NO&POISONACT=MOVE&PSNACT=IGNORE"
    page.goto(preview)
    expect(page.locator("tbody tr")).to_contain_text(["QM32Kill", "QM21Kill"])

    cluster.node("QM3").stop()
    page.goto(preview)
    shows(page, "The change applies to QM3, but its messages could not be counted")
    shows(page, "at least 1")
    page.goto("/console/queues?search=ORDERS")
    expect(orders).to_contain_text("2 of 3 members")
    follow(orders, "ORDERS")
    expect(row(page, "QM3")).to_contain_text("not available")


def test_the_queue_form_names_the_cluster_and_warns_of_a_missing_backout_queue(page: Page) -> None:
    page.goto("/console/queues/new?qmgr=QM1")
    page.get_by_label("Name (case").fill("RETURNS")
    page.get_by_label("(BOQNAME)").fill("RETURNS.BACKOUT")
    press(page, "Create queue in cluster UNIFORM")
    expect(page.locator("#notices .warn")).to_contain_text("there is no queue RETURNS.BACKOUT")
