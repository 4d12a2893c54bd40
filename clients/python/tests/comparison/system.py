"""One of the two systems: its definitions, where its members run, and what an operator does."""

import asyncio
import collections
import itertools
import re
import ssl

import grpc
from launcher import PATIENCE

from .session import Endpoint, RefusedError, awaiting_home

# The channel of each user. `guest` may put, get and subscribe only where a record below says so.
CHANNELS = {"app": "APP.SVRCONN", "guest": "GUEST"}

_COMMON = """
DEFINE CHANNEL(GUEST) CHLTYPE(SVRCONN) LIKE(APP.SVRCONN) MCAUSER('guest')
DEFINE QMODEL(AUTO) DEFTYPE(PERMDYN) SHARE DEFSOPT(SHARED)
ALTER CHANNEL(APP.AMQP) CHLTYPE(AMQP) AUTOQ(AUTO)
DEFINE REDELIVERY('STRICT.*') ORDER(STRICT)
DEFINE TOPIC(OPEN) TOPICSTR('open')
DEFINE TOPIC(STAFF) TOPICSTR('staff')
DEFINE QALIAS(ALIAS.STAFF) TARGET(STAFF) TARGTYPE(TOPIC)
DEFINE QLOCAL(CLOSED)
SET AUTHREC PROFILE(CLOSED) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(NONE)
SET AUTHREC PROFILE(AUTO) OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(ALLMQI,DSP)
SET AUTHREC PROFILE('PLAIN.*') OBJTYPE(QUEUE) GROUP('Applications') AUTHADD(PUT,GET,BROWSE,INQ,SET)
SET AUTHREC OBJTYPE(QMGR) PRINCIPAL('guest') AUTHADD(CONNECT,INQ)
SET AUTHREC PROFILE('**') OBJTYPE(RQMNAME) PRINCIPAL('guest') AUTHADD(PUT)
SET AUTHREC PROFILE('PLAIN.*') OBJTYPE(QUEUE) PRINCIPAL('guest') AUTHADD(GET,INQ)
SET AUTHREC PROFILE('STRICT.*') OBJTYPE(QUEUE) PRINCIPAL('guest') AUTHADD(PUT)
SET AUTHREC PROFILE('ALIAS.*') OBJTYPE(QUEUE) PRINCIPAL('guest') AUTHADD(PUT,GET,BROWSE,INQ)
SET AUTHREC PROFILE(OPEN) OBJTYPE(TOPIC) PRINCIPAL('guest') AUTHADD(PUB,SUB,RESUME)
DEFINE QLOCAL(MARKERS)
"""

# The programs that run at the same time each have a lane: a set of queues, which they leave empty.
_LANE = """
DEFINE QLOCAL(PLAIN.{0})
DEFINE QLOCAL(SOLE.{0}) NOSHARE DEFSOPT(EXCL)
DEFINE QLOCAL(STRICT.{0})
DEFINE QLOCAL(KEYED.{0}) ORDERKEY('colour')
DEFINE QALIAS(ALIAS.{0}) TARGET(KEYED.{0})
DEFINE QLOCAL(REPLIES.{0})
DEFINE QLOCAL(XA.{0})
"""


async def eventually(observe, expected):
    """Repeats an observation until it equals `expected`. Returns the last one."""
    clock = asyncio.get_running_loop().time
    start = clock()
    while (value := await observe()) != expected and clock() - start < PATIENCE:
        await asyncio.sleep(min(0.01 + (clock() - start) / 4, 0.5))
    return value


