"""What an application service receives: transactions, ephemeral events, pings, queries and lookups."""

import threading
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import pytest

from harness.appservice_recorder import Recorder, start_recorder
from harness.appservices import add_service, as_user, registration, rotate_tokens
from harness.backups import export_snapshot, restore
from harness.cluster import Cluster
from harness.delivery import (
    ATTEMPTS_METRIC,
    DELIVERY_SETTINGS,
    integration_status,
    send_numbered,
    wait_until_failing,
    wait_until_idle,
)
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.node import SERVER_NAME

V3 = "/_matrix/client/v3"


@pytest.mark.ci
def test_service_receives_its_backlog_with_the_new_token_after_a_rotation(context):
    node, anna, recorder, _, (room,) = start_recorder(context)
    anna.send(room, "1", "before")
    recorder.wait_for("before")
    recorder.registration = registration("recorder", recorder.registration["url"])
    anna.send(room, "2", "refused at first")
    wait_until_failing(node)
    rotate_tokens(context, node, recorder.registration)
    recorder.wait_for("refused at first")
    assert recorder.bodies() == ["before", "refused at first"]


@pytest.mark.ci
def test_service_receives_only_its_namespaces_even_after_an_outage(context):
    node, anna, recorder, ghost, (room,) = start_recorder(context, receive_ephemeral=True)
    private, aliased = anna.create_room(), anna.create_room()
    event = anna.send(room, "1", "joined")
    hidden = anna.send(private, "1", "private")
    recorder.wait_for("joined")
    for target, read in ((private, hidden), (room, event)):
        anna.post(anna.room_path(target, f"receipt/m.read.private/{read}"), {})
        anna.post(anna.room_path(target, f"receipt/m.read/{read}"), {})
        anna.put(anna.room_path(target, f"typing/{anna.user}"), {"typing": True, "timeout": 1_000})
    recorder.wait_until(lambda: {"user_ids": []} in [one["content"] for one in recorder.events("ephemeral")])
    ephemeral = recorder.events("ephemeral")
    assert {one["room_id"] for one in ephemeral} == {room}
    assert [one["content"]["user_ids"] for one in ephemeral if one["type"] == "m.typing"] == [[anna.user], []]
    assert {kind for one in ephemeral if one["type"] == "m.receipt" for kind in one["content"][event]} == {"m.read"}

    recorder.status = 503
    secret = anna.send(room, "2", "secret")
    wait_until_failing(node)
    anna.put(anna.room_path(room, f"redact/{secret}/1"), {})
    anna.send(room, "3", "before leaving")
    ghost.post(ghost.room_path(room, "leave"), {})
    anna.send(room, "4", "after leaving")
    anna.post(anna.room_path(room, "invite"), {"user_id": ghost.user})
    anna.send(room, "5", "while invited")
    ghost.join(room)
    anna.send(room, "6", "joined again")
    attempts = node.metric(ATTEMPTS_METRIC)
    eventually(lambda: node.metric(ATTEMPTS_METRIC) > attempts, "the pending transaction is rendered again")
    recorder.status = 200
    recorder.wait_for("joined again")
    assert recorder.bodies() == ["joined", "before leaving", "joined again"]

    sender = as_user(node, recorder.registration)
    anna.post(anna.room_path(aliased, "invite"), {"user_id": ghost.user})
    ghost.join(aliased)
    ghost.put(f"{V3}/directory/room/{quote(f'#recorder_x:{SERVER_NAME}')}", {"room_id": aliased})
    ghost.post(ghost.room_path(aliased, "leave"), {})
    anna.send(aliased, "1", "behind an exclusive alias")
    # The invitation is delivered in room order, after the message would have been.
    anna.post(anna.room_path(aliased, "invite"), {"user_id": ghost.user, "reason": "again"})
    recorder.wait_until(lambda: any(one["content"].get("reason") == "again" for one in recorder.events()))
    assert "behind an exclusive alias" not in recorder.bodies()
    assert private not in {one["room_id"] for one in recorder.events()}
    ping = "/_matrix/client/v1/appservice/recorder/ping"
    assert sender.post(ping, {"transaction_id": "t"})["duration_ms"] >= 0
    assert recorder.requests == [("/ping", {"transaction_id": "t"})]
    with pytest.raises(Refused, match="403"):
        anna.post(ping, {})
    recorder.status = 401
    with pytest.raises(Refused, match="502 M_BAD_STATUS"):
        sender.post(ping, {})


