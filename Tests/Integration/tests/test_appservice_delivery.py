"""What an application service receives: transactions, ephemeral events, pings, queries and lookups."""

import contextlib
import json
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import quote, unquote

import pytest

from harness.appservices import add_service, as_user, registration, rotate_tokens
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.node import SERVER_NAME, free_port

from .test_delivery import ATTEMPTS, SETTINGS, _send_numbered, _status, _wait_until_failing, _wait_until_idle
from .test_snapshots import _export, restore

V3 = "/_matrix/client/v3"


class Recorder:
    """An application service that records each transaction before it responds."""

    def __init__(self, context, **fields):
        #: The first copy of each transaction by ID, the IDs whose copies differed, and the other requests.
        self.transactions, self.reused_ids, self.requests = {}, [], []
        self.repeats = 0
        #: The arrival time of each message, by its text.
        self.arrivals = {}
        self.status = 200
        #: Returns the HTTP status for the body of a request.
        self.status_for = lambda _: self.status
        #: Called after a new transaction is recorded, and to answer the path of any other request.
        self.on_transaction, self.answer = lambda: None, lambda _: {}
        self.changed = threading.Condition()
        port = free_port()
        self.registration = registration("recorder", f"http://127.0.0.1:{port}/", **fields)
        recorder = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def respond(self):
                length = int(self.headers["Content-Length"] or 0)
                if len(body := self.rfile.read(length)) < length:
                    raise ConnectionResetError
                is_authorized = self.headers["Authorization"] == f"Bearer {recorder.registration['hs_token']}"
                status, reply = recorder.status_for(body) if is_authorized else 403, {}
                if status == 200:
                    reply = recorder.receive(self.path.removeprefix("/_matrix/app/v1"), json.loads(body or "{}"))
                text = json.dumps(reply or {}).encode()
                self.send_response(404 if reply is None else status)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            do_GET = do_PUT = do_POST = respond

            def handle(self):
                # A node that is killed resets its connections.
                with contextlib.suppress(OSError):
                    super().handle()
                    self.connection.shutdown(socket.SHUT_RDWR)

            def log_message(self, *_):
                pass

        server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        context.cleanup.callback(server.server_close)
        context.cleanup.callback(server.shutdown)

    def receive(self, path, body):
        if not path.startswith("/transactions/"):
            self.requests.append((unquote(path), body))
            return self.answer(unquote(path))
        with self.changed:
            if first := self.transactions.get(path):
                self.repeats += 1
                if [one["event_id"] for one in first["events"]] != [one["event_id"] for one in body["events"]]:
                    self.reused_ids.append(path)
                return {}
            self.transactions[path] = body
            for event in body["events"]:
                self.arrivals[event["content"].get("body")] = time.monotonic()
            self.changed.notify_all()
        self.on_transaction()
        return {}

    def events(self, key="events"):
        with self.changed:
            return [event for one in self.transactions.values() for event in one.get(key, ())]

    def bodies(self):
        return [event["content"]["body"] for event in self.events() if "body" in event["content"]]

    def wait_until(self, holds, seconds=60):
        with self.changed:
            assert self.changed.wait_for(holds, seconds), f"last transactions: {list(self.transactions.items())[-3:]}"

    def wait_for(self, body):
        self.wait_until(lambda: body in self.arrivals)


def _start(context, node=None, rooms=1, **fields):
    """Adds a recording service, and creates rooms that one of its users has joined."""
    node = node or context.node(settings=SETTINGS).start()
    anna = Client.register(node.port, "anna")
    recorder = Recorder(context, **fields)
    add_service(context, node, recorder.registration)
    ghost = as_user(node, recorder.registration).register_user("recorder_ghost")
    created = [anna.create_room(invite=[ghost.user]) for _ in range(rooms)]
    for room in created:
        ghost.join(room)
    return node, anna, recorder, ghost, created


