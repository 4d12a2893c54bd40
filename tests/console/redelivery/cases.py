"""The combinations of origin, way of failing and destination, and what each must lead to."""

from dataclasses import dataclass, field
from itertools import cycle
from random import Random

from .jms import CLIENT_ID

DEADQ = "DEAD.LETTER.QUEUE"

_JMS = ["rollback", "throw", "limit"]
_NATIVE = ["back_out", "reject"]
# These need an origin that outlives its consumer. `interrupt` leaves its message, so it comes last.
_LASTING = ["close", "disconnect", "interrupt"]
# Each kind of origin, with its ways of failing. Those are the methods of `Application`.
ORIGINS = {
    "queue": [*_JMS, *_NATIVE, "expire", *_LASTING],
    "alias": [*_JMS, *_NATIVE, "expire", *_LASTING],
    "long_name": [*_JMS, *_NATIVE, "expire", *_LASTING],
    "channel": [*_JMS, *_NATIVE, "refuse", *_LASTING],
    "temporary": [*_JMS, "expire"],
    "durable": [*_JMS, "expire", "refuse", *_LASTING],
    "shared_durable": [*_JMS, "expire", "refuse", *_LASTING],
    "shared": [*_JMS, "expire"],
    "subscriber": [*_JMS, *_NATIVE, "expire"],
    "native_durable": _NATIVE,
}
_SUBSCRIPTIONS = ["durable", "shared_durable", "shared", "subscriber", "native_durable"]

# Each destination, with its policy. The first two are at QM2, and a rule leads to `poison`.
DESTINATIONS = {
    "remote": "EXPACT(DLQ)",
    "remote_backout": "EXPACT(DLQ)",
    "deadq": "EXPACT(DLQ)",
    "backout": "EXPACT(EXPIRYQ) EXPNAME(EXPIRED)",
    "individual": "EXPACT(DLQ) DLQMODE(INDIVIDUAL)",
    "common": "EXPACT(DLQ) DLQMODE(SHARED) DLQNAME(COMMON)",
    "poison": "EXPACT(DLQ) DLQMODE(SHARED) DLQNAME(COMMON)",
}
_APPLICATIONS = ["jms", "native"]
_OPERATORS = ["cli", "rest", "console"]

Facts = dict[str, object]


@dataclass(eq=False)
class Origin:
    kind: str
    destination: str
    threshold: int
    name: str
    """The local queue or the topic."""

    @property
    def is_subscription(self) -> bool:
        return self.kind in _SUBSCRIPTIONS

    @property
    def is_remote(self) -> bool:
        return self.destination.startswith("remote")

    @property
    def has_ended(self) -> bool:
        """At the retry. A shared subscription is created again, with its name and a new queue."""
        return self.kind in ("temporary", "subscriber")

    @property
    def subscription(self) -> str | None:
        if not self.is_subscription or self.kind == "subscriber":
            return None
        return self.name if self.kind == "native_durable" else f"{CLIENT_ID}:{self.name}"

    @property
    def label(self) -> str:
        """As dead letters name it."""
        if self.subscription:
            return f"topic {self.name}, subscription {self.subscription}"
        return f"topic {self.name}" if self.is_subscription else self.name

    @property
    def address(self) -> str:
        return f"alias.{self.name}" if self.kind == "alias" else self.name

    @property
    def source(self) -> dict[str, str]:
        """The arguments for a JMS consumer."""
        if self.is_subscription:
            return {"topic": self.name, "kind": self.kind, "subscription": self.name}
        return {"queue": self.address}

    @property
    def dead_letter_queue(self) -> str:
        stem = self.name
        if self.is_subscription:
            stem = f"SUB.{self.subscription}" if "durable" in self.kind else f"TOPIC.{self.name}"
        return {
            "backout": "BACKOUT",
            "remote_backout": "BACKOUT",
            "individual": f"DLQ.{stem}",
            "common": "COMMON",
            "poison": f"SYSTEM.{stem};POISON" if self.is_subscription else f"{stem};POISON",
        }.get(self.destination, DEADQ)


