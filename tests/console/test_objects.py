"""The generated forms: queues, topics, subscriptions, channels and security records."""

import re
from html.parser import HTMLParser
from urllib.parse import urlencode

import pytest
from playwright.sync_api import Page, expect

from nodes import Cluster, Queue
from ui import check_page, follow, press, row, shows

NODES = 2
MQSC_TEXT = "it's <b>x</b>') PUT(DISABLED"


class Form(HTMLParser):
    """The form of a page that has a button for `action`, as a browser would submit it."""

    def __init__(self, session, response, action):
        super().__init__()
        self.session, self.action, self.found, self.invalid = session, action, None, []
        self.feed(response.text)
        assert self.found, (action, response.status_code, response.text)
        self.target, self.values = self.found

    def handle_starttag(self, tag, attributes):
        given = dict(attributes)
        if "aria-invalid" in given:
            self.invalid.append(given["name"])
        if tag == "form":
            self.form = (given.get("action"), {})
        elif tag == "input" and "name" in given:
            if given["type"] != "checkbox" or "checked" in given:
                self.form[1][given["name"]] = given.get("value", "")
        elif tag == "select":
            self.select = given["name"]
        elif tag == "option" and ("selected" in given or self.select not in self.form[1]):
            self.form[1][self.select] = given["value"]
        elif tag == "button" and given.get("value") == self.action:
            self.found = self.form

    def submit(self, **changes):
        assert set(changes) <= set(self.values), (changes, self.values)
        return self.session.post(self.target, data=self.values | changes | {"action": self.action})

    def save(self, **changes):
        response = self.submit(**changes)
        assert response.status_code == 303, re.findall(r'error">.*|sentence">.*', response.text)
        return response.headers["location"]

    def refused_at(self, **changes):
        """The fields that show an error. The form keeps what was entered."""
        response = self.submit(**changes)
        assert response.status_code in (400, 404, 409), response.status_code
        again = Form(self.session, response, self.action)
        assert changes.items() <= again.values.items()
        return again.invalid

    def preview(self, **changes):
        """The text of the preview, and the form that confirms it."""
        response = self.submit(**changes)
        assert "Nothing has changed yet" in response.text
        return re.sub("<.*?>", "", response.text), Form(self.session, response, self.action)


@pytest.fixture(scope="module")
def console(cluster):
    with cluster.console("administrator") as session:
        yield session


def form(console, page, action, **query):
    address = f"/console/{page}?{urlencode({'qmgr': 'QM2'} | query)}"
    return Form(console, console.get(address), action)


def attributes(cluster: Cluster, command: str) -> dict[str, str]:
    report = cluster.mqsc("QM2", f"DISPLAY {command} ALL")
    cells = [cell for line in report.splitlines() for cell in re.split(r"\s{2,}", line.strip())]
    pairs = [re.fullmatch(r"([A-Z]+)(?:\((.*)\))?", cell) for cell in cells]
    dates = ("ALTDATE", "ALTTIME", "CRDATE", "CRTIME", "SUBID")
    return {pair[1]: pair[2] for pair in pairs if pair and pair[1] not in dates}


SENDING = {"CONNAME": "127.0.0.1(1)", "XMITQ": "FORM.XMITQ"}
CLUSTERED = {"CONNAME": "127.0.0.1(1)"}


