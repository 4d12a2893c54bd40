"""The manual's links lead somewhere, and its guides stay short."""

import re
import subprocess
from pathlib import Path

from pages import (
    DOCS,
    REPOSITORY,
    anchor,
    anchors,
    dead_links,
    guides,
    inline_tokens,
    leads_somewhere,
    links,
    repository_files,
)

GUIDE_WORDS_MAX = 1_200
ALL_GUIDES_WORDS_MAX = 28_000
# Either `"Heading" in PATH`, where the quotes may be escaped, or `PATH#anchor`.
NAMED_PAGE = re.compile(r'(?:"([^"\\\n]+)\\?" in )?\b(docs/[\w/-]+\.md)(#[\w-]+)?')


def manual_pages() -> list[Path]:
    """Every page but the design decisions."""
    pages = [page for page in DOCS.rglob("*.md") if page.parent.name != "adr"]
    return [REPOSITORY / "README.md", *pages]


def missing_pages(text: str) -> list[str]:
    def exists(heading: str, page: str, fragment: str) -> bool:
        link = f"{page}#{anchor(heading)}" if heading else page + fragment
        return leads_somewhere(REPOSITORY / "README.md", link, anchors)

    return [found[0] for found in NAMED_PAGE.finditer(text) if not exists(*found.groups(""))]


def test_every_link_leads_to_a_file_and_a_heading() -> None:
    dead = dead_links(file for file in repository_files() if file.suffix == ".md")
    assert not dead, "\n".join(dead)


def test_the_packaged_pages_have_no_dead_link(tmp_path: Path) -> None:
    package = tmp_path / "the manual"
    subprocess.run([REPOSITORY / "deploy/packages/documents.sh", package], check=True)
    dead = dead_links(package.rglob("*.md"))
    assert not dead, "\n".join(dead)
    assert "(`CONTRIBUTING.md` in the repository)" in (package / "docs/README.md").read_text()
    # Readers need the examples and the chart that these pages link to.
    for page in [*DOCS.glob("develop/*.md"), *DOCS.glob("operate/*.md")]:
        assert (package / page.relative_to(REPOSITORY)).read_text() == page.read_text(), page


def test_every_page_that_a_message_alert_or_comment_names_exists() -> None:
    # The first checks links of its own, and the second is this file.
    with_examples = (REPOSITORY / "xtask/src/tidy/documents.rs", Path(__file__).resolve())
    missing = [
        f"{file}: {name}"
        for file in repository_files()
        if file not in with_examples and file.suffix not in (".png", ".gz")
        for name in missing_pages(file.read_text("utf-8", errors="replace"))
    ]
    assert not missing, "\n".join(missing)


def test_a_missing_page_heading_or_anchor_is_noticed() -> None:
    page = "docs/reference/limits.md"
    assert missing_pages(f'see \\"Messages\\" in {page}, or {page}#messages.') == []
    assert len(missing_pages(f'see \\"None\\" in {page}, {page}#none or docs/none.md')) == 3


def test_every_alert_names_its_section() -> None:
    rules = (REPOSITORY / "deploy/prometheus/rules.yml").read_text()
    alerts = [anchor(name) for name in re.findall(r"- alert: (\w+)", rules)]
    assert re.findall(r"runbook: docs/reference/alerts.md#(\w+)", rules) == alerts
    sections = {name for name in anchors(DOCS / "reference/alerts.md") if "ferrymq" in name}
    assert sections == set(alerts)
    assert alerts


def test_the_summary_lists_every_page() -> None:
    summary = DOCS / "SUMMARY.md"
    listed = {summary, REPOSITORY / "README.md", *(DOCS / link for link in links(summary))}
    assert set(manual_pages()) - listed == set()


def test_the_guides_are_short() -> None:
    words = {page: len(page.read_text("utf-8").split()) for page in guides()}
    assert {page: count for page, count in words.items() if count > GUIDE_WORDS_MAX} == {}
    assert sum(words.values()) <= ALL_GUIDES_WORDS_MAX


def test_no_guide_needs_a_design_decision() -> None:
    found = [(page, link) for page in guides() for link in links(page) if "adr/" in link]
    assert found == []


def test_the_manual_names_no_commit() -> None:
    commit = re.compile(r"\b(?=\w*\d)(?=\w*[a-f])(?!ed25519)[0-9a-f]{7,8}\b")
    texts = [(page, token.content) for page in manual_pages() for token in inline_tokens(page)]
    assert [(page, text) for page, text in texts if commit.search(text)] == []
