"""Steps that the browser tests share."""

from axe_playwright_python.sync_playwright import Axe
from playwright.sync_api import Locator, Page, expect

from nodes import PASSWORD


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


def check_accessibility(page: Page) -> None:
    """axe-core finds nothing serious, in either theme."""
    for scheme, options in [("dark", {"runOnly": ["color-contrast"]}), ("light", {})]:
        page.emulate_media(color_scheme=scheme)
        report = Axe().run(page, options=options | {"resultTypes": ["violations"]}).response
        serious = [
            (
                violation["id"],
                violation["nodes"][0]["html"],
                violation["nodes"][0]["failureSummary"],
            )
            for violation in report["violations"]
            if violation["impact"] in ("serious", "critical")
        ]
        assert not serious, (page.url, scheme, serious)
