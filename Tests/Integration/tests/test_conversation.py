"""A test in which two real Matrix clients exchange messages while their node is killed.

alice uses matrix-nio and bob uses matrix-commander, both unmodified. This file builds no Matrix
requests to send or receive messages: it calls nio's methods and runs matrix-commander.
"""

import asyncio
import itertools
import time

import pytest

from harness.commander import Commander
from harness.history import History, Send, check_room
from harness.lazy import LazyModule

nio = LazyModule("nio")

PASSWORD = "correct horse battery"
BURST = 40


class Alice:
    """A nio client that records the messages that it sends and receives."""

    def __init__(self, node, scratch, history, name="alice", store="alice-store", request_timeout=60):
        directory = scratch / store
        directory.mkdir()
        # Disable automatic retries, so that the test decides when to repeat a send.
        config = nio.AsyncClientConfig(
            max_timeouts=0, max_limit_exceeded=0, store_sync_tokens=True, request_timeout=request_timeout
        )
        self.client = nio.AsyncClient(node.url, name, store_path=str(directory), config=config)
        self.name = name
        self.history = history
        self.received = {}
        self.received_changed = asyncio.Condition()
        self.listening = None
        self.numbers = itertools.count(1)
        self.client.add_event_callback(self._on_message, nio.RoomMessageText)

    async def _on_message(self, room, event):
        async with self.received_changed:
            assert event.event_id not in self.received, f"received twice: {event.event_id}"
            self.received[event.event_id] = event.source
            self.received_changed.notify_all()

    async def wait_to_receive(self, ids, seconds=30):
        async with self.received_changed:
            async with asyncio.timeout(seconds):
                await self.received_changed.wait_for(lambda: set(ids) <= self.received.keys())

    def listen(self):
        self.listening = asyncio.create_task(self.client.sync_forever(timeout=20_000))

    async def stop_listening(self):
        """Stops the sync loop, whether it is still running or has failed because the node exited."""
        self.listening.cancel()
        await asyncio.gather(self.listening, return_exceptions=True)

    async def send_text(self, room, body, transaction=None):
        """Sends a message with a known transaction ID and returns the `Send`, acknowledged or not."""
        number = next(self.numbers)
        send = Send(
            self.client.user_id, room, transaction or f"{self.name}-{number}", body, time.monotonic()
        )
        self.history.begin(send)
        await self.repeat(send)
        return send

    async def repeat(self, send):
        try:
            response = await self.client.room_send(
                send.room, "m.room.message", {"msgtype": "m.text", "body": send.body},
                tx_id=send.transaction,
            )  # fmt: skip
        except OSError:
            return  # No response: the outcome is unknown.
        except asyncio.TimeoutError:
            return
        if isinstance(response, nio.RoomSendResponse):
            self.history.acknowledge(send, response.event_id, time.monotonic())


def expect_ok(response, kind):
    assert isinstance(response, kind), f"expected {kind.__name__}, got {response}"
    return response


@pytest.mark.timeout(150)
def test_nio_and_commander_conversation_survives_a_kill_of_a_single_node(context):
    asyncio.run(_conversation(context))


async def _conversation(context):
    node = context.node().start()
    history = History()

    # Registering and logging in.
    alice = Alice(node, context.scratch, history)
    expect_ok(await alice.client.register("alice", PASSWORD), nio.RegisterResponse)
    await alice.client.close()
    alice = Alice(node, context.scratch, history, store="alice-second-store")
    expect_ok(await alice.client.login(PASSWORD, device_name="desk"), nio.LoginResponse)
    registering = Alice(node, context.scratch, history, "bob", "bob-registration")
    expect_ok(await registering.client.register("bob", PASSWORD), nio.RegisterResponse)
    bob_id = registering.client.user_id
    await registering.client.close()
    wrong = Alice(node, context.scratch, history, "bob", "bob-wrong")
    refused = expect_ok(await wrong.client.login("not the password"), nio.LoginError)
    assert refused.status_code == "M_FORBIDDEN", refused
    await wrong.client.close()

    # Create a room, invite bob and let him join.
    created = await alice.client.room_create(name="Harbour", topic="Birds and boats")
    room = expect_ok(created, nio.RoomCreateResponse).room_id
    expect_ok(await alice.client.room_invite(room, bob_id), nio.RoomInviteResponse)
    bob = Commander(context.scratch / "bob", node.url, bob_id, PASSWORD, room, history)
    await bob.login()
    await bob.run("--room-join", room)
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
    fresh = Alice(node, context.scratch, history, store="alice-third-store")
    expect_ok(await fresh.client.login(PASSWORD, device_name="new"), nio.LoginResponse)
    events = await _page_to_start(fresh.client, room)
    await fresh.client.close()
    check_room(events, history.sends)
    _check_same(events, alice.received, history, alice.client.user_id)
    _check_same(events, bob.received, history, bob_id)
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


async def _page_to_start(client, room):
    """Returns every event of the room, oldest first, by paginating back from the newest sync token."""
    synced = expect_ok(await client.sync(full_state=True), nio.SyncResponse)
    events, token = [], synced.next_batch
    while token:
        page = expect_ok(
            await client.room_messages(room, start=token, limit=37), nio.RoomMessagesResponse
        )
        events += [event.source for event in page.chunk]
        token = page.end if page.chunk else None
    return events[::-1]


def _check_same(events, received, history, user):
    """Checks that a client's received messages and acknowledged sends match the room's history."""
    by_id = {event["event_id"]: event for event in events}
    positions = {event["event_id"]: index for index, event in enumerate(events)}
    for event_id, source in received.items():
        assert event_id in by_id, f"{user} received {event_id}, which the history does not have"
        same = by_id[event_id]
        assert (source["sender"], source["content"]) == (same["sender"], same["content"])
    order = [positions[event_id] for event_id in received]
    assert order == sorted(order), f"{user} received events in a different order than the history"
    for send in history.snapshot():
        if send.sender == user:
            assert send.event in by_id, f"{send.event} was acknowledged to {user} but is missing"
