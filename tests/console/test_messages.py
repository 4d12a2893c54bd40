"""Message states, lists, exports and the search for an id. The console is on QM1's node."""

import json
import random
import re
from collections.abc import Iterator
from contextlib import contextmanager
from html import unescape
from itertools import chain
from urllib.parse import urlencode

import ferrymq
import pytest
from playwright.sync_api import Page, expect

from nodes import Cluster, Http, Queue, wait_until
from ui import button, check_page, follow, press, reaches, row, shows

NODES = 2
LAST_IN_GROUP = 16
TRACE = (
    "java.sql.SQLException: db down\n\tat Ledger.post(Ledger.java:41)\n\tat Main.run(Main.java:7)"
)


def put(rest: Http, queue: Queue, body: str, **fields: object) -> str:
    path = f"/api/v1/queues/{queue.name}/messages?qmgr={queue.qmgr}"
    response = rest.post(path, json={"body": body} | fields)
    assert response.status_code == 201, response.text
    return response.json()["message_id"]


def listed(rest: Http, queue: Queue) -> list[dict]:
    return rest.get(f"/api/v1/queues/{queue.name}/messages?qmgr={queue.qmgr}").json()["items"]


def states(rest: Http, queue: Queue) -> dict[str, str]:
    return {message["body"]: message["state"] for message in listed(rest, queue)}


def as_id(text: str) -> str:
    return text.encode().ljust(24, b"\0").hex()


@contextmanager
def locking(queue: Queue) -> Iterator[None]:
    """Holds the message with the property `lock` in an open unit of work, and then consumes it."""
    with queue.connect() as connection, connection.transaction() as transaction:
        assert transaction.get(queue.name, selector="lock = 'yes'")
        yield


def test_waiting_messages_show_their_state_and_can_be_delivered_now(
    page: Page, cluster: Cluster, rest: Http
) -> None:
    queue = cluster.queue("QM2")
    cluster.mqsc("QM2", f"ALTER REDELIVERY('{queue.name}') MAXFAIL(5) INITDELAY(300000)")
    put(rest, queue, "failed once")
    queue.fail(TRACE)
    queue.cli("put", "tomorrow", "--delay=24h")
    put(rest, queue, "plain")
    delayed, scheduled, ready = listed(rest, queue)
    assert (delayed["state"], delayed["last_cause"]) == ("delayed", TRACE)
    assert (scheduled["state"], ready["state"]) == ("scheduled", "ready")
    assert delayed["due"] < scheduled["due"]
    assert "due" not in ready

    page.goto(queue.page("status"))
    shows(page, "Ready1Locked0Delayed1Scheduled1Held0")
    page.goto(queue.page())
    expect(row(page, "failed once")).to_contain_text(re.compile("delayeddue .*db down1 backout"))
    check_page(page, "message-states")
    follow(row(page, "failed once"), "…")
    expect(page.locator(".notice strong")).to_have_text("java.sql.SQLException: db down")
    assert page.locator(".notice pre").inner_text() == TRACE.split("\n", 1)[1]
    check_page(page, "message-delayed")
    press(page, "Deliver now")
    press(page, f"Deliver 1 message on {queue.name} now")
    reaches(page, "done")

    page.goto(queue.page() + "&state=scheduled")
    expect(page.locator("tbody tr")).to_have_count(1)
    expect(button(page, "Discard all matching")).to_have_count(0)
    page.get_by_label("Select all").check()
    press(page, "Deliver selected now")
    press(page, f"Deliver 1 message on {queue.name} now")
    reaches(page, "done")
    page.goto(queue.page("status"))
    shows(page, "Ready3Locked0Delayed0Scheduled0Held0")
    assert queue.get(3, "--lines") == ["failed once", "tomorrow", "plain"]


@pytest.fixture
def refusing_default_queue(cluster: Cluster) -> Iterator[None]:
    cluster.mqsc("QM2", "ALTER QLOCAL(DEAD.LETTER.QUEUE) PUT(DISABLED)")
    yield
    cluster.mqsc("QM2", "ALTER QLOCAL(DEAD.LETTER.QUEUE) PUT(ENABLED)")


