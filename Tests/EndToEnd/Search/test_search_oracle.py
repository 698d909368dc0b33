"""Search results on three nodes equal those of an independent brute-force search, whatever the state of the index."""

import shutil
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from random import Random
from urllib.parse import quote

import pytest

from harness import search, search_corpus
from harness.appservices import add_service, as_user, registration
from harness.cluster import Cluster
from harness.matrix import Client
from harness.search_oracle import Query, Room

VISIBILITIES = ("world_readable", "shared", "invited", "joined")
#: The first user creates the rooms and never leaves. The last user is erased.
NAMES = ("anna", "ben", "chen", "dara", "emil", "fumi", "gone")
QUERIES = 1_000
#: Each room has two rounds of this many actions, which fill three blocks of the index.
ACTIONS = 480
BRIDGE = registration("bridge")
REASONS = (
    "visibility shared", "visibility invited", "visibility joined", "departure", "never joined", "ignored sender",
    "edit", "redaction", "expiry", "erasure",
)  # fmt: skip


class Chat:
    """Random activity in one room, recorded for the oracle. A chat uses one node, so that it reads its own writes."""

    def __init__(self, number, node, users, corpus):
        self.random, self.node, self.corpus = Random(number), node, corpus
        self.clients = {user.user: user.clone(node.port) for user in users}
        self.creator = self.clients[users[0].user]
        visibility = VISIBILITIES[number % 4]
        self.room = Room(search.create_room(self.creator, visibility), self.creator.user, visibility)
        self.bridge = as_user(node, BRIDGE).register_user(f"bridge_{number}")
        self.bridge.join(self.room.id)
        # In the first four rooms, the visibility is constant, and one user is at most invited.
        self.changes_visibility = number >= 4
        self.outsider = users[1 + number].user if number < 4 else None
        for user in self.random.sample(users[1:-1], 2) + users[-1:]:
            if user.user != self.outsider:
                self.set_membership(user.user, "join")

    def run(self):
        actions = {
            self.send_text: 700, self.send_bridged: 100, self.send_file: 30, self.edit: 90, self.edit_as_other_user: 5, self.redact: 40,
            self.set_name_or_topic: 15, self.change_membership: 14, self.change_visibility: 6 * self.changes_visibility,
        }  # fmt: skip
        for action in self.random.choices(list(actions), actions.values(), k=ACTIONS):
            action()

    def text(self):
        return search_corpus.sentence(self.corpus, self.random)

    def members(self):
        return [user for user, membership in self.room.memberships.items() if membership == "join"]

    def send_text(self):
        user, body = self.random.choice(self.members()), self.text()
        self.room.add(search.send(self.clients[user], self.room.id, body), user, "content.body", [body])

    def send_bridged(self):
        """Sends a message whose `ts` is seconds or years in the past or in the future."""
        body, ts = self.text(), int(1_000 * (time.time() + self.random.choice((5, 10**8)) * self.random.uniform(-1, 0.3)))
        self.room.add(search.send(self.bridge, self.room.id, body, ts), self.bridge.user, "content.body", [body])

    def send_file(self):
        user, body, name = self.random.choice(self.members()), self.text(), self.text().replace(" ", "_") + ".tar.gz"
        content = {"msgtype": "m.file", "filename": name, "url": "mxc://warbler.test/file"}
        self.room.add(search.send(self.clients[user], self.room.id, body, **content), user, "content.body", [body, name])

    def set_name_or_topic(self):
        key, text = self.random.choice(("name", "topic")), self.text()[:60]
        event_id = self.creator.set_state(self.room.id, f"m.room.{key}", {key: text})
        self.room.add(event_id, self.creator.user, f"content.{key}", [text])

    def message_of_a_member(self):
        """Returns a message that its sender can edit. Half of the time, it is one that has been edited before."""
        members = self.members()
        messages = [one for one in self.room.events if one.key == "content.body" and one.sender in members and not one.removal]
        if self.random.random() < 0.5:
            messages = [message for message in messages if message.edits] or messages
        return self.random.choice(messages) if messages else None

    def edit(self):
        if original := self.message_of_a_member():
            body = self.text()
            event_id = search.edit(self.clients[original.sender], self.room.id, original.id, body, fallback=self.text())
            self.room.add(event_id, original.sender, original.key, [body], replaces=original)

    def edit_as_other_user(self):
        """Sends an invalid edit, which neither changes the message nor is a result."""
        original = self.message_of_a_member()
        if original and original.sender != self.creator.user:
            search.edit(self.creator, self.room.id, original.id, self.text(), fallback=self.text())

    def redact(self):
        members = self.members()
        if events := [event for event in self.room.versions() if not event.removal and event.sender in members]:
            event = self.random.choice(events)
            search.redact(self.clients[event.sender], self.room.id, event.id)
            event.removal = "redaction"

    def change_membership(self):
        user = self.random.choice(list(self.clients)[1:])
        choices = {"join": ["leave"], "invite": ["join"]}.get(self.room.memberships.get(user), ["invite", "join"])
        membership = self.random.choice(choices)
        if (user, membership) != (self.outsider, "join"):
            self.set_membership(user, membership)

    def set_membership(self, user, membership):
        client, body = (self.creator, {"user_id": user}) if membership == "invite" else (self.clients[user], {})
        client.post(client.room_path(self.room.id, membership), body)
        self.room.set_membership(user, membership)

    def change_visibility(self):
        self.room.visibility = self.random.choice(VISIBILITIES)
        self.creator.set_state(self.room.id, "m.room.history_visibility", {"history_visibility": self.room.visibility})

    def record_erasure(self, user):
        del self.clients[user]
        self.room.set_membership(user, "leave")
        for event in self.room.versions():
            if event.sender == user:
                event.removal = "erasure"

    def expire(self):
        search.expire_messages(self.node, self.creator, self.room.id)
        for event in self.room.versions():
            if event.key == "content.body":
                event.removal = "expiry"


