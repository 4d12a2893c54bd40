"""Generators for what only AMQP clients do: client ids, JMS subscriptions, automatic queues, XA."""

from .amqp import ACCEPTED, RELEASED, SOURCE, TARGET, Control, Link, terminus
from .program import Pair, agreed, outcome, same
from .session import RefusedError

# The variants of the server's `Call` that these steps cause.
CALLS = {
    *("AttachSubscription", "FindSubscription", "Unsubscribe", "CreateQueue"),
    *("Prefetch", "Fetch", "Interrupt", "Return", "Leave", "BrowsePage"),
    *("Prepare", "EndBranch"),
}
_XID_UNKNOWN = 9024
_ALL = 1000


async def attach(program, **fields):
    program.note(f"AMQP attach {fields}")
    single, cluster = program.systems
    answer = await program.anywhere(lambda member: cluster.attach(member, Link(**fields)))
    return agreed(await outcome(single.attach("QM1", Link(**fields))), answer)


async def detach(program, links, unsubscribe=False):
    program.note(f"AMQP detach, {unsubscribe=}")
    agreed(*[await outcome(link.detach(unsubscribe)) for link in links])


async def take(program, links, settlement):
    single = await links.single.take(_ALL, settlement, drain=True)
    program.note(f"AMQP takes {single}, outcome {settlement:#x}")
    cluster = await links.cluster.take(len(single), settlement)
    if settlement == ACCEPTED:
        cluster += await links.cluster.take(_ALL, settlement, drain=True)
    same(sorted(single), sorted(cluster))


def consumers(program):
    topic, name = f"{program.topic}/a", f"j{program.seed}"
    shared = terminus(SOURCE, topic, ("topic", "shared", "global"), durable=True)
    unshared = terminus(SOURCE, topic, ("topic",), durable=True)
    return {
        "queue": {"name": name, "source": terminus(SOURCE, f"AUTO.{program.lane}", ("queue",))},
        "shared": {"name": name, "source": shared},
        "durable": {"name": name, "source": unshared, "client_id": name},
        "lookup": {"name": name, "client_id": name},
    }


async def send(program, app):
    target, data = terminus(TARGET, f"AUTO.{program.lane}", ("queue",)), program.new_id(0)
    links = await attach(program, name="producer", target=target)
    program.links["queue"] = consumers(program)["queue"]
    for link in links:
        await link.put(data)
    await detach(program, links)


async def receive(program, app):
    """Sometimes beside a second consumer, which shares the source or is refused."""
    await program.commit_publications()
    kind, fields = program.random.choice(list(consumers(program).items()))
    if not (links := await attach(program, **fields)):
        return
    if program.chance(0.4) and (second := await attach(program, **fields)):
        await take(program, second, ACCEPTED)
        await detach(program, second)
    if kind != "lookup":
        program.links[kind] = fields
        await take(program, links, program.random.choice([ACCEPTED, ACCEPTED, RELEASED]))
    await detach(program, links, unsubscribe=kind == "lookup")


async def browse(program, app):
    """A browser sees the part of the queue that is on its member, and takes nothing."""
    await send(program, app)
    source = terminus(SOURCE, f"AUTO.{program.lane}", ("queue",), browses=True)
    links = await attach(program, name="browser", source=source)
    single, cluster = [await link.take(_ALL, ACCEPTED, drain=True) for link in links]
    assert single
    same(sorted(set(single) & set(cluster)), sorted(cluster))
    await detach(program, links)


async def prepare(program, app):
    """A prepared put is hidden on every member, until another connection ends its branch."""
    queue, data, member = f"XA.{program.lane}", program.new_id(0), program.any_member()
    xid, verb = f"7:{data.hex()}:", program.random.choice(["commit", "commit", "rollback"])
    sides = list(zip(program.systems, Pair("QM1", member), strict=True))
    program.note(f"XA prepares {data} on {member}")
    for system, name in sides:
        control = await system.attach(name, Control())
        await control.prepare_put(xid, terminus(TARGET, queue, ("queue",)), data)
        await control.detach()
    program.links["xa"] = {"name": "xa", "source": terminus(SOURCE, queue, ("queue",))}
    links = await attach(program, **program.links["xa"])
    await take(program, links, ACCEPTED)
    await detach(program, links)
    program.note(f"XA {verb}, twice")
    for system, name in sides:
        control = await system.attach(name, Control())
        await control.ask(f"{verb} {xid}")
        again = await outcome(control.ask(f"{verb} {xid}"))
        assert isinstance(again, RefusedError)
        assert again.reason == _XID_UNKNOWN, again
        await control.detach()


async def take_the_rest(program):
    for fields in program.links.values():
        links = await attach(program, **fields)
        await take(program, links, ACCEPTED)
        await detach(program, links, unsubscribe=True)


STEPS = {send: 1, browse: 1, receive: 8, prepare: 2}
