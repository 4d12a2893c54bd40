"""What the generators of the reference share."""

import re
import subprocess
from pathlib import Path

CRATES = Path(__file__).resolve().parents[2] / "crates"


def run(binary: str, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = ["ferrymq", *arguments]
    return subprocess.run(
        command, executable=binary, env={}, capture_output=True, encoding="utf-8", check=False
    )


def table(header: list[str], rows: list[list[str]]) -> str:
    lines = [header, ["---"] * len(header), *rows]
    return "\n".join(
        "| " + " | ".join(cell.replace("|", r"\|") for cell in line) + " |" for line in lines
    )


def escape(text: str) -> str:
    """Escapes Markdown outside code spans."""
    return re.sub(r"(`[^`]*`)|[*<]", lambda found: found[1] or "\\" + found[0], text)