@pytest.mark.parametrize(
    ("page", "noun", "kind", "required"),
    [
        *(
            ("queues/settings", kind, kind, {})
            for kind in ["QLOCAL", "QALIAS", "QREMOTE", "QMODEL"]
        ),
        ("topics/topic", "TOPIC", "TOPIC", {"TOPICSTR": "form/a b"}),
        ("topics/subscription", "SUB", "SUB", {"TOPICSTR": "form/#", "DEST": "ORDERS"}),
        *(
            ("channels/definition", "CHANNEL", kind, required)
            for kind, required in {
                "SDR": SENDING,
                "SVR": SENDING,
                "RCVR": {},
                "RQSTR": CLUSTERED,
                "CLUSSDR": CLUSTERED,
                "CLUSRCVR": CLUSTERED,
                "SVRCONN": {},
                "CLNTCONN": {},
                "AMQP": {},
            }.items()
        ),
    ],
)
def test_a_form_defines_what_mqsc_defines_alters_one_attribute_and_deletes(
    cluster, console, page, noun, kind, required
):
    name, twin = f"Form.{kind}", f"TWIN.{kind}"
    key = "queue" if page.startswith("queues") else "name"
    keywords = " ".join(f"{keyword}('{value}')" for keyword, value in required.items())
    of_type = f"CHLTYPE({kind})" if noun == "CHANNEL" else ""
    table = "CHLTABLE(CLNTTAB)" if kind == "CLNTCONN" else ""
    report = cluster.mqsc(
        "QM2",
        f"DEFINE {noun}({twin}) {of_type} {keywords}",
    )
    assert "created" in report
    expected = attributes(cluster, f"{noun}({twin})") | {noun if key == "name" else "QUEUE": name}
    cluster.mqsc("QM2", f"DELETE {noun}({twin}) {table}")

    assert "Other attributes" not in console.get(f"/console/{page}?type={kind}").text
    form(console, page, "define", type=kind).save(**{key: name}, **required)
    assert attributes(cluster, f"{noun}('{name}')") == expected

    text = "USERDATA" if kind == "SUB" else "DESCR"
    form(console, page, "alter", **{key: name}).save(**{text: MQSC_TEXT})
    assert attributes(cluster, f"{noun}('{name}')") == expected | {text: MQSC_TEXT}
    sent = [
        line for line in cluster.node("QM2").log.read_text().splitlines() if "MQSC: ALTER" in line
    ]
    assert set(re.findall(r"\b([A-Z]+)\('", sent[-1])) - {"CHLTYPE"} == {noun, text}

    form(console, page, "delete", **{key: name}).save(typed=name)
    assert console.get(f"/console/{page}?qmgr=QM2&{key}={name}").status_code == 404


def test_an_empty_maximum_depth_is_the_default(cluster, console):
    queue = cluster.queue("QM2", "MAXDEPTH(7)")
    default = attributes(cluster, "QLOCAL(SYSTEM.DEFAULT.LOCAL.QUEUE)")["MAXDEPTH"]
    form(console, "queues/settings", "alter", queue=queue.name).save(MAXDEPTH="", SHARE="NO")
    after = attributes(cluster, f"QLOCAL({queue.name})")
    assert after["MAXDEPTH"] == default
    assert "NOSHARE" in after


def test_a_new_form_starts_from_the_default_object(cluster, console):
    cluster.mqsc("QM2", "ALTER QALIAS(SYSTEM.DEFAULT.ALIAS.QUEUE) DEFPRTY(6)")
    try:
        assert form(console, "queues/new", "define", type="QALIAS").values["DEFPRTY"] == "6"
    finally:
        cluster.mqsc("QM2", "ALTER QALIAS(SYSTEM.DEFAULT.ALIAS.QUEUE) DEFPRTY(0)")


@pytest.mark.parametrize(
    ("page", "kind", "entered", "fields"),
    [
        ("queues/new", "QLOCAL", {"queue": "a b", "MAXDEPTH": "1) X("}, ["queue", "MAXDEPTH"]),
        ("queues/new", "QALIAS", {"queue": "ORDERS"}, ["queue"]),
        ("queues/new", "QLOCAL", {"queue": "BAD", "QDEPTHLO": "99"}, ["QDEPTHLO"]),
        ("channels/definition", "SDR", {"name": "BAD"}, ["XMITQ"]),
        ("channels/definition", "RCVR", {"name": "BAD", "SSLPEER": "no DN"}, ["SSLPEER"]),
        ("channels/definition", "RCVR", {"name": "BAD", "SSLCIPH": "WEAK"}, ["SSLCIPH"]),
        ("topics/subscription", "SUB", {"name": "bad", "TOPICSTR": "a"}, ["DEST"]),
        ("topics/subscription", "SUB", {"name": "bad", "DEST": "Q"}, ["TOPICSTR"]),
        ("topics/subscription", "SUB", {"name": "bad", "TOPICOBJ": "NO"}, ["TOPICOBJ"]),
        (
            "topics/subscription",
            "SUB",
            {"name": "bad", "TOPICSTR": "a", "DEST": "Q", "SELECTOR": "a ="},
            ["SELECTOR"],
        ),
        ("security/channel-rule", "ADDRESSMAP", {"name": "BAD", "ADDRESS": "*"}, ["MCAUSER"]),
        ("security/authority", "QUEUE", {"profile": "a b", "entity": "x"}, ["profile"]),
        ("security/authority", "QUEUE", {"profile": "**", "entity": "Applications"}, ["entity"]),
    ],
)
def test_an_error_is_shown_at_its_field(console, page, kind, entered, fields):
    assert form(console, page, "define", type=kind).refused_at(**entered) == fields


