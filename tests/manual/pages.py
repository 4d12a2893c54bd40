"""Finds and parses the pages of the manual."""

from pathlib import Path

from markdown_it import MarkdownIt
from markdown_it.token import Token

REPOSITORY = Path(__file__).resolve().parents[2]
DOCS = REPOSITORY / "docs"
# The folders of docs/ whose pages are for look-up.
NOT_GUIDES = ("adr", "internals", "reference")


def guides() -> list[Path]:
    """The README, and every page that is not for look-up."""
    pages = sorted(DOCS.rglob("*.md"))
    in_docs = [page for page in pages if page.relative_to(DOCS).parts[0] not in NOT_GUIDES]
    return [REPOSITORY / "README.md", *in_docs]


def parse(page: Path) -> list[Token]:
    return MarkdownIt("commonmark").enable("table").parse(page.read_text("utf-8"))
