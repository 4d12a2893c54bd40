"""Triage in the browser. The console is on QM1's node, and most queues are on the other."""

from pathlib import Path

from playwright.sync_api import Page, expect

from nodes import Cluster, Http, Queue, wait_until
from ui import button, check_accessibility, follow, press, reaches, row, shows

NODES = 2
MARKUP = "<img src=x onerror=\"document.title='run'\"></textarea></code>"


def open_groups(page: Page, queue: Queue) -> None:
    page.goto(f"/console/dead-letters?search={queue.name}")


def test_a_retry_moves_only_the_previewed_group_and_can_be_undone(
    page: Page, cluster: Cluster
) -> None:
    queue = cluster.queue("QM2")
    queue.dead_letter("ledger timed out", "a", "b", "c")
    queue.dead_letter("invalid IBAN", "other")
    open_groups(page, queue)
    shows(page, "4 dead letters in 2 groups")
    expect(row(page, "ledger timed out").get_by_role("img")).to_be_visible()
    check_accessibility(page)

    press(row(page, "ledger timed out"), "Retry")
    shows(page, f"{queue.name}: 3 messages")
    shows(page, "ledger timed out")
    check_accessibility(page)
    assert queue.bodies() == []
    queue.dead_letter("ledger timed out", "after the preview")
    button(page, f"Retry 3 messages from {queue.dlq.name}").dblclick()
    reaches(page, "done")
    assert queue.bodies() == ["a", "b", "c"]
    assert queue.dlq.bodies() == ["other", "after the preview"]

    assert queue.get() == ["a"]
    press(page, "Undo")
    press(page, "Restore 2 messages")
    reaches(page, "done")
    assert queue.bodies() == []
    assert sorted(queue.dlq.bodies()) == ["after the preview", "b", "c", "other"]


