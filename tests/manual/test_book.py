"""The packaged manual can be browsed and searched offline."""

import shutil
import subprocess
from functools import cache
from html.parser import HTMLParser
from pathlib import Path

import pytest

from pages import CANNOT_SET_UP, REPOSITORY, leads_somewhere

pytestmark = pytest.mark.tools


class Html(HTMLParser):
    """The links, loaded files and anchors of a page."""

    def __init__(self, page: Path) -> None:
        super().__init__()
        self.links: set[str] = set()
        self.loads: set[str] = set()
        self.anchors: set[str] = set()
        self.feed(page.read_text("utf-8"))

    def handle_starttag(self, tag: str, attrs: list[tuple[str, str | None]]) -> None:
        for name, value in attrs:
            if name == "id" and value:
                self.anchors.add(value)
            elif name in ("href", "src") and value:
                (self.links if tag in ("a", "base") else self.loads).add(value)


def test_the_book_has_no_dead_link_and_loads_nothing_from_elsewhere(tmp_path: Path) -> None:
    if not shutil.which("mdbook"):
        pytest.exit("mdbook is missing; `cargo xtask test --all` installs it", CANNOT_SET_UP)
    package = tmp_path / "the manual"
    for script in ("documents.sh", "book.sh"):
        subprocess.run([REPOSITORY / "deploy/packages" / script, package], check=True)
    book = package / "html"
    read = cache(Html)
    # Only a web server uses 404.html.
    pages = [page for page in book.rglob("*.html") if page.name != "404.html"]
    assert {book / "index.html", book / "CHANGELOG.html", book / "docs/README.html"} <= set(pages)
    dead = [
        f"{page.relative_to(book)}: {link}"
        for page in pages
        for link in read(page).links | read(page).loads
        if not leads_somewhere(page, link, lambda target: read(target).anchors)
    ]
    assert not dead, "\n".join(dead)
    assert [file for page in pages for file in read(page).loads if "//" in file] == []
    [index] = book.glob("searchindex*.js")
    assert "docs/reference/mqsc/queues.html#bothresh" in index.read_text("utf-8")
