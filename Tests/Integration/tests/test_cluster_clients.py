"""Tests of real Matrix clients, each on its own node, during a node kill and a one-way partition.

alice and carol use matrix-nio, and bob uses matrix-commander. The clients are unmodified and
unaware of the cluster.
"""

import asyncio
import itertools

import pytest

from harness.cluster import Cluster
from harness.commander import Commander
from harness.history import History, check_room
from harness.lazy import LazyModule
from harness.network import Network

from .test_conversation import PASSWORD, Alice, _check_same, _page_to_start, expect_ok, nio

aiohttp = LazyModule("aiohttp")

#: The clients' timeout for one request.
TIMEOUT_SECONDS = 5
#: A filter whose limit is high enough for a reconnecting client to receive every missed message.
EVERYTHING = {"room": {"timeline": {"limit": 1_000}}}


@pytest.mark.ci
@pytest.mark.timeout(240)
def test_nio_and_commander_lose_no_message_during_a_node_kill_and_a_partition(context):
    with Network() as network:
        asyncio.run(_conversation(context, network))


class ChatUser(Alice):
    """A client that keeps sending and syncing when its node fails."""

    def __init__(self, node, context, history, name, store):
        super().__init__(node, context.scratch, history, name, store, TIMEOUT_SECONDS)
        self.is_over = False
        self.tasks = []

    def begin(self, room):
        self.tasks = [asyncio.create_task(self._talk(room)), asyncio.create_task(self._follow())]

    async def _talk(self, room):
        for number in itertools.count():
            if self.is_over:
                return
            send = await self.send_text(room, f"{self.name} says {number}")
            while send.event is None:
                await asyncio.sleep(0.1)
                await self.repeat(send)

    async def _follow(self):
        while True:
            try:
                await self.client.sync_forever(timeout=10_000, sync_filter=EVERYTHING)
            except (OSError, asyncio.TimeoutError, aiohttp.ClientError):
                # Retry after a short delay, as real clients do.
                await asyncio.sleep(0.2)

    async def end(self):
        """Stops sending after the current message. The client keeps syncing."""
        self.is_over = True
        await asyncio.wait_for(self.tasks[0], 60)


async def _await_progress(history, count=40):
    reached = await asyncio.to_thread(history.wait_for, history.acknowledged + count, 60)
    assert reached, "no sends are acknowledged"


async def _conversation(context, network):
    cluster = await asyncio.to_thread(Cluster, context, 3, {"partitions": {"count": 8}}, network)
    first, second, third = cluster.nodes.values()
    history = History()
    users = []
    for name, node in (("alice", first), ("carol", third)):
        registering = ChatUser(node, context, history, name, f"{name}-registration")
        expect_ok(await registering.client.register(name, PASSWORD), nio.RegisterResponse)
        await registering.client.close()
        users.append(ChatUser(node, context, history, name, name))
        expect_ok(await users[-1].client.login(PASSWORD, device_name="desk"), nio.LoginResponse)
    alice, carol = users
    registering = ChatUser(second, context, history, "bob", "bob-registration")
    expect_ok(await registering.client.register("bob", PASSWORD), nio.RegisterResponse)
    bob_id = registering.client.user_id
    await registering.client.close()
    created = await alice.client.room_create(name="Harbour")
    room = expect_ok(created, nio.RoomCreateResponse).room_id
    for user in (carol.client.user_id, bob_id):
        expect_ok(await alice.client.room_invite(room, user), nio.RoomInviteResponse)
    expect_ok(await carol.client.join(room), nio.JoinResponse)
    bob = Commander(context.scratch / "bob", second.url, bob_id, PASSWORD, room, history)
    await bob.login()
    await bob.run("--room-join", room)

    for chat_user in users:
        expect_ok(await chat_user.client.sync(full_state=True), nio.SyncResponse)
        chat_user.begin(room)
    await bob.send_text("bob is here")
    await _await_progress(history)

    # Kill the leader of the room's partition.
    node = await asyncio.to_thread(cluster.busiest)
    await asyncio.to_thread(node.kill)
    await _await_progress(history)
    await asyncio.to_thread(node.start)
    await asyncio.to_thread(cluster.wait_until, lambda status: status["failure_tolerance"] == 1)
    await bob.send_text("bob has seen worse")

    node = await asyncio.to_thread(cluster.busiest)
    network.drop_incoming(node)
    await _await_progress(history)
    network.heal()
    await asyncio.to_thread(cluster.wait_until, lambda status: status["failure_tolerance"] == 1)
    await bob.send_text("bob goes home")

    for chat_user in users:
        await chat_user.end()
    acknowledged = [send.event for send in history.snapshot()]
    for chat_user in users:
        await chat_user.wait_to_receive(acknowledged)
        for task in chat_user.tasks:
            task.cancel()
        await asyncio.gather(*chat_user.tasks, return_exceptions=True)
        await chat_user.client.close()
    await bob.listen()

    histories = []
    for number, node in enumerate(cluster.nodes.values()):
        fresh = ChatUser(node, context, history, "alice", f"fresh-{number}")
        expect_ok(await fresh.client.login(PASSWORD, device_name=f"new {number}"), nio.LoginResponse)
        events = await _page_to_start(fresh.client, room)
        await fresh.client.close()
        check_room(events, history.sends)
        histories.append([event["event_id"] for event in events])
    assert all(one == histories[0] for one in histories), "two nodes return different histories"
    for chat_user in users:
        _check_same(events, chat_user.received, history, chat_user.client.user_id)
    _check_same(events, bob.received, history, bob_id)
    await bob.check_listing(events)
    context.note(f"{len(acknowledged)} acknowledged, received by all clients")
