"""Defines the origins, sends the messages and lets them fail."""

import re
import time

import ferrymq

from nodes import PATIENCE, wait_until

from .cases import DEADQ, DESTINATIONS, Case, Origin
from .jms import AUTO_ACKNOWLEDGE, CLIENT_ACKNOWLEDGE, NON_PERSISTENT, Fields
from .site import Site


def define_shared_objects(site: Site) -> None:
    for qmgr, partner in (("QM2", "QM1"), ("QM1", "QM2")):
        site.connect(qmgr)
        site.mqsc(
            "ALTER QMGR AUTHREC(DISABLED)",
            f"ALTER CHANNEL({partner}.TO.{qmgr}) CHLTYPE(RCVR) MRRTY(0)",
            "DEFINE QLOCAL(REPAIRED)",
            "DEFINE QLOCAL(BACKOUT) USAGE(BACKOUT) DLQSVC(YES)",
            # A queue manager alias: a message for BACK goes to QM2, and returns over a channel.
            f"DEFINE QREMOTE(BACK) RQMNAME({'QM1' if qmgr == 'QM2' else 'BACK'}) XMITQ({partner})",
        )
    site.mqsc(
        "DEFINE QREMOTE(REMOTE_BACKOUT) RNAME(BACKOUT) RQMNAME(QM2)",
        f"DEFINE QREMOTE(REMOTE.DEADQ) RNAME({DEADQ}) RQMNAME(QM2)",
        "DEFINE DLQRULE(POISON) SELECTOR('label LIKE ''%/poison''') DLQACT(RETRY) MAXCYCLES(0)",
    )


def set_deadq(destination: str) -> str:
    return f"ALTER QMGR DEADQ({'REMOTE.DEADQ' if destination == 'remote' else DEADQ})"


def define_destination(site: Site, destination: str, threshold: int, origins: list[Origin]) -> None:
    """The models, `DEADQ` and the temporary queues' policy serve one destination at a time."""
    policy, backout = DESTINATIONS[destination], "BOTHRESH(0) BOQNAME(' ')"
    if destination.endswith("backout"):
        backout = f"BOTHRESH({threshold}) BOQNAME({destination.upper()})"
    else:
        policy += f" MAXFAIL({threshold})"
    commands = [set_deadq(destination)]
    for prefix in (destination, f"SYSTEM.TOPIC.{destination}", "AMQP"):
        commands.append(f"DEFINE REDELIVERY('{prefix}.>') {policy} REPLACE")
    for model in ("DEFAULT", "DURABLE", "NDURABLE"):
        commands.append(f"ALTER QMODEL(SYSTEM.{model}.MODEL.QUEUE) {backout}")
    for origin in origins:
        if not origin.is_subscription and origin.kind != "temporary":
            commands.append(f"DEFINE QLOCAL('{origin.name}') {backout}")
        if origin.kind == "alias":
            commands.append(f"DEFINE QALIAS('{origin.address}') TARGET('{origin.name}')")
    site.mqsc(*commands)


def native_consumer(site: Site, origin: Origin) -> ferrymq.Consumer:
    if origin.is_subscription:
        return site.native.subscribe(origin.name, durable_name=origin.subscription or "")
    return site.native.consume(origin.address)


