"""Dead letters of every origin, way of failing and destination, after a failover and a restart.

1. A dead letter is as safe as its sender asked.
2. All interfaces show and select the same facts, and a message that lives again has none.
3. The application sees exactly as many deliveries as the threshold allows.
4. A dead letter that fails again does not keep others from the consumer.

A run reports all its mismatches, by `origin/failure/destination`.
By default it has a seventh of the combinations. Each of `FERRYMQ_REDELIVERY_SEEDS=1,2` has all.
"""

import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager
from os import environ
from random import Random

import pytest

from nodes import PATIENCE, Cluster, wait_until
from redelivery import application, interfaces
from redelivery.cases import DEADQ, Case, Facts, Origin, generate
from redelivery.interfaces import PROPERTIES, by_facts, by_label, jms_facts, native_facts
from redelivery.site import Site

SEEDS = [int(seed) for seed in environ.get("FERRYMQ_REDELIVERY_SEEDS", "2").split(",")]
IS_COMPLETE = "FERRYMQ_REDELIVERY_SEEDS" in environ
ALL = "label IS NOT NULL"
# More deliveries than the growing delays allow in the time that a test may take.
SPINNING = 25


@pytest.mark.tools
@pytest.mark.parametrize("seed", SEEDS)
def test_every_dead_letter_keeps_its_facts_and_can_be_retried(seed: int) -> None:
    with Cluster(3, "--replicas=3") as cluster, Site(cluster) as site:
        site.start()
        run = Run(site, seed)
        try:
            run.perform()
        finally:
            print(*run.report(), sep="\n")
        assert not run.report(), f"seed {seed}: the output lists the mismatches"


def grouped(cases: Iterable[Case], key: Callable) -> dict:
    groups = defaultdict(list)
    for case in cases:
        groups[key(case)].append(case)
    return dict(groups)