class System:
    def __init__(self, cluster):
        self._cluster = cluster
        self._names = (f"QM{number}" for number in itertools.count(len(cluster.nodes) + 1))
        self.members = {node.name: node for node in cluster.nodes}
        self.ids, self.used = {}, set()
        files = cluster.tls
        pems = (files[name].read_bytes() for name in ("ca", "key", "cert"))
        credentials = grpc.ssl_channel_credentials(*pems)
        options = [("grpc.max_reconnect_backoff_ms", 500), ("grpc.enable_http_proxy", 0)]
        self._channels = {
            (node, user): grpc.aio.secure_channel(
                node.address, credentials, [*options, ("grpc.primary_user_agent", user)]
            )
            for node in cluster.nodes
            for user in CHANNELS
        }
        self._tls = {key: ssl.create_default_context(cafile=files["ca"]) for key in ("amqp", "mq")}
        for context in self._tls.values():
            context.load_cert_chain(files["cert"], files["key"])
        self._tls["mq"].set_alpn_protocols(["amqp"])

    async def close(self):
        await asyncio.gather(*(channel.close() for channel in self._channels.values()))

    def endpoint(self, member, user="app", is_group=False, node=None):
        metadata = [("ferrymq-channel", CHANNELS[user]), ("ferrymq-queue-manager", member)]
        metadata += [("ferrymq-follows-homes", "true")] * is_group
        return Endpoint(self._channels[node or self.members[member], user], metadata, self.used)

    async def attach(self, member, link):
        config = self.members[member].config.read_text()
        [address] = re.findall(rf'^{link.listener} = "(.*):(\d+)"', config, re.MULTILINE)
        return await awaiting_home(lambda: link.attach(address, self._tls[link.listener], member))

    async def _run(self, *arguments, stdin="", node=None):
        run = (node or self._cluster.nodes[0]).run
        result = await asyncio.to_thread(run, *arguments, f"--timeout={PATIENCE}s", stdin=stdin)
        assert result.returncode == 0, f"{arguments}: {result.stdout[-2000:]}{result.stderr}"
        return result.stdout

    async def _mqsc(self, member, script):
        return await self._run("mqsc", "-m", member, stdin=script, node=self.members[member])

    async def define(self, lanes):
        await self._mqsc("QM1", _COMMON + "".join(map(_LANE.format, lanes)))
        await self._synchronise()

    async def _synchronise(self):
        """A member that has made a change has applied all earlier ones."""
        for member in self.members:
            await self._locate(member)
            await self._mqsc(member, f"ALTER QLOCAL(MARKERS) DESCR('{member}')")

    async def depths(self):
        """The messages on each queue, summed over the members."""
        depths = collections.Counter()
        for member in self.members:
            shown = await self._mqsc(member, "DISPLAY QLOCAL(*) WHERE(CURDEPTH GT 0)")
            for queue, depth in re.findall(r"QUEUE\((.*?)\).*?CURDEPTH\((\d+)\)", shown, re.DOTALL):
                depths[queue] += int(depth)
        # Each member has its own copy of the first, and its own start events.
        del depths["SYSTEM.RETAINED.PUB.QUEUE"], depths["SYSTEM.ADMIN.QMGR.EVENT"]
        return dict(+depths)

    async def clear_dead_letters(self):
        """A crash in a later round would take the non-persistent ones."""
        for member in self.members:
            await self._mqsc(member, "CLEAR QLOCAL(DEAD.LETTER.QUEUE)")

    async def _locate(self, member):
        async def is_found():
            for node in (node for node in self._cluster.nodes if node.process):
                try:
                    answer = await self.endpoint(member, node=node).call("Handshake")
                except RefusedError:
                    continue
                self.members[member], self.ids[member] = node, answer.queue_manager_id
                return True
            return False

        assert await eventually(is_found, True), f"no node serves {member}"

    async def join(self):
        member = next(self._names)
        await self._run("qmgr", "create", member, "--replicas=3", "--node=node3")
        await self._locate(member)

    async def fail(self, node):
        """Kills a node. Its replicated members fail over, and the others restart with it."""
        if self.members.keys() - {it.name for it in self._cluster.nodes}:
            await self._run("replica", "status", "--wait")
        node.stop()
        for member in self.members.keys() - {node.name}:
            await self._locate(member)
        await asyncio.to_thread(node.restart)
        await self._synchronise()
        await asyncio.wait_for(self._await_channels(), PATIENCE)

    async def _await_channels(self):
        """Until then, a new subscription may get publications from before the failure."""
        for source, target in itertools.permutations(self.members, 2):
            put = {"object_queue_manager": target, "message": {"descriptor": {"persistence": 2}}}
            await self.endpoint(source).call("Put", queue="MARKERS", **put)
            await self.endpoint(target).call("Get", queue="MARKERS", wait_ms=PATIENCE * 1000)

    async def hand_over(self, member):
        await self._run("qmgr", "delete", member, "--hand-over")
        del self.members[member]
