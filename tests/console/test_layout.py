"""Live tables, the order of problems, partial figures, and the phone layout."""

import pytest
from playwright.sync_api import Browser, Locator, Page, expect

from nodes import PASSWORD, Cluster, wait_until
from test_channels import remote
from ui import (
    PHONE,
    button,
    check_on_screen,
    check_page,
    follow,
    new_context,
    press,
    reaches,
    row,
    shows,
)


def centre(control: Locator) -> tuple[float, float]:
    box = control.bounding_box()
    return box["x"] + box["width"] / 2, box["y"] + box["height"] / 2


def test_a_live_update_moves_no_other_button_under_the_pointer(
    page: Page, cluster: Cluster
) -> None:
    far, near = cluster.queue("QM3"), cluster.queue("QM2")
    cluster.mqsc("QM1", "STOP CHANNEL(QM1.TO.QM3)")
    remote("QM1", far).put("far")
    try:
        page.goto("/console/?qmgr=QM1&more=yes")
        pointed = row(page, "Channel QM1.TO.QM3 is stopped")
        expect(pointed).to_contain_text("1 unsent message")
        button(pointed, "Start channel").hover()
        place = centre(button(pointed, "Start channel"))
        cluster.mqsc("QM1", "STOP CHANNEL(QM1.TO.QM2)")
        remote("QM1", near).put("first", "second")
        expect(row(page, "Channel QM1.TO.QM2 is stopped")).to_contain_text("2 unsent messages")
        assert centre(button(pointed, "Start channel")) == pytest.approx(place, abs=1)
        with page.expect_navigation():
            page.mouse.click(*place)
        wait_until(far.bodies, ["far"])
        assert near.bodies() == []
    finally:
        cluster.mqsc("QM1", "START CHANNEL(QM1.TO.QM2)")
    wait_until(near.bodies, ["first", "second"])


@pytest.mark.parametrize("holder", ["finger", "keyboard"])
def test_rows_keep_their_places_while_they_are_in_use(
    page: Page, cluster: Cluster, holder: str
) -> None:
    first, second, third = (f"{holder.upper()}.{number}" for number in (1, 2, 3))
    cluster.mqsc("QM2", *(f"DEFINE QLOCAL({name})" for name in (first, second, third)))
    page.set_viewport_size(PHONE)
    page.goto(f"/console/queues?qmgr=QM2&search={holder}.")
    rows = page.locator("tbody tr")
    expect(rows).to_contain_text([first, second, third])
    held = row(page, second)
    if holder == "keyboard":
        held.get_by_role("link").focus()
    else:
        # The page's clock stands still, so that the touch stays recent on a slow machine.
        page.evaluate("() => { const now = performance.now(); performance.now = () => now; }")
        held.dispatch_event("pointerdown", {"pointerType": "touch"})
    place = centre(held.get_by_role("link"))
    cluster.cli("QM2", "put", third, "now the deepest")
    cluster.mqsc("QM2", f"DELETE QLOCAL({first})")
    expect(rows).to_contain_text(["No longer listed", second, third])
    expect(row(page, third).locator("[data-label=Depth]")).to_have_text("1")
    assert centre(held.get_by_role("link")) == pytest.approx(place, abs=1)
    if holder == "keyboard":
        expect(held.get_by_role("link")).to_be_focused()
        page.get_by_role("heading", level=1).click()
        expect(rows).to_contain_text([third, second])
        expect(rows).to_have_count(2)


def test_a_dead_node_comes_first_and_larger_problems_precede_smaller_ones(
    browser: Browser, replicated: Cluster
) -> None:
    cluster = replicated
    queues = [cluster.queue("QM1") for _ in range(9)]
    for number, queue in enumerate(queues, 1):
        queue.dead_letter("timeout", *"x" * number)
    cluster.node("QM3").stop()
    with new_context(browser, base_url=cluster.origins["QM2"]) as tab:
        tab.request.post("/console/sign-in", form={"user": "administrator", "password": PASSWORD})
        page = tab.new_page()
        page.goto("/console/?qmgr=QM1")
        expect(page.locator("tbody strong")).to_have_text(
            ["Node node3 (id 3) cannot be reached"]
            + [f"{n} dead letters on {queues[n - 1].dlq.name}" for n in range(9, 2, -1)]
        )
        expect(page.locator("#outages")).to_contain_text("Down or unreachable: node3")
        expect(page.locator(".stats .error").last).to_have_text("2 of 3")
        check_page(page, "overview")