class Application:
    """The sender and the consumers of one case."""

    def __init__(self, site: Site, case: Case) -> None:
        self._site, self._jms, self._case, self._origin = site, site.jms, case, case.origin
        self.deliveries: list[tuple[str, int]] = []
        """The label and delivery count of each message that the application saw."""

    def start(self) -> None:
        if self._origin.kind == "temporary" and not self._origin.name.startswith("AMQP."):
            self._origin.name = self._jms.call("temporary")[0]["name"]
        getattr(self, self._case.failure)()

    def finish(self) -> None:
        """After the failover and the restart."""
        if self._case.failure == "interrupt":
            with self._consumer():
                self._roll_back(1)

    def rollback(self) -> None:
        with self._consumer():
            self._send()
            self._roll_back(self._case.attempts)

    def interrupt(self) -> None:
        with self._consumer():
            self._send()
            self._roll_back(self._case.attempts - 1)

    def throw(self) -> None:
        case, jms, source = self._case, self._jms, self._origin.source
        is_exclusive = self._origin.kind in ("durable", "subscriber")
        for _ in range(1 if is_exclusive else case.listeners):
            jms.consume(mode=AUTO_ACKNOWLEDGE, prefetch=case.prefetch, **source)
            jms.call("listen")
        self._send()
        heard = [jms.receive("heard") for _ in range(case.attempts)]
        jms.send("sentinel", mode=NON_PERSISTENT, **source)
        while (message := jms.receive("heard"))["label"] != "sentinel":
            heard.append(message)
        self._record(*heard, *jms.call("close"))

    def limit(self) -> None:
        """The client's own limit ends a loop of `recover()`."""
        with self._consumer(mode=CLIENT_ACKNOWLEDGE, limit=0):
            self._send()
            self._record(self._jms.receive())
            self._jms.call("recover")
            self._record(*self._jms.call("receive", wait=0))

    def close(self) -> None:
        for attempt in range(self._case.attempts):
            with self._consumer(mode=CLIENT_ACKNOWLEDGE):
                if attempt == 0:
                    self._send()
                self._record(self._jms.receive())

    def disconnect(self) -> None:
        for attempt in range(self._case.attempts):
            with self._consumer():
                if attempt == 0:
                    self._send()
                self._record(self._jms.receive())
                self._jms.lose_connection()

    def back_out(self) -> None:
        self._fail_natively(ferrymq.Delivery.back_out)

    def reject(self) -> None:
        self._fail_natively(ferrymq.Delivery.reject)

    def expire(self) -> None:
        with self._consumer(prefetch=0):
            self._send()
            time.sleep(2 * self._case.ttl_ms / 1000)
            self._record(*self._jms.call("receive", wait=0))

    def refuse(self) -> None:
        """Its queue does not take it from the channel or the publisher."""
        site, queue = self._site, self._origin.name
        if self._origin.is_subscription:
            with self._consumer():
                display = site.mqsc(f"DISPLAY SUB('{self._origin.subscription}') DEST")
            [queue] = re.findall(r"DEST\((.*?)\)", display)
        site.mqsc(f"ALTER QLOCAL('{queue}') PUT(DISABLED)")
        self._send()
        search = {"qmgr": self._case.qmgr, "selector": f"label = '{self._case.label}'"}
        wait_until(lambda: site.get(f"/api/v1/queues/{DEADQ}/messages", **search).json()["items"])
        site.mqsc(f"ALTER QLOCAL('{queue}') PUT(ENABLED)")

    def _consumer(self, **options: object):
        return self._jms.consumer(
            **self._origin.source | {"prefetch": self._case.prefetch} | options
        )

    def _record(self, *messages: Fields) -> None:
        self.deliveries += [(each["label"], int(each["JMSXDeliveryCount"])) for each in messages]

    def _roll_back(self, times: int) -> None:
        for _ in range(times):
            self._record(self._jms.receive())
            self._jms.call("rollback")

    def _fail_natively(self, fail) -> None:
        with native_consumer(self._site, self._origin) as consumer:
            self._send()
            for _ in range(self._case.attempts):
                delivery = consumer.receive(timeout=PATIENCE)
                assert delivery, "no message arrived"
                message = delivery.message
                self.deliveries.append((message.properties["label"], message.backout_count + 1))
                fail(delivery, self._case.facts.get("Cause", ""))

    def _send(self) -> None:
        case, origin = self._case, self._origin
        case.facts = facts = case.known_facts()
        route = "BACK" if origin.kind == "channel" else ""
        if case.sender != "ebcdic":
            to = {"queue": f"queue://{route}/{origin.name}"} if route else origin.source
            sent = self._jms.send(
                case.label, body=facts["body"], type=case.sender, ttl=case.ttl_ms, **to
            )
            facts |= {"JMSMessageID": sent["id"], "Expiration": int(sent["expiration"]) or None}
            return
        message = ferrymq.Message(
            facts["body"].encode("cp500"),
            format="MQSTR",
            ccsid=500,
            persistent=True,
            expiry=case.ttl_ms / 1000 or None,
            properties={"label": case.label},
        )
        if origin.is_subscription:
            self._site.native.publish(origin.name, message)
        else:
            facts["id"] = self._site.native.put(origin.address, message, queue_manager=route).hex()
