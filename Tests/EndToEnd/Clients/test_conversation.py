"""A test in which two real Matrix clients exchange messages while their node is killed.

alice uses matrix-nio and bob uses matrix-commander, both unmodified. This file builds no Matrix
requests to send or receive messages: it calls nio's methods and runs matrix-commander.
"""

import asyncio
import itertools

import pytest

from harness.commander import ALIAS, Commander
from harness.defaults import PASSWORD
from harness.history import History, check_room
from harness.nio_clients import RecordingClient, check_against_history, expect_ok, nio, read_history

BURST = 40


@pytest.mark.timeout(150)
def test_nio_and_commander_conversation_survives_a_kill_of_a_single_node(context):
    asyncio.run(_conversation(context))


async def _conversation(context):
    node = context.node().start()
    history = History()

    # Registering and logging in.
    alice = RecordingClient(node, context.scratch, history)
    expect_ok(await alice.client.register("alice", PASSWORD), nio.RegisterResponse)
    await alice.client.close()
    alice = RecordingClient(node, context.scratch, history, store="alice-second-store")
    expect_ok(await alice.client.login(PASSWORD, device_name="desk"), nio.LoginResponse)
    registering = RecordingClient(node, context.scratch, history, "bob", "bob-registration")
    expect_ok(await registering.client.register("bob", PASSWORD), nio.RegisterResponse)
    bob_id = registering.client.user_id
    await registering.client.close()
    wrong = RecordingClient(node, context.scratch, history, "bob", "bob-wrong")
    refused = expect_ok(await wrong.client.login("not the password"), nio.LoginError)
    assert refused.status_code == "M_FORBIDDEN", refused
    await wrong.client.close()

    # Create a room, invite bob and let him join.
    created = await alice.client.room_create(alias=ALIAS, name="Harbour", topic="Birds and boats")
    room = expect_ok(created, nio.RoomCreateResponse).room_id
    expect_ok(await alice.client.room_invite(room, bob_id), nio.RoomInviteResponse)
    bob = Commander(context.scratch / "bob", node.url, bob_id, PASSWORD, room, history)
    await bob.login()
    await bob.run("--room-join", ALIAS)
    expect_ok(await alice.client.sync(full_state=True), nio.SyncResponse)
    members = expect_ok(await alice.client.joined_members(room), nio.JoinedMembersResponse)
    assert {member.user_id for member in members.members} == {alice.client.user_id, bob_id}

    # Send messages in both directions.
    alice.listen()
    first = [await alice.send_text(room, f"hello from alice {i} ⛵") for i in range(3)]
    assert all(send.event for send in first), "a send was not acknowledged"
    await bob.listen()
    assert {send.event for send in first} <= bob.received.keys(), "bob did not receive alice's messages"
    second = await bob.send_text("hello from bob 1", "hello from bob 2 🐦")
    await alice.wait_to_receive([send.event for send in first + second])

    # Kill the node while both clients are sending.
    stream = await bob.stream(f"bob in the storm {i}" for i in itertools.count())
    await asyncio.wait_for(stream.flows.wait(), 60)
    storm = asyncio.gather(
        *(alice.send_text(room, f"alice in the storm {i}") for i in range(BURST)),
        *(_keep_sending(alice, room, line) for line in range(3)),
    )
    so_far = history.acknowledged
    reached = await asyncio.to_thread(history.wait_for, so_far + BURST + 10, 60)
    assert reached, "the sends were not acknowledged"
    node.kill()
    await storm
    await stream.end()
    await alice.stop_listening()
    sends_before_kill = history.snapshot()

    # Both clients resume after the restart.
    node.start()
    unanswered = [send for send in history.unanswered() if send.sender == alice.client.user_id]
    for send in unanswered:
        await alice.repeat(send)
        assert send.event, f"{send.transaction} was not acknowledged when repeated"
    for send in sends_before_kill[-5:]:
        if send.sender == alice.client.user_id:
            await alice.repeat(send)  # `History` fails if the event ID differs.
    alice.listen()
    await bob.listen()
    last = await bob.send_text("after the storm")
    last.append(await alice.send_text(room, "all is well"))
    await alice.wait_to_receive([send.event for send in last])
    await bob.listen()
    assert last[-1].event in bob.received, "bob did not receive alice's message after the restart"
    await alice.stop_listening()
    await alice.client.close()

    # A fresh login pages to the start.
    fresh = RecordingClient(node, context.scratch, history, store="alice-third-store")
    expect_ok(await fresh.client.login(PASSWORD, device_name="new"), nio.LoginResponse)
    events = await read_history(fresh.client, room)
    await fresh.client.close()
    check_room(events, history.sends)
    check_against_history(events, alice.received, history, alice.client.user_id)
    check_against_history(events, bob.received, history, bob_id)
    kinds = {event["type"] for event in events}
    assert {"m.room.create", "m.room.name", "m.room.member"} <= kinds, kinds
    await bob.check_listing(events)
    context.note(f"{history.acknowledged} acknowledged, {len(unanswered)} repeated")
    node.stop()


async def _keep_sending(alice, room, line):
    """Sends messages one after another until one is not acknowledged."""
    for i in itertools.count():
        send = await alice.send_text(room, f"alice goes on, line {line}, {i}")
        if send.event is None:
            return