@pytest.mark.ci
def test_service_receives_its_backlog_with_the_new_token_after_a_rotation(context):
    node, anna, recorder, _, (room,) = _start(context)
    anna.send(room, "1", "before")
    recorder.wait_for("before")
    recorder.registration = registration("recorder", recorder.registration["url"])
    anna.send(room, "2", "refused at first")
    _wait_until_failing(node)
    rotate_tokens(context, node, recorder.registration)
    recorder.wait_for("refused at first")
    assert recorder.bodies() == ["before", "refused at first"]


@pytest.mark.ci
def test_service_receives_only_its_namespaces_even_after_an_outage(context):
    node, anna, recorder, ghost, (room,) = _start(context, receive_ephemeral=True)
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
    _wait_until_failing(node)
    anna.put(anna.room_path(room, f"redact/{secret}/1"), {})
    anna.send(room, "3", "before leaving")
    ghost.post(ghost.room_path(room, "leave"), {})
    anna.send(room, "4", "after leaving")
    anna.post(anna.room_path(room, "invite"), {"user_id": ghost.user})
    anna.send(room, "5", "while invited")
    ghost.join(room)
    anna.send(room, "6", "joined again")
    attempts = node.metric(ATTEMPTS)
    eventually(lambda: node.metric(ATTEMPTS) > attempts, "the pending transaction is rendered again")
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
    node = context.node(settings={**SETTINGS, "network": {"token_in_query": True}}).start()
    _, anna, recorder, _, (room,) = _start(context, node, protocols=["irc"])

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
    _, anna, _, ghost, (room,) = _start(context)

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
    node, anna, recorder, _, (room,) = _start(context)
    anna.send(room, "first", "first")
    recorder.wait_for("first")
    _wait_until_idle(node)
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    _export(node, file, key)
    expected = ["first"]
    for name in ("original", "first-restore", "second-restore"):
        if name != "original":
            node = context.node(name, settings=SETTINGS)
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
    cluster = Cluster(context, 3, SETTINGS)
    nodes = list(cluster.nodes.values())
    _, anna, recorder, _, rooms = _start(context, nodes[0], rooms=20)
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
            attempts = {node: node.metric(ATTEMPTS) for node in nodes}
            sending = pool.submit(_send_numbered, anna, [node.port for node in nodes], rooms, numbers)
            assert held.wait(60), "delivery has stopped"
            leader = max(nodes, key=lambda node, before=attempts: node.metric(ATTEMPTS) - before[node])
            has_outage = round_number == kills // 2
            recorder.status = 503 if has_outage else 200
            repeats, began = recorder.repeats + len(recorder.transactions), time.monotonic()
            leader.kill()
            killed.set()
            if has_outage:
                sending.result(120)
                assert _wait_until_failing(cluster.running()[0])["backlog"] > 0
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

    _wait_until_idle(nodes[0])
    assert "missed_at" not in _status(nodes[0])
    assert recorder.repeats and not recorder.reused_ids
    events = recorder.events()
    assert len({event["event_id"] for event in events}) == len(events)
    for index, room in enumerate(rooms):
        bodies = [event["content"].get("body", "") for event in events if event["room_id"] == room]
        assert [int(body) for body in bodies if body.isdigit()] == list(range(index, kills * per_kill, len(rooms)))
    context.note(f"Seconds until delivery resumed: {', '.join(f'{delay:.2f}' for delay in delays)}")
    assert max(delays) < 3


def test_non_exclusive_alias_namespace_delivers_a_room_without_members_of_the_service(context):
    node = context.node(settings=SETTINGS).start()
    anna = Client.register(node.port, "anna")
    recorder = Recorder(context, namespaces={"aliases": [{"regex": "#logged_", "exclusive": False}]})
    add_service(context, node, recorder.registration)
    anna.send(anna.create_room(room_alias_name="logged_lobby"), "1", "through the alias")
    recorder.wait_for("through the alias")
