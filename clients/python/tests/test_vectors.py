"""The CCDT vectors that the Rust client passes too, and peer name patterns."""

import itertools
import json
from collections import Counter

import pytest
from harness import ROOT, fails

from ferrymq._endpoint import parse_mqserver
from ferrymq._peer_name import PeerPattern
from ferrymq.ccdt.selection import Selector, fnv1a64, required_name, splitmix64
from ferrymq.ccdt.table import parse

VECTORS = json.loads((ROOT / "clients/ccdt-vectors.json").read_bytes())


def load(case):
    channels = parse(json.dumps(VECTORS["tables"][case["table"]]).encode()).channels
    return channels, Selector(channels, case["host"], case["seed"])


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
    assert (not table.channels[0].unusable) == case["usable"]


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
