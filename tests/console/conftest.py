"""One cluster for each test file, and one Chromium. Set FERRYMQ_BIN to the binary."""

import os
import shutil
from collections.abc import Iterator
from typing import NoReturn

import pytest
from playwright.sync_api import Browser, BrowserContext, Page, expect, sync_playwright

from nodes import PASSWORD, PATIENCE, QUICK, Cluster, Http
from ui import new_context

expect.set_options(timeout=PATIENCE * 1000)


def pytest_itemcollected(item: pytest.Function) -> None:
    if {"browser", "nginx"} & set(item.fixturenames):
        item.add_marker("tools")


def unavailable(name: str, reason: str) -> NoReturn:
    """Fails in CI. Elsewhere it skips, and `cargo xtask test` lists the skip."""
    if os.environ.get("CI") == "true":
        pytest.fail(reason)
    if path := os.environ.get("FERRYMQ_SKIPPED"):
        with open(path, "a") as skipped:
            skipped.write(f"{name}: {reason}\n")
    pytest.skip(reason)


@pytest.fixture(scope="module")
def cluster(request: pytest.FixtureRequest) -> Iterator[Cluster]:
    """Three nodes, unless the test file sets `NODES`. It may also set `INIT_OPTIONS`."""
    options = getattr(request.module, "INIT_OPTIONS", [])
    with Cluster(getattr(request.module, "NODES", 3), *options) as cluster:
        cluster.start()
        cluster.user("administrator")
        yield cluster


@pytest.fixture
def replicated() -> Iterator[Cluster]:
    """Three nodes with three replicas, for a test that waits for a failover."""
    with Cluster(3, "--replicas=3", election_timeout=QUICK) as cluster:
        cluster.start()
        cluster.user("administrator")
        yield cluster


@pytest.fixture
def single() -> Iterator[Cluster]:
    """One node for this test alone, not yet started."""
    with Cluster(1) as cluster:
        yield cluster


@pytest.fixture
def rest(cluster: Cluster) -> Iterator[Http]:
    with cluster.http("administrator") as session:
        yield session


@pytest.fixture(scope="session")
def nginx() -> str:
    return shutil.which("nginx") or unavailable("console behind a proxy", "nginx is not on PATH")


@pytest.fixture(scope="session")
def browser() -> Iterator[Browser]:
    # The headless shell takes the least CPU time.
    names = ["chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"]
    path = next(filter(None, map(shutil.which, names)), None)
    if not path:
        unavailable("console browser tests", "chromium is not on PATH")
    with sync_playwright() as playwright:
        yield playwright.chromium.launch(
            executable_path=path, args=["--disable-gpu", "--disable-quic"]
        )


@pytest.fixture(scope="module")
def context(browser: Browser, cluster: Cluster) -> Iterator[BrowserContext]:
    """Shared, because a new one takes longer than many a test."""
    with new_context(browser, base_url=cluster.origins["QM1"]) as context:
        yield context


@pytest.fixture
def page(context: BrowserContext, cluster: Cluster) -> Iterator[Page]:
    """An administrator on the first node. Script errors and external requests fail the test."""
    origin = cluster.origins["QM1"]
    context.clear_cookies()
    credentials = {"user": "administrator", "password": PASSWORD}
    context.request.post("/console/sign-in", form=credentials, max_redirects=0)
    with context.new_page() as page:
        errors, urls, log = [], [], []
        page.on("pageerror", lambda error: errors.append(error))
        page.on("request", lambda request: urls.append(request.url))
        page.on("console", lambda message: log.append(message.text))
        page.on("dialog", lambda dialog: dialog.accept())
        yield page
    assert errors == []
    assert [url for url in urls if not url.startswith(origin)] == []
    assert [line for line in log if "Content Security Policy" in line] == []
