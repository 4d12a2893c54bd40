"""Steps that the browser tests share."""

import os
from pathlib import Path

from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Browser, BrowserContext, Locator, Page, expect

from nodes import PASSWORD, PATIENCE

DESKTOP = {"width": 1280, "height": 720}
PHONE = {"width": 390, "height": 844}

# Visible elements that reach past the window, or past a box that scrolls or clips them.
# A code block may scroll, because a hex dump cannot wrap.
_OFF_SCREEN = """() => [...document.querySelectorAll("body *:not(pre *, .hidden *, .skip)")]
  .filter((element) => {
    const box = element.getBoundingClientRect();
    if (box.width <= 1 || !element.checkVisibility()) return false;
    const frame = (element.parentElement.closest(".scroll, .card") ?? document.documentElement)
      .getBoundingClientRect();
    return box.left < frame.left - 1 || box.right > frame.right + 1;
  })
  .slice(0, 3)
  .map((element) => element.outerHTML.slice(0, 200))"""


# Rules of lesser impact cannot fail a test, so they do not run. Only failures leave the browser,
# because passing a whole report to Python takes longer than making it.
_AXE = """async (only) => {
  const lesser = axe._audit.rules.filter((rule) => ["minor", "moderate"].includes(rule.impact));
  const rules = Object.fromEntries(lesser.map((rule) => [rule.id, { enabled: false }]));
  const chosen = only ? { runOnly: only } : { rules };
  const report = await axe.run({ resultTypes: ["violations"], ...chosen });
  if (!report.passes.length) throw new Error("axe-core checked nothing");
  return report.violations
    .filter((violation) => ["serious", "critical"].includes(violation.impact))
    .map(({ id, nodes }) => [id, nodes[0].html, nodes[0].failureSummary]);
}"""


def new_context(browser: Browser, **options: object) -> BrowserContext:
    # Chromium does not know the test CA. The REST tests verify the certificate.
    context = browser.new_context(ignore_https_errors=True, **options)
    context.set_default_timeout(PATIENCE * 1000)
    return context


def sign_in(page: Page, user: str, password: str = PASSWORD) -> None:
    page.get_by_label("User name").fill(user)
    page.get_by_label("Password").fill(password)
    press(page, "Sign in")


def button(scope: Page | Locator, name: str) -> Locator:
    return scope.get_by_role("button", name=name, exact=True)


def press(scope: Page | Locator, name: str) -> None:
    """Presses a button that leads to another page, and waits for that page."""
    _navigate(button(scope, name))


def follow(scope: Page | Locator, name: str) -> None:
    _navigate(scope.get_by_role("link", name=name).first)


def _navigate(control: Locator) -> None:
    with control.page.expect_navigation():
        control.click()


def row(page: Page, text: str) -> Locator:
    return page.get_by_role("row").filter(has_text=text)


def shows(page: Page, text: str) -> None:
    expect(page.get_by_role("main")).to_contain_text(text)


def reaches(page: Page, state: str) -> None:
    """Waits for the live update that shows this state of a job."""
    expect(page.locator(".card .badge")).to_have_text(state)


def check_page(page: Page, screenshot: str = "") -> None:
    """At desktop and phone width, nothing is off screen and axe-core finds nothing serious.

    If FERRYMQ_SCREENSHOTS names a directory, a picture of each width is saved there.
    """
    before = page.viewport_size
    directory = os.environ.get("FERRYMQ_SCREENSHOTS")
    # One theme for each width covers both themes with two runs of axe-core.
    for name, size, scheme in [("phone", PHONE, "dark"), ("desktop", DESKTOP, "light")]:
        page.set_viewport_size(size)
        page.emulate_media(color_scheme=scheme)
        if directory and screenshot:
            page.screenshot(path=Path(directory, f"{screenshot}-{name}.png"), full_page=True)
        check_on_screen(page)
        _run_axe(page, scheme)
    page.set_viewport_size(before)


def check_on_screen(page: Page) -> None:
    """At the current width, nothing needs sideways scrolling and nothing is cut off."""
    size = page.viewport_size
    assert page.evaluate(_OFF_SCREEN) == [], (page.url, size)
    assert page.evaluate("document.documentElement.scrollWidth") <= size["width"], (page.url, size)


def check_accessibility(page: Page) -> None:
    """axe-core finds nothing serious at the current width, in either theme."""
    for scheme, only in [("dark", ["color-contrast"]), ("light", None)]:
        page.emulate_media(color_scheme=scheme)
        _run_axe(page, scheme, only)


def _run_axe(page: Page, scheme: str, only: list[str] | None = None) -> None:
    if not page.evaluate("'axe' in window"):
        page.evaluate(AXE_SCRIPT)
    serious = page.evaluate(_AXE, only)
    assert not serious, (page.url, page.viewport_size, scheme, serious)
