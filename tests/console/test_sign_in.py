"""Client certificates, and links from other sites."""

import subprocess
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

import ui
from nodes import PASSWORD, Cluster, Http, wait_until

NODES = 2
CSRF = {"ibm-mq-rest-csrf-token": ""}
WITH_CERTIFICATE = {"action": "certificate"}


def holder(cluster: Cluster, subject: str, ca: Path | None = None) -> Http:
    directory = ca or Path(cluster.ca).parent
    out = directory / subject.split(",")[0].removeprefix("CN=")
    cluster.run("cert", "client", subject, "--dir", str(directory), "--out", str(out))
    http = cluster.http()
    http.cert = (f"{out}.crt", f"{out}.key")
    return http


def test_a_certificate_signs_in_to_rest_but_not_for_another_site(cluster: Cluster) -> None:
    http, queue = holder(cluster, "CN=ops,OU=Administrators,O=FerryMQ"), cluster.queue("QM2")
    [user] = http.get("/ibmmq/rest/v2/login").json()["user"]
    assert (user["name"], user["role"][0]) == ("ops", "MQWebAdmin")
    url, message = f"/api/v1/queues/{queue.name}/messages?qmgr=QM2", {"body": "once"}
    assert http.post(url, json=message).status_code == 403
    assert http.post(url, json=message, headers=CSRF).status_code == 201
    assert http.get(url, headers={"Sec-Fetch-Site": "cross-site"}).status_code == 401
    for user, password, status in [("auditor", PASSWORD, 403), ("auditor", "wrong", 401)]:
        assert http.get(url, auth=(cluster.user(user), password.encode())).status_code == status
    assert queue.bodies() == ["once"]


def test_a_stored_response_is_only_for_the_same_caller_with_the_same_roles(cluster: Cluster):
    queue = cluster.queue("QM1")
    queue.put("secret 1", "secret 2")
    url, key = f"/api/v1/queues/{queue.name}/messages:get", CSRF | {"Idempotency-Key": "shared"}
    with holder(cluster, "CN=twin,OU=Administrators,O=FerryMQ") as real:
        assert [real.post(url, headers=key).json()["body"] for _ in "12"] == ["secret 1"] * 2
    for file in Path(cluster.ca).parent.glob("twin.*"):
        file.unlink()
    twin = holder(cluster, "CN=twin,OU=Applications,O=FerryMQ")
    assert twin.post(url, headers=key).status_code == 403

    cluster.add_user("leaver", "administrator")
    leaver = cluster.http("leaver")
    assert leaver.post(url, headers=key).json()["body"] == "secret 2"
    cluster.cli("QM1", "auth", "role", "revoke", "leaver", "administrator")
    wait_until(lambda: leaver.post(url, headers=key).status_code, 422)


@pytest.mark.parametrize("qmgr", ["QM1", "QM2"])
def test_a_certificate_without_a_role_needs_a_record(cluster: Cluster, qmgr: str) -> None:
    http, queue = holder(cluster, f"CN=shop{qmgr},OU=Applications,O=FerryMQ"), cluster.queue(qmgr)
    url = f"/api/v1/queues/{queue.name}/messages?qmgr={qmgr}"
    assert http.post(url, json={"body": "refused"}, headers=CSRF).status_code == 403
    cluster.mqsc(
        qmgr, f"SET CHLAUTH(SYSTEM.REST) TYPE(USERMAP) CLNTUSER('shop{qmgr}') USERSRC(CHANNEL)"
    )
    wait_until(lambda: http.post(url, json={"body": "allowed"}, headers=CSRF).status_code, 201)
    assert queue.bodies() == ["allowed"]
    assert http.get("/api/v1/queues").status_code == 403
    assert http.post("/console/sign-in", WITH_CERTIFICATE).status_code == 401


