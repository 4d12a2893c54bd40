"""The commands that the manual shows exist, also those that no guide runs."""

import re
from collections.abc import Iterator
from pathlib import Path

from pages import DOCS, inline_tokens, parse

CLI = DOCS / "reference/cli.md"


def read_options() -> dict[str, set[str]]:
    """The long options of each command, from the generated reference."""
    _, *parts = re.split(r"^#+ (ferrymq.*)\n", CLI.read_text("utf-8"), flags=re.MULTILINE)
    sections = zip(parts[::2], parts[1::2], strict=True)
    return {
        name: set(re.findall(r"^\| `(?:-\w, )?(--[\w-]+)", text, re.M)) for name, text in sections
    }


def shown_commands(page: Path) -> Iterator[str]:
    """Each up to the end of its line, or to the first quote, comment or operator of the shell."""
    blocks = [token.content for token in parse(page) if token.info == "sh"]
    spans = [token.content for token in inline_tokens(page) if token.type == "code_inline"]
    for code in blocks + spans:
        yield from re.findall(r"(?:^|(?<=[;|] ))ferrymq [^\n'\"#|;&<>()]*", code, re.MULTILINE)


def exists(command: str, options: dict[str, set[str]]) -> bool:
    name, *words = command.split()
    known = set(options[name])
    while words and f"{name} {words[0]}" in options:
        name = f"{name} {words.pop(0)}"
        known |= options[name]
    has_subcommands = any(other.startswith(f"{name} ") for other in options)
    if has_subcommands and words and re.fullmatch(r"[a-z][a-z-]*", words[0]):
        return False
    return {word.split("=")[0] for word in words if word.startswith("--")} <= known | {"--help"}


def test_an_unknown_command_or_option_is_noticed() -> None:
    options = read_options()
    assert exists("ferrymq dlq retry DLQ.ORDERS --all --timeout 5s", options)
    assert not exists("ferrymq dlq revive DLQ.ORDERS", options)
    assert not exists("ferrymq dlq retry DLQ.ORDERS --everything", options)


def test_every_command_and_option_in_the_manual_exists() -> None:
    options = read_options()
    unknown = [
        f"{page}: {command}"
        for page in DOCS.rglob("*.md")
        for command in shown_commands(page)
        if not exists(command, options)
    ]
    assert not unknown, "\n".join(unknown)
