"""SSLPEER patterns, with the same rules as crates/ferrymq-authority."""

import re
from collections import Counter
from collections.abc import Sequence

Subject = Sequence[Sequence[tuple[str, str]]]
"""A subject as `ssl.SSLSocket.getpeercert` returns it: sets of (OpenSSL name, value)."""

_LENGTH_MAX = 1024
_KEYWORDS = {
    "emailAddress": "MAIL",
    "rfc822Mailbox": "MAIL",
    "userId": "UID",
    "commonName": "CN",
    "title": "T",
    "organizationalUnitName": "OU",
    "domainComponent": "DC",
    "organizationName": "O",
    "streetAddress": "STREET",
    "localityName": "L",
    "stateOrProvinceName": "ST",
    "postalCode": "PC",
    "countryName": "C",
    "unstructuredName": "UNSTRUCTUREDNAME",
    "unstructuredAddress": "UNSTRUCTUREDADDRESS",
    "dnQualifier": "DNQ",
}
_ALIASES = {"E": "MAIL", "USERID": "UID", "SP": "ST", "S": "ST"}
_TYPES = "|".join(["SERIALNUMBER", *_KEYWORDS.values(), *_ALIASES])
_REPEATABLE = ("OU", "DC")
_ESCAPE = r'\\[0-9a-fA-F]{2}|\\[,;+=<>#*"\\ ]'
_QUOTED = rf'(?:{_ESCAPE}|[^"\\])+'
_PLAIN = rf'(?! )(?:{_ESCAPE}|[^,;"\\+]|\+(?! *(?i:{_TYPES})=))+?'
_ELEMENT = re.compile(rf' *({_TYPES})= *(?:"({_QUOTED})"|({_PLAIN})) *(?=[,;]|\Z)')
_SERIAL = re.compile(r"(?i)[0-9a-f]{2}(:[0-9a-f]{2})*|\*[0-9a-f:]*\*?|[0-9a-f:]*\*")
_INVISIBLE = re.compile(
    r"[\x00-\x1f\x7f-\x9f\xad\u034f\u061c\u115f\u1160\u17b4\u17b5\u180b-\u180f\u200b-\u200f"
    r"\u2028-\u202e\u2060-\u206f\u3164\ufe00-\ufe0f\ufeff\uffa0\ufff0-\ufffb"
    r"\U0001bca0-\U0001bca3\U0001d173-\U0001d17a\U000e0000-\U000e0fff]"
)


class PeerPattern:
    """A pattern such as `CN=QM*,O=FerryMQ`. Raises `ValueError` if the text is invalid."""

    def __init__(self, text: str) -> None:
        if len(text) > _LENGTH_MAX:
            raise ValueError(f"the peer name is longer than {_LENGTH_MAX} characters")
        self._elements: list[tuple[str, re.Pattern[str]]] = []
        position = 0
        while position <= len(text):
            element = _ELEMENT.match(text, position)
            if not element:
                raise ValueError(
                    f"invalid peer name {text!r} at character {position + 1}: "
                    "expected TYPE=value with an upper-case type, such as CN=QM1"
                )
            self._add(_ALIASES.get(element[1], element[1]), element[2] or element[3])
            position = element.end() + 1

    def matches(self, subject: Subject, serial_hex: str) -> bool:
        seen: Counter[str] = Counter()
        for keyword, wanted in self._elements:
            if keyword == "SERIALNUMBER":
                values = [":".join(re.findall("..", serial_hex))]
            else:
                values = _values(subject, keyword)
            level = seen[keyword]
            seen[keyword] += 1
            if level >= len(values) or _INVISIBLE.search(values[level]):
                return False
            if not wanted.fullmatch(values[level]):
                return False
        return True

    def _add(self, keyword: str, value: str) -> None:
        if keyword not in _REPEATABLE and keyword in dict(self._elements):
            raise ValueError(f"a peer name may have only one {keyword}")
        if keyword == "SERIALNUMBER":
            if not _SERIAL.fullmatch(value):
                raise ValueError("SERIALNUMBER takes hex pairs separated by colons")
            value = value if "*" in value else value.removeprefix("00:")
        self._elements.append((keyword, _compile(value)))


def describe(subject: Subject) -> str:
    attributes = (attribute for rdn in reversed(subject) for attribute in rdn)
    return ",".join(f"{_KEYWORDS.get(name, name)}={value}" for name, value in attributes)


def _values(subject: Subject, keyword: str) -> list[str]:
    """The values of one attribute from the highest level down; none if they are ambiguous."""
    sets = [[value for name, value in rdn if _KEYWORDS.get(name) == keyword] for rdn in subject]
    values = [value for rdn in sets for value in rdn]
    groups = sets if keyword in _REPEATABLE else [values]
    return [] if any(len(group) > 1 for group in groups) else values


def _compile(value: str) -> re.Pattern[str]:
    tokens = re.findall(rf"(?s){_ESCAPE}|.", value)
    start = ".*" if tokens[0] == "*" else ""
    end = ".*" if tokens[-1] == "*" else ""
    tokens = tokens[bool(start) : len(tokens) - bool(end)]
    pieces = (bytes.fromhex(t[1:]) if len(t) == 3 else t[-1].encode() for t in tokens)
    literal = b"".join(pieces).decode()
    if _INVISIBLE.search(literal):
        raise ValueError("a peer name cannot contain control or invisible characters")
    return re.compile(start + re.escape(literal) + end, re.ASCII | re.IGNORECASE)