def test_a_form_does_not_overwrite_a_newer_change(cluster, console):
    queue = cluster.queue("QM2")
    stale = form(console, "queues/settings", "alter", queue=queue.name)
    queue_name = f"QLOCAL({queue.name})"
    cluster.mqsc("QM2", f"ALTER {queue_name} MAXDEPTH(3)")
    refused = stale.submit(MAXDEPTH="4")
    assert refused.status_code == 412
    assert Form(console, refused, "alter").submit().status_code == 412
    assert attributes(cluster, queue_name)["MAXDEPTH"] == "3"


def test_a_queue_with_messages_is_changed_and_deleted_only_as_previewed(cluster, console):
    queue = cluster.queue("QM2")
    queue.put("a", "b")
    text, confirm = form(console, "queues/settings", "alter", queue=queue.name).preview(
        MSGDLVSQ="FIFO"
    )
    assert "holds 2 messages" in text
    assert attributes(cluster, f"QLOCAL({queue.name})")["MSGDLVSQ"] == "PRIORITY"
    confirm.save()
    assert attributes(cluster, f"QLOCAL({queue.name})")["MSGDLVSQ"] == "FIFO"

    delete = form(console, "queues/settings", "delete", queue=queue.name)
    assert delete.submit(typed="another").status_code == 400
    text, confirm = delete.preview(typed=queue.name)
    assert "erase 2 messages" in text
    queue.put("c")
    text, confirm = confirm.preview()
    assert "erase 3 messages" in text
    assert queue.bodies() == ["a", "b", "c"]
    confirm.save()
    assert console.get(queue.page("settings")).status_code == 404


def test_whatever_would_delete_a_managed_queue_has_a_preview(cluster, console):
    name = " audit's copy*"
    cluster.mqsc(
        "QM2",
        "DEFINE TOPIC(REFUNDS) TOPICSTR('refunds')",
        "DEFINE QALIAS(REFUNDS) TARGET(REFUNDS) TARGTYPE(TOPIC)",
        "DEFINE SUB(' audit''s copy*') TOPICOBJ(REFUNDS) DESTCLAS(MANAGED)",
    )
    Queue(cluster, "QM2", "REFUNDS").put("a", "b")
    for page, action, of, changes in [
        ("topics/topic", "delete", "REFUNDS", {"typed": "REFUNDS"}),
        ("topics/topic", "alter", "REFUNDS", {"TOPICSTR": ""}),
        ("topics/subscription", "alter", name, {"DESTCLAS": "PROVIDED", "DEST": "ORDERS"}),
        ("topics/subscription", "delete", name, {"typed": name}),
    ]:
        text, confirm = form(console, page, action, name=of).preview(**changes)
        is_deletion = (page, action) == ("topics/subscription", "delete")
        assert ("erase 2 messages" if is_deletion else "refused until they are consumed") in text
    assert "Discarded 2 messages" in console.get(confirm.save()).text
    assert "copy*" not in console.get("/console/topics/subscriptions?qmgr=QM2").text


def test_a_subscription_keeps_its_count_and_says_when_it_has_expired(cluster, console):
    cluster.mqsc(
        "QM2",
        "DEFINE TOPIC(BRIEF) TOPICSTR('brief')",
        "DEFINE QALIAS(BRIEF) TARGET(BRIEF) TARGTYPE(TOPIC)",
        "DEFINE SUB(BRIEF) TOPICOBJ(BRIEF) DESTCLAS(MANAGED)",
    )
    Queue(cluster, "QM2", "BRIEF").put("a", "b")
    listed = "/console/topics/subscriptions?qmgr=QM2&search=BRIEF"
    assert "Expired" not in console.get(listed).text
    text, confirm = form(console, "topics/subscription", "alter", name="BRIEF").preview(EXPIRY="1")
    assert "counts from the subscription" in text
    for page in [confirm.save(), listed]:
        assert "Expired: receives nothing" in console.get(page).text
    assert attributes(cluster, "SBSTATUS(BRIEF)")["NUMMSGS"] == "2"
    cluster.mqsc("QM2", "DELETE SUB(BRIEF)")