class Case:
    """One query and the results that the oracle expects."""

    def __init__(self, random, reader, texts, rooms, users):
        self.reader = reader
        wants_visible = random.random() < 0.7
        source = next(text for text in random.sample(texts, 200) if (text.hidden_by is None) == wants_visible)
        self.term = search_corpus.query(random.choice(source.fields), random)
        selection = random.choice([{}] * 6 + [
            {"rooms": list({source.event.room.id, random.choice(rooms).id})}, {"not_rooms": [random.choice(rooms).id]},
            {"senders": [source.event.sender]}, {"not_senders": [random.choice(users).user]},
        ])  # fmt: skip
        self.criteria = {"order_by": "rank" if random.random() < 0.25 else "recent"}
        if random.random() < 0.1:
            self.criteria["keys"] = [source.event.key]
        self.query = Query(self.term)
        matches = [text for text in self.query.matches(texts) if self.selects(selection, text.event)]
        self.expected = {text.event.id: text for text in matches if not text.hidden_by}
        #: The reasons for which matching texts must not be found.
        self.hidden = {text.hidden_by for text in matches}
        # Most queries with several results take several pages.
        self.criteria["filter"] = selection | {"limit": min(500, max(random.randint(1, 10), len(self.expected) // 3))}

    def selects(self, selection, event):
        return event.key in self.criteria.get("keys", [event.key]) and all(
            value in selection.get(name, [value]) and value not in selection.get(f"not_{name}", [])
            for name, value in (("rooms", event.room.id), ("senders", event.sender))
        )

    def check(self, client):
        """Compares all pages with the oracle, and returns the number of pages."""
        pages = [page for _, page in search.responses(client, self.term, **self.criteria)]
        results = [result for page in pages for result in page["results"]]
        found = [result["result"]["event_id"] for result in results]
        where = f"{self.reader} searches for {self.term!r} with {self.criteria}"
        missing = [self.expected[event_id].fields for event_id in self.expected.keys() - found]
        unexpected = [result["result"] for result in results if result["result"]["event_id"] not in self.expected]
        assert not missing and not unexpected, f"{where}: missing {missing[:3]}, unexpected {unexpected[:3]}"
        assert len(found) == len(self.expected), f"{where}: a result is repeated"

        for page in pages:
            texts = [text for result in page["results"] for text in self.expected[result["result"]["event_id"]].fields]
            assert all(any(one in text for text in texts) for one in page["highlights"]), f"{where}: {page['highlights']}"
            assert len(page["results"]) <= page["count"] <= len(found), where
        assert pages[-1]["count"] == len(found), where
        if self.criteria["order_by"] == "recent":
            order = [result["result"]["origin_server_ts"] for result in results if "@bridge_" not in result["result"]["sender"]]
            events = [self.expected[event_id].event for event_id in found]
            for room in {event.room for event in events}:
                positions = [event.position for event in events if event.room is room]
                assert positions == sorted(positions, reverse=True), f"{where}: not in timeline order"
        else:
            ranks = [result["rank"] for result in results]
            assert ranks == pytest.approx([self.query.rank(self.expected[event_id]) for event_id in found]), where
            order = ranks[:500]
        assert order == sorted(order, reverse=True), f"{where}: wrong order"
        return len(pages)


def _run_all(chats):
    with ThreadPoolExecutor(len(chats)) as pool:
        list(pool.map(Chat.run, chats))


def _restart(cluster, testing):
    """Restarts each node and waits for its index, which every start completes."""
    for node in cluster.nodes.values():
        search.await_index(search.restart(node, testing))
    cluster.wait_until(lambda status: status["failure_tolerance"] == 1)


def _make_cases(users, rooms, ignored):
    random = Random(35)
    texts = {
        user.user: [text for room in rooms for text in room.texts(user.user, ignored.get(user.user, ()))]
        for user in users
    }
    cases = [Case(random, reader, texts[reader], rooms, users) for reader in random.choices(list(texts), k=QUERIES)]
    assert sum(bool(case.expected) for case in cases) > 0.6 * QUERIES, "most queries must have results"
    hidden = Counter(reason for case in cases for reason in case.hidden)
    assert all(hidden[reason] >= 20 for reason in REASONS), f"each rule must decide some queries: {hidden}"
    return cases


# The test needs about nine minutes of CPU time, and shares the cores with two other tests.
@pytest.mark.timeout(1500)
def test_results_on_three_nodes_equal_the_oracle_with_a_stale_complete_deleted_and_rebuilt_index(context):
    corpus = search_corpus.load()
    settings = {"partitions": {"count": 4}, "testing": {"expiry_interval_seconds": 1, "room_retention_delay_seconds": 1} | search.CURRENT_INDEX}
    cluster = Cluster(context, 3, settings)
    nodes = list(cluster.nodes.values())
    users = [Client.register(nodes[0].port, name) for name in NAMES]
    add_service(context, nodes[0], BRIDGE)
    chats = [Chat(number, nodes[number % 3], users, corpus) for number in range(7)]
    rooms = [chat.room for chat in chats]
    _run_all(chats)
    for node in nodes:
        search.await_index(node)
    erased = users.pop()
    nodes[0].cli("user", "deactivate", erased.user, "--erase", "--yes", timeout=120)
    for chat in chats:
        chat.record_erasure(erased.user)

    # From here on, messages that are already in the index are edited, redacted and expired.
    _restart(cluster, search.STALE_INDEX)
    chats[-1].expire()
    _run_all(chats)
    ignored = {users[1].user: [users[2].user], users[3].user: [users[0].user, users[4].user]}
    for user in users:
        path = f"/_matrix/client/v3/user/{quote(user.user)}/account_data/m.ignored_user_list"
        user.put(path, {"ignored_users": dict.fromkeys(ignored.get(user.user, ()), {})})
    cases = _make_cases(users, rooms, ignored)
    context.note(f"{sum(len(room.versions()) for room in rooms)} events, {sum(len(case.expected) for case in cases)} results")

    def check_all(state, shift):
        """Sends each query to one node. A different `shift` selects a different node."""

        def check_node(number):
            clients = {user.user: user.clone(nodes[number].port) for user in users}
            return sum(case.check(clients[case.reader]) for case in cases[(number + shift) % 3 :: 3])

        begun = time.monotonic()
        with ThreadPoolExecutor(3) as pool:
            pages = sum(pool.map(check_node, range(3)))
        context.note(f"{state}: {pages} pages in {time.monotonic() - begun:.0f} s")

    assert all(node.metric(search.PENDING_ROOMS) > 0 for node in nodes)
    check_all("stale", 0)
    _restart(cluster, search.CURRENT_INDEX)
    check_all("complete", 1)

    # Two nodes rebuild the index during the queries. That takes only a moment, so the third node stays without one.
    search.restart(nodes[2], search.NO_INDEX)
    for node in nodes:
        shutil.rmtree((node.data / search.INDEX_DIRECTORY).rename(context.scratch / "deleted"))
    check_all("deleted", 2)
    _restart(cluster, search.CURRENT_INDEX)
    check_all("rebuilt", 0)
