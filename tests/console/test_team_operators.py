"""Authority records authorise operators without a role: in the command line, REST and the console.

All calls go to the node of QM1, and most concern QM2, so that they are forwarded.
"""

import json
import re
from dataclasses import dataclass
from html import unescape
from itertools import count
from urllib.parse import urlsplit

import pytest

from nodes import Cluster, Http, Queue, wait_until

NODES = 2
ALL = "DSP,BROWSE,GET,PUT,CLR"
NOT_AUTHORIZED = 5
NUMBERS = count(1)


@dataclass
class Team:
    """Its queue and another team's each have a message and a dead letter."""

    cluster: Cluster
    name: str
    own: Queue
    other: Queue

    def grant(self, queue: Queue, authorities: str) -> None:
        record = f"SET AUTHREC PROFILE({queue.name}) OBJTYPE(QUEUE) GROUP('{self.name}')"
        self.cluster.mqsc(queue.qmgr, f"{record} AUTHRMV(ALL)", f"{record} AUTHADD({authorities})")
        # A change through the first node returns once that node has all earlier ones.
        self.cluster.mqsc("QM1", f"ALTER QMGR DESCR('{next(NUMBERS)}')")

    def attempt(self, *arguments: str) -> tuple[int, str]:
        """Runs a command with the team's certificate."""
        files = self.cluster.directory / self.name
        done = self.cluster.attempt(
            *["--url", self.cluster.url("QM1"), "-m", self.own.qmgr, "--channel=APP.SVRCONN"],
            *[f"--cert={files}.crt", f"--key={files}.key", *arguments],
        )
        return done.returncode, (done.stdout + done.stderr).decode()

    def run(self, *arguments: str) -> str:
        status, output = self.attempt(*arguments)
        assert status == 0, output
        return output

    def refused(self, *arguments: str) -> str:
        status, output = self.attempt(*arguments)
        assert status == NOT_AUTHORIZED, output
        return output

    def rest(self) -> Http:
        session = self.cluster.http(self.name)
        session.params = {"qmgr": self.own.qmgr}
        return session


def new_team(cluster: Cluster, qmgr: str) -> Team:
    name = f"team{next(NUMBERS)}"
    team = Team(cluster, name, cluster.queue(qmgr), cluster.queue(qmgr))
    cluster.add_user(name)
    cluster.cli("QM1", "auth", "user", "groups", name, "--add", name)
    subject = f"CN=tool-{name},OU=Applications,OU={name},O=FerryMQ"
    certs, out = cluster.directory / "certs", cluster.directory / name
    cluster.run("cert", "client", subject, f"--dir={certs}", f"--out={out}")
    closed = "OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)"
    cluster.mqsc(
        qmgr,
        f"SET AUTHREC OBJTYPE(QMGR) GROUP('{name}') AUTHADD(CONNECT)",
        f"SET AUTHREC PROFILE('TEST.**') {closed}",
    )
    for queue, word in [(team.own, "ours"), (team.other, "theirs")]:
        queue.dead_letter(f"{word} broke", f"{word} failed")
        queue.put(f"{word} waiting")
    team.grant(team.own, ALL)
    team.grant(team.own.dlq, ALL)
    return team


@pytest.fixture
def team(cluster: Cluster) -> Team:
    return new_team(cluster, "QM2")


@pytest.mark.parametrize("qmgr", ["QM1", "QM2"])
def test_the_command_line_shows_and_retries_only_the_teams_messages(
    cluster: Cluster, qmgr: str
) -> None:
    team = new_team(cluster, qmgr)
    own, other = team.own, team.other
    for queue in [own, other]:
        cluster.cli(qmgr, "dlq", "jobs", "plan", queue.dlq.name)
    for command in ["queue list", "dlq list", "dlq groups", "dlq jobs", "log account"]:
        shown = team.run(*command.split())
        assert (own.name in shown, other.name in shown) == (True, False), (command, shown)
    ours, theirs = (queue.dlq.messages()[0]["message_id"] for queue in [own, other])
    assert "ours failed" in team.run("dlq", "show", ours)
    status, shown = team.attempt("dlq", "show", theirs)
    assert (status != 0, other.name in shown) == (True, False), shown
    assert "needs the role" in team.refused("cluster", "members")

    team.run("dlq", "retry", "--all", "--yes")
    assert own.bodies() == ["ours waiting", "ours failed"]
    assert other.dlq.bodies() == ["theirs failed"]