@pytest.mark.usefixtures("refusing_default_queue")
def test_the_alert_of_a_held_message_leads_to_its_reason(
    page: Page, cluster: Cluster, rest: Http
) -> None:
    queue = cluster.queue("QM2")
    cluster.mqsc("QM2", f"DEFINE QLOCAL({queue.dlq.name}) PUT(DISABLED)")
    queue.dead_letter("bad IBAN", "stuck")
    put(rest, queue, "plain")
    assert states(rest, queue) == {"stuck": "held", "plain": "ready"}
    page.goto("/console/?more=yes")
    follow(row(page, f"Alert on {queue.name}: held"), "See why")
    expect(page.locator("tbody tr")).to_contain_text(["bad IBAN"])
    follow(page.locator("tbody"), "…")
    shows(page, "MQRC_PUT_INHIBITED (2051)")
    press(page, "Deliver now")
    press(page, f"Deliver 1 message on {queue.name} now")
    reaches(page, "done")
    assert sorted(queue.get(2, "--lines")) == ["plain", "stuck"]


def test_a_dead_letter_has_the_expiry_that_a_retry_gives_it(
    page: Page, cluster: Cluster, rest: Http
) -> None:
    queue = cluster.queue("QM2")
    put(rest, queue, "quote", expiry_ms=3_600_000)
    queue.fail(TRACE)
    [first] = listed(rest, queue.dlq)
    assert 3_000_000 < first["expiry_ms"] <= 3_600_000
    page.goto(queue.dlq.page())
    follow(row(page, "quote"), "…")
    shows(page, "Expiry after a retry")
    expect(page.locator(".notice pre")).to_contain_text("at Ledger.post")
    assert listed(rest, queue.dlq)[0]["expiry_ms"] == first["expiry_ms"]


def test_the_original_of_an_edit_is_marked_and_every_preview_warns(
    page: Page, cluster: Cluster, rest: Http
) -> None:
    queue = cluster.queue("QM2")
    message_id = put(rest, queue, "pay 100\r\nto Oslo")
    queue.fail("too much")
    page.goto(queue.dlq.page())
    follow(page, "…")
    follow(page, "Edit and retry")
    page.get_by_label("Body").fill("pay 10\nat once\nto Oslo")
    press(page, "Review changes")
    assert page.locator("pre").last.inner_text() == "pay 10\nat once\nto Oslo"
    press(page, f"Send edited message to {queue.name}")
    assert queue.get() == ["pay 10", "at once", "to Oslo"]

    removed = Queue(cluster, "QM2", "SYSTEM.REMOVED.MESSAGES").page() + f"&origin={queue.name}"
    page.goto(removed)
    expect(row(page, "pay 100")).to_contain_text("replaced")
    press(page, "Restore all matching")
    shows(page, "Skipped: 1 message that an edit has replaced")
    page.goto(removed)
    follow(page, "…")
    expect(page.locator("del")).to_have_text(["-pay 100"])
    expect(page.locator("ins")).to_have_text(["+pay 10", "+at once"])
    check_page(page, "message-replaced")
    press(page, "Restore anyway")
    shows(page, "processed twice")
    press(page, "Restore 1 message from SYSTEM.REMOVED.MESSAGES")
    reaches(page, "done")

    [original] = listed(rest, queue.dlq)
    assert (original["message_id"], original["state"]) == (message_id, "restored")
    assert "+pay 10" in original["difference"]
    page.goto(queue.dlq.page())
    expect(row(page, "pay 100")).to_contain_text("replaced")
    press(page, "Retry all")
    shows(page, "This includes 1 message that an edit has replaced")


def test_ticked_rows_include_a_restored_message_and_one_that_is_no_longer_locked(
    page: Page, cluster: Cluster, rest: Http
) -> None:
    queue = cluster.queue("QM2")
    put(rest, queue, "restored")
    purge = rest.post(f"/api/v1/queues/{queue.name}:purge?qmgr=QM2", json={}).headers["location"]
    wait_until(lambda: rest.get(purge).json()["state"], "done")
    rest.post(f"/api/v1/jobs/{rest.get(purge).json()['id']}:undo?qmgr=QM2")
    wait_until(queue.bodies, ["restored"])
    put(rest, queue, "in use", properties={"lock": "yes"})
    put(rest, queue, "free")

    def preview() -> None:
        page.get_by_label("Select all").check()
        press(page, "Discard selected")

    def confirm(count: str) -> None:
        page.get_by_label("to confirm").fill(queue.name)
        press(page, f"Discard {count} from {queue.name}")
        reaches(page, "done")

    page.goto(queue.page())
    with queue.connect() as connection, connection.transaction() as transaction:
        assert transaction.get(queue.name, selector="lock = 'yes'")
        preview()
        transaction.release()
    confirm("2 messages")
    assert queue.bodies() == ["in use"]
    page.goto(queue.page())
    preview()
    confirm("1 message")
    assert queue.bodies() == []