def test_a_certificate_counts_within_its_scope_and_until_it_is_revoked(single: Cluster) -> None:
    cluster, certs, partner = single, single.directory / "certs", single.directory / "partner"
    (certs / "index").touch()
    (certs / "ca.cnf").write_text(
        "[ca]\ndefault_ca=own\n[own]\ndatabase=index\ncertificate=ca.crt\nprivate_key=ca.key\n"
        "default_md=default\ndefault_crl_days=2\ncrlnumber=number\n"
    )
    (certs / "number").write_text("01\n")

    def ca(*arguments: str) -> None:
        subprocess.run(["openssl", "ca", "-config", "ca.cnf", *arguments], cwd=certs, check=True)

    ca("-gencrl", "-out", "ca.crl")
    partner.mkdir()
    cluster.run("cert", "ca", "CN=Partner", "--dir", str(partner))
    config = cluster.nodes[0].config
    revocation = f'[tls]\ncrl = ["{certs}/ca.crl"]\ncrl_missing = "accept"\n'
    config.write_text(
        config.read_text().replace("[tls]\n", revocation)
        + f'[[trust]]\nca = "{partner}/ca.crt"\nchannels = ["PARTNER.*"]\n'
    )
    cluster.start()
    subject = "CN=ops,OU=Administrators,O=FerryMQ"
    outsider = holder(cluster, subject, partner)
    assert outsider.get("/api/v1/queues").status_code == 401
    assert outsider.post("/console/sign-in", WITH_CERTIFICATE).status_code == 401

    http = holder(cluster, subject)
    assert http.get("/console/").status_code == 303
    foreign = {"Origin": "https://other.example"}
    assert http.post("/console/sign-in", WITH_CERTIFICATE, headers=foreign).status_code == 403
    assert http.post("/console/sign-in", WITH_CERTIFICATE).status_code == 303
    cookie_only = cluster.http()
    cookie_only.cookies = http.cookies
    assert cookie_only.get("/console/queues").status_code == 200
    ca("-revoke", "ops.crt")
    ca("-gencrl", "-out", "ca.crl")
    wait_until(lambda: cookie_only.get("/console/queues").status_code, 303)


def test_a_browser_signs_in_with_its_certificate(browser: Browser, cluster: Cluster) -> None:
    origin, certs = cluster.origins["QM1"], Path(cluster.ca).parent
    own = {"origin": origin, "certPath": certs / "admin.crt", "keyPath": certs / "admin.key"}
    with ui.new_context(browser, client_certificates=[own]) as context:
        page = context.new_page()
        page.goto(f"{origin}/console/queues")
        ui.check_page(page, screenshot="sign-in")
        ui.press(page, "Sign in with certificate")
        expect(page.get_by_role("heading", level=1)).to_have_text("Queues")
        ui.press(page, "Sign out")
        page.goto(f"{origin}/console/queues")
        expect(page.get_by_label("Password")).to_be_visible()


def test_a_link_from_another_site_opens_the_page(browser: Browser, cluster: Cluster) -> None:
    origin, queue = cluster.origins["QM1"], cluster.queue("QM1")
    links = " ".join(f'<a href="{origin}{queue.page(it)}">{it}</a>' for it in ["status", "export"])
    with ui.new_context(browser) as context:
        # The browser answers for this site itself.
        context.route(
            "https://alerts.test/", lambda it: it.fulfill(body=links, content_type="text/html")
        )
        page = context.new_page()

        def open_link(name: str) -> None:
            page.goto("https://alerts.test/")
            page.get_by_role("link", name=name).click()

        open_link("status")
        expect(page.get_by_label("Password")).to_be_visible()
        ui.sign_in(page, "administrator")
        assert [cookie["sameSite"] for cookie in context.cookies()] == ["Strict"]
        for name, target in [("status", queue.page("status")), ("export", "/console/")]:
            open_link(name)
            expect(page).to_have_url(origin + target)


def test_commands_are_shown_as_code(page: Page) -> None:
    page.goto("/console/queues/messages?queue=NO.SUCH.QUEUE")
    expect(page.locator(".notice code").last).to_have_text("ferrymq rc 2085")
    expect(page.get_by_role("main")).not_to_contain_text("`")
    page.goto("/api/docs")
    expect(page.locator("code", has_text="next_cursor").first).to_be_visible()
    expect(page.get_by_role("main")).not_to_contain_text("`")
