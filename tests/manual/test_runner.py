"""The guide runner notices a guide that does not work as printed."""

import subprocess
import sys
from pathlib import Path

import pytest

from pages import CANNOT_SET_UP
from run_guide import matches


def block(language: str, text: str) -> str:
    return f"```{language}\n{text}\n```\n\n"


@pytest.mark.parametrize(
    ("printed", "actual", "expected"),
    [
        ("a   b\n", "a b", True),
        ("a\n...\nd\n", "a\nb\nc\nd\n", True),
        ("a\n...\nd\n", "a\nd\n", True),
        ("id ...: [ok] *?", "id 17: [ok] *?", True),
        ("*", "anything", False),
        ("a", "a\nwarning", False),
        ("...b...a...", "a b", False),
    ],
)
def test_output_is_compared_whole(printed: str, actual: str, expected: bool) -> None:
    assert matches(printed, actual) == expected


@pytest.mark.parametrize(
    ("guide", "error"),
    [
        (
            block("sh", "mkdir d; cd d; x=1")
            + block("sh", "echo $x ${PWD##*/}")
            + block("text", "1 d"),
            None,
        ),
        (
            "Save `d/a.mqsc`:\n\n"
            + block("mqsc", "'$x'")
            + block("sh", "cat d/*")
            + block("text", "'$x'"),
            None,
        ),
        (block("sh", "{ sleep 0.2; echo up; sleep 99; } &") + block("text", "up"), None),
        ("<!-- not run: no tool -->\n" + block("sh", "false"), None),
        (
            "<!-- fails -->\n"
            + block("sh", "echo no >&2; false")
            + block("text", "no")
            + block("sh", ":"),
            None,
        ),
        ("<!-- fails -->\n" + block("sh", "true"), "guide.md:4: it should fail"),
        (block("sh", "false\ntrue"), "guide.md:3: it failed"),
        (block("sh", "exit 0") + block("sh", "true"), "guide.md:3: it failed"),
        (block("sh", "echo a") + block("text", "b"), "guide.md:3: its output differs"),
        (block("sh", "test -w /etc"), "guide.md:3: it failed"),
    ],
)
def test_a_guide_passes_only_if_it_works(guide: str, error: str | None, tmp_path: Path) -> None:
    page = tmp_path / "guide.md"
    page.write_text(f"# A guide\n\n{guide}")
    command = [sys.executable, str(Path(__file__).with_name("run_guide.py")), str(page)]
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    if result.returncode == CANNOT_SET_UP:
        pytest.exit(result.stdout, CANNOT_SET_UP)
    assert result.returncode == (1 if error else 0), result.stdout + result.stderr
    assert (error or "") in result.stderr
