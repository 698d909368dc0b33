"""Application services with unmodified programs: heisenbridge with ngIRCd, and mautrix-python."""

import asyncio
import contextlib
import json
from urllib.parse import quote

import pytest
import yaml

from harness.appservices import add_file, generate_mautrix_registration, update_file
from harness.cluster import Cluster
from harness.eventually import eventually, eventually_async
from harness.haproxy import Balancer
from harness.irc import Heisenbridge, IRCUser, start_irc_server
from harness.lazy import LazyModule
from harness.matrix import Client, Refused
from harness.node import SERVER_NAME, free_port
from harness.wire import Transport

appservice = LazyModule("mautrix.appservice")
types = LazyModule("mautrix.types")
state_store = LazyModule("mautrix.appservice.state_store")


def _messages(member, room):
    """Returns the messages of a room, oldest first."""
    events = member.get(member.room_path(room, "messages?dir=f&limit=500"))["chunk"]
    return [event for event in events if event["type"] == "m.room.message"]


def _wait_for_text(member, room, text):
    eventually(
        lambda: [event["content"]["body"] for event in _messages(member, room)],
        f"a message contains {text!r}",
        until=lambda bodies: any(text in body for body in bodies),
    )


def _accept_invitation(member):
    (room,) = eventually(lambda: member.sync().get("rooms", {}).get("invite"), "the bridge sends an invitation")
    member.join(room)
    return room


@pytest.mark.timeout(240)
def test_heisenbridge_carries_a_conversation_between_irc_and_three_nodes(context):
    irc_port, bridge = start_irc_server(context), Heisenbridge(context)
    nodes = list(Cluster(context, 3, {"partitions": {"count": 4}}).nodes.values())
    alice = Client.register(nodes[0].port, "alice")
    add_file(nodes[1], bridge.registration)
    # The load balancer sends each request of the bridge to the next node.
    balancer = context.cleanup.enter_context(Balancer(context, nodes, free_port()))
    eventually(balancer.responds, "the load balancer responds")
    bridge.start(f"http://127.0.0.1:{balancer.port}", alice.user)

    def command(room, text, reply):
        alice.send(room, text, text)
        _wait_for_text(alice, room, reply)

    control = _accept_invitation(alice)
    _wait_for_text(alice, control, "Howdy")
    command(control, "ADDNETWORK test", "Network added")
    command(control, f"ADDSERVER test 127.0.0.1 {irc_port}", "Server added")
    command(control, "OPEN test", "You have been invited")
    network = _accept_invitation(alice)
    _wait_for_text(alice, network, "network room")
    carol = IRCUser(context, irc_port, "carol", "#chat")
    command(network, "CONNECT", "Welcome to the Internet Relay Network")
    alice.send(network, "join", "JOIN #chat")
    assert carol.receive("JOIN") == ("alice", "#chat")
    channel = _accept_invitation(alice)

    expected = []

    def converse(node, label):
        with alice.clone(node.port) as client:
            carol.say(f"question {label} 你好")
            _wait_for_text(client, channel, f"question {label}")
            client.send(channel, label, f"answer {label} ü")
        assert carol.receive("PRIVMSG") == ("alice", f"answer {label} ü")
        expected.extend([(f"@irc_test_carol:{SERVER_NAME}", f"question {label} 你好"), (alice.user, f"answer {label} ü")])

    for number, node in enumerate(nodes):
        converse(node, str(number))
    assert {int(line.split()[0]) for line in balancer.log.read_text().splitlines() if " 200 /_matrix/" in line} == {
        node.port for node in nodes
    }

    # The bridge keeps all its configuration in account data, and reconnects from that alone.
    bridge.process.kill()
    carol.receive("QUIT")
    bridge.process.wait()
    bridge.start(f"http://127.0.0.1:{balancer.port}", alice.user)
    assert carol.receive("JOIN") == ("alice", "#chat")
    converse(nodes[0], "after the restart")

    texts = [event for event in _messages(alice, channel) if event["content"]["msgtype"] == "m.text"]
    assert [(event["sender"], event["content"]["body"]) for event in texts] == expected


@pytest.mark.ci
def test_mautrix_service_exchanges_events_and_keeps_its_users_after_a_move_to_another_port(context):
    asyncio.run(_check_mautrix(context, [context.node().start()] * 3))


def test_mautrix_service_works_when_it_and_its_user_use_different_nodes(context):
    context.transport = Transport.TLS
    settings = {"partitions": {"count": 4}, "rate_limits": None, "limits": None, "detection": None}
    asyncio.run(_check_mautrix(context, list(Cluster(context, 3, settings).nodes.values())))


