"""Rooms whose branches have different members and history visibilities, as after a partition between servers."""

import os
import random

import pytest

from harness import archives
from harness.history import page_to_start
from harness.matrix import Client, Refused
from harness.synapse import Synapse
from harness.synapse_gate import branching
from harness.synapse_import import TARGET, convert, report, run_import
from harness.synapse_world import user_id

pytestmark = pytest.mark.timeout(600)

VISIBILITY = "m.room.history_visibility"
MEMBERS = ("ben", "cleo", "dora")


class ForkedRoom:
    """A room in which each event extends a chosen branch."""

    def __init__(self, synapse, clients, visibility):
        self.synapse, self.clients, self.anna, self.messages = synapse, clients, clients["anna"], set()
        self.id = self.anna.create_room(preset="public_chat")
        self.heads = [self.anna.set_state(self.id, VISIBILITY, {"history_visibility": visibility})] * 3

    def add(self, branch, sender, path, content):
        with branching(self.synapse, self.heads[branch]):
            event = self.clients[sender].put(self.anna.room_path(self.id, path), content)["event_id"]
        self.heads[branch] = event
        return event

    def say(self, branch):
        text = str(len(self.messages))
        self.messages.add(self.add(branch, "anna", f"send/m.room.message/{text}", {"msgtype": "m.text", "body": text}))

    def set_membership(self, branch, name, membership):
        sender = "anna" if membership == "invite" else name
        self.add(branch, sender, f"state/m.room.member/{self.clients[name].user}", {"membership": membership})

    def add_random_event(self, generator):
        branch, choice = generator.randrange(3), generator.random()
        if choice < 0.4:
            self.say(branch)
        elif choice < 0.8:
            self.set_membership(branch, generator.choice(MEMBERS), generator.choice(("join", "join", "invite", "leave")))
        elif choice < 0.9:
            self.add(branch, "anna", "state/m.room.topic/", {"topic": str(choice)})
        else:
            value = generator.choice(("joined", "invited", "shared", "world_readable"))
            self.add(branch, "anna", f"state/{VISIBILITY}/", {"history_visibility": value})


def _populate(synapse, clients):
    long = ForkedRoom(synapse, clients, "joined")
    long.set_membership(0, "ben", "join")
    for _ in range(520):
        long.say(0)
    long.say(1)

    crossed = ForkedRoom(synapse, clients, "joined")
    for branch, name in enumerate(MEMBERS):
        crossed.set_membership(branch, name, "join")
    for branch in (0, 1, 2, 0):
        crossed.say(branch)

    rooms, generator = [long, crossed], random.Random(int(os.environ.get("WARBLER_SEED", 1)))
    for visibility in ("joined", "invited", "shared") * 3:
        rooms.append(room := ForkedRoom(synapse, clients, visibility))
        for _ in range(30):
            try:
                room.add_random_event(generator)
            except Refused as error:
                assert error.status == 403, error
    for room in rooms:
        for name in MEMBERS:
            clients[name].join(room.id)

    departed = ForkedRoom(synapse, clients, "joined")
    for name in MEMBERS:
        departed.set_membership(0, name, "join")
    departed.heads[1] = departed.heads[0]
    departed.set_membership(0, "ben", "leave")
    for _ in range(3):
        departed.say(1)
    return [*rooms, departed]


def _timeline(client, room):
    return {event["event_id"]: event for event in page_to_start(client, room, limit=100)}


def _state(client, room):
    return {(event["type"], event["state_key"]): event["content"] for event in client.get(client.room_path(room, "state"))}


@pytest.mark.parametrize("database", ["sqlite", "postgres"])
def test_no_event_of_a_fork_gains_a_reader(context, database):
    synapse = Synapse(context, database)
    if database == "sqlite":
        main = synapse.settings.pop("database")
        state = {"name": "sqlite3", "args": {"database": str(synapse.folder / "state.db")}, "data_stores": ["state"]}
        synapse.configure(databases={"main": main | {"data_stores": ["main"]}, "state": state})
    synapse.start()
    clients = {name: Client.register(synapse.port, name) for name in ("anna", *MEMBERS)}
    rooms = _populate(synapse, clients)
    shown = {(name, room): _timeline(client, room.id).keys() for name, client in clients.items() for room in rooms}
    states = {room: _state(clients["anna"], room.id) for room in rooms}
    synapse.stop()

    node = context.node(settings=TARGET).start()
    run_import(node, synapse.config)
    inserted = {note["subject"] for note in report(node) if note["reason"].startswith("The event was added")}
    disclosed = []
    for (name, room), allowed in shown.items():
        client = Client(node.port, token=clients[name].token)
        timeline = _timeline(client, room.id)
        assert _state(client, room.id) == states[room]
        # Anna never leaves, and nobody else leaves the first two rooms.
        if name == "anna" or room in rooms[:2]:
            assert room.messages & allowed <= timeline.keys()
        # A user can always see the own membership, and both values of a change of the visibility.
        disclosed += [
            (name, rooms.index(room), event["content"])
            for event_id, event in timeline.items()
            if event_id not in allowed and event_id not in inserted
            and event["type"] != VISIBILITY and event.get("state_key") != clients[name].user
        ]  # fmt: skip
    assert disclosed == []


def test_member_who_forks_a_room_again_and_again_neither_stops_the_import_nor_gains_readers(context):
    synapse = Synapse(context).start()
    room = ForkedRoom(synapse, {"anna": Client.register(synapse.port, "anna")}, "invited")
    for number in range(200):
        room.add(0, "anna", f"state/m.room.member/{user_id(number)}", {"membership": "invite"})
    hidden = set()
    for number in range(55):
        hidden.add(room.add(1, "anna", f"state/org.example.hidden/{number}", {"number": number}))
        room.add(0, "anna", f"state/org.example.shown/{number}", {"number": number})
    hidden.add(room.add(1, "anna", f"state/m.room.member/{user_id('eve')}", {"membership": "ban", "reason": "spam"}))
    room.say(0)
    synapse.stop()
    _, records = archives.read(convert(synapse, context.scratch / "archive.tar"))
    events, state = {record["event_id"]: record for record in records if record["record"] == "event"}, {}
    assert room.messages <= events.keys() and 20_000 < len(events) < 21_500
    assert 0 < len(hidden - events.keys()) < 10
    for event_id, event in events.items():
        if event_id in hidden:
            assert "invite" not in {content.get("membership") for content in state.values()}
        if event_id in room.messages:
            assert state["m.room.member", user_id("eve")] == {"membership": "ban"}
        state[event["type"], event.get("state_key")] = event["content"]
    assert [state["org.example.hidden", str(number)]["number"] for number in range(55)] == list(range(55))
    assert state["m.room.member", user_id("eve")]["reason"] == "spam"
