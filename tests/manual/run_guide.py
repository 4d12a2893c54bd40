"""Runs a guide from top to bottom in one shell. CONTRIBUTING.md gives the conventions."""

import argparse
import fnmatch
import glob
import os
import re
import select
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from dataclasses import dataclass
from pathlib import Path

from markdown_it.token import Token

from grpc_examples import offline
from pages import CANNOT_SET_UP, REPOSITORY, guides, parse

# The shell has its own network, so default ports are free. As process 1, it takes its jobs with it.
UNSHARE = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
# A command that lacks its `not run` comment must not change this machine or reach its daemons.
ISOLATE = """set -e
PATH=$PATH:/usr/sbin:/sbin ip link set lo up
mount --rbind {temporary} {temporary}
mount -o remount,bind,ro /
mount -t tmpfs none /run
"""


class GuideError(Exception):
    """The guide does not work as printed."""


@dataclass
class SavedFile:
    name: str
    content: str


@dataclass
class Commands:
    line: int
    script: str
    must_fail: bool
    output: str | None


def language(token: Token | None) -> str | None:
    return token.info.strip() if token and token.type == "fence" else None


def comment(token: Token) -> str:
    found = re.fullmatch(r"<!--\s*(.*?)\s*-->\s*", token.content, re.DOTALL)
    return found[1] if found and token.type == "html_block" else ""


def read_steps(page: Path) -> list[SavedFile | Commands]:
    tokens = [token for token in parse(page) if not token.type.startswith("paragraph_")]
    if any(comment(token).startswith("guide not run: ") for token in tokens):
        return []
    steps: list[SavedFile | Commands] = []
    for before, token, after in zip(tokens, tokens[1:], [*tokens[2:], None], strict=False):
        if language(token) is None or comment(before).startswith("not run: "):
            continue
        file_name = re.search(r"`([\w.][\w./-]*)`:$", before.content)
        if language(token) == "sh":
            line = token.map[0] + 1 if token.map else 0
            output = after.content if after and language(after) == "text" else None
            steps.append(Commands(line, token.content, comment(before) == "fails", output))
        elif language(token) != "text" and file_name:
            steps.append(SavedFile(file_name[1], token.content))
    return steps


def matches(printed: str, actual: str) -> bool:
    """Whether `actual` is the printed output. `...` stands for any text, and spacing is ignored."""
    pattern = "*".join(glob.escape(" ".join(part.split())) for part in printed.split("..."))
    return fnmatch.fnmatchcase(" ".join(actual.split()), pattern)


def environment(page: Path, binary: Path, scratch: Path) -> dict[str, str]:
    """The variables of a reader who has installed FerryMQ and the client libraries."""
    (scratch / "bin").mkdir()
    (scratch / "bin/ferrymq").symlink_to(binary)
    path = [str(scratch / "bin"), str(Path(sys.executable).parent), os.environ["PATH"]]
    variables = {"PATH": ":".join(path), "HOME": str(scratch / "home"), "LANG": "C.UTF-8"}
    variables["TMPDIR"] = str(scratch)
    if clients := os.environ.get("FERRYMQ_AMQP_CLIENTS"):
        uses_spring = "import org.springframework" in page.read_text("utf-8")
        jars = f"{clients}/java/ferrymq-{'spring-boot-starter' if uses_spring else 'jms'}"
        variables["CLASSPATH"] = f".:{jars}/*:{jars}/lib/*"
        variables["NODE_PATH"] = f"{clients}/rhea/node_modules"
        variables["PYTHONPATH"] = f"{clients}/proton"
    if "share/doc/ferrymq" in page.read_text("utf-8"):
        documents = REPOSITORY / "deploy/packages/documents.sh"
        subprocess.run([documents, scratch / "share/doc/ferrymq"], check=True)
        variables |= offline(scratch)
    return variables


