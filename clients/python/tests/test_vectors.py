"""The CCDT vectors that the Rust client passes too, and peer name patterns."""

import copy
import itertools
import json
import os
import urllib.parse
from collections import Counter

import pytest
from harness import ROOT, fails

from ferrymq import MQError
from ferrymq._connector import locate
from ferrymq._endpoint import parse_mqserver
from ferrymq._peer_name import PeerPattern
from ferrymq._tls import TlsFiles
from ferrymq.ccdt import download
from ferrymq.ccdt._proxy import proxy_for
from ferrymq.ccdt.selection import Selector, fnv1a64, required_name, splitmix64
from ferrymq.ccdt.table import parse

VECTORS = json.loads((ROOT / "clients/ccdt-vectors.json").read_bytes())


def load(case):
    channels = parse(json.dumps(VECTORS["tables"][case["table"]]).encode()).channels
    return channels, Selector(channels, case["host"], case["seed"])


def set_only(monkeypatch, variables):
    for name in list(os.environ):
        if name.startswith(("MQ", "FERRYMQ_URL")) or name.lower().endswith("_proxy"):
            monkeypatch.delenv(name)
    for name, value in variables.items():
        monkeypatch.setenv(name, value)


def test_generator_and_host_seeds():
    for case in VECTORS["generator"]:
        outputs = itertools.islice(splitmix64(case["seed"]), len(case["outputs"]))
        assert list(map(str, outputs)) == case["outputs"]
    for case in VECTORS["host_seeds"]:
        assert str(fnv1a64(case["host"])) == case["seed"]


@pytest.mark.parametrize("case", VECTORS["selection"], ids=lambda case: case["name"])
def test_selection(case):
    channels, selector = load(case)
    if "reason" in case:
        with fails(case["reason"]):
            selector.order(case["queue_manager"])
        return
    assert (required_name(case["queue_manager"]) or None) == case["required_name"]
    for connect in case["connects"]:
        order = list(selector.order(case["queue_manager"]))
        assert [channels.index(channel) for channel in order] == connect["order"]
        assert [str(a) for channel in order for a in channel.addresses] == connect["addresses"]
        for index in connect["failed"]:
            selector.report_failure(channels[index])


@pytest.mark.parametrize("case", VECTORS["distribution"])
def test_distribution(case):
    channels, selector = load(case)
    firsts = Counter(next(selector.order(case["queue_manager"])) for _ in range(case["connects"]))
    assert [firsts[channel] for channel in channels] == case["first_choices"]


@pytest.mark.parametrize("case", VECTORS["errors"])
def test_errors(case):
    words = f"line {case['line']}," if "line" in case else case.get("contains")
    with fails(2278, words) as caught:
        parse(case["text"].encode())
    assert caught.value.path == case.get("path", "")


@pytest.mark.parametrize("case", VECTORS["accepted"])
def test_accepted(case):
    table = parse(case["text"].encode())
    assert sorted(warning.path for warning in table.warnings) == case["warnings"]
    channel = table.channels[0]
    assert (not channel.unusable) == case["usable"]
    if "addresses" in case:
        assert list(map(str, channel.addresses)) == case["addresses"]
    if "cipher_spec" in case:
        assert channel.cipher_spec == case["cipher_spec"]


@pytest.mark.parametrize("case", VECTORS["unknown_keys"], ids=lambda case: case["key"])
def test_unknown_keys(case):
    document = copy.deepcopy(VECTORS["tables"]["names"])
    entry, section = document["channel"][0], case["section"]
    (entry.setdefault(section, {}) if section else entry)[case["key"]] = "x"
    table = parse(json.dumps(document).encode())
    [warning] = table.warnings
    assert warning.path == ".".join(filter(None, ["$.channel[0]", section, case["key"]]))
    assert case["advice"] in warning.text
    unusable = [channel.unusable for channel in table.channels]
    assert unusable == ["" if case["usable"] else str(warning)] + [""] * 5


