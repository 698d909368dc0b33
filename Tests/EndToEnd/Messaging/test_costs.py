"""Limits on the work that common actions cause. They use counters, so they hold on a machine of any speed."""

import json
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from itertools import count
from urllib.parse import quote

import pytest

from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.wire import Transport

POLLS = 300
COUNTERS = {
    "reads": 'warbler_store_reads_total{origin="traffic"',
    "scanned_rows": 'warbler_store_scanned_rows_total{origin="traffic"',
    "log_entries": "warbler_log_entries_total",
    "log_bytes": 'warbler_store_written_bytes_total{store="log"}',
    "state_bytes": 'warbler_store_written_bytes_total{store="state"}',
    "responses": "warbler_sync_responses_total",
    "cached_sections": 'warbler_sync_room_sections_total{source="cache"}',
    "sections_from_rows": 'warbler_sync_room_sections_total{source="rows"}',
}
ELEMENT_WEB = {"room": {"state": {"lazy_load_members": True}, "timeline": {"unread_thread_notifications": True}}}
_STATE = [["m.room.name", ""], ["m.room.encryption", ""], ["m.room.member", "$LAZY"], ["m.room.member", "$ME"]]
ELEMENT_X = {
    "lists": {"all": {"ranges": [[0, 19]], "timeline_limit": 1, "required_state": _STATE}},
    "extensions": {name: {"enabled": True} for name in ("account_data", "receipts", "typing")},
}
SYNCS = {
    "unfiltered": lambda client, token: client.sync(token, 25_000),
    "element_web": lambda client, token: client.sync(token, 25_000, filter=ELEMENT_WEB),
    "sliding": lambda client, token: client.slide(ELEMENT_X, token, 25_000),
}
_numbers = count()


def _counters(nodes):
    lines = [line for node in nodes for line in node.metrics_text().splitlines()]
    totals = Counter()
    for name, prefix in COUNTERS.items():
        values = [int(line.split()[-1]) for line in lines if line.startswith(prefix)]
        assert values, f"{prefix} is not exported"
        totals[name] = sum(values)
    return totals


def _cost(nodes, action):
    before = _counters(nodes)
    action()
    return _counters(nodes) - before


def _lowest(costs):
    """Returns the lowest value of each counter, because cold caches and the writes of jobs add to some results."""
    return {name: min(cost[name] for cost in costs) for name in COUNTERS}


def _assert_at_most(context, action, cost, **limits):
    context.note(f"{action}: {cost}")
    assert cost["reads"] > 0
    assert not {name: f"{cost[name]} > {limit}" for name, limit in limits.items() if cost[name] > limit}, action


def _send(client, room):
    return client.send(room, f"t{next(_numbers):05}", "Shall we meet at noon to discuss the plan?")


class Hall:
    """A room with a speaker and its readers, who are spread over the nodes."""

    def __init__(self, context, nodes, readers=POLLS):
        self.nodes = nodes
        self.pool = context.cleanup.enter_context(ThreadPoolExecutor(readers))
        self.speaker = context.cleanup.enter_context(Client.register(nodes[0].port, "speaker"))
        self.room = self.speaker.create_room(preset="public_chat", name="Hall")
        with ThreadPoolExecutor(4) as few:
            self.readers = [context.cleanup.enter_context(reader) for reader in few.map(self._join, range(readers))]
        self.last_message = _send(self.speaker, self.room)
        self.is_typing = False
        self.tokens = {}

    def _join(self, number):
        reader = Client.register(self.nodes[number % len(self.nodes)].port, f"reader{number}")
        reader.join(self.room)
        return reader

    def cost_of_delivery(self, sync):
        """Returns the cost of sending a receipt, a change of typing and a message, and of delivering all three."""
        self.tokens.clear()
        for reader in self.readers:
            self._read(sync, reader, ["m.room.message"])
        return _lowest([self._deliver(sync) for _ in range(4)])

    def _read(self, sync, reader, types):
        while types:
            response = sync(reader, self.tokens.get(reader))
            self.tokens[reader] = response.get("pos") or response["next_batch"]
            text = json.dumps(response)
            types = [kind for kind in types if f'"type": "{kind}"' not in text]

    def _deliver(self, sync):
        types = ["m.receipt", "m.typing", "m.room.message"]
        before = _counters(self.nodes)
        polls = [self.pool.submit(self._read, sync, reader, types) for reader in self.readers]
        eventually(
            lambda: sum(node.metric("warbler_sync_requests_waiting") for node in self.nodes) == len(polls),
            "all readers are waiting",
        )
        with self.readers[0].clone() as reader:
            reader.post(reader.room_path(self.room, f"receipt/m.read/{quote(self.last_message)}"), {})
        self.is_typing = not self.is_typing
        path = self.speaker.room_path(self.room, f"typing/{quote(self.speaker.user)}")
        self.speaker.put(path, {"typing": self.is_typing, "timeout": 120_000})
        self.last_message = _send(self.speaker, self.room)
        for poll in polls:
            poll.result()
        return _counters(self.nodes) - before