def test_queries_create_users_and_rooms_and_lookups_are_forwarded(context):
    node = context.node(settings={**DELIVERY_SETTINGS, "network": {"token_in_query": True}}).start()
    _, anna, recorder, _, (room,) = start_recorder(context, node, protocols=["irc"])

    def answer(path):
        with as_user(node, recorder.registration) as sender:
            if path.startswith("/users/@recorder_new:"):
                sender.register_user("recorder_new")
            elif path.startswith("/rooms/#recorder_new:"):
                sender.create_room(preset="public_chat", room_alias_name="recorder_new")
            elif path == "/thirdparty/protocol/irc":
                return {"instances": [{"network_id": "n"}]}
            else:
                return [{"path": path}] if path.startswith("/thirdparty/") else None
        return {}

    recorder.answer = answer
    anna.post(anna.room_path(room, "invite"), {"user_id": f"@recorder_new:{SERVER_NAME}"})
    assert anna.join(f"#recorder_new:{SERVER_NAME}")["room_id"]
    for name in ("recorder_absent", "outside"):
        for path in (f"profile/@{name}:{SERVER_NAME}", f"directory/room/{quote(f'#{name}:{SERVER_NAME}')}"):
            with pytest.raises(Refused, match="404"):
                anna.get(f"{V3}/{path}")
    assert len(recorder.requests) == 4

    metadata = {"instances": [{"network_id": "n"}]}
    assert anna.get("/_matrix/client/v3/thirdparty/protocols") == {"irc": metadata}
    assert anna.get("/_matrix/client/v3/thirdparty/protocol/irc") == metadata
    assert anna.get("/_matrix/client/v3/thirdparty/location/irc?channel=x") == [{"path": "/thirdparty/location/irc?channel=x"}]
    with Client(node.port) as by_query:
        found = by_query.get(f"/_matrix/client/v3/thirdparty/user/irc?nick=x&access_token={quote(anna.token)}")
    assert found == [{"path": "/thirdparty/user/irc?nick=x"}]
    assert anna.get(f"{V3}/thirdparty/user?userid=@recorder_new:{SERVER_NAME}")
    assert anna.get(f"{V3}/thirdparty/user?userid={anna.user}") == anna.get(f"{V3}/thirdparty/user/xmpp") == []


def test_only_a_service_can_backdate_and_dates_are_still_found(context):
    _, anna, _, ghost, (room,) = start_recorder(context)

    def send(client, name, time_ms):
        event = client.put(client.room_path(room, f"send/m.room.message/{name}?ts={time_ms}"), {"msgtype": "m.text", "body": name})
        return anna.get(anna.room_path(room, f"event/{event['event_id']}"))

    own = [send(anna, f"own{number}", 1_000) for number in range(3)]
    assert own[0]["origin_server_ts"] > 1_000
    assert {send(ghost, f"old{number}", 1_000)["origin_server_ts"] for number in range(60)} == {1_000}
    assert send(ghost, "future", 4 * 10**12)["origin_server_ts"] <= time.time() * 1_000
    start = own[0]["origin_server_ts"]
    found = anna.get(f"/_matrix/client/v1/rooms/{quote(room)}/timestamp_to_event?dir=f&ts={start}")
    assert found["origin_server_ts"] == start


@pytest.mark.timeout(120)
def test_restores_reuse_no_transaction_id_of_a_service(context):
    node, anna, recorder, _, (room,) = start_recorder(context)
    anna.send(room, "first", "first")
    recorder.wait_for("first")
    wait_until_idle(node)
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    export_snapshot(node, file, key)
    expected = ["first"]
    for name in ("original", "first-restore", "second-restore"):
        if name != "original":
            node = context.node(name, settings=DELIVERY_SETTINGS)
            restored = restore(node, key, file)
            assert restored.returncode == 0, restored.stderr
            node.start()
        with anna.clone(node.port) as client:
            for number in range(3):
                expected.append(f"{name} {number}")
                client.send(room, expected[-1], expected[-1])
                recorder.wait_for(expected[-1])
        node.stop()
    assert recorder.bodies() == expected and not recorder.reused_ids


