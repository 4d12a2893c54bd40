"""The pages of mqsc/, with one section for each attribute.

The binary gives the types that have an attribute, its values, its default and whether it has an
effect. These facts form the list below its heading. The text after that list is written by hand,
in the page itself, and is kept.
"""

import json
import re
import subprocess
import sys
import tempfile
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NamedTuple

from markup import CRATES, escape, run


class ObjectType(NamedTuple):
    """`{}` stands for a name. `required` has the attributes that a new object needs."""

    name: str
    define: str
    display: str
    required: str = ""


def plain(noun: str, required: str = "") -> ObjectType:
    return ObjectType(noun, f"DEFINE {noun}({{}})", f"DISPLAY {noun}({{}})", required)


def typed(verb: str, noun: str, keyword: str, name: str, required: str = "") -> ObjectType:
    selection = f"{noun}({{}}) {keyword}({name})"
    return ObjectType(name, f"{verb} {selection}", f"DISPLAY {selection}", required)


def channel(name: str, required: str = "") -> ObjectType:
    return typed("DEFINE", "CHANNEL", "CHLTYPE", name, required)


def record(name: str, required: str) -> ObjectType:
    return typed("SET", "CHLAUTH", "TYPE", name, required)


def authinfo(name: str, required: str = "") -> ObjectType:
    return typed("DEFINE", "AUTHINFO", "AUTHTYPE", name, required)


PAGES = {
    "queue-manager": [ObjectType("QMGR", "ALTER QMGR", "DISPLAY QMGR")],
    "queues": [plain("QLOCAL"), plain("QMODEL"), plain("QALIAS"), plain("QREMOTE")],
    "channels": [
        channel("SDR", "CONNAME(H) XMITQ(Q)"),
        channel("RCVR"),
        channel("SVR", "XMITQ(Q)"),
        channel("RQSTR", "CONNAME(H)"),
        channel("CLUSSDR", "CONNAME(H)"),
        channel("CLUSRCVR"),
        channel("SVRCONN"),
        channel("AMQP"),
    ],
    "client-connections": [channel("CLNTCONN", "CONNAME(H)")],
    "topics": [plain("TOPIC", "TOPICSTR({})")],
    "subscriptions": [plain("SUB", "TOPICSTR(T) DEST(SYSTEM.DEFAULT.LOCAL.QUEUE)")],
    "processes": [plain("PROCESS")],
    "namelists": [plain("NAMELIST")],
    "redelivery": [plain("REDELIVERY")],
    "dlqrule": [plain("DLQRULE")],
    "quotas": [plain("QUOTA")],
    "chlauth": [
        record("SSLPEERMAP", "SSLPEER('CN=A') MCAUSER(U)"),
        record("ADDRESSMAP", "ADDRESS('*') MCAUSER(U)"),
        record("USERMAP", "CLNTUSER(U) MCAUSER(U)"),
        record("QMGRMAP", "QMNAME(Q) MCAUSER(U)"),
        record("BLOCKUSER", "USERLIST(U)"),
        ObjectType(
            "BLOCKADDR",
            "SET CHLAUTH('*') TYPE(BLOCKADDR)",
            "DISPLAY CHLAUTH('*') TYPE(BLOCKADDR)",
            "ADDRLIST('192.0.2.1')",
        ),
    ],
    "authinfo": [
        authinfo("IDPWOS"),
        authinfo("IDPWLDAP", "CONNAME(H) SHORTUSR(U)"),
        authinfo("CRLLDAP", "CONNAME(H)"),
        authinfo("OCSP", "OCSPURL(H)"),
    ],
    "policy": [ObjectType("POLICY", "SET POLICY({})", "DISPLAY POLICY({})")],
    "listeners": [plain("LISTENER", "TRPTYPE(TCP)")],
    "services": [plain("SERVICE")],
    "comminfo": [plain("COMMINFO")],
}
# Where the table of a page is. The other pages have theirs in kept/.
TABLES = {
    "queue-manager": "queue_manager/*.rs",
    "queues": "queue/*.rs",
    "channels": "channel/*.rs",
    "processes": "process.rs",
    "redelivery": "policy/*.rs",
    "dlqrule": "dead_letter_rule.rs",
    "chlauth": "channel_rule.rs",
}
# Keywords of the tables that belong to a command: `CHLTYPE(SDR)`, `SUSPEND QMGR`.
NOT_ATTRIBUTES = {"AUTHTYPE", "CHLTYPE", "RESUME", "SUSPEND"}
# The import remarks on these as a whole, and not on their attributes.
UNUSED_OBJECTS = ("COMMINFO", "LISTENER", "SERVICE")
# What an attribute means on every type of object.
COMMON_TEXTS = {
    "ALTDATE": "The date of the last change.",
    "ALTTIME": "The time of the last change.",
    "CRDATE": "The date of creation.",
    "CRTIME": "The time of creation.",
    "DESCR": "A description for operators.",
}
# Every attribute but the longest text refuses one of these. `-` continues a line.
INVALID_VALUES = ("?", "?" * 1_100, "-\n".join(["?" * 1_000] * 11))
READ_ONLY = "read-only"
NODE_CONFIG = """
node = { name = "node", data_dir = "data", qmgrs = ["QM1"] }
listen.mq = "127.0.0.1:0"
"""


