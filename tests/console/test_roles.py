"""No page offers a link or a button that the user's role does not allow."""

import re
from html import unescape
from urllib.parse import parse_qs, urlsplit

import pytest

from nodes import Cluster

NODES = 2
EVERYBODY = {"sign-out", "mqsc"}
DEAD_LETTERS = {"dead-letters/preview", "dead-letters/job", "dead-letters/operation", "queues/edit"}
# The pages that each role may post to, besides exporting.
POSTS = {
    "read-only": EVERYBODY,
    "dlq-operator": EVERYBODY | DEAD_LETTERS,
    "auditor": EVERYBODY | {"security/audit"},
}


@pytest.fixture(scope="module")
def queues(cluster: Cluster):
    """One with a message and a dead letter, and one that is full."""
    live, full = cluster.queue("QM1"), cluster.queue("QM1", "MAXDEPTH(1)")
    for queue in [live, full]:
        queue.dead_letter("no stock", "failed")
        queue.put("waiting")
    cluster.cli("QM1", "purge", full.dlq.name, "--all", "--yes")
    cluster.mqsc(
        "QM1",
        "DEFINE DLQRULE(ROLES) OPERATION('roles')",
        "DEFINE TOPIC(ROLES) TOPICSTR('roles')",
        "DEFINE SUB(ROLES) TOPICOBJ(ROLES) DESTCLAS(MANAGED)",
    )
    yield live, full
    cluster.mqsc("QM1", "DELETE DLQRULE(ROLES)", f"CLEAR QLOCAL({full.name})")


def posts(html: str):
    """The page, the hidden fields and the action of each button of a POST form."""
    for page, form in re.findall(r'method="post" action="/console/(.*?)"(.*?)</form>', html, re.S):
        hidden = dict(re.findall(r'type="hidden" name="(.*?)" value="(.*?)"', form))
        for button in re.findall(r"<button.*?>", form):
            yield page, hidden, "".join(re.findall(r'value="(.*?)"', button))


@pytest.mark.parametrize("role", POSTS)
def test_a_role_is_offered_only_what_it_may_do(cluster: Cluster, queues, role: str) -> None:
    live, full = queues
    console, names = cluster.console(role), [live.name, live.dlq.name, full.name]
    waiting = ["/console/", live.page("status"), live.dlq.page("status"), full.page("status")]
    seen, faults = set(), []
    while waiting:
        address = waiting.pop()
        url = urlsplit(address)
        query = {name: values[0] for name, values in parse_qs(url.query).items()}
        # One page of each kind, and of each kind of queue.
        queue = query.get("queue", "")
        key = (url.path, queue if queue in names else queue.startswith("SYSTEM."), "name" in query)
        if key in seen or not url.path.startswith("/console/"):
            continue
        seen.add(key)
        response = console.get(address)
        if response.status_code == 403:
            faults.append(("link", address))
            continue
        waiting += map(unescape, re.findall(r'<a [^>]*?href="(.*?)"', response.text))
        for page, hidden, action in posts(response.text):
            if action == "export":
                export = f"/console/queues/export?qmgr={hidden['qmgr']}&queue={hidden['queue']}"
                allowed = console.get(export).status_code != 403
            else:
                allowed = page in POSTS[role] and hidden.get("queue") not in (live.name, full.name)
            if not allowed:
                faults.append(("button", address, page, action))
    assert faults == []
    assert len(seen) > 20


def test_a_dlq_operator_can_purge_only_dead_letter_queues(cluster: Cluster, queues) -> None:
    console, (live, _) = cluster.console("dlq-operator"), queues
    assert ">Purge<" not in console.get(live.page("status")).text
    assert ">Purge<" in console.get(live.dlq.page("status")).text
    assert ">Purge<" in console.get("/console/queues/status?queue=ORDERS.BACKOUT").text
