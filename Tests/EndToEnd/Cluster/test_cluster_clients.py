"""Tests of real Matrix clients, each on its own node, during a node kill and a one-way partition.

alice and carol use matrix-nio, and bob uses matrix-commander. The clients are unmodified and
unaware of the cluster.
"""

import asyncio

import pytest

from harness.cluster import Cluster
from harness.commander import ALIAS, Commander
from harness.defaults import PASSWORD
from harness.history import History, check_room
from harness.network import Network
from harness.nio_clients import (
    FailoverClient,
    check_against_history,
    expect_ok,
    nio,
    read_history,
)


@pytest.mark.timeout(240)
def test_nio_and_commander_lose_no_message_during_a_node_kill_and_a_partition(context):
    with Network() as network:
        asyncio.run(_conversation(context, network))


async def _await_progress(history, count=40):
    reached = await asyncio.to_thread(history.wait_for, history.acknowledged + count, 60)
    assert reached, "no sends are acknowledged"


async def _conversation(context, network):
    cluster = await asyncio.to_thread(Cluster, context, 3, {"partitions": {"count": 8}}, network)
    first, second, third = cluster.nodes.values()
    history = History()
    users = []
    for name, node in (("alice", first), ("carol", third)):
        registering = FailoverClient(node, context, history, name, f"{name}-registration")
        expect_ok(await registering.client.register(name, PASSWORD), nio.RegisterResponse)
        await registering.client.close()
        users.append(FailoverClient(node, context, history, name, name))
        expect_ok(await users[-1].client.login(PASSWORD, device_name="desk"), nio.LoginResponse)
    alice, carol = users
    registering = FailoverClient(second, context, history, "bob", "bob-registration")
    expect_ok(await registering.client.register("bob", PASSWORD), nio.RegisterResponse)
    bob_id = registering.client.user_id
    await registering.client.close()
    created = await alice.client.room_create(alias=ALIAS, name="Harbour")
    room = expect_ok(created, nio.RoomCreateResponse).room_id
    for user in (carol.client.user_id, bob_id):
        expect_ok(await alice.client.room_invite(room, user), nio.RoomInviteResponse)
    expect_ok(await carol.client.join(room), nio.JoinResponse)
    bob = Commander(context.scratch / "bob", second.url, bob_id, PASSWORD, room, history)
    await bob.login()
    await bob.run("--room-join", ALIAS)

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
        fresh = FailoverClient(node, context, history, "alice", f"fresh-{number}")
        expect_ok(await fresh.client.login(PASSWORD, device_name=f"new {number}"), nio.LoginResponse)
        events = await read_history(fresh.client, room)
        await fresh.client.close()
        check_room(events, history.sends)
        histories.append([event["event_id"] for event in events])
    assert all(one == histories[0] for one in histories), "two nodes return different histories"
    for chat_user in users:
        check_against_history(events, chat_user.received, history, chat_user.client.user_id)
    check_against_history(events, bob.received, history, bob_id)
    await bob.check_listing(events)
    context.note(f"{len(acknowledged)} acknowledged, received by all clients")