@pytest.mark.parametrize("case", VECTORS["encodings"], ids=str)
def test_encodings(case):
    text = json.dumps(VECTORS["tables"]["names"])
    file = ("\ufeff" * case["mark"] + text).encode(case["encoding"])
    if "contains" in case:
        with fails(2278, case["contains"]):
            parse(file)
        return
    assert list(map(vars, parse(file).channels)) == list(map(vars, parse(text.encode()).channels))


@pytest.mark.parametrize("case", VECTORS["locations"], ids=lambda case: str(case["variables"]))
def test_locations(case, monkeypatch):
    set_only(monkeypatch, case["variables"])
    if case.get("error"):
        with pytest.raises(MQError, match="file:"):
            locate("", "", None, TlsFiles())
        return
    expected = case.get("url") or os.path.abspath(case["file"])
    assert locate("", "", None, TlsFiles())._name == expected


@pytest.mark.parametrize("case", VECTORS["credentials"], ids=lambda case: case["url"])
def test_credentials(case):
    assert download._request(case["url"]).get_header("Authorization") == case["authorization"]


@pytest.mark.parametrize("case", VECTORS["proxies"], ids=lambda case: str(case["variables"]))
def test_proxies(case, monkeypatch):
    set_only(monkeypatch, case["variables"])
    proxy = proxy_for(urllib.parse.urlsplit(case["url"]).hostname)
    assert (proxy and f"{proxy.hostname}:{proxy.port or 80}") == case["proxy"]
    if "credentials" in case:
        assert urllib.parse.unquote(f"{proxy.username}:{proxy.password}") == case["credentials"]


@pytest.mark.parametrize("case", VECTORS["mqserver"], ids=lambda case: case["text"])
def test_mqserver(case):
    if case.get("error"):
        with fails(2278, "MQSERVER"):
            parse_mqserver(case["text"], tls=False)
        return
    channel = parse_mqserver(case["text"], tls=False)
    assert (channel.name, list(map(str, channel.addresses))) == (case["channel"], case["addresses"])


SUBJECT = [
    [("stateOrProvinceName", "Zürich")],
    [("organizationName", "Ferry, Inc.")],
    [("organizationalUnitName", "IT")],
    [("organizationalUnitName", "Nodes")],
    [("localityName", "A")],
    [("localityName", "B")],
    [("title", "a\u200bb")],
    [("commonName", "QM1")],
]


@pytest.mark.parametrize(
    "pattern",
    [
        "CN=qm1",
        " CN= QM1 ; OU=IT",
        "CN=*",
        "CN=Q*",
        "CN=*M*",
        'O="Ferry, Inc."',
        r"O=Ferry\, Inc.",
        "OU=IT,OU=Nodes",
        r"S=Z\C3\BCrich",
        "SERIALNUMBER=00:8a:01",
    ],
)
def test_peer_name_matches(pattern):
    assert PeerPattern(pattern).matches(SUBJECT, "8A01")


@pytest.mark.parametrize(
    "pattern",
    [
        "CN=QM",
        "CN=Q*1",
        "CN=QM.",
        r"CN=QM\*",
        'CN="QM1 "',
        "OU=Nodes",
        "OU=Nodes,OU=IT",
        "L=A",
        "T=*",
        "C=*",
        "ST=ZÜRICH",
        "CN=QM1,SERIALNUMBER=8A",
    ],
)
def test_peer_name_does_not_match(pattern):
    assert not PeerPattern(pattern).matches(SUBJECT, "8A01")


@pytest.mark.parametrize(
    "pattern",
    [
        "cn=a",
        "CN =a",
        "CN=",
        "CN= ",
        "CN=a,",
        "CN=a,CN=b",
        'CN="a',
        "CN=a+O=b",
        r"CN=\q",
        "SERIALNUMBER=1",
    ],
)
def test_peer_name_is_invalid(pattern):
    with pytest.raises(ValueError, match=r"peer name|SERIALNUMBER"):
        PeerPattern(pattern)