def test_a_rule_keeps_the_leading_spaces_of_a_value_that_was_not_touched(cluster, console):
    cluster.mqsc("QM2", "DEFINE DLQRULE(SPACED) CAUSE(' x *')")
    preview = console.get(form(console, "rules/rule", "alter", name="SPACED").save(SEQ="4"))
    assert "SEQ(" in preview.text
    assert "CAUSE(" not in preview.text
    cluster.mqsc("QM2", "DELETE DLQRULE(SPACED)")


def test_deleting_a_sender_shows_the_messages_that_wait_for_it(cluster, console):
    cluster.mqsc(
        "QM2",
        "DEFINE QLOCAL(FAR) USAGE(XMITQ)",
        "DEFINE CHANNEL(TO.FAR) CHLTYPE(SDR) CONNAME('127.0.0.1(1)') XMITQ(FAR)",
        "STOP CHANNEL(TO.FAR)",
        "DEFINE QREMOTE(FAR.ORDERS) RNAME(ORDERS) RQMNAME(FAR)",
    )
    Queue(cluster, "QM2", "FAR.ORDERS").put("a")
    delete = form(console, "channels/definition", "delete", name="TO.FAR")
    text, confirm = delete.preview(typed="TO.FAR")
    assert "FAR on QM2 holds 1 message" in text
    confirm.save()
    assert attributes(cluster, "QLOCAL(FAR)")["CURDEPTH"] == "1"
    cluster.mqsc("QM2", "DELETE QLOCAL(FAR) PURGE", "DELETE QREMOTE(FAR.ORDERS)")


@pytest.mark.parametrize(
    ("kind", "key", "rest"),
    [
        ("SSLPEERMAP", {"SSLPEER": "CN=shop,O=Example"}, {"MCAUSER": "shop"}),
        ("ADDRESSMAP", {"ADDRESS": "192.0.2.*"}, {"USERSRC": "NOACCESS"}),
        ("USERMAP", {"CLNTUSER": "o'brien"}, {"USERSRC": "CHANNEL"}),
        ("QMGRMAP", {"QMNAME": "QM9"}, {"MCAUSER": "partner", "WARN": "YES"}),
        ("BLOCKUSER", {}, {"USERLIST": "first,second"}),
        ("BLOCKADDR", {}, {"ADDRLIST": "192.0.2.1,192.0.2.2"}),
    ],
)
def test_a_chlauth_record_is_created_altered_and_deleted(cluster, console, kind, key, rest):
    page, name = "security/channel-rule", "*" if kind == "BLOCKADDR" else "FORM.*"
    record = f"CHLAUTH('{name}') TYPE({kind}) MATCH(EXACT)"
    form(console, page, "define", type=kind).save(name=name, **key, **rest)
    before = attributes(cluster, record)
    assert (key | rest).items() <= before.items()
    form(console, page, "alter", name=name, type=kind, **key).save(DESCR=MQSC_TEXT)
    assert attributes(cluster, record) == before | {"DESCR": MQSC_TEXT}
    form(console, page, "delete", name=name, type=kind, **key).save(typed=name)
    query = urlencode({"qmgr": "QM2", "name": name, "type": kind} | key)
    assert console.get(f"/console/{page}?{query}").status_code == 404


def test_a_list_entry_with_a_comma_stays_one_entry(cluster, console, rest):
    record = "SET CHLAUTH('COMMA.*') TYPE(BLOCKUSER)"
    cluster.mqsc("QM2", f"{record} USERLIST('cn=a,o=b','o''brien')")
    query = {"name": "COMMA.*", "type": "BLOCKUSER"}
    editor = form(console, "security/channel-rule", "alter", **query)
    editor.save(USERLIST=editor.values["USERLIST"] + ", 'cn=c,o=d'")
    command = {"type": "runCommandJSON", "command": "display", "qualifier": "chlauth"}
    path = "/ibmmq/rest/v2/admin/action/qmgr/QM2/mqsc"
    found = rest.post(path, json=command | {"name": "COMMA.*"}).json()["commandResponse"]
    assert sorted(found[0]["parameters"]["userlist"]) == ["cn=a,o=b", "cn=c,o=d", "o'brien"]
    cluster.mqsc("QM2", f"{record} ACTION(REMOVEALL)")


