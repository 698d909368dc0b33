"""Published clients on three nodes, each at its own, while one node dies and another hears nothing.

alice and carol use matrix-nio, bob matrix-commander, all unmodified. They know nothing of a cluster.
"""

import asyncio
import itertools

import pytest

from harness.cluster import Cluster
from harness.commander import Commander
from harness.history import History, check_room
from harness.lazy import LazyModule
from harness.network import Network

from .test_conversation import PASSWORD, Alice, _check_same, _page_to_start, good, nio

aiohttp = LazyModule("aiohttp")

#: Nobody waits longer for one answer.
PATIENCE = 5
#: Whoever comes back is told all that was said meanwhile, however much it is.
EVERYTHING = {"room": {"timeline": {"limit": 1_000}}}


@pytest.mark.ci
@pytest.mark.timeout(240)
def test_nio_and_commander_lose_no_message_during_a_node_kill_and_a_partition(context):
    with Network() as network:
        asyncio.run(_conversation(context, network))


class Person(Alice):
    """Goes on talking and listening, whatever becomes of the node."""

    def __init__(self, node, context, history, name, store):
        super().__init__(node, context.scratch, history, name, store, PATIENCE)
        self.is_over = False
        self.tasks = []

    def begin(self, room):
        self.tasks = [asyncio.create_task(self._talk(room)), asyncio.create_task(self._follow())]

    async def _talk(self, room):
        for number in itertools.count():
            if self.is_over:
                return
            send = await self.say(room, f"{self.name} says {number}")
            while send.event is None:
                await asyncio.sleep(0.1)
                await self.repeat(send)

    async def _follow(self):
        while True:
            try:
                await self.client.sync_forever(timeout=10_000, sync_filter=EVERYTHING)
            except (OSError, asyncio.TimeoutError, aiohttp.ClientError):
                # As every client does: once more, a moment later.
                await asyncio.sleep(0.2)

    async def end(self):
        """The last word is said; what others said is still to be heard."""
        self.is_over = True
        await asyncio.wait_for(self.tasks[0], 60)


async def _goes_on(history, count=40):
    reached = await asyncio.to_thread(history.wait_for, history.acknowledged + count, 60)
    assert reached, "people are not answered"


async def _conversation(context, network):
    cluster = await asyncio.to_thread(Cluster, context, 3, {"partitions": {"count": 8}}, network)
    first, second, third = cluster.nodes.values()
    history = History()
    people = []
    for name, node in (("alice", first), ("carol", third)):
        registering = Person(node, context, history, name, f"{name}-registration")
        good(await registering.client.register(name, PASSWORD), nio.RegisterResponse)
        await registering.client.close()
        people.append(Person(node, context, history, name, name))
        good(await people[-1].client.login(PASSWORD, device_name="desk"), nio.LoginResponse)
    alice, carol = people
    registering = Person(second, context, history, "bob", "bob-registration")
    good(await registering.client.register("bob", PASSWORD), nio.RegisterResponse)
    bob_id = registering.client.user_id
    await registering.client.close()
    created = await alice.client.room_create(name="Harbour")
    room = good(created, nio.RoomCreateResponse).room_id
    for user in (carol.client.user_id, bob_id):
        good(await alice.client.room_invite(room, user), nio.RoomInviteResponse)
    good(await carol.client.join(room), nio.JoinResponse)
    bob = Commander(context.scratch / "bob", second.url, bob_id, PASSWORD, room, history)
    await bob.login()
    await bob.run("--room-join", room)

    for person in people:
        good(await person.client.sync(full_state=True), nio.SyncResponse)
        person.begin(room)
    await bob.say("bob is here")
    await _goes_on(history)

    # The one that leads where they talk.
    node = await asyncio.to_thread(cluster.busiest)
    await asyncio.to_thread(node.kill)
    await _goes_on(history)
    await asyncio.to_thread(node.start)
    await asyncio.to_thread(cluster.wait_until, lambda seen: seen["failure_tolerance"] == 1)
    await bob.say("bob has seen worse")

    node = await asyncio.to_thread(cluster.busiest)
    network.deafen(node)
    await _goes_on(history)
    network.heal()
    await asyncio.to_thread(cluster.wait_until, lambda seen: seen["failure_tolerance"] == 1)
    await bob.say("bob goes home")

    for person in people:
        await person.end()
    told = [send.event for send in history.snapshot()]
    for person in people:
        await person.wait_to_hear(told)
        for task in person.tasks:
            task.cancel()
        await asyncio.gather(*person.tasks, return_exceptions=True)
        await person.client.close()
    await bob.listen()

    shown = []
    for number, node in enumerate(cluster.nodes.values()):
        fresh = Person(node, context, history, "alice", f"fresh-{number}")
        good(await fresh.client.login(PASSWORD, device_name=f"new {number}"), nio.LoginResponse)
        events = await _page_to_start(fresh.client, room)
        await fresh.client.close()
        check_room(events, history.sends)
        shown.append([event["event_id"] for event in events])
    assert all(one == shown[0] for one in shown), "two nodes tell different histories"
    for person in people:
        _check_same(events, person.heard, history, person.client.user_id)
    _check_same(events, bob.heard, history, bob_id)
    await bob.check_listing(events)
    context.note(f"{len(told)} acknowledged, heard by everybody")