def test_a_failing_canary_stops_the_job_until_it_is_resumed(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    queue.dead_letter("still broken", *"abcd")
    open_groups(page, queue)
    press(row(page, "still broken"), "Retry")
    page.get_by_label("Canary batches").select_option("1,5,25")
    press(page, f"Retry 4 messages from {queue.dlq.name}")
    reaches(page, "watching")
    assert queue.bodies() == ["a"]
    queue.fail("still broken")
    reaches(page, "stopped")
    check_accessibility(page)
    assert queue.bodies() == []

    press(page, "Resume")
    assert [queue.get() for _ in range(3)] == [["b"], ["c"], ["d"]]
    reaches(page, "done")
    assert queue.dlq.bodies() == ["a"]


def test_a_slow_retry_shows_progress_and_can_be_stopped(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    bodies = [f"m{number}" for number in range(300)]
    queue.dead_letter("overload", *bodies)
    page.goto(queue.dlq.page())
    follow(page, "Next page")
    expect(page.locator("tbody tr").first).to_contain_text("m50")
    shows(page, "of 300 on the queue")
    press(page, "Retry all")
    page.get_by_label("Messages per second").fill("1")
    press(page, f"Retry 300 messages from {queue.dlq.name}")
    progress = page.get_by_role("progressbar")
    expect(progress).not_to_have_attribute("value", progress.get_attribute("value"))
    wait_until(lambda: len(queue.bodies()) > 1, True)
    press(page, "Stop")
    reaches(page, "cancelled")
    moved = queue.bodies()
    assert 1 < len(moved) < 300
    assert moved + queue.dlq.bodies() == bodies


def test_filtered_and_selected_messages_are_moved_exported_and_discarded(
    page: Page, cluster: Cluster, tmp_path: Path
) -> None:
    queue, repair = cluster.queue("QM2"), cluster.queue("QM2")
    queue.dead_letter("refused", "lisbon", "madrid", "oslo", region="EU")
    queue.dead_letter("refused", "boston", region="US")
    page.goto(queue.dlq.page())
    page.get_by_label("Selector").fill("region = ")
    press(page, "Filter")
    shows(page, "2459")
    page.get_by_label("Selector").fill("region = 'EU'")
    press(page, "Filter")
    expect(page.locator("tbody tr")).to_have_count(3)
    with page.expect_download() as export:
        button(page, "Export all matching").click()
    export.value.save_as(tmp_path / "export.ndjson")

    for key in "jxjjx":
        page.keyboard.press(key)
    check_accessibility(page)
    press(page, "Move selected")
    page.get_by_label("Target queue").fill(repair.name)
    press(page, "Preview")
    press(page, f"Move 2 messages from {queue.dlq.name}")
    reaches(page, "done")
    assert repair.bodies() == ["lisbon", "oslo"]

    page.goto(queue.dlq.page())
    follow(row(page, "madrid"), "…")
    press(page, "Discard")
    page.get_by_label("to confirm").fill(queue.dlq.name)
    press(page, f"Discard 1 message from {queue.dlq.name}")
    reaches(page, "done")
    assert queue.dlq.bodies() == ["boston"]

    cluster.cli("QM2", "dlq", "import", str(tmp_path / "export.ndjson"))
    assert queue.dlq.bodies() == ["boston", "lisbon", "madrid", "oslo"]


def test_a_dead_letter_is_inspected_edited_and_retried(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    queue.cli("put", '\n{"amount":10.10,\n"iban":"DE00"}', "--property=region=EU")
    queue.fail("invalid IBAN")
    open_groups(page, queue)
    follow(page, "invalid IBAN")
    follow(page, "…")
    for text in ['"amount": 10.10', f"Failed on {queue.name} at QM2", "Failure history", "region"]:
        shows(page, text)
    check_accessibility(page)
    follow(page, "Hex")
    shows(page, "0a7b 2261")

    follow(page, "Edit and retry")
    check_accessibility(page)
    body = page.get_by_label("Body")
    body.fill(body.input_value().replace("DE00", "DE89"))
    page.get_by_label("region (string)").fill("CH")
    press(page, "Review changes")
    expect(page.locator("del")).to_contain_text(["DE00", "EU"])
    expect(page.locator("ins")).to_contain_text(["DE89", "CH"])
    check_accessibility(page)
    press(page, f"Send edited message to {queue.name}")
    assert queue.dlq.bodies() == []
    assert queue.messages()[0]["properties"] == {"region": "CH"}
    assert queue.cli("get").rstrip("\n") == '\n{"amount":10.10,\n"iban":"DE89"}'


def test_an_amqp_map_is_shown_as_json_and_an_edit_keeps_its_sections(
    page: Page, cluster: Cluster, rest: Http, tmp_path: Path
) -> None:
    (tmp_path / "map").write_bytes(b"\x00\x53\x77\xc1\x06\x02\xa1\x01n\x54\x01")
    queue = cluster.queue("QM1")
    properties = ["--property=mqext.amqp=00537045:bytes", "--property=region=EU"]
    queue.cli("put", f"@{tmp_path / 'map'}", "--format=MQAMQP", *properties)
    queue.fail("unknown region")
    open_groups(page, queue)
    follow(page, "unknown region")
    shows(page, '{"n":1}')
    follow(page, "…")
    shows(page, '"n": 1')
    expect(page.locator("main")).not_to_contain_text("mqext")

    follow(page, "Edit and retry")
    expect(page.locator("main")).not_to_contain_text("mqext")
    page.get_by_label("region (string)").fill("CH")
    press(page, "Review changes")
    press(page, f"Send edited message to {queue.name}")
    assert 'mqext.amqp : "00537045"' in queue.cli("browse", "--hex")
    [message] = rest.get(f"/api/v1/queues/{queue.name}/messages").json()["items"]
    assert (message["amqp_value"], message["properties"]) == ({"n": 1}, {"region": "CH"})


def test_markup_stays_text(page: Page, cluster: Cluster) -> None:
    def check() -> None:
        shows(page, "<img src=x")
        expect(page.locator("main img")).to_have_count(0)

    queue = cluster.queue("QM1", "DESCR('\"><img src=x>')")
    queue.dead_letter(MARKUP, MARKUP, note=MARKUP)
    open_groups(page, queue)
    check()
    for link in ["<img", "…", "Text", "Edit and retry"]:
        follow(page.locator("#content"), link)
        check()
    expect(page.get_by_label("Body")).to_have_value(MARKUP)
    expect(page.get_by_label("note (string)")).to_have_value(MARKUP)
    for path in [
        queue.page("settings"),
        "/console/?more=yes",
        f"/console/queues/status?queue={MARKUP}",
        f"/console/mqsc?script={MARKUP}",
    ]:
        page.goto(path)
        check()


def test_a_100_mib_binary_body_is_previewed(page: Page, cluster: Cluster) -> None:
    size = 100 << 20
    cluster.mqsc(
        "QM1",
        f"ALTER QMGR MAXMSGL({size})",
        f"ALTER CHANNEL(ADMIN.SVRCONN) CHLTYPE(SVRCONN) MAXMSGL({size})",
    )
    queue = cluster.queue("QM1", f"MAXMSGL({size})")
    queue.cli(
        "put", "-", "--nonpersistent", "--timeout=5m", stdin=bytes(range(256)) * (size // 256)
    )
    page.goto(queue.page())
    follow(row(page, "binary data"), "…")
    for text in ["Body, 100 MiB", "Showing the first 4 KiB", "0001 0203"]:
        shows(page, text)
    assert len(page.content()) < 100_000
    cluster.mqsc("QM1", f"CLEAR QLOCAL({queue.name})")