class Shell:
    """One bash in its own namespaces, which runs one block at a time."""

    def __init__(self, variables: dict[str, str], scratch: Path, timeout: float) -> None:
        self.scratch = scratch
        self.home = scratch / "home"
        self.home.mkdir()
        self.timeout = timeout
        self.bash = subprocess.Popen(
            [*UNSHARE, "bash"],
            cwd=self.home,
            env=variables,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            text=True,
        )

    def send(self, script: str) -> bool:
        """Whether the script ended with status 0. If a command ends the shell, it did not."""
        assert self.bash.stdin
        assert self.bash.stdout
        try:
            print(f"{script}\necho $?", file=self.bash.stdin, flush=True)
        except BrokenPipeError:
            return False
        if not select.select([self.bash.stdout], [], [], self.timeout)[0]:
            raise GuideError(f"no end after {self.timeout:.0f} s")
        return bool(self.bash.stdout.readline() == "0\n")

    def isolate(self) -> bool:
        isolate = ISOLATE.format(temporary=shlex.quote(tempfile.gettempdir()))
        # The working directory still belongs to the mount that is now read-only.
        return self.send(f"{isolate}cd ~")

    def save(self, file: SavedFile) -> None:
        name = shlex.quote(file.name)
        copy = f'mkdir -p "$(dirname {name})"; printf %s {shlex.quote(file.content)} >{name}'
        if not self.send(copy):
            raise GuideError(f"cannot save {file.name}")

    def output(self, block: Commands) -> str:
        """What the block has printed so far, including its background jobs."""
        return (self.scratch / f"{block.line}.out").read_text("utf-8", errors="replace")

    def run(self, block: Commands) -> None:
        script = self.scratch / f"{block.line}.sh"
        script.write_text(block.script, "utf-8")
        output = script.with_suffix(".out")
        output.touch()
        source = f". {shlex.quote(str(script))} </dev/null &>>{shlex.quote(str(output))}"
        if not self.send(f"! {source}" if block.must_fail else source):
            raise GuideError("it should fail, and succeeded" if block.must_fail else "it failed")
        # Like a reader, wait until a background job has printed what the guide shows.
        has_job = re.search(r"(?<![&>])&(?![&>])", block.script)
        deadline = time.monotonic() + (self.timeout if has_job else 0)
        while block.output is not None and not matches(block.output, self.output(block)):
            if time.monotonic() > deadline:
                raise GuideError(f"its output differs from\n{block.output}")
            time.sleep(0.1)

    def close(self) -> None:
        """Ends every process of the guide."""
        try:
            self.bash.communicate(timeout=2)
        except subprocess.TimeoutExpired:
            self.bash.kill()
            self.bash.communicate()


def run_steps(page: Path, shell: Shell) -> None:
    for step in read_steps(page):
        if isinstance(step, SavedFile):
            shell.save(step)
            continue
        print(f"--- {page.name}:{step.line}\n{step.script}--- output", flush=True)
        try:
            shell.run(step)
        except GuideError as error:
            raise GuideError(f"{page}:{step.line}: {error}") from None
        finally:
            print(shell.output(step), flush=True)


def print_logs(scratch: Path) -> None:
    """The end of each block's output and of each log, where a background job gives its reason."""
    for log in [*scratch.glob("*.out"), *scratch.rglob("*.log")]:
        lines = log.read_bytes().splitlines()[-8:]
        # RocksDB's write-ahead files end in .log too.
        if lines and not re.fullmatch(r"\d{6,}", log.stem):
            print(f"--- end of {log.relative_to(scratch)}")
            print(b"\n".join(lines).decode(errors="replace"), flush=True)


def run_guide(page: Path, binary: Path, timeout: float) -> None:
    with tempfile.TemporaryDirectory(prefix="guide", ignore_cleanup_errors=True) as scratch:
        shell = Shell(environment(page, binary, Path(scratch)), Path(scratch), timeout)
        try:
            if not shell.isolate():
                print("cannot isolate the shell; it needs user namespaces and iproute2")
                sys.exit(CANNOT_SET_UP)
            run_steps(page, shell)
        except GuideError:
            print_logs(Path(scratch))
            raise
        finally:
            shell.close()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    choice = parser.add_mutually_exclusive_group(required=True)
    choice.add_argument("page", type=Path, nargs="?")
    choice.add_argument("--list", action="store_true", help="list the guides that have commands")
    parser.add_argument("--timeout", type=float, default=180, help="seconds for each block")
    arguments = parser.parse_args()
    if arguments.list:
        for page in guides():
            if any(isinstance(step, Commands) for step in read_steps(page)):
                print(page.relative_to(REPOSITORY))
        return
    binary = os.environ.get("FERRYMQ_BIN") or shutil.which("ferrymq")
    if not binary:
        sys.exit("set FERRYMQ_BIN to the binary, or put ferrymq on the PATH")
    started = time.monotonic()
    try:
        run_guide(arguments.page, Path(binary).resolve(strict=True), arguments.timeout)
    except GuideError as error:
        sys.exit(str(error))
    print(f"{arguments.page} works as printed ({time.monotonic() - started:.0f} s)")


if __name__ == "__main__":
    main()
