"""The live map, channel control, and a node that is down."""

from itertools import combinations

from playwright.sync_api import Locator, Page, expect

from nodes import Cluster, Queue, wait_until
from ui import check_accessibility, follow, press, row, shows


def remote(source: str, target: Queue) -> Queue:
    target.cluster.mqsc(
        source,
        f"DEFINE QREMOTE({target.name}) RNAME({target.name}) RQMNAME({target.qmgr}) DEFPSIST(YES)",
    )
    return Queue(target.cluster, source, target.name)


def arrow(page: Page, channel: str) -> Locator:
    return page.locator(".map a").filter(has_text=channel)


def test_a_channel_is_stopped_pinged_and_started(page: Page, cluster: Cluster) -> None:
    target = cluster.queue("QM3")
    source = remote("QM2", target)
    page.goto("/console/channels")
    source.put("first")
    sender = row(page, "SDR on QM2, to QM3")
    expect(arrow(page, "QM2.TO.QM3")).to_contain_text("QM2 to QM3, running · 0 waiting")
    expect(sender).to_contain_text("CN=QM3,OU=Nodes")
    press(sender, "Stop")
    expect(sender).to_contain_text("stopped")
    source.put("second", "third")
    expect(arrow(page, "QM2.TO.QM3")).to_contain_text("stopped · 2 waiting")
    assert target.bodies() == ["first"]
    press(sender, "Ping")
    shows(page, "AMQ8020I")
    labels = [label.bounding_box() for label in page.locator(".map rect").all()]
    assert len(labels) == 6
    for a, b in combinations(labels, 2):
        assert abs(a["x"] - b["x"]) >= a["width"] or abs(a["y"] - b["y"]) >= a["height"]
    check_accessibility(page)

    page.goto("/console/")
    check_accessibility(page)
    problem = row(page, "Channel QM2.TO.QM3 is stopped")
    press(problem, "Start channel")
    expect(problem).to_have_count(0)
    wait_until(target.bodies, ["first", "second", "third"])


def test_a_blocked_channel_names_its_message_and_the_command(page: Page, cluster: Cluster) -> None:
    target = cluster.queue("QM1")
    source = remote("QM2", target)
    cluster.mqsc("QM1", f"ALTER QLOCAL({target.name}) PUT(DISABLED)")
    cluster.mqsc("QM1", "ALTER CHANNEL(QM2.TO.QM1) CHLTYPE(RCVR) USEDLQ(NO) MRRTY(0)")
    cluster.mqsc("QM2", "ALTER CHANNEL(QM2.TO.QM1) CHLTYPE(SDR) USEDLQ(NO)")
    try:
        source.put("blocking")
        page.goto("/console/?more=yes")
        follow(row(page, "Channel QM2.TO.QM1 is blocked by message"), "Diagnose")
        shows(page, "Why it is not sending")
        shows(page, "MQRC_PUT_INHIBITED")
        shows(page, "ferrymq move QM1 ")
        check_accessibility(page)
    finally:
        cluster.mqsc("QM1", f"ALTER QLOCAL({target.name}) PUT(ENABLED)")
        cluster.mqsc("QM2", "START CHANNEL(QM2.TO.QM1)")
    wait_until(target.bodies, ["blocking"])
    expect(page.locator("main")).not_to_contain_text("Why it is not sending")


def test_the_last_error_is_shown_as_text(page: Page, cluster: Cluster) -> None:
    cluster.mqsc("QM3", "ALTER CHANNEL(QM3.TO.QM2) CHLTYPE(SDR) SSLPEER('CN=\"<img src=x>\"')")
    page.goto("/console/channels")
    sender = row(page, "SDR on QM3, to QM2")
    press(sender, "Start")
    expect(sender.locator(".error")).to_contain_text("img src=x")
    expect(page.locator("main :is(img, image)")).to_have_count(0)
    cluster.mqsc("QM3", "STOP CHANNEL(QM3.TO.QM2) STATUS(INACTIVE)")


def test_a_dead_node_is_shown_and_its_in_doubt_batch_is_resolved(
    page: Page, cluster: Cluster
) -> None:
    def in_doubt() -> bool:
        return "INDOUBT(YES)" in cluster.mqsc("QM1", "DISPLAY CHSTATUS(QM1.TO.QM3) INDOUBT")

    target = cluster.queue("QM3")
    source = remote("QM1", target)
    source.put("confirmed")
    wait_until(target.bodies, ["confirmed"])
    wait_until(in_doubt, False)
    cluster.node("QM3").freeze()
    try:
        source.put("in doubt")
        wait_until(in_doubt, True)
        page.goto("/console/channels")
        expect(page.locator(".vertex").filter(has_text="QM3")).to_contain_text("down")
        expect(page.locator(".vertex").filter(has_text="QM2")).to_contain_text("queued")
        cluster.node("QM3").stop()
        follow(row(page, "SDR on QM1, to QM3"), "QM1.TO.QM3")
        shows(page, "QM3 is not available")
        press(page, "Stop")
        expect(page.locator(".facts .badge")).to_have_text(["stopped", "in doubt"])
        check_accessibility(page)
        page.get_by_label("to confirm").fill("QM1.TO.QM3")
        press(page, "Resolve")
        assert not in_doubt()
        assert cluster.console("read-only").get(target.page()).status_code == 503
    finally:
        cluster.node("QM3").stop()
        cluster.start()
    press(page, "Start")
    wait_until(target.bodies, ["confirmed", "in doubt"])
    expect(page.locator("#outages")).to_be_empty()