def test_an_authority_record_changes_only_the_ticks_that_changed(page: Page, cluster):
    record = "AUTHREC PROFILE('PAY.**') OBJTYPE(QUEUE) GROUP('Pay''s team')"
    page.goto("/console/security/authorities?qmgr=QM2")
    follow(page, "Create authority record")
    page.get_by_label("Profile").fill("PAY.**")
    page.get_by_label("Group or user name").fill("Pay's team")
    for authority in ["PUT", "GET"]:
        page.get_by_label(authority, exact=True).check()
    check_page(page, "authority-new")
    press(page, "Create authority record on QM2")
    check_page(page, "authorities")
    follow(row(page, "Pay's team"), "PAY.**")
    cluster.mqsc("QM2", f"SET {record} AUTHADD(INQ)")
    page.get_by_label("GET", exact=True).uncheck()
    press(page, "Save")
    assert attributes(cluster, f"{record} MATCH(EXACT)")["AUTHLIST"] == "INQ,PUT"
    follow(row(page, "Pay's team"), "PAY.**")
    check_page(page, "authority")
    press(page, "Delete authority record")
    expect(row(page, "Pay's team")).to_have_count(0)


def test_a_subscription_is_created_found_and_deleted_in_the_browser(page: Page, cluster):
    cluster.mqsc(
        "QM2",
        "DEFINE TOPIC(PRICES) TOPICSTR('prices/eu') DESCR('Price changes for the EU shops')",
        "DEFINE QALIAS(PRICES) TARGET(PRICES) TARGTYPE(TOPIC)",
    )
    page.goto("/console/topics/subscriptions?qmgr=QM2")
    follow(page, "Create subscription")
    page.get_by_label("Name (case").fill("Billing: EU prices")
    page.get_by_label("(TOPICSTR)").fill("prices/#")
    press(page, "Create subscription on QM2")
    expect(page.get_by_label("(DEST)")).to_be_focused()
    check_page(page, "subscription-error")
    page.get_by_label("(DESTCLAS)").select_option("MANAGED")
    press(page, "Create subscription on QM2")
    Queue(cluster, "QM2", "PRICES").put("1", "2", "3")

    page.get_by_role("searchbox").fill("prices")
    with page.expect_navigation():
        page.keyboard.press("Enter")
    for kind in ["queue", "topic", "subscription"]:
        expect(page.get_by_role("cell", name=kind, exact=True)).to_have_count(1)
    check_page(page, "search")
    follow(page, "Billing: EU prices")
    page.get_by_label("to confirm").fill("Billing: EU prices")
    press(page, "Delete subscription")
    check_page(page, "subscription-preview")
    press(page, "Delete subscription and erase 3 messages")
    shows(page, "subscription deleted")
    expect(row(page, "Billing")).to_have_count(0)


def test_the_search_finds_channels_and_security_records(console):
    for text, page in [
        ("app.amqp", "channels/definition"),
        ("admin.svrconn", "security/channel-rule"),
        ("applications", "security/authority"),
    ]:
        assert f"/console/{page}?qmgr=" in console.get(f"/console/search?search={text}").text


def test_the_object_pages_fit_both_widths(page: Page, cluster):
    cluster.mqsc(
        "QM1",
        "DEFINE TOPIC(STOCK) TOPICSTR('stock/levels') DESCR('Stock levels of all warehouses')",
        "DEFINE SUB('Reordering') TOPICOBJ(STOCK) DESTCLAS(MANAGED)",
    )
    for path in [
        "topics",
        "topics/topic?name=STOCK",
        "topics/subscriptions",
        "topics/subscription?name=Reordering",
        "channels/definitions",
        "channels/definition?name=QM1.TO.QM2",
        "security/channel-rules",
        "security/channel-rule?type=SSLPEERMAP",
        "queues/new?type=QREMOTE",
        "queues/settings?queue=ORDERS",
    ]:
        assert page.goto(f"/console/{path}").status == 200
        check_page(page, re.sub(r"\W", "-", path.partition("?")[0]))


def test_the_backout_filter_lists_the_queues_that_a_boqname_names(console):
    listed = console.get("/console/queues?type=backout&qmgr=QM1").text
    assert "queue=ORDERS.BACKOUT" in listed
    assert 'queue=ORDERS"' not in listed