@dataclass
class Attribute:
    """An attribute of one type of object."""

    type: ObjectType
    keyword: str
    values: str = "text"
    default: str = ""
    no_effect: str = ""

    def command(self, name: str, setting: str) -> str:
        others = [it for it in self.type.required.split() if it.split("(")[0] != self.keyword]
        return " ".join([self.type.define, setting, *others]).replace("{}", name)

    def subject(self) -> str:
        """The first word of an import's remark on it."""
        return self.type.name if self.type.name in UNUSED_OBJECTS else self.keyword

    def examples(self) -> list[str]:
        """Settings of which at least one is valid and is not the default."""
        if words := re.fullmatch(r"`(\w+)` or `(\w+)`, without a value", self.values):
            return list(words.groups())
        values = dict.fromkeys([*re.findall(r"\b[A-Z\d][A-Z\d_]*\b", self.values)[:4], "X"])
        return [f"{self.keyword}({value})" for value in values]


def answer(binary: str, commands: list[str], *arguments: str) -> Any:
    """The JSON output of a command whose last argument is a script."""
    with tempfile.NamedTemporaryFile("w", suffix=".mqsc") as script:
        print(*commands, sep="\n", file=script, flush=True)
        result = run(binary, *arguments, script.name, "-o", "json")
    return json.loads(result.stdout or sys.exit(result.stderr))


def dry_run(binary: str, commands: list[str]) -> Any:
    """The verdict and the remarks of each command."""
    return answer(binary, commands, "config", "import", "--from=ibm", "--dry-run")["lines"]


def declared_keywords(pattern: str) -> set[str]:
    """The keywords in the attribute tables of the matching source files."""
    sources = (CRATES / "ferrymq-objects/src").glob(pattern)
    text = "".join(path.read_text("utf-8") for path in sources if "tests" not in path.parts)
    rows = re.findall(r"^    ([A-Z]+): .* => ", text, re.MULTILINE)
    return set(rows) - NOT_ATTRIBUTES


def allowed_values(keyword: str, error: str) -> str:
    if found := re.search(r": expected (.*?)(?: near '|\.$)", error):
        values = found[1].replace(" without control characters", "")
        return re.sub(r" \(at most \d+ characters of [^)]*\)", "", values)
    if "takes no value" in error:
        opposite = "TOLERATE" if keyword == "ENFORCE" else f"NO{keyword}"
        return f"`{keyword}` or `{opposite}`, without a value"
    if "cannot be set" in error:
        return READ_ONLY
    sys.exit(f"cannot read the values of {keyword} from: {error}")


def read_attributes(binary: str, object_type: ObjectType, keywords: list[str]) -> list[Attribute]:
    """Gives each keyword an invalid value, and reads from the error what it takes."""
    attributes = []
    pending = [Attribute(object_type, it) for it in keywords if f"{it}(" not in object_type.define]
    for value in INVALID_VALUES:
        commands = [it.command(f"A{n}", f"{it.keyword}('{value}')") for n, it in enumerate(pending)]
        tried, pending = pending, []
        for attribute, line in zip(tried, dry_run(binary, commands) if tried else [], strict=True):
            error = " ".join(line["remarks"])
            if line["verdict"] == "unsupported" or re.search("not known|does not apply", error):
                continue
            if re.search(
                rf"\b{attribute.keyword} (does not take the |takes no|cannot be set)", error
            ):
                attribute.values = allowed_values(attribute.keyword, error)
                attributes.append(attribute)
            else:
                pending.append(attribute)
    return attributes + pending


def read_effects(binary: str, attributes: list[Attribute]) -> list[Attribute]:
    """Sets `no_effect` from the remarks on valid values. Drops attributes of another AUTHTYPE."""
    settable = [it for it in attributes if it.values != READ_ONLY]
    trials = [(it, example) for it in settable for example in it.examples()]
    commands = [it.command(f"A{n}", example) for n, (it, example) in enumerate(trials)]
    foreign = []
    for (attribute, _), line in zip(trials, dry_run(binary, commands), strict=True):
        if f"{attribute.keyword}(**" in line["command"]:
            attribute.no_effect = "has no effect: the password is neither stored nor used"
        for remark in line["remarks"]:
            subject, _, rest = remark.partition(" ")
            if f"{attribute.keyword} does not apply" in remark:
                foreign.append(attribute)
            elif line["verdict"] != "wrong" and subject == attribute.subject():
                attribute.no_effect = rest
    return [it for it in attributes if it not in foreign]