def test_an_export_without_a_locked_message_says_so(
    page: Page, cluster: Cluster, rest: Http
) -> None:
    queue = cluster.queue("QM2")
    put(rest, queue, "in use", properties={"lock": "yes"})
    put(rest, queue, "free")
    path = f"/api/v1/queues/{queue.name}/export?qmgr=QM2"
    assert rest.get(path).headers["FerryMQ-Export-Skipped"] == "0"
    with locking(queue):
        export = rest.get(path)
        assert export.headers["FerryMQ-Export-Skipped"] == "1"
        assert [json.loads(line)["body"] for line in export.text.splitlines()] == ["free"]

        page.goto(queue.page())
        expect(row(page, "in use")).to_contain_text("locked")
        press(page, "Export all")
        shows(page, "The export would be incomplete. It leaves out 1 message")
        check_page(page, "export-incomplete")
        with page.expect_download() as download:
            page.get_by_role("link", name="Export the others").click()
        assert "incomplete" in download.value.suggested_filename
        follow(page, "Show locked messages")
        follow(page.locator("tbody"), "…")
        shows(page, "Locked by")
        expect(button(page, "Discard")).to_have_count(0)

        # Beyond 4 MiB the response begins before the locked message is reached.
        large = cluster.queue("QM2")
        for _ in range(2):
            put(rest, large, "x" * 3_000_000)
        put(rest, large, "in use", properties={"lock": "yes"})
        with locking(large):
            export = rest.get(f"/api/v1/queues/{large.name}/export?qmgr=QM2")
        assert export.headers["FerryMQ-Export-Skipped"] == "1"
        assert len(export.text.splitlines()) == 2


def fill_randomly(queue: Queue, generator: random.Random) -> list[dict[str, str]]:
    """Ready, scheduled and grouped messages of any priority. Returns them in order of arrival."""
    sent = []
    with queue.connect() as connection:
        for number in range(generator.randint(120, 220)):
            state = generator.choice(["ready", "ready", "scheduled"])
            body, correl = f"m{number}", generator.choice(["red", "blue"])
            group = generator.choice([{}, {"group_id": body.encode(), "flags": LAST_IN_GROUP}])
            message = ferrymq.Message(
                body,
                persistent=False,
                priority=generator.randrange(10),
                correlation_id=correl.encode(),
                **(group if state == "ready" else {}),
            )
            connection.put(queue.name, message, delay=3600 if state == "scheduled" else 0)
            sent.append({"body": body, "state": state, "correl": correl})
    return sent


def test_pages_cover_a_queue_once_in_either_order_and_direction(cluster: Cluster) -> None:
    queue, console = cluster.queue("QM2"), cluster.console("read-only")
    sent = fill_randomly(queue, random.Random(1))

    def walk(path: str, label: str) -> tuple[list[list[str]], str]:
        pages = []
        while True:
            html = console.get(path).text
            pages.append(re.findall(r"<code>(m\d+)</code>", html))
            link = re.search(
                rf'href="([^"]*)" class="button">(?:{label}|Continue searching)<', html
            )
            if not link:
                return pages, path
            path = unescape(link[1])

    for only in [
        {},
        {"state": "scheduled"},
        {"correl": "red"},
        {"state": "ready", "correl": "blue"},
    ]:
        for order, step in [("", 1), ("newest", -1)]:
            expected = [m["body"] for m in sent if only.items() <= m.items()][::step]
            start = f"{queue.page()}&{urlencode(only)}&order={order}"
            pages, last = walk(start, "Next page")
            assert list(chain(*pages)) == expected, (only, order)
            pages, _ = walk(last, "Previous page")
            assert list(chain(*reversed(pages))) == expected, (only, order)


