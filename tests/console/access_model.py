"""A reference model of access, written from the manual, for `test_access.py`.

1. A message arrives only where its putter may put at that moment.
2. A profile that also matches a linked queue grants only what the user has there.
3. The same records authorise operators.

The queues are on QM1. QM2 has only remote queues that lead there.
"""

import re
from dataclasses import dataclass, field
from random import Random

DEADQ = "DEAD.LETTER.QUEUE"
SOURCES = ["PAY.A", "PAY.B", "RISK.A"]
BACKOUT = ["PAY.FAILED", "FAILED"]
DEAD_LETTERS = {"DLQ.PAY.A": "PAY.A"}
LOCAL = [*SOURCES, *BACKOUT, *DEAD_LETTERS, DEADQ]
ALIASES = ["PAY.IN", "IN"]
REMOTE = ["PAY.TO", "TO"]
PATTERNS = ["**", "PAY.**", "PAY.*", "RISK.**", "DLQ.**", "*.A"]
AUTHORITIES = ["PUT", "GET", "BROWSE", "DSP", "CLR"]
GROUPS = {"ann": ["Applications", "pay"], "bob": ["Applications", "pay", "risk"]}
ENTITIES = ["GROUP('Applications')", "GROUP('pay')", "GROUP('risk')", "PRINCIPAL('ann')"]

_WILDCARDS = {"**": ".+", "*": "[^.]*"}
_END = 3


def _parts(profile: str) -> list[str]:
    return re.findall(r"\*\*|.", profile)


def matches(profile: str, name: str) -> bool:
    pattern = "".join(_WILDCARDS.get(part, re.escape(part)) for part in _parts(profile))
    return re.fullmatch(pattern, name) is not None


def specificity(profile: str) -> list[int]:
    """From the left, a character beats the end of the profile, then `*`, then `**`."""
    return [{"**": 1, "*": 2}.get(part, 5) for part in _parts(profile)] + [_END]


@dataclass
class QueueManager:
    # By entity and profile.
    records: dict[tuple[str, str], set[str]] = field(default_factory=dict)
    # Of aliases and remote queues.
    targets: dict[str, str] = field(default_factory=dict)
    backout: dict[str, str] = field(default_factory=dict)

    def links(self, name: str) -> list[str]:
        sources = [source for source, queue in self.backout.items() if queue == name]
        known = [self.targets.get(name) if name in ALIASES else None, DEAD_LETTERS.get(name)]
        return sources + [it for it in known if it]

    def rights(self, user: str, name: str, closed: tuple[str, ...] = ()) -> set[str]:
        """`closed` are the queues to which `name` leads, and which the user may not use."""
        total = set()
        for entity in [f"PRINCIPAL('{user}')", *(f"GROUP('{it}')" for it in GROUPS[user])]:
            own = [it for who, it in self.records if who == entity and matches(it, name)]
            profile = max(own, key=specificity, default=None)
            if profile is None or (profile, name) == ("**", DEADQ):
                continue
            if any(matches(profile, it) for it in closed):
                continue
            allowed = set(self.records[entity, profile])
            for linked in self.links(name):
                if matches(profile, linked):
                    allowed &= self.rights(user, linked)
            total |= allowed
        return total


@dataclass
class Model:
    here: QueueManager = field(default_factory=QueueManager)
    there: QueueManager = field(default_factory=QueueManager)

    def may(self, user: str, name: str, *authorities: str) -> bool:
        at = self.there if name in REMOTE else self.here
        return at.rights(user, name) >= set(authorities)

    def final(self, name: str) -> str:
        """The local queue on which a put to this name ends."""
        target = (self.here.targets | self.there.targets).get(name)
        return self.final(target) if target else name

    def may_arrive(self, user: str, name: str) -> bool:
        return self.may(user, name, "PUT") or self._has_route(user, (name,))

    def _has_route(self, user: str, later: tuple[str, ...]) -> bool:
        return any(
            "PUT" in at.rights(user, start, later) or self._has_route(user, (start, *later))
            for at in [self.here, self.there]
            for start, target in at.targets.items()
            if target == later[0]
        )

    def point(self, random: Random, name: str) -> tuple[str, str]:
        """Gives a queue another target or backout queue. Returns the queue manager and command."""
        ordinary = [*SOURCES, *BACKOUT]
        if name in ALIASES:
            target = self.here.targets[name] = random.choice(ordinary)
            return "QM1", f"DEFINE QALIAS({name}) TARGET({target}) REPLACE"
        if name in REMOTE:
            target = self.there.targets[name] = random.choice(ordinary + ALIASES)
            return "QM2", f"DEFINE QREMOTE({name}) RNAME({target}) RQMNAME(QM1) REPLACE"
        target = self.here.backout[name] = random.choice(BACKOUT)
        return "QM1", f"ALTER QLOCAL({name}) BOQNAME({target})"

    def set_record(self, random: Random, name: str) -> tuple[str, str]:
        """Sets or deletes a record whose profile matches the name."""
        qmgr, at = ("QM2", self.there) if name in REMOTE else ("QM1", self.here)
        profile = random.choice([name, *(it for it in PATTERNS if matches(it, name))])
        # Most are for the group that has `**`, because only those can close a queue.
        [entity] = random.choices(ENTITIES, weights=[8, 1, 1, 1])
        record = f"AUTHREC PROFILE('{profile}') OBJTYPE(QUEUE) {entity}"
        if (entity, profile) in at.records and random.random() < 0.5:
            del at.records[entity, profile]
            return qmgr, f"DELETE {record}"
        share = random.choice([0, 0.5, 0.9])
        granted = at.records[entity, profile] = {
            it for it in AUTHORITIES if random.random() < share
        }
        words = ",".join(sorted(granted)) or "NONE"
        return qmgr, f"SET {record} AUTHRMV(ALL)\nSET {record} AUTHADD({words})"

    def change(self, random: Random, name: str) -> tuple[str, str]:
        """A change that may concern this queue."""
        at = self.there if name in REMOTE else self.here
        near = random.choice([name, name, self.final(name), *at.links(name)])
        if near in [*SOURCES, *ALIASES, *REMOTE] and random.random() < 0.2:
            return self.point(random, near)
        return self.set_record(random, near)
