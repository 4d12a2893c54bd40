"""Requests that must be refused, or must act only once."""

import json
import re
from concurrent.futures import ThreadPoolExecutor

import pytest

from nodes import PASSWORD, Cluster, Http, wait_until

NODES = 2


def tokens(console: Http) -> dict[str, str]:
    return dict(re.findall(r'name="(csrf|nonce)" value="(\w+)"', console.get("/console/mqsc").text))


def test_a_post_needs_the_token_host_and_origin_and_acts_once(cluster: Cluster) -> None:
    queue, console = cluster.queue("QM2"), cluster.console("administrator")
    form = {"qmgr": "QM2", "queue": queue.name, "body": "once"}
    valid = form | tokens(console)
    for data, headers in [
        (form, {}),
        (form | tokens(cluster.console("administrator")), {}),
        (valid, {"Host": "other.example"}),
        (valid, {"Origin": "https://other.example"}),
        (valid, {"Origin": cluster.origins["QM2"]}),
        (valid, {"Origin": "null"}),
        (valid, {"Sec-Fetch-Site": "cross-site"}),
    ]:
        assert console.post("/console/queues/put", data=data, headers=headers).status_code == 403
    assert queue.bodies() == []
    with ThreadPoolExecutor() as pool:
        posts = [pool.submit(console.post, "/console/queues/put", valid) for _ in range(8)]
    assert {post.result().status_code for post in posts} == {303}
    assert queue.bodies() == ["once"]


def test_https_hosts_admits_the_name_of_a_proxy(single: Cluster) -> None:
    cluster, config = single, single.nodes[0].config
    cluster.nodes[0].configure("listen", 'https_hosts = ["mq.test:443"]')
    with pytest.raises(AssertionError, match="without scheme, port or wildcard"):
        cluster.run("serve", "--check", "--config", str(config))
    config.write_text(config.read_text().replace("mq.test:443", "mq.test"))
    cluster.start()
    for host, status in [("MQ.test:443", 200), ("mq.test.example", 403)]:
        assert cluster.http().get("/console/sign-in", headers={"Host": host}).status_code == status


def test_an_empty_selection_does_not_mean_every_message(cluster: Cluster) -> None:
    console = cluster.console("administrator")
    form = tokens(console) | {"queue": "ORDERS", "selected": "yes", "action": "discard"}
    assert console.post("/console/dead-letters/preview", data=form).status_code == 400


def user_form(console: Http, name: str, **changes: str) -> dict[str, str]:
    """The fields that a browser would send from the user's page."""
    page = console.get("/console/security/user", params={"name": name}).text
    [form] = [form for form in page.split("<form") if 'value="update"' in form]
    hidden = dict(re.findall(r'type="hidden" name="(.*?)" value="(.*?)"', form))
    checked = re.findall(r'<input[^>]* name="([\w-]+)"[^>]* checked', form)
    return hidden | dict.fromkeys(checked, "on") | {"action": "update"} | changes


def test_regression_an_older_user_form_gives_no_access_back(cluster: Cluster) -> None:
    cluster.add_user("leaver", "administrator")
    console, page = cluster.console("administrator"), "/console/security/user"
    older = user_form(console, "leaver", groups="payroll")
    assert "administrator" in older
    newer = user_form(console, "leaver", disabled="on", administrator="")
    assert console.post(page, newer).status_code == 303
    for action in ["update", "remove"]:
        refused = console.post(page, older | {"action": action})
        assert (refused.status_code, "9014" in refused.text) == (412, True)
    assert console.post(page, user_form(console, "leaver", groups="former")).status_code == 303
    users = cluster.cli("QM1", "auth", "user", "list", "-o", "json")
    [user] = [user for user in json.loads(users) if user["name"] == "leaver"]
    assert (user["disabled"], user["roles"], user["groups"]) == (True, [], ["former"])


def test_the_last_administrator_is_asked_before_losing_access(cluster: Cluster) -> None:
    console, page = cluster.console("administrator"), "/console/security/user"
    assert 'type="checkbox" name="confirmed"' in console.get(f"{page}?name=administrator").text
    form = user_form(console, "administrator")
    for change in [{"administrator": ""}, {"disabled": "on"}, {"action": "remove"}]:
        refused = console.post(page, form | change)
        assert (refused.status_code, "the last enabled user" in refused.text) == (409, True)
    assert console.post(page, form | {"administrator": "", "confirmed": "on"}).status_code == 303
    assert cluster.http("administrator").get("/api/v1/queues").status_code == 403
    cluster.cli("QM1", "auth", "role", "grant", "administrator", "administrator")