def test_no_page_says_that_all_is_well_when_it_could_not_ask(page: Page, cluster: Cluster) -> None:
    cluster.node("QM3").stop()
    try:
        page.goto("/console/")
        expect(page.locator(".stats > div").filter(has_text="Dead letters")).to_contain_text(
            "without QM3"
        )
        page.goto("/console/?qmgr=QM3")
        expect(page.locator(".stats dd").first).to_have_text("Unknown")
        shows(page, "QM3 is down")
        for path in ["channels", "queues", "dead-letters", "dead-letters/poison"]:
            page.goto(f"/console/{path}?qmgr=QM3")
            expect(page.locator(".empty").first).to_contain_text("but QM3 could not be asked")
        page.goto("/console/search?search=ORDERS")
        shows(page, "objects, but QM3 could not be asked")
        assert page.goto("/console/clients?qmgr=QM3").status == 503
        page.goto("/console/settings")
        expect(row(page, "node3")).to_contain_text("unknown")
        shows(page, "The certificates of node3 are unknown")
    finally:
        cluster.start()
    page.goto("/console/")
    expect(page.locator("#outages")).to_be_empty()


def test_the_person_on_call_retries_dead_letters_on_a_phone(page: Page, cluster: Cluster) -> None:
    queue = cluster.queue("QM2")
    queue.dead_letter("java.net.SocketTimeoutException: the payment gateway is silent", "a", "b")
    page.set_viewport_size(PHONE)
    page.goto("/console/?qmgr=QM2&more=yes")
    problem = row(page, f"2 dead letters on {queue.dlq.name}")
    expect(problem).to_be_visible()
    check_on_screen(page)
    follow(problem, "Review and retry")
    check_page(page, "dead-letters")
    press(row(page, "payment gateway"), "Retry")
    check_on_screen(page)
    press(page, f"Retry 2 messages from {queue.dlq.name}")
    reaches(page, "done")
    check_on_screen(page)
    assert queue.bodies() == ["a", "b"]


def test_an_error_of_a_running_channel_has_a_time_and_is_not_red(
    page: Page, cluster: Cluster
) -> None:
    target = cluster.queue("QM1", "PUT(DISABLED)")
    cluster.mqsc("QM1", "ALTER CHANNEL(QM2.TO.QM1) CHLTYPE(RCVR) MRRTY(0)")
    remote("QM2", target).put("refused")
    page.goto("/console/channels")
    sender = row(page, "SDR on QM2, to QM1")
    expect(sender).to_contain_text("1 message could not be put")
    expect(sender).to_contain_text("a dead-letter queue of the partner")
    expect(sender).to_contain_text("running")
    expect(sender.locator("time")).to_have_count(1)
    expect(sender.locator(".error")).to_have_count(0)
    check_page(page, "channels")
    page.set_viewport_size(PHONE)
    expect(page.locator(".links li").filter(has_text="QM2.TO.QM1")).to_be_visible()
    page.goto("/console/?qmgr=QM2")
    senders = page.locator(".stats > div").filter(has_text="Senders")
    expect(senders.locator("dd")).not_to_contain_text(" of ")
    cluster.mqsc("QM1", "CLEAR QLOCAL(DEAD.LETTER.QUEUE)")


def test_a_phone_shows_queues_in_its_upper_half_and_the_menu_on_request(page: Page) -> None:
    page.set_viewport_size(PHONE)
    page.goto("/console/queues?search=ORDERS")
    # A busy machine may cause a banner about stale data.
    top = page.locator("tbody tr").first.evaluate("""(row) => {
      document.getElementById("outages").replaceChildren();
      return row.getBoundingClientRect().top;
    }""")
    assert top < PHONE["height"] / 2
    expect(button(page, "Sign out")).to_be_hidden()
    button(page, "Menu").click()
    expect(button(page, "Sign out")).to_be_visible()
    check_page(page, "menu")
    follow(page.get_by_role("navigation", name="Main"), "Channels")
    expect(page.get_by_role("heading", level=1)).to_have_text("Channels")


def test_the_overview_names_a_subscription_whose_queue_is_full(
    page: Page, cluster: Cluster
) -> None:
    cluster.mqsc("QM3", "ALTER QMODEL(SYSTEM.DURABLE.MODEL.QUEUE) MAXDEPTH(2)")
    cluster.cli("QM3", "pub", "news", "x", "--retain")
    cluster.cli("QM3", "sub", "news", "--durable=archive", "--count=1")
    cluster.cli("QM3", "pub", "news", "x", "--count=2")
    page.goto("/console/?qmgr=QM3&more=yes")
    follow(row(page, "The queue of subscription archive is 100 % full"), "Raise the limit")
    page.get_by_label("(MAXDEPTH)").fill("100")
    press(page, "Save")
    shows(page, "queue changed")
