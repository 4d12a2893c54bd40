"""One queue manager is the specification of a uniform cluster.

FERRYMQ_COMPARISON_SEEDS chooses the programs, as `0-4999` or `81`.
"""

import asyncio
import os
import re

import pytest
from comparison import jms_steps, rounds
from comparison.program import Pair
from comparison.session import SERVICE
from comparison.system import System
from harness import ROOT, Cluster
from launcher import EXHAUSTIVE

from ferrymq.v1 import messaging_pb2 as pb

# A round each with a join, a failover and a hand-over. The first is whole, to make every call.
_LATER_LANES = range(rounds.LANES if EXHAUSTIVE else 10)
DEFAULT_SEEDS = [*range(rounds.LANES)]
DEFAULT_SEEDS += [number * rounds.LANES + lane for number in (1, 2) for lane in _LATER_LANES]
_BOUNDS = [int(it) for it in os.environ.get("FERRYMQ_COMPARISON_SEEDS", "").split("-") if it]
SEEDS = range(_BOUNDS[0], _BOUNDS[-1] + 1) if _BOUNDS else DEFAULT_SEEDS
SESSION_CALLS = {field.name for field in pb.SessionCall.DESCRIPTOR.oneofs_by_name["call"].fields}


async def compare(clusters, seeds):
    systems = clusters.map(System)
    try:
        return await rounds.run(systems, seeds), systems.cluster.used
    finally:
        for system in systems:
            await system.close()


# Each step has a deadline.
@pytest.mark.timeout(0)
def test_programs_see_on_a_cluster_what_they_see_on_one_queue_manager():
    with Cluster(1) as single, Cluster(3, "--uniform") as cluster:
        single.start()
        cluster.start()
        failures, used = asyncio.run(compare(Pair(single, cluster), SEEDS))
    for seed, report in failures.items():
        print(f"\nFERRYMQ_COMPARISON_SEEDS={seed}\n{report}")
    assert not sorted(failures)
    if len(SEEDS) >= len(DEFAULT_SEEDS):
        assert used == SESSION_CALLS | set(SERVICE.methods_by_name), "a call has no generator"


def test_every_call_of_the_server_has_a_generator():
    source = (ROOT / "crates/ferrymq-messaging/src/application/call.rs").read_text()
    variants = re.search(r"enum Call \{(.*?)\n\}", source, re.DOTALL)[1]
    grpc = {name.title().replace("_", "") for name in SESSION_CALLS}
    grpc |= {"BackOut", "OpenTopic", "Upload"}
    # A listener makes these for itself. They name no object.
    internal = {"Lane", "Invalid"}
    # Only the Java library sends this, for XA at one named queue manager. Its suite tests it.
    internal |= {"Merge"}
    assert set(re.findall(r"\n    (\w+)", variants)) <= grpc | jms_steps.CALLS | internal