def test_regression_an_explanation_without_a_channel_agrees_with_the_node(cluster: Cluster) -> None:
    def explain(**fields: str) -> str:
        query = {"queue": "ORDERS", "authority": "PUT"} | fields
        return cluster.console("auditor").get("/console/security/explain", params=query).text

    unknown = explain(user="app")
    assert "Access is refused" not in unknown
    assert "Not checked: the groups that a certificate" in unknown
    assert "User app has the authority" in explain(user="app", groups="other, Applications")
    subject = "CN=app,OU=Applications,O=FerryMQ"
    assert "User app has the authority" in explain(user="app", subject=subject)
    assert "Access is allowed, as user app" in explain(channel="APP.SVRCONN", subject=subject)
    cluster.add_user("locked", "administrator")
    cluster.cli("QM1", "auth", "user", "disable", "locked")
    refused = explain(user="locked", groups="Applications")
    assert "Access is refused" in refused
    assert "the user is disabled" in refused


def test_a_session_is_protected_and_ends_at_sign_out(cluster: Cluster) -> None:
    console = cluster.http()
    form = {
        "user": cluster.user("auditor"),
        "password": PASSWORD,
        "next": "//other.example/console/",
    }
    headers = console.post("/console/sign-in", data=form).headers
    assert headers["location"] == "/console/"
    assert "frame-ancestors 'none'" in headers["content-security-policy"]
    cookie, *attributes = headers["set-cookie"].split("; ")
    assert {"HttpOnly", "Secure", "SameSite=Strict"} <= set(attributes)
    assert cluster.http().get("/console/", headers={"Cookie": cookie}).status_code == 200
    console.post("/console/sign-out", data=tokens(console))
    assert cluster.http().get("/console/", headers={"Cookie": cookie}).status_code == 303


@pytest.mark.parametrize(
    ("user", "allowed"),
    [
        (
            "administrator",
            {"status", "dead letters", "messages", "retry", "purge", "alter", "audit"},
        ),
        ("read-only", {"status", "dead letters", "messages"}),
        ("dlq-operator", {"status", "dead letters", "retry"}),
        ("auditor", {"status", "audit"}),
        ("no-role", set()),
    ],
)
def test_each_role_has_the_same_rights_in_console_and_rest(
    cluster: Cluster, user: str, allowed: set[str]
) -> None:
    queue = cluster.queue("QM2")
    queue.dead_letter("failed", "secret")
    console, rest = cluster.console(user), cluster.http(user)
    rest.params = {"qmgr": "QM2"}
    form = tokens(console) | {"qmgr": "QM2", "queue": queue.name}
    live, dead = f"/api/v1/queues/{queue.name}", f"/api/v1/queues/{queue.dlq.name}"
    pages = ["", "queues", "channels", "cluster", "dead-letters", "dead-letters/jobs", "rules"]
    preview = "/console/dead-letters/preview"
    responses = {
        "status": [
            *(console.get(f"/console/{page}") for page in pages),
            rest.get("/api/v1/queues"),
            rest.get("/api/v1/events/stream", stream=True),
        ],
        "dead letters": [console.get(queue.dlq.page()), rest.get(f"{dead}/export")],
        "messages": [console.get(queue.page()), rest.get(f"{live}/messages")],
        "retry": [
            console.post(preview, form | {"queue": queue.dlq.name, "action": "retry"}),
            rest.post(f"{dead}:retry", json={}),
        ],
        "purge": [rest.post(f"{live}:purge", json={})],
        "alter": [
            console.post("/console/queues/status", form | {"action": "inhibit-put"}),
            rest.patch(live, json={"attributes": {"maxdepth": 9}}),
        ],
        "audit": [console.get("/console/security/audit")],
    }
    for action, group in responses.items():
        for response in group:
            with response:
                expected = response.ok if action in allowed else response.status_code == 403
                assert expected, (action, response.url, response.status_code)
    wait_until(queue.dlq.bodies, [] if "retry" in allowed else ["secret"])