def test_a_test_message_has_a_descriptor_and_its_page_has_neighbours(
    page: Page, cluster: Cluster, rest: Http
) -> None:
    queue = cluster.queue("QM2")
    alias = Queue(cluster, "QM2", f"{queue.name}.ALIAS")
    cluster.mqsc("QM2", f"DEFINE QALIAS({alias.name}) TARGET({queue.name})")
    put(rest, queue, "first", correl_id=as_id("order 17"))
    put(rest, queue, "unrelated")
    page.goto(alias.page("settings"))
    follow(page, "Put a message")
    page.get_by_label("Persistence").select_option("no")
    values = {"Body": "second", "Correlation": "order 17", "Priority": "7", "Expiry": "3600"}
    for label, value in (values | {"Reply": "REPLIES", "Properties": "n=x:int32"}).items():
        page.get_by_label(label).fill(value)
    button(page, "Put message").click()
    shows(page, "line 1 of the properties")
    page.get_by_label("Properties").fill("region=EU\nn=3:int32")
    check_page(page, "put-message")
    press(page, "Put message")
    *_, second = messages = listed(rest, queue)
    assert len(messages) == 3
    assert 3_000_000 < second["expiry_ms"] <= 3_600_000
    assert (second["priority"], second["persistence"]) == (7, "non_persistent")
    assert (second["properties"], second["reply_to"]["queue"]) == (
        {"region": "EU", "n": 3},
        "REPLIES",
    )

    page.goto(queue.page())
    page.get_by_label("Correlation id").fill("order 17")
    press(page, "Filter")
    follow(row(page, "first"), "…")
    shows(page, "order 17" + as_id("order 17"))
    for link, body in [("Next message", "second"), ("Previous message", "first")]:
        follow(page, link)
        expect(page.locator("pre")).to_have_text(body)
    follow(page, "Previous message")
    shows(page, "No further messages match")


def test_a_remote_message_shows_its_destination_and_gets_no_canaries(
    page: Page, cluster: Cluster
) -> None:
    queue, xmitq = cluster.queue("QM2"), cluster.queue("QM2", "USAGE(XMITQ)")
    remote = Queue(cluster, "QM2", f"{queue.name}.REMOTE")
    cluster.mqsc(
        "QM2", f"DEFINE QREMOTE({remote.name}) RNAME(PAYMENTS) RQMNAME(BANK) XMITQ({xmitq.name})"
    )
    page.goto(remote.page("put"))
    page.get_by_label("Body").fill("for the bank")
    press(page, "Put message")
    page.goto(xmitq.page())
    follow(row(page, "for the bankto PAYMENTS at BANK"), "…")
    shows(page, "Destination: PAYMENTS at BANK")
    expect(page.locator("pre")).to_have_text("for the bank")

    queue.dead_letter("refused", "a", "b")
    for target, canaries in [(queue, 1), (remote, 0)]:
        page.goto(queue.dlq.page())
        press(page, "Move all")
        page.get_by_label("Target queue").fill(target.name)
        press(page, "Preview")
        expect(page.get_by_label("Messages per second")).to_be_visible()
        expect(page.get_by_label("Canary batches")).to_have_count(canaries)
    cluster.mqsc("QM2", f"CLEAR QLOCAL({xmitq.name})")


def test_an_id_is_found_on_the_queues_that_the_role_may_read(
    page: Page, cluster: Cluster, rest: Http
) -> None:
    failed, live = cluster.queue("QM1"), cluster.queue("QM2")
    correl = f"case {live.name}"
    put(rest, failed, "failed request", correl_id=as_id(correl))
    failed.fail("timeout")
    secret_id = put(rest, live, "secret reply", correl_id=as_id(correl))
    put(rest, live, "unrelated")
    page.goto("/console/queues")
    follow(page, "Find a message")
    for text, bodies in [
        (secret_id, ["secret reply"]),
        (correl, ["failed request", "secret reply"]),
    ]:
        page.get_by_label("Message id or").fill(text)
        press(page, "Find")
        found = page.locator("table").first.locator("tbody tr")
        expect(found).to_contain_text(bodies)
        expect(found).to_have_count(len(bodies))
    check_page(page, "find-message")

    path = f"/console/queues/find?{urlencode({'id': correl})}"
    html = cluster.console("dlq-operator").get(path).text
    assert "failed request" in html
    assert "backout queues only" in html
    assert "secret reply" not in html
    assert secret_id[-10:] not in html
    assert cluster.console("auditor").get(path).status_code == 403

    live.cli("put", "--lines", f"--correl={as_id(correl)}", stdin=b"more\n" * 300)
    page.reload()
    shows(page, "The search on QM2 is incomplete")
    shows(page, "At least 51 messages")