class Run:
    def __init__(self, site: Site, seed: int) -> None:
        self._site, self._random, self._cases = site, Random(seed), generate(seed, IS_COMPLETE)
        self._applications = {case: application.Application(site, case) for case in self._cases}
        self._mismatches: dict[str, list[str]] = defaultdict(list)
        self._rest, self._rules = interfaces.Rest(site), interfaces.Rules(site)
        self._readers = {
            "jms": interfaces.JmsClient(site),
            "native": interfaces.NativeClient(site),
            "cli": interfaces.CommandLine(site),
            "rest": self._rest,
            "console": interfaces.Console(site),
        }

    def report(self) -> list[str]:
        return [
            "\n    ".join([f"{check} ({len(lines)})", *lines])
            for check, lines in sorted(self._mismatches.items())
        ]

    def perform(self) -> None:
        self._fail_messages()
        self._site.fail_over()
        self._site.restart()
        self._check_attempts()
        self._await_moves()
        for qmgr, cases in grouped(self._cases, lambda case: case.qmgr).items():
            self._site.connect(qmgr)
            queues = self._locate(cases)
            for queue, dead in queues.items():
                self._read(queue, dead)
                self._select(queue, dead)
            with self._step("2: names in the console", qmgr):
                self._readers["console"].check_names()
            self._retry(queues)
            self._check_log()
        for origin in grouped(self._cases, lambda case: case.origin):
            # No application can consume from a poison queue.
            if origin.kind == "queue" and origin.destination != "poison":
                self._check_no_spinning(origin)

    def _expect(self, check: str, subject: str, actual: object, expected: object) -> None:
        if actual != expected:
            self._mismatches[check].append(f"{subject}: {actual!r}, expected {expected!r}")

    @contextmanager
    def _step(self, check: str, subject: str) -> Iterator[None]:
        """Records an error as a mismatch, so that the run goes on."""
        try:
            yield
        except Exception as error:
            self._mismatches[check].append(f"{subject}: {error!r}")

    def _fail_messages(self) -> None:
        application.define_shared_objects(self._site)
        for destination, cases in grouped(self._cases, lambda c: c.origin.destination).items():
            origins = list(grouped(cases, lambda case: case.origin))
            application.define_destination(self._site, destination, origins[0].threshold, origins)
            for case in cases:
                with self._step("3: failing", case.label):
                    self._applications[case].start()
        # The answer to a persistent put shows that all earlier work is durable.
        self._site.native.put("ORDERS", "barrier")

    def _check_attempts(self) -> None:
        for destination, cases in grouped(self._cases, lambda c: c.origin.destination).items():
            self._site.mqsc(application.set_deadq(destination))
            for case in cases:
                with self._step("3: failing", case.label):
                    self._applications[case].finish()
        for case, consumer in self._applications.items():
            expected = [(case.label, count + 1) for count in range(case.attempts)]
            self._expect("3: deliveries", case.label, consumer.deliveries, expected)

    def _await_moves(self) -> None:
        """Those of the channel and of the poison rule."""
        with self._step("1: moves", "QM1"):
            wait_until(lambda: "QM2" not in self._site.filled_queues())
            wait_until(lambda: self._rest.read("COMMON", "label LIKE '%/poison'"), {})

    def _places(self) -> dict[str, list[str]]:
        """The queues that have a message, by its label."""
        places = defaultdict(list)
        for queue in self._site.filled_queues():
            for message in self._rest.documents(queue, selector=ALL):
                places[message["properties"]["label"]].append(queue)
        return places

    def _locate(self, cases: list[Case]) -> dict[str, list[Case]]:
        places = self._places()
        for case in cases:
            self._expect("1: queue", case.label, places[case.label], [case.dead_letter_queue])
        found = (case for case in cases if places[case.label] == [case.dead_letter_queue])
        return grouped(found, lambda case: case.dead_letter_queue)

    def _read(self, queue: str, cases: list[Case]) -> None:
        for case in cases:
            case.facts |= {"delivery count": 1, "JMSExpiration": 0}
        for name, reader in self._readers.items():
            with self._step(f"2: {name} reads", queue):
                seen = reader.read(queue, ALL)
                for case in cases:
                    self._expect(f"2: {name} lists", case.label, case.label in seen, True)
                    for fact, value in seen.get(case.label, {}).items():
                        expected = case.facts.setdefault(fact, value)
                        if fact == "headline":
                            # Without a cause, the console explains the reason code.
                            expected = case.facts["Cause"] or value
                        self._expect(f"2: {name} shows {fact}", case.label, value, expected)
        for case in cases:
            blames = "redelivery limit" in (case.facts["Cause"] or "")
            self._expect("2: blames the client", case.label, blames, case.failure == "limit")
            if case.ttl_ms:
                self._expect("2: has an expiry", case.label, bool(case.facts["Expiration"]), True)

    def _select(self, queue: str, cases: list[Case]) -> None:
        """By all the facts of some dead letters, and by the id in the sender's log."""
        chosen = self._random.sample(cases, min(len(cases) // 2 or 1, 3))
        terms = [by_facts(case) for case in chosen]
        selector = " OR ".join(terms)
        expected = sorted(case.label for case in cases if by_facts(case) in terms)
        for name, reader in self._readers.items():
            with self._step(check := f"2: {name} selects", queue):
                self._expect(check, queue, sorted(reader.read(queue, selector)), expected)
        for case in cases:
            found = self._rest.read(queue, f"{by_label([case])} AND {by_facts(case)}")
            self._expect("2: its own facts select it", case.label, list(found), [case.label])
        case = chosen[0]
        if "rules" in case.interfaces():
            with self._step(check := "2: rules select", queue):
                self._expect(check, queue, self._rules.count(queue, selector), len(expected))
        message_id = case.facts["JMSMessageID"] or case.facts["id"]
        origin = case.origin
        of_origin = sorted(each.label for each in cases if each.origin is origin)
        for name in ("cli", "rest", "console"):
            with self._step(check := f"2: {name} selects an origin", queue):
                found = self._readers[name].of_origin(queue, origin.label)
                self._expect(check, queue, sorted(found), of_origin)
            with self._step(check := f"2: {name} finds an id", queue):
                found = self._readers[name].find(queue, message_id)
                self._expect(check, queue, list(found), [case.label])

    def _retry(self, queues: dict[str, list[Case]]) -> None:
        site, cases = self._site, [case for cases in queues.values() for case in cases]
        retried = [case for case in cases if not case.is_republished and not case.is_refused]
        origins = grouped(retried, lambda case: case.origin)
        qmgr = site.qmgr
        if qmgr == "QM1":
            self._subscribe_again(origins)
        else:
            site.stop_way_back()
        retriers = self._readers | {"rules": self._rules}
        for (queue, name), group in grouped(
            cases, lambda c: (c.dead_letter_queue, c.retry)
        ).items():
            with self._step(f"2: {name} retries", queue):
                retriers[name].retry(queue, group)
        republished = self._readers["jms"].read("REPAIRED", ALL)
        self._check_alive([case for case in cases if case.is_republished], republished)
        if qmgr != "QM1":
            site.connect("QM1")
            self._subscribe_again(origins)
            site.start_way_back()
        for origin, group in origins.items():
            with self._step("2: the retry arrives", origin.name):
                self._receive_retried(origin, group)
        site.connect(qmgr)
        places = self._places()
        for case in cases:
            left = ["REPAIRED"] * case.is_republished + [case.dead_letter_queue] * case.is_refused
            self._expect("1: queue after the retry", case.label, places[case.label], left)

    def _subscribe_again(self, origins: Iterable[Origin]) -> None:
        for origin in origins:
            if origin.kind == "shared":
                self._site.jms.consume(prefetch=0, lasting=True, **origin.source)

    def _check_log(self) -> None:
        lines = self._site.cli("dlq", "log").splitlines()
        generated = [line for line in lines if "SYSTEM.MANAGED." in line]
        self._expect("2: names in the log", self._site.qmgr, generated, [])

    def _receive_retried(self, origin: Origin, cases: list[Case]) -> None:
        site, seen = self._site, {}
        if origin.has_ended:
            # Its retry came over a channel, which must dead-letter it again.
            wait_until(lambda: len(self._rest.read(DEADQ, by_label(cases))), len(cases))
            dead = self._rest.read(DEADQ, by_label(cases))
            for case in cases:
                for fact in ("body", "type", "persistent", "id", "Queue", "Topic", "Subscription"):
                    check = f"2: {fact} after a retry to an ended origin"
                    self._expect(check, case.label, dead[case.label][fact], case.facts[fact])
            return
        if origin.kind == "native_durable":
            with application.native_consumer(site, origin) as consumer:
                for _ in cases:
                    delivery = consumer.receive(timeout=PATIENCE)
                    assert delivery, "no message arrived"
                    with delivery:
                        seen[delivery.message.properties["label"]] = native_facts(delivery.message)
        else:
            with site.jms.consumer(**origin.source):
                for _ in cases:
                    message = site.jms.receive()
                    seen[message["label"]] = jms_facts(message)
                site.jms.call("commit")
        self._check_alive(cases, seen)

    def _check_alive(self, cases: list[Case], seen: dict[str, Facts]) -> None:
        for case in cases:
            self._expect("2: the retry arrives", case.label, case.label in seen, True)
            expected = case.facts | dict.fromkeys(PROPERTIES)
            if (case.origin.kind, case.sender) == ("shared", "ebcdic"):
                # A non-durable subscriber sees native publications as non-persistent.
                expected["persistent"] = case.is_republished
            for fact, value in seen.get(case.label, {}).items():
                check = f"2: {fact} after a retry by {case.retry}"
                if fact == "JMSExpiration" and case.keeps_lifetime:
                    # The time on the dead-letter queue does not count.
                    self._expect(check, case.label, value > (case.facts["Expiration"] or 0), True)
                elif not (fact == "JMSMessageID" and case.retry == "jms"):
                    self._expect(check, case.label, value, expected[fact])

    def _check_no_spinning(self, origin: Origin) -> None:
        """A dead-letter consumer always rolls back the first of two messages."""
        site, queue, labels = self._site, origin.dead_letter_queue, []
        with self._step("4: the second dead letter", queue):
            if site.qmgr != "QM1":
                site.connect("QM1")
            site.mqsc(application.set_deadq(origin.destination))
            for label in ("first", "second"):
                site.jms.send(label, **origin.source)
                with site.native.transaction() as transaction:
                    transaction.get(origin.name, selector=f"label = '{label}'", timeout=PATIENCE)
                    transaction.reject("no stock")
            both = "label IN ('first', 'second')"
            if origin.is_remote:
                site.connect("QM2")
                wait_until(lambda: len(self._rest.read(queue, both)), 2)
            with site.jms.consumer(queue=queue, selector=both):
                start = time.monotonic()
                while "second" not in labels or labels.count("first") < 2:
                    assert len(labels) < SPINNING, f"the first came {SPINNING} times"
                    labels.append(site.jms.receive()["label"])
                    site.jms.call("rollback" if labels[-1] == "first" else "commit")
                # A slow machine only adds to this time.
                assert time.monotonic() - start > 0.9, "the first did not wait for a second"