@contextlib.asynccontextmanager
async def _running_mautrix(context, node, path, port):
    service = yaml.safe_load(path.read_text())
    bridge = appservice.AppService(
        server=node.url, domain=SERVER_NAME, as_token=service["as_token"], hs_token=service["hs_token"],
        bot_localpart="bridgebot", id=service["id"], ephemeral_events=True,
        state_store=state_store.FileASStateStore(path=str(context.scratch / "state.json"), binary=False),
    )  # fmt: skip
    await bridge.start("127.0.0.1", port)
    try:
        yield bridge
    finally:
        await bridge.stop()


async def _check_mautrix(context, nodes):
    path = generate_mautrix_registration(context, port := free_port())
    add_file(nodes[0], path)
    async with _running_mautrix(context, nodes[1], path, port) as bridge:
        alice, ghost, room = await _exercise(bridge, nodes)

    missed, received = alice.send(room, "2", "during the move"), asyncio.Queue()
    path = generate_mautrix_registration(context, port := free_port())
    async with _running_mautrix(context, nodes[1], path, port) as bridge:
        bridge.matrix_event_handler(received.put)
        updated = await asyncio.to_thread(update_file, nodes[0], "bridge", path)
        assert json.loads(updated.stdout)["changes"] == ["sender_localpart", "url", "tokens"]
        async with asyncio.timeout(20):
            while (await received.get()).serialize().get("event_id") != missed:
                pass
        reply = await bridge.intent.user(ghost).send_text(room, "after the move")
        assert alice.get(alice.room_path(room, f"event/{quote(reply)}"))["sender"] == ghost


async def _exercise(bridge, nodes):
    # The service must keep responding while a request waits for it, so blocking calls run on other threads.
    call = asyncio.to_thread
    received, queries = [], []
    ghost = bridge.intent.user(f"@bridge_U01Carol:{SERVER_NAME}")

    async def record(event):
        received.append(event.serialize())

    async def query_user(user):
        queries.append(user)
        if user == ghost.mxid:
            await ghost.ensure_registered()
            return {"exists": True}

    async def query_alias(alias):
        queries.append(alias)
        if alias == f"#bridge_lobby:{SERVER_NAME}":
            options = {"preset": types.RoomCreatePreset.PUBLIC, "power_level_override": {"invite": 0}}
            return {"room_id": await bridge.intent.create_room(alias_localpart="bridge_lobby", **options)}

    async def arrival(kind, holds):
        await eventually_async(lambda: [one for one in received if one["type"] == kind and holds(one)], f"{kind} arrives", 20)

    bridge.matrix_event_handler(record)
    bridge.query_user, bridge.query_alias = query_user, query_alias
    await bridge.intent.ensure_registered()
    await bridge.ping_self("first")
    assert "duration_ms" in json.loads((await call(nodes[2].cli, "appservice", "ping", "bridge", "--json")).stdout)

    alice = await call(Client.register, nodes[2].port, "alice")
    with pytest.raises(Refused, match="404"):
        await call(alice.join, f"#bridge_unknown:{SERVER_NAME}")
    room = (await call(alice.join, f"#bridge_lobby:{SERVER_NAME}"))["room_id"]
    await call(alice.post, alice.room_path(room, "invite"), {"user_id": ghost.mxid})
    assert queries == [f"#bridge_unknown:{SERVER_NAME}", f"#bridge_lobby:{SERVER_NAME}", ghost.mxid]
    await arrival("m.room.member", lambda event: event["state_key"] == ghost.mxid)

    old = await ghost.send_text(room, "from 2020", timestamp=1_600_000_000_000)
    event = await call(alice.get, alice.room_path(room, f"event/{quote(old)}"))
    assert (event["sender"], event["origin_server_ts"]) == (ghost.mxid, 1_600_000_000_000)

    sent = await call(alice.send, room, "1", "hello")
    await arrival("m.room.message", lambda event: (event["event_id"], event["room_id"]) == (sent, room))
    await call(alice.put, alice.room_path(room, f"typing/{quote(alice.user)}"), {"typing": True, "timeout": 30_000})
    await arrival("m.typing", lambda event: (event["room_id"], event["content"]["user_ids"]) == (room, [alice.user]))
    await call(alice.post, alice.room_path(room, f"receipt/m.read.private/{quote(sent)}"), {})
    await call(alice.post, alice.room_path(room, f"receipt/m.read/{quote(old)}"), {})
    await arrival("m.receipt", lambda event: alice.user in event["content"].get(old, {}).get("m.read", {}))
    assert "m.read.private" not in str(received)
    return alice, ghost.mxid, room
