"""How each interface reads and retries dead letters.

`read` returns the facts that the interface shows, by the label of each message.
"""

import base64
import html
import json
import math
import re
import time
from dataclasses import replace
from datetime import datetime
from urllib.parse import parse_qsl, quote, urlencode

import ferrymq

from nodes import PATIENCE, wait_until

from .cases import Case, Facts
from .jms import PERSISTENT, Fields
from .site import Site

PREFIX = "JMS_FerryMQ_DeadLetter"
PROPERTIES = {
    "Reason": int,
    "Queue": str,
    "QueueManager": str,
    "Cause": str,
    "Attempts": int,
    "Expiration": int,
    "Topic": str,
    "Subscription": str,
}
_MQDLH_BYTES = 172


def literal(value: object) -> str:
    """For a selector or MQSC."""
    return "'" + value.replace("'", "''") + "'" if isinstance(value, str) else str(value)


def by_label(cases: list[Case]) -> str:
    return f"label IN ({', '.join(literal(case.label) for case in cases)})"


def by_facts(case: Case) -> str:
    values = {PREFIX + name: case.facts.get(name) for name in PROPERTIES}
    return " AND ".join(
        f"{name} IS NULL" if value is None else f"{name} = {literal(value)}"
        for name, value in values.items()
    )


def _milliseconds(text: str | None) -> int | None:
    return text and round(datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp() * 1000)


def jms_facts(fields: Fields) -> Facts:
    facts = {name: fields[name] for name in ("body", "type")}
    for name, convert in PROPERTIES.items():
        facts[name] = convert(fields[PREFIX + name]) if PREFIX + name in fields else None
    if "AMQP_BINARY" in fields["JMSMessageID"]:
        facts["id"] = fields["JMSMessageID"].rpartition(":")[2].lower()
    else:
        facts["JMSMessageID"] = fields["JMSMessageID"]
    return facts | {
        "persistent": fields["JMSDeliveryMode"] == str(PERSISTENT),
        "delivery count": int(fields["JMSXDeliveryCount"]),
        "JMSExpiration": int(fields["JMSExpiration"]),
    }


def _without_mqdlh(message: ferrymq.Message) -> ferrymq.Message:
    if message.format != "MQDEAD":
        return message
    header, body = message.data[:_MQDLH_BYTES], message.data[_MQDLH_BYTES:]
    ccsid = int.from_bytes(header[112:116], "little")
    return replace(message, body=body, ccsid=ccsid, format=header[116:124].decode().strip())


def _origin(queue: str | None, topic: object, subscription: object) -> str | None:
    if subscription:
        return f"topic {topic}, subscription {subscription}"
    return f"topic {topic}" if topic else queue


def native_facts(message: ferrymq.Message) -> Facts:
    inner = _without_mqdlh(message)
    facts = {
        "body": inner.text,
        "type": "text" if inner.format == "MQSTR" else "bytes",
        "persistent": message.persistent,
        "id": message.message_id.hex(),
    }
    for name in ("Topic", "Subscription", "Expiration"):
        facts[name] = message.properties.get(f"mqext.DeadLetter{name}")
    if not (message.failure and message.failure.HasField("current")):
        assert inner is message, "an MQDLH without a failure record"
        return facts | {"Reason": None}
    death = message.failure.current
    return facts | {
        "Reason": death.reason,
        "Queue": _origin(death.queue, facts["Topic"], facts["Subscription"]),
        "QueueManager": death.queue_manager,
        "Cause": death.cause or None,
        "Attempts": death.failed,
    }


def _text(markup: str) -> str:
    return html.unescape(re.sub("<.*?>", "", markup))


def _json_facts(document: dict) -> Facts:
    death, body = document["dead_letter"] or {}, document["body"]
    subscriber = death.get("origin_topic"), death.get("origin_subscription")
    # Only the EBCDIC bodies are not valid UTF-8.
    if document["encoding"] == "base64":
        body = base64.b64decode(body).decode("cp500")
    return {
        "body": body,
        "type": "text" if (document | death)["format"] == "MQSTR" else "bytes",
        "persistent": document["persistence"] == "persistent",
        "id": document["message_id"],
        "JMSMessageID": document.get("jms_message_id"),
        "Reason": death.get("mqrc"),
        "Queue": _origin(death.get("origin_queue"), *subscriber),
        "QueueManager": death.get("origin_qmgr"),
        "Cause": death.get("cause") or None,
        "Attempts": death.get("attempts"),
        "Expiration": _milliseconds(death.get("original_expiry")),
        "Topic": death.get("origin_topic"),
        "Subscription": death.get("origin_subscription"),
    }