@pytest.mark.timeout(600)
def test_service_sees_each_message_once_despite_leader_kills_and_an_outage(context):
    kills, per_kill = 10, 200
    cluster = Cluster(context, 3, DELIVERY_SETTINGS)
    nodes = list(cluster.nodes.values())
    _, anna, recorder, _, rooms = start_recorder(context, nodes[0], rooms=20)
    latencies = []
    for number in range(200):
        anna.send(rooms[0], f"ping{number}", f"ping{number}")
        acknowledged = time.monotonic()
        recorder.wait_for(f"ping{number}")
        latencies.append((recorder.arrivals[f"ping{number}"] - acknowledged) * 1_000)
    latencies.sort()
    context.note(f"From the send's response to the service: median {latencies[100]:.1f} ms, p99 {latencies[197]:.1f} ms")

    held, killed, delays = threading.Event(), threading.Event(), []
    with ThreadPoolExecutor(1) as pool:
        for round_number in range(kills):
            numbers = range(round_number * per_kill, (round_number + 1) * per_kill)

            def hold(marker=str(numbers[per_kill // 4])):
                """Delays one response, so that the leader dies with a transaction in flight."""
                if marker in recorder.arrivals and not held.is_set():
                    held.set()
                    killed.wait(60)

            recorder.on_transaction = hold
            held.clear()
            killed.clear()
            attempts = {node: node.metric(ATTEMPTS_METRIC) for node in nodes}
            sending = pool.submit(send_numbered, anna, [node.port for node in nodes], rooms, numbers)
            assert held.wait(60), "delivery has stopped"
            leader = max(nodes, key=lambda node, before=attempts: node.metric(ATTEMPTS_METRIC) - before[node])
            has_outage = round_number == kills // 2
            recorder.status = 503 if has_outage else 200
            repeats, began = recorder.repeats + len(recorder.transactions), time.monotonic()
            leader.kill()
            killed.set()
            if has_outage:
                sending.result(120)
                assert wait_until_failing(cluster.running()[0])["backlog"] > 0
                recorder.status = 200
            else:
                eventually(
                    lambda before=repeats: recorder.repeats + len(recorder.transactions) > before,
                    "delivery resumes", interval=0.01,
                )  # fmt: skip
                delays.append(time.monotonic() - began)
            sending.result(120)
            recorder.wait_until(lambda numbers=numbers: all(str(number) in recorder.arrivals for number in numbers))
            cluster.revive(leader)
            cluster.wait_until(lambda status: status["failure_tolerance"] == 1)

    wait_until_idle(nodes[0])
    assert "missed_at" not in integration_status(nodes[0])
    assert recorder.repeats and not recorder.reused_ids
    events = recorder.events()
    assert len({event["event_id"] for event in events}) == len(events)
    for index, room in enumerate(rooms):
        bodies = [event["content"].get("body", "") for event in events if event["room_id"] == room]
        assert [int(body) for body in bodies if body.isdigit()] == list(range(index, kills * per_kill, len(rooms)))
    context.note(f"Seconds until delivery resumed: {', '.join(f'{delay:.2f}' for delay in delays)}")
    assert max(delays) < 3


def test_non_exclusive_alias_namespace_delivers_a_room_without_members_of_the_service(context):
    node = context.node(settings=DELIVERY_SETTINGS).start()
    anna = Client.register(node.port, "anna")
    recorder = Recorder(context, namespaces={"aliases": [{"regex": "#logged_", "exclusive": False}]})
    add_service(context, node, recorder.registration)
    anna.send(anna.create_room(room_alias_name="logged_lobby"), "1", "through the alias")
    recorder.wait_for("through the alias")