def read_defaults(binary: str, url: str, attributes: list[Attribute]) -> None:
    """Sets `default` from the display of a new object."""
    object_type = attributes[0].type
    commands = [f"{object_type.define} {object_type.required}", f"{object_type.display} ALL"]
    commands = [command.replace("{}", f"NEW.{object_type.name}") for command in commands]
    is_queue_manager = object_type.name == "QMGR"
    results = answer(binary, commands[is_queue_manager:], "mqsc", "--url", url, "-f")
    if results["failed"]:
        sys.exit(f"cannot define and display a new {object_type.name}: {results}")
    display = "  ".join(results["commands"][-1]["lines"])
    for attribute in attributes:
        keyword = attribute.keyword
        # A cluster receiver's CONNAME would show this node's port.
        is_given = keyword == "CONNAME" or f"{keyword}(" in object_type.required
        if is_given or attribute.values == READ_ONLY:
            continue
        if found := re.search(rf"\b{keyword}\(([^)]*)\)", display):
            attribute.default = f"`{found[1]}`" if found[1].strip() else "blank"
        elif found := re.search(rf"\s((?:NO)?{keyword})(?!\S)", display):
            attribute.default = f"`{found[1]}`"


def read_all(binary: str) -> dict[str, list[Attribute]]:
    """The attributes of each page."""
    pages: dict[str, list[Attribute]] = defaultdict(list)
    with tempfile.TemporaryDirectory() as directory:
        config = Path(directory, "ferrymq.toml")
        config.write_text(NODE_CONFIG, "utf-8")
        serve = [binary, "serve", "--config", str(config)]
        with (
            Path(directory, "log").open("w+") as log,
            subprocess.Popen(serve, env={}, stdout=subprocess.PIPE, stderr=log, text=True) as node,
        ):
            try:
                ready = next((line for line in node.stdout or [] if "listens on" in line), None)
                if ready is None:
                    sys.exit(f"the node did not start:\n{Path(log.name).read_text()}")
                for page, types in PAGES.items():
                    keywords = sorted(declared_keywords(TABLES.get(page, "kept/*.rs")))
                    for object_type in types:
                        found = read_effects(binary, read_attributes(binary, object_type, keywords))
                        read_defaults(binary, f"http://{ready.split()[-1]}", found)
                        pages[page] += found
            finally:
                node.kill()
    documented = {it.keyword for found in pages.values() for it in found}
    if missing := declared_keywords("**/*.rs") - documented:
        sys.exit(f"no type in PAGES has {sorted(missing)}; add the type, or rebuild the binary")
    return pages


def fact(label: str, variants: list[Attribute], texts: list[str]) -> Iterator[str]:
    """One item of the list. It names the types if they differ in this fact."""
    types: dict[str, list[str]] = defaultdict(list)
    for variant, text in zip(variants, texts, strict=True):
        types[text].append(f"`{variant.type.name}`")
    parts = [
        text if len(types) == 1 else f"{text} ({', '.join(names)})"
        for text, names in types.items()
        if text
    ]
    if parts:
        yield f"- **{label}:** {'; '.join(parts)}"


def facts(variants: list[Attribute], has_types: bool) -> Iterator[str]:
    if has_types:
        yield "- **Types:** " + ", ".join(f"`{it.type.name}`" for it in variants)
    yield from fact("Values", variants, [escape(it.values) for it in variants])
    yield from fact("Default", variants, [it.default for it in variants])
    reasons = [escape(it.no_effect) for it in variants]
    harmless = [it.partition("has no effect: ")[2] for it in reasons]
    yield from fact("No effect", variants, harmless)
    refusals = [it and f"setting it {it}" if "has no effect" not in it else "" for it in reasons]
    yield from fact("Not supported", variants, refusals)


def sections(page: Path, generated: str, attributes: list[Attribute]) -> Iterator[str]:
    """The new sections of a page, with the texts that its `generated` part has so far."""
    _, *parts = re.split(r"^## (\w+)\n", generated, flags=re.MULTILINE)
    texts = {
        keyword: re.sub(r"\A\s*(- \*\*.*\n)*", "", section).strip()
        for keyword, section in zip(parts[::2], parts[1::2], strict=True)
    }
    keywords = sorted({it.keyword for it in attributes})
    if unknown := set(texts) - set(keywords):
        sys.exit(f"{page}: remove {sorted(unknown)}, which the binary does not have")
    unexplained = []
    for keyword in keywords:
        variants = [it for it in attributes if it.keyword == keyword]
        yield f"## {keyword}"
        yield "\n".join(facts(variants, len(PAGES[page.stem]) > 1))
        if text := texts.get(keyword) or COMMON_TEXTS.get(keyword):
            yield text
        elif not all(it.no_effect for it in variants):
            unexplained.append(keyword)
    if unexplained:
        sys.exit(f"{page}: add a heading `## KEYWORD` and an explanation for {unexplained}")