class Interface:
    def __init__(self, site: Site) -> None:
        self.site = site


class JmsClient(Interface):
    def read(self, queue: str, selector: str) -> dict[str, Facts]:
        messages = self.site.jms.call("browse", queue=queue, selector=selector)
        return {fields["label"]: jms_facts(fields) for fields in messages}

    def retry(self, queue: str, cases: list[Case]) -> None:
        """Sends on the very messages that it received."""
        jms = self.site.jms
        with jms.consumer(queue=queue, selector=by_label(cases)):
            for _ in cases:
                jms.receive()
                jms.call("forward", queue="REPAIRED")
            jms.call("commit")


class NativeClient(Interface):
    def read(self, queue: str, selector: str) -> dict[str, Facts]:
        messages = self.site.native.browse(queue, selector=selector)
        return {message.properties["label"]: native_facts(message) for message in messages}

    def retry(self, queue: str, cases: list[Case]) -> None:
        with self.site.native.transaction() as transaction:
            for case in cases:
                message = transaction.get(queue, selector=by_label([case]), timeout=PATIENCE)
                transaction.put("REPAIRED", replace(_without_mqdlh(message), expiry=None))


class CommandLine(Interface):
    def read(self, queue: str, selector: str) -> dict[str, Facts]:
        return self._browse(queue, f"--where={selector}")

    def find(self, queue: str, message_id: str) -> dict[str, Facts]:
        return self._browse(queue, f"--id={message_id}")

    def of_origin(self, queue: str, origin: str) -> dict[str, Facts]:
        return self._browse(queue, f"--origin={origin}")

    def _browse(self, queue: str, option: str) -> dict[str, Facts]:
        lines = self.site.cli("dlq", "browse", queue, option, "-ondjson").splitlines()
        return {each["properties"]["label"]: _json_facts(each) for each in map(json.loads, lines)}

    def retry(self, queue: str, cases: list[Case]) -> None:
        command = ["dlq", "retry", queue, f"--where={by_label(cases)}"]
        done = self.site.cluster.attempt(*self.site.cli_options, *command)
        output = (done.stdout + done.stderr).decode()
        refused = {case.origin.kind for case in cases if case.is_refused}
        assert bool(done.returncode) == bool(refused), output
        assert "subscriber" not in refused or "2428" in output, output


class Rest(Interface):
    def read(self, queue: str, selector: str) -> dict[str, Facts]:
        return self._browse(queue, selector=selector)

    def find(self, queue: str, message_id: str) -> dict[str, Facts]:
        return self._browse(queue, message_id=message_id)

    def of_origin(self, queue: str, origin: str) -> dict[str, Facts]:
        return self._browse(queue, origin=origin)

    def _browse(self, queue: str, **search: str) -> dict[str, Facts]:
        documents = self.documents(queue, **search)
        return {each["properties"]["label"]: _json_facts(each) for each in documents}

    def documents(self, queue: str, **search: str) -> list[dict]:
        page = self.site.get(f"/api/v1/queues/{quote(queue)}/messages", limit=500, **search).json()
        if cursor := page["next_cursor"]:
            return page["items"] + self.documents(queue, **search | {"cursor": cursor})
        return page["items"]

    def retry(self, queue: str, cases: list[Case]) -> None:
        web, path = self.site.web, f"/api/v1/queues/{quote(queue)}:retry?qmgr={self.site.qmgr}"
        started = web.post(path, json={"filter": {"selector": by_label(cases)}})
        assert started.status_code == 202, started.text
        wait_until(lambda: web.get(started.headers["location"]).json()["state"], "done")
        job = web.get(started.headers["location"]).json()
        assert job["failed"] == sum(case.is_refused for case in cases), job


