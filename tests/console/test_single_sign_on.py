"""Sign-in by OpenID Connect, and fetched keys, against oidc-provider with the manual's settings."""

import os
import re
import subprocess
import time
import tomllib
from collections.abc import Iterator
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import pytest
from playwright.sync_api import Browser, Page, expect

import ui
from conftest import unavailable
from nodes import Cluster, Http, listens, wait_until

HERE = Path(__file__).parent
MANUAL = (HERE.parents[1] / "docs/secure/single-sign-on.md").read_text()
SECRET = "a secret: with + and %41"
# The provider's ID tokens last for 5 seconds, and the node tolerates 5 more.
ID_TOKEN_SECONDS = 10


class Provider:
    """Each start is a key rotation. Its address is another site than the console's."""

    def __init__(self, cluster: Cluster, console: str) -> None:
        self.cluster, self.console, self.process = cluster, console, None
        self.origin = f"https://127.0.0.1:{cluster.spare_port}"

    def start(self) -> None:
        modules = Path(os.environ.get("FERRYMQ_AMQP_CLIENTS", ""), "oidc-provider/node_modules")
        if not modules.is_dir():
            unavailable("single sign-on", "`cargo xtask test --all` installs oidc-provider")
        node, port = self.cluster.nodes[0].config.parent, self.cluster.spare_port
        command = ["node", HERE / "provider/serve.js", str(port), node / "node.crt"]
        command += [node / "node.key", SECRET, f"{self.console}/console/oidc-callback"]
        self.process = subprocess.Popen(command, env=os.environ | {"NODE_PATH": str(modules)})
        wait_until(lambda: listens(port) or self.process.poll(), True)

    def stop(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()

    def rotate(self) -> None:
        self.stop()
        self.start()

    def bearer(self) -> dict[str, str]:
        form = {"grant_type": "client_credentials", "resource": "urn:ferrymq"}
        with Http(self.origin, self.cluster.ca) as http:
            token = http.post("/token", form, auth=("batch", "batch")).json()["access_token"]
        return {"authorization": f"Bearer {token}"}

    def rest_status(self, headers: dict[str, str]) -> int:
        with Http(self.console, self.cluster.ca) as http:
            return http.get("/api/v1/queues", headers=headers).status_code


@pytest.fixture
def provider(browser: Browser, single: Cluster) -> Iterator[Provider]:
    """The provider runs, and the node is configured for it but not yet started."""
    config = single.nodes[0].config
    port = tomllib.loads(config.read_text())["listen"]["https"].rpartition(":")[2]
    provider = Provider(single, f"https://localhost:{port}")
    [settings] = re.findall(r"```toml\n(.*?)```", MANUAL, re.DOTALL)
    for example, actual in {
        '"https://login.example.com/realms/staff"': f'"{provider.origin}"\nca = "{single.ca}"',
        "https://mq.example.com:9443": provider.console,
    }.items():
        assert example in settings
        settings = settings.replace(example, actual)
    config.write_text(f'{config.read_text()}\n{settings}scopes = ["roles"]\n')
    config.with_name("oidc.secret").write_text(f"{SECRET}\r\n", "utf-8-sig")
    try:
        provider.start()
        yield provider
    finally:
        provider.stop()


@pytest.fixture
def page(browser: Browser, provider: Provider) -> Iterator[Page]:
    with ui.new_context(browser, base_url=provider.console) as context:
        # The provider's pages ask for a font from the internet.
        outside = re.compile(r"^https?://(?!localhost:|127\.0\.0\.1:)")
        context.route(outside, lambda route: route.abort())
        yield context.new_page()


def begin(page: Page, target: str = "/console/") -> None:
    page.context.clear_cookies()
    page.goto(target)
    ui.follow(page, "Use single sign-on")


def sign_in(page: Page, user: str, target: str = "/console/") -> None:
    begin(page, target)
    page.get_by_placeholder("Enter any login").fill(user)
    page.get_by_placeholder("and password").fill("any")
    ui.press(page, "Sign-in")
    ui.press(page, "Continue")


def expect_signed_in(page: Page, user: str) -> None:
    expect(ui.button(page, "Sign out")).to_be_attached()
    expect(page.locator("body")).to_contain_text(user)


def expect_refused(page: Page, text: str) -> None:
    expect(page.get_by_role("main")).to_contain_text(text)
    assert not [it for it in page.context.cookies() if it["name"].startswith("ferrymq_console")]


def test_an_operator_gets_the_role_in_the_token_until_disabled(provider: Provider, page: Page):
    cluster = provider.cluster
    cluster.start()
    sign_in(page, "auditor.ann", "/console/security/audit?user=auditor.ann")
    expect_signed_in(page, "auditor.ann")
    signed_in = time.monotonic()
    assert page.url == f"{provider.console}/console/security/audit?user=auditor.ann"
    expect(ui.row(page, "sign-in").first).to_contain_text("auditor.ann")
    assert page.request.get("/console/queues/messages?queue=ORDERS").status == 403

    time.sleep(max(0, signed_in + ID_TOKEN_SECONDS + 1 - time.monotonic()))
    page.reload()
    expect_signed_in(page, "auditor.ann")

    cluster.cli("QM1", "auth", "user", "add", "auditor.ann", "--no-password")
    cluster.cli("QM1", "auth", "user", "disable", "auditor.ann")
    page.reload()
    expect(ui.button(page, "Sign in")).to_be_visible()
    sign_in(page, "auditor.ann")
    expect_refused(page, "the user is disabled")

    sign_in(page, "visitor.bob")
    expect_refused(page, "no FerryMQ role in the claim roles")
    cluster.mqsc(
        "QM1",
        "SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('visitor.bob') AUTHADD(CONNECT)",
        "SET AUTHREC PROFILE(ORDERS) OBJTYPE(QUEUE) PRINCIPAL('visitor.bob') AUTHADD(DSP)",
    )
    sign_in(page, "visitor.bob")
    expect_signed_in(page, "visitor.bob")
    expect(ui.row(page, "ORDERS")).to_be_visible()
    begin(page)
    ui.follow(page, "[ Cancel ]")
    expect_refused(page, "access_denied")


def test_a_code_signs_in_only_the_browser_that_asked_for_it(provider: Provider, page: Page):
    provider.cluster.start()
    # The provider sends the browser back with a code, which an attacker keeps for a victim.
    urls = []
    page.on("request", lambda request: urls.append(request.url))
    sign_in(page, "administrator.eve", "/console/settings/export")
    expect_signed_in(page, "administrator.eve")
    assert page.url == f"{provider.console}/console/", "a link starts no download"
    [start] = [url for url in urls if url.startswith(f"{provider.origin}/auth?")]
    location = page.request.get(start, max_redirects=0).headers["location"]
    answer = dict(parse_qsl(urlsplit(location).query))

    with Http(provider.console, provider.cluster.ca) as victim:
        forged = victim.get("/console/oidc-callback", params=answer | {"error": "call 555"})
        assert (forged.status_code, "call 555" in forged.text) == (401, False)
        own = dict(parse_qsl(urlsplit(victim.get("/console/oidc").headers["location"]).query))
        assert victim.get("/console/oidc-callback", params=answer).status_code == 401
        injected = victim.get("/console/oidc-callback", params=answer | {"state": own["state"]})
        assert (injected.status_code, "invalid_grant" in injected.text) == (401, True)
        assert victim.get("/console/").status_code == 303


def test_keys_rotate_and_the_provider_may_be_down(provider: Provider, page: Page):
    cluster = provider.cluster
    cluster.start()
    node, first = cluster.nodes[0], provider.bearer()
    assert provider.rest_status(first) == 200

    provider.rotate()
    sign_in(page, "read-only.carl")
    expect_signed_in(page, "read-only.carl")
    second = provider.bearer()
    assert provider.rest_status(second) == 200

    node.restart()
    assert provider.rest_status(second) == 200
    provider.rotate()
    third = provider.bearer()
    assert [provider.rest_status(it) for it in (third, second, first)] == [200, 401, 401]

    # Saved keys and passwords work through an outage and a restart.
    provider.stop()
    node.restart()
    assert provider.rest_status(third) == 200
    begin(page)
    expect_refused(page, "the identity provider cannot be used")
    ui.sign_in(page, cluster.user("administrator"))
    expect_signed_in(page, "administrator")

    provider.start()
    sign_in(page, "read-only.carl")
    expect_signed_in(page, "read-only.carl")


def test_the_console_accepts_the_token_of_a_proxy(provider: Provider, page: Page):
    provider.cluster.start()
    page.set_extra_http_headers({"authorization": "Bearer forged"})
    page.goto("/console/queues")
    expect_refused(page, "token is not valid")
    page.set_extra_http_headers(provider.bearer())
    page.goto("/console/queues")
    expect_signed_in(page, "batch")
    assert page.url == f"{provider.console}/console/queues"


def test_wrong_settings_are_refused_with_their_cause(provider: Provider):
    cluster = provider.cluster
    config = cluster.nodes[0].config
    original = config.read_text()
    for right, wrong, cause in [
        (provider.origin, "http://127.0.0.1", "https:// address"),
        ("/console/oidc-callback", "/callback", "redirect_url must be like"),
        ("oidc.secret", "missing", "client_secret_file"),
        ("oidc.secret", "node.crt", "the secret alone"),
    ]:
        config.write_text(original.replace(right, wrong))
        with pytest.raises(AssertionError, match=cause):
            cluster.run("serve", "--check", "--config", str(config))
    config.write_text(original.replace(provider.origin, f"{provider.origin}/"))
    cluster.start()
    with Http(provider.console, cluster.ca) as http:
        assert "set auth.jwt.issuer to exactly that" in http.get("/console/oidc").text
