"""The vectors of binary tables, which the Rust client passes too."""

import json
from typing import Any

import pytest
from harness import ROOT, fails

from ferrymq import CcdtError
from ferrymq.ccdt._binary import MAGIC, to_json
from ferrymq.ccdt.schema import SIZE_BYTES_MAX
from ferrymq.ccdt.selection import fnv1a64, splitmix64
from ferrymq.ccdt.table import parse

VECTORS = json.loads((ROOT / "clients/ccdt-binary-vectors.json").read_bytes())


def build(case: dict[str, Any]) -> bytes:
    base = VECTORS["files"][case["file"]]
    file = bytearray(case.get("length", base["length"]))
    for offset, value in base["writes"] + case.get("writes", []):
        data = value.encode("latin-1") if isinstance(value, str) else value.to_bytes(4, "little")
        file[offset : offset + len(data)] = data
    return bytes(file)


@pytest.mark.parametrize("case", VECTORS["accepted"], ids=lambda case: case["name"])
def test_accepted(case: dict[str, Any]) -> None:
    value = json.loads(to_json(build(case), SIZE_BYTES_MAX))
    for key in case["at"].split("/")[1:]:
        value = value[int(key) if key.isdigit() else key]
    assert value == case["json"]
    assert [not channel.unusable for channel in parse(build(case)).channels] == case["usable"]


@pytest.mark.parametrize("case", VECTORS["errors"])
def test_errors(case: dict[str, Any]) -> None:
    with fails(2278) as caught:
        parse(build(case))
    assert case["contains"] in caught.value.text


@pytest.mark.parametrize("name", VECTORS["files"])
def test_every_truncation_is_refused(name: str) -> None:
    file = build({"file": name})
    for length in range(len(file)):
        with fails(2278, "cut short" if length >= len(MAGIC) else None):
            parse(file[:length])


@pytest.mark.parametrize("case", VECTORS["mutations"], ids=lambda case: case["file"])
def test_mutations_drop_no_peer_name_or_exit(case: dict[str, Any]) -> None:
    original, random, outcomes = build(case), splitmix64(case["seed"]), []
    for offset in range(len(MAGIC), len(original)):
        file = original[:offset] + bytes([next(random) % 256]) + original[offset + 1 :]
        try:
            text = to_json(file, SIZE_BYTES_MAX)
        except CcdtError as error:
            outcomes.append(error.text.partition(";")[0])
        else:
            assert all(channel.unusable or channel.peer_name for channel in parse(text).channels)
            outcomes.append(text.decode())
    assert str(fnv1a64("".join(outcomes))) == case["digest"]