def test_each_action_needs_its_authority(team: Team) -> None:
    rest, own, dead = team.rest(), team.own, f"/api/v1/queues/{team.own.dlq.name}"
    dry = {"dry_run": True}
    actions = {
        "show": lambda: rest.get(dead),
        "read": lambda: rest.get(f"{dead}/messages"),
        "retry": lambda: rest.post(f"{dead}:retry", json=dry),
        "move": lambda: rest.post(f"{dead}:move", json=dry | {"target": own.name}),
        "move away": lambda: rest.post(f"{dead}:move", json=dry | {"target": team.other.dlq.name}),
        "purge": lambda: rest.post(f"{dead}:purge", json=dry),
        "purge by text": lambda: rest.post(
            f"{dead}:purge", json=dry | {"filter": {"contains": "ours"}}
        ),
    }
    for authorities, expected in {
        "DSP": {"show"},
        "BROWSE": {"read"},
        "GET": {"retry", "move"},
        "CLR": {"purge"},
        "CLR,BROWSE": {"read", "purge", "purge by text"},
    }.items():
        team.grant(own.dlq, authorities)
        statuses = {name: action().status_code for name, action in actions.items()}
        assert {name for name, it in statuses.items() if it < 300} == expected, statuses
        assert set(statuses.values()) <= {200, 202, 403, 404}
    refusal = rest.post(f"{dead}:retry", json={}).text
    assert f"user '{team.name}' has no GET authority for QUEUE '{own.dlq.name}'" in refusal


def test_an_edit_needs_put_for_the_origin(team: Team) -> None:
    edit = ["dlq", "edit", team.own.dlq.messages()[0]["message_id"], "--body=mended"]
    team.grant(team.own, "DSP,BROWSE,GET")
    assert f"no PUT authority for QUEUE '{team.own.name}'" in team.refused(*edit)
    team.grant(team.own, "PUT")
    team.run(*edit)
    assert team.own.bodies() == ["ours waiting", "mended"]


def test_jobs_and_removed_messages_of_others_stay_closed(team: Team) -> None:
    cluster, rest = team.cluster, team.rest()
    plan = ["dlq", "jobs", "plan", "-q", "-ojson"]
    theirs = json.loads(cluster.cli("QM2", *plan, team.other.dlq.name))["id"]
    ours = json.loads(team.run(*plan, team.own.dlq.name))["id"]
    purge = f"/api/v1/queues/{team.other.name}:purge?qmgr=QM2"
    operation = cluster.http("administrator").post(purge, json={}).json()["id"]
    for job in [theirs, operation]:
        assert rest.get(f"/api/v1/jobs/{job}").status_code == 404
        assert rest.post(f"/api/v1/jobs/{job}:cancel").status_code == 404
    assert [job["id"] for job in rest.get("/api/v1/jobs").json()["items"]] == [str(ours)]
    assert rest.post(f"/api/v1/jobs/{ours}:resume").status_code == 202
    wait_until(team.own.dlq.bodies, [])
    assert rest.post(f"/api/v1/jobs/{ours}:undo").status_code == 403

    removed = Queue(cluster, "QM2", "SYSTEM.REMOVED.MESSAGES")
    team.grant(removed, ALL)
    assert rest.get(f"/api/v1/queues/{removed.name}/messages").status_code == 403