@pytest.mark.ci
def test_message_with_typing_and_receipt_reaches_300_polls_with_fewer_than_30_reads(context):
    # Presence would cause responses at times that depend on the machine's speed.
    hall = Hall(context, [context.node(settings=FEW | {"server": {"presence": False}}).start()])
    for kind, sync in SYNCS.items():
        cost = hall.cost_of_delivery(sync)
        # The receipt and the end of typing arrive with the message. Only the receipt's owner receives it earlier.
        _assert_at_most(context, kind, cost, reads=29, scanned_rows=10, responses=POLLS + 2, sections_from_rows=0)
        assert cost["responses"] >= POLLS and cost["cached_sections"] >= POLLS


@pytest.mark.timeout(300)
def test_cluster_with_tls_and_default_limits_delivers_with_fewer_than_30_reads_per_node(context):
    context.transport = Transport.TLS
    nodes = list(Cluster(context, 3, FEW).nodes.values())
    hall = Hall(context, nodes)
    # The default limits do not allow 300 registrations from one address.
    for node in nodes:
        node.settings = FEW | {"limits": None, "rate_limits": None, "detection": None}
        node.write_config()
        node.stop()
        node.start()
    for kind, sync in SYNCS.items():
        cost = hall.cost_of_delivery(sync)
        _assert_at_most(context, kind, cost, reads=3 * 29, scanned_rows=3 * 10, sections_from_rows=0)


@pytest.mark.ci
def test_message_is_one_small_write(context):
    node = context.node(settings=FEW).start()
    hall = Hall(context, [node], readers=10)
    cost = _lowest([_cost([node], lambda: _send(hall.speaker, hall.room)) for _ in range(10)])
    _assert_at_most(context, "send", cost, reads=2, scanned_rows=0, log_entries=1, log_bytes=750, state_bytes=750)
    assert cost["log_bytes"] > 0 and cost["state_bytes"] > 0


@pytest.mark.ci
def test_reads_of_an_initial_sync_do_not_grow_with_the_number_of_users(context):
    node = context.node(settings=FEW).start()

    def user_with_rooms(rooms):
        client = context.cleanup.enter_context(Client.register(node.port, f"user{next(_numbers)}"))
        for _ in range(rooms):
            _send(client, client.create_room(name="Notes"))
        return client

    def cost_of_initial_sync(sync):
        # Each measurement has its own user and rooms, so that nothing is cached.
        users = [user_with_rooms(3) for _ in range(4)]
        return _lowest([_cost([node], lambda user=user: sync(user, None)) for user in users])

    among_few = {kind: cost_of_initial_sync(sync) for kind, sync in SYNCS.items()}
    for _ in range(40):
        user_with_rooms(1).sync()
    for kind, reads, rows in [("unfiltered", 55, 115), ("element_web", 58, 115), ("sliding", 85, 55)]:
        # The counts vary slightly between users. The margins are far below one read for each added user.
        for users, cost in {"few": among_few[kind], "many": cost_of_initial_sync(SYNCS[kind])}.items():
            _assert_at_most(context, f"{kind}, {users} users", cost, reads=reads, scanned_rows=rows, log_entries=0)
