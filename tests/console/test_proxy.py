"""The console and REST behind nginx, with the configuration from the manual."""

import html
import re
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import pytest
from playwright.sync_api import Browser, expect

import ui
from nodes import PASSWORD, Cluster, Http, listens, wait_until

MANUAL = (Path(__file__).parents[2] / "docs/reference/console.md").read_text()
LOOKS_LIKE_A_LINK = 'see <a href="/console/queues"> action="/x"'


@dataclass
class Proxy:
    cluster: Cluster
    origin: str

    def http(self) -> Http:
        return Http(self.origin, self.cluster.ca)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    with Cluster(1) as cluster:
        yield cluster


@pytest.fixture(scope="module")
def proxy(nginx: str, cluster: Cluster) -> Iterator[Proxy]:
    directory, config, port = cluster.directory, cluster.nodes[0].config, cluster.spare_port
    original = config.read_text()
    for wrong in ["mq", "/a b", "/a//b", "/..", "/console"]:
        config.write_text(original.replace("[listen]", f'[listen]\nhttps_prefix = "{wrong}"'))
        with pytest.raises(AssertionError, match="https_prefix"):
            cluster.run("serve", "--check", "--config", str(config))
    [listen] = re.findall(r"```toml\n(\[listen\][^`]*https_prefix[^`]*)```", MANUAL)
    config.write_text(original.replace("[listen]", listen))
    cluster.start()
    cluster.user("administrator")
    [server] = re.findall(r"```nginx\n(.*?)```", MANUAL, re.DOTALL)
    for example, actual in {
        "listen 8443": f"listen 127.0.0.1:{port}",
        "mq1.example.com:9443": f"127.0.0.1:{urlsplit(cluster.origins['QM1']).port}",
        "mq1.example.com": "localhost",
        "/etc/nginx/mq.": f"{directory}/node1/node.",
        "/etc/nginx/ferrymq-ca.crt": cluster.ca,
    }.items():
        assert example in server
        server = server.replace(example, actual)
    kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
    paths = "".join(f"{kind}_temp_path {directory}/{kind};" for kind in kinds)
    (directory / "nginx.conf").write_text(
        f"daemon off; master_process off; pid {directory}/nginx.pid; error_log stderr;"
        f"events {{}} http {{ access_log off; {paths}\n{server} }}"
    )
    with subprocess.Popen([nginx, "-e", "stderr", "-c", directory / "nginx.conf"]) as process:
        try:
            wait_until(lambda: listens(port) or process.poll(), True)
            assert process.poll() is None
            yield Proxy(cluster, f"https://localhost:{port}")
        finally:
            process.kill()


def test_every_address_of_every_page_has_the_prefix(proxy: Proxy) -> None:
    queue, http = proxy.cluster.queue("QM1"), proxy.http()
    queue.dead_letter(LOOKS_LIKE_A_LINK, LOOKS_LIKE_A_LINK)
    assert http.get("/mq/").headers["location"] == "/mq/console/"
    assert http.get("/mq/console/").headers["location"].startswith("/mq/console/sign-in")
    signed_in = http.post("/mq/console/sign-in", {"user": "administrator", "password": PASSWORD})
    assert "; Path=/mq/;" in signed_in.headers["set-cookie"]

    waiting, seen, quoting = ["/mq/console/", f"/mq{queue.dlq.page()}"], set(), set()
    while waiting:
        address = urlsplit(url := waiting.pop())
        # One page of each kind.
        kind = (address.path, *sorted(name for name, _ in parse_qsl(address.query)))
        if kind in seen:
            continue
        seen.add(kind)
        response = http.get(url)
        assert response.status_code < 400, (url, response.status_code)
        found = [response.headers["location"]] if response.is_redirect else []
        if response.headers.get("content-type", "").startswith("text/html"):
            attributes = re.findall(r' ([\w-]+)="(/[^"]*)"', response.text)
            data = ("value", "placeholder")
            outside = [it for it in attributes if it[0] not in data and it[1][:4] != "/mq/"]
            assert outside == [], url
            found += [html.unescape(value) for name, value in attributes if name in ("href", "src")]
            assert 'href="/mq/console/queues"> action' not in html.unescape(response.text), url
            if LOOKS_LIKE_A_LINK in html.unescape(response.text):
                quoting.add(address.path)
        assert all(link.startswith("/mq/") for link in found), url
        waiting += found
    paths = {kind[0] for kind in seen}
    assert {"/mq/api/docs", "/mq/console/assets/console.js", "/mq/console/mqsc"} <= paths
    assert "/mq/console/queues/message" in quoting


def test_a_browser_submits_forms_and_gets_live_updates(proxy: Proxy, browser: Browser) -> None:
    queue = proxy.cluster.queue("QM1")
    with ui.new_context(browser, base_url=proxy.origin) as context:
        page, urls = context.new_page(), []
        page.on("request", lambda request: urls.append(request.url))
        page.goto(f"/mq{queue.page('put')}")
        ui.sign_in(page, "administrator")
        page.get_by_label("Body").fill("through the proxy")
        ui.press(page, "Put message")
        assert queue.bodies() == ["through the proxy"]
        page.goto("/mq/console/")
        page.evaluate("() => { new EventSource(EVENTS_URL).onmessage = () => window.hit = true; }")
        wait_until(lambda: page.evaluate("() => window.hit"), True)

        # Without events, a successful refresh clears the banner.
        page.route("**/console/events", lambda route: route.abort())
        page.reload()
        page.evaluate("""() => {
            document.getElementById("stale").hidden = false;
            htmx.trigger("#content", "refresh");
        }""")
        expect(page.locator("#stale")).to_be_hidden()
    assert [url for url in urls if not url.startswith(f"{proxy.origin}/mq/")] == []


def test_rest_works_under_the_prefix_and_without_it(proxy: Proxy) -> None:
    http, direct = proxy.http(), Http(proxy.cluster.origins["QM1"][:-3], proxy.cluster.ca)
    for client, prefix in [(http, "/mq"), (direct, "")]:
        login = {"username": "administrator", "password": PASSWORD}
        assert client.post(f"{prefix}/ibmmq/rest/v1/login", json=login).status_code == 204
        assert client.get(f"{prefix}/api/v1/cluster").status_code == 200
    http.headers["ibm-mq-rest-csrf-token"] = "x"
    created = http.post("/mq/ibmmq/rest/v1/admin/qmgr/QM1/queue", json={"name": "A/B"})
    assert http.get(created.headers["location"]).json()["queue"][0]["name"] == "A/B"
    url = "/mq/ibmmq/rest/v2/messaging/qmgr/QM1/queue/A%2FB/message"
    body = LOOKS_LIKE_A_LINK * 50_000
    assert http.post(url, body, headers={"Content-Type": "text/html"}).status_code == 201
    assert http.get(url).text == body
    job = http.post("/mq/api/v1/queues/A%2FB:purge", json={}).headers["location"]
    assert http.get(job).json()["action"] == "discard"
    assert http.get("/mq/api/openapi.json").json()["servers"] == [{"url": "/mq/api/v1"}]
    with http.get("/mq/api/v1/events/stream", stream=True) as stream:
        assert b"event: reset" in next(stream.iter_content(None))


def test_a_host_header_without_its_port_is_explained(proxy: Proxy) -> None:
    headers = {"Host": "localhost", "Origin": proxy.origin}
    refusal = proxy.http().post("/mq/console/sign-in", headers=headers)
    assert refusal.status_code == 403
    for part in [f"Origin is {proxy.origin}", "Host is localhost.", "Host $http_host"]:
        assert part in refusal.text
