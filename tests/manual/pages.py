"""Finds and parses the pages of the manual, and follows their links."""

import os
import re
from collections.abc import Callable, Iterable, Iterator
from functools import cache
from itertools import chain, count, pairwise
from pathlib import Path
from urllib.parse import unquote, urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token

REPOSITORY = Path(__file__).resolve().parents[2]
DOCS = REPOSITORY / "docs"
# The exit status with which tests/tests/python.rs records a skipped test.
CANNOT_SET_UP = 77
# The folders of docs/ whose pages are for look-up.
NOT_GUIDES = ("adr", "internals", "reference")
NOT_SOURCES = ("__pycache__", "corpus", "data", "dist", "fixtures", "node_modules", "target")


def guides() -> list[Path]:
    """The README, and every page that is not for look-up."""
    pages = sorted(DOCS.rglob("*.md"))
    in_docs = [page for page in pages if page.relative_to(DOCS).parts[0] not in NOT_GUIDES]
    return [REPOSITORY / "README.md", *in_docs]


def parse(page: Path) -> list[Token]:
    return MarkdownIt("commonmark").enable("table").parse(page.read_text("utf-8"))


def inline_tokens(page: Path) -> Iterator[Token]:
    for token in parse(page):
        yield from token.children or []


def links(page: Path) -> Iterator[str]:
    """The targets of the page's links and images."""
    for token in inline_tokens(page):
        if target := token.attrGet("href") or token.attrGet("src"):
            yield str(target)


def anchor(heading: str) -> str:
    """The link target that GitHub and mdBook give to a heading."""
    return re.sub(r"[^\w -]", "", heading).strip().lower().replace(" ", "-")


@cache
def anchors(page: Path) -> set[str]:
    found: set[str] = set()
    for opening, inline in pairwise(parse(page)):
        if opening.type == "heading_open":
            name = anchor("".join(token.content for token in inline.children or []))
            repeats = (f"{name}-{number}" for number in count(1))
            found.add(next(it for it in chain([name], repeats) if it not in found))
    return found


def leads_somewhere(page: Path, link: str, anchors_of: Callable[[Path], set[str]]) -> bool:
    """Whether a relative link's file and anchor exist. Links to other sites are not followed."""
    url = urlsplit(link)
    if url.scheme:
        return True
    target = Path(os.path.normpath(page.parent / unquote(url.path))) if url.path else page
    return target.exists() and (not url.fragment or unquote(url.fragment) in anchors_of(target))


def dead_links(pages: Iterable[Path]) -> list[str]:
    return [
        f"{page}: {link}"
        for page in pages
        for link in links(page)
        if not leads_somewhere(page, link, anchors)
    ]


def repository_files() -> Iterator[Path]:
    """The files of the project, without builds, installed tools and those of old releases."""
    for folder, subfolders, names in os.walk(REPOSITORY):
        subfolders[:] = [it for it in subfolders if it not in NOT_SOURCES and it[0] != "."]
        yield from (Path(folder, name) for name in names)