@dataclass(eq=False)
class Case:
    origin: Origin
    failure: str
    sender: str
    """`text` or `bytes` for JMS, or `ebcdic` for native text."""
    ttl_ms: int
    prefetch: int
    listeners: int
    retry: str = ""
    """The interface that retries it."""
    facts: Facts = field(default_factory=dict)
    """The first reader adds those that an application cannot know, and all others must agree."""

    @property
    def label(self) -> str:
        return f"{self.origin.kind}/{self.failure}/{self.origin.destination}"

    @property
    def qmgr(self) -> str:
        return "QM2" if self.origin.is_remote else "QM1"

    @property
    def dead_letter_queue(self) -> str:
        has_expiry_queue = (self.failure, self.origin.destination) == ("expire", "backout")
        return "EXPIRED" if has_expiry_queue else self.origin.dead_letter_queue

    @property
    def is_republished(self) -> bool:
        """An application consumes it and sends it to REPAIRED."""
        return self.retry in _APPLICATIONS

    @property
    def is_refused(self) -> bool:
        return self.origin.has_ended and self.qmgr == "QM1" and not self.is_republished

    @property
    def keeps_lifetime(self) -> bool:
        """The retry gives it the time that it had left."""
        has_time_left = self.ttl_ms > 0 and self.failure != "expire"
        return has_time_left and not self.is_republished

    @property
    def attempts(self) -> int:
        fixed = {"limit": 1, "reject": 1, "expire": 0, "refuse": 0}
        return fixed.get(self.failure, self.origin.threshold)

    def known_facts(self) -> Facts:
        origin = self.origin
        reasons = {"limit": 9008, "reject": 9008, "expire": 258, "refuse": 2051}
        facts = {
            "body": f"{self.label} für 5 £",
            "type": "bytes" if self.sender == "bytes" else "text",
            "persistent": True,
            "Reason": reasons.get(self.failure, 2362),
            "QueueManager": "QM1",
            "Queue": origin.label,
            "Topic": origin.name if origin.is_subscription else None,
            "Subscription": origin.subscription,
            "Attempts": self.attempts,
        }
        if not self.ttl_ms:
            facts["Expiration"] = None
        if self.failure in _NATIVE:
            facts["Cause"] = f"no stock for {origin.kind}"
        return facts

    def is_possible(self) -> bool:
        return self.failure != "refuse" or self.dead_letter_queue == DEADQ

    def interfaces(self) -> list[str]:
        """Those that may take it from its queue."""
        if self.origin.destination == "poison":
            return [*_OPERATORS, "rules"]
        return _APPLICATIONS + _OPERATORS + ["rules"] * (self.dead_letter_queue != "EXPIRED")


def generate(seed: int, is_complete: bool) -> list[Case]:
    """Unless it is complete, the seed chooses one destination for each origin and failure."""
    random, cases = Random(seed), []
    thresholds = random.sample([1, 2, 2, 2, 3, 3, 3], len(DESTINATIONS))
    for d, destination in enumerate(DESTINATIONS):
        turns = cycle(random.sample([*_APPLICATIONS, *_OPERATORS, "rules"], 6))
        for o, (kind, failures) in enumerate(ORIGINS.items()):
            suffix = "-with-hyphens-and-more-than-48-characters" * (kind == "long_name")
            origin = Origin(kind, destination, thresholds[d], f"{destination}.{kind}{suffix}")
            for f, failure in enumerate(failures):
                case = Case(
                    origin,
                    failure,
                    sender=random.choice(["text", "bytes", "ebcdic"]),
                    ttl_ms=200 if failure == "expire" else random.choice([0, 86_400_000]),
                    prefetch=random.choice([1, 10, 1000]),
                    listeners=random.choice([1, 2, 8]),
                )
                is_in_part = (d + o + f + seed) % len(DESTINATIONS) == 0 or failure == "refuse"
                if (is_in_part or is_complete) and case.is_possible():
                    case.retry = next(turn for turn in turns if turn in case.interfaces())
                    cases.append(case)
    return cases