class Console(Interface):
    """Follows the pages' links and posts their forms, without a browser."""

    def read(self, queue: str, selector: str) -> dict[str, Facts]:
        return self._browse(queue, selector=selector)

    def find(self, queue: str, message_id: str) -> dict[str, Facts]:
        return self._browse(queue, id=message_id)

    def of_origin(self, queue: str, origin: str) -> dict[str, Facts]:
        return self._browse(queue, origin=origin)

    def _browse(self, queue: str, **search: str) -> dict[str, Facts]:
        search |= {"qmgr": self.site.qmgr, "queue": queue}
        listing = self._page(f"/console/queues/messages?{urlencode(search)}")
        links = set(re.findall(r'href="(/console/queues/message\?.*?)"', listing))
        seen = dict(self._message(self._page(html.unescape(link))) for link in links)
        if after := re.search(r'after=(\d+)"[^>]*>Next page', listing):
            seen |= self._browse(**search | {"after": after[1]})
        return seen

    def _page(self, address: str) -> str:
        """No page may show a managed queue, as text or in a field."""
        response = self.site.web.get(address)
        assert response.status_code == 200, (address, response.text)
        fields = re.findall(r'<input (?![^>]*type="hidden").*?>', response.text)
        shown = re.findall(r".{0,60}SYSTEM\.MANAGED\.", " ".join([_text(response.text), *fields]))
        assert not shown, (address, shown)
        return response.text

    def check_names(self) -> None:
        """The log, and a subscription's group with its list and the preview of its retry."""
        self._page(f"/console/dead-letters/log?qmgr={self.site.qmgr}")
        pattern = r'href="/console/queues/messages\?([^"]*origin=SYSTEM[^"]*)"'
        overview = f"/console/dead-letters?qmgr={self.site.qmgr}&search=SYSTEM.MANAGE"
        query = html.unescape(wait_until(lambda: re.search(pattern, self._page(overview)))[1])
        page = self._page(f"/console/queues/messages?{query}")
        assert "Origin: " in page, page
        self._submit(page, "preview", action="retry", **dict(parse_qsl(query)))

    @staticmethod
    def _message(page: str) -> tuple[str, Facts]:
        shown = {name: _text(value) for name, value in re.findall("<dt>(.*?)</dt>(.*?)</dd>", page)}
        [(origin, qmgr, reason)] = re.findall(
            r"Failed on (.*) at (\w+) · .*? · \D*(\d+)", _text(page)
        )
        before = page.partition("Failed on ")[0]
        facts = {
            "body": _text(re.search("<code>(.*?)</code></pre>", page)[1]),
            "type": "text" if shown.get("Format") == "MQSTR" else "bytes",
            "Attempts": int(shown["Failed deliveries"]),
            "headline": _text(re.findall("<strong.*?>(.*?)</strong>", before)[-1]),
            "persistent": shown["Persistent"] == "Yes",
            "id": shown["Message id"],
            "JMSMessageID": shown.get("JMS message id"),
            "Reason": int(reason),
            "Queue": origin,
            "QueueManager": qmgr,
            "Expiration": _milliseconds(shown.get("Original expiry")),
        }
        return re.search(r">(\w+/\w+/\w+)<", page)[1], facts

    def retry(self, queue: str, cases: list[Case]) -> None:
        selection = {"queue": queue, "selector": by_label(cases)}
        page = self.site.get("/console/queues/messages", **selection).text
        page = self._submit(page, "preview", action="retry", qmgr=self.site.qmgr, **selection)
        refused = re.findall(r"(\d+) messages? cannot go to", page)
        assert sum(map(int, refused)) == sum(case.is_refused for case in cases), refused
        if "There is nothing to retry" not in page:
            operation = re.search('name="id" value="(.*?)"', page)[1]
            self._submit(page, "operation", action="confirm", id=operation)

    def _submit(self, page: str, path: str, **form: str) -> str:
        """Returns the page of the operation once that has ended."""
        tokens = dict(re.findall(r'name="(csrf|nonce)" value="(\w+)"', page))
        response = self.site.web.post(f"/console/dead-letters/{path}", tokens | form)
        assert response.status_code == 303, response.text

        def ended() -> str:
            page = self._page(response.headers["location"])
            return "" if 'value="cancel"' in page else page

        return wait_until(ended)


class Rules(Interface):
    def count(self, queue: str, selector: str) -> int:
        """How many dead letters a rule with this selector matches."""
        self.site.mqsc(f"DEFINE DLQRULE(COUNT) SEQ(2) SELECTOR({literal(selector)}) REPLACE")
        rulings = json.loads(self.site.cli("dlq", "rules", "test", queue, "-ojson") or "[]")
        return sum(ruling["count"] for ruling in rulings if ruling["rule"] == "COUNT")

    def retry(self, queue: str, cases: list[Case]) -> None:
        name = cases[0].label.replace("/", ".").upper()
        soon_ms = (time.time() + 50) * 1000
        self.site.mqsc(
            f"DEFINE DLQRULE({name}) SEQ(1) SELECTOR({literal(by_label(cases))}) "
            "DLQACT(RETRY) CYCLEDELAY(1) PSNACT(REPROCESS) PSNDELAY(1)"
        )

        def has_acted() -> bool:
            """After a refusal, the next attempt is a minute later, or never."""
            test = ["dlq", "rules", "test", queue, f"--where={by_label(cases)}", "-ojson"]
            return all(
                ruling["rule"] == name and (_milliseconds(ruling["due"]) or math.inf) > soon_ms
                for ruling in json.loads(self.site.cli(*test) or "[]")
            )

        wait_until(has_acted)