def test_dsp_is_enough_for_the_request_of_an_autoscaler(team: Team) -> None:
    team.grant(team.own, "DSP")
    rest, path = team.cluster.http(team.name), "/ibmmq/rest/v2/admin/action/qmgr/QM2/mqsc"
    request = {"type": "runCommandJSON", "command": "display", "qualifier": "qlocal"}
    request |= {"responseParameters": ["CURDEPTH"]}
    [own], [other] = (
        rest.post(path, json=request | {"name": queue.name}).json()["commandResponse"]
        for queue in [team.own, team.other]
    )
    assert (own["parameters"]["curdepth"], other["reasonCode"]) == (1, 2085)
    channels = request | {"qualifier": "channel", "name": "*", "responseParameters": ["all"]}
    assert rest.post(path, json=channels).status_code == 403


def test_an_operator_is_admitted_as_an_application_is(team: Team) -> None:
    for channel, user in [("APP.SVRCONN", f"tool-{team.name}"), ("SYSTEM.REST", team.name)]:
        block = f"SET CHLAUTH({channel}) TYPE(USERMAP) CLNTUSER('{user}') USERSRC(NOACCESS)"
        team.cluster.mqsc("QM2", block)
    team.grant(team.own, ALL)
    team.refused("dlq", "groups")
    assert team.rest().get("/api/v1/queues").status_code == 403
    assert team.cluster.console(team.name).get("/console/queues").status_code == 403


def test_the_console_has_only_the_teams_queues_and_no_dead_link(team: Team) -> None:
    console = team.cluster.console(team.name)
    assert console.get("/console/").headers["location"] == "/console/queues"
    wait_until(lambda: "ours broke" in console.get("/console/dead-letters").text, True)
    theirs = team.other.dlq.messages()[0]["message_id"]
    waiting = ["/console/queues", "/console/dead-letters/log?qmgr=QM2"]
    waiting.append(f"/console/queues/find?id={theirs}")
    seen = set()
    while waiting:
        address = waiting.pop()
        key = (urlsplit(address).path, team.own.dlq.name in address, "QM2" in address)
        if key in seen or not address.startswith("/console/"):
            continue
        seen.add(key)
        page = console.get(address)
        assert page.status_code < 400, address
        assert team.other.name not in page.text, address
        assert "theirs" not in page.text, address
        waiting += map(unescape, re.findall(r'<a [^>]*?href="(.*?)"', page.text))
    assert {"settings", "message", "edit", "jobs"} <= {it[0].split("/")[-1] for it in seen}
    for page in ["channels", "cluster", "clients", "search", "rules", "mqsc", "settings"]:
        assert console.get(f"/console/{page}").status_code == 403, page
    assert console.get(team.other.dlq.page()).status_code == 403

    def post(page: str, form: dict[str, str]) -> str:
        shown = console.get("/console/queues").text
        tokens = dict(re.findall(r'name="(csrf|nonce)" value="(\w+)"', shown))
        return console.post(page, form | tokens | {"qmgr": "QM2"}).headers["location"]

    retry = {"queue": team.own.dlq.name, "action": "retry"}
    preview = post("/console/dead-letters/preview", retry)
    wait_until(lambda: 'value="confirm"' in console.get(preview).text, True)
    post("/console/dead-letters/operation", {"id": preview.split("=")[1], "action": "confirm"})
    wait_until(team.own.bodies, ["ours waiting", "ours failed"])


def test_a_certificate_without_a_role_signs_in_once_a_record_admits_it(team: Team) -> None:
    console, files = team.cluster.http(), team.cluster.directory / team.name
    console.cert = (f"{files}.crt", f"{files}.key")
    assert console.post("/console/sign-in", {"action": "certificate"}).status_code == 401
    admit = f"TYPE(USERMAP) CLNTUSER('tool-{team.name}') USERSRC(CHANNEL)"
    team.cluster.mqsc("QM2", f"SET CHLAUTH(SYSTEM.REST) {admit}")
    team.grant(team.own, ALL)
    assert console.post("/console/sign-in", {"action": "certificate"}).status_code == 303
    assert "ours waiting" in console.get(team.own.page()).text
