"""Checks that disk use, catch-up traffic and restores follow the live data after messages have expired."""

import itertools
import json
import os
import shutil
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import pytest

from harness.backups import parity_of, restore, stored_files, wait_for_backup
from harness.cluster import Cluster
from harness.disk_usage import directory_size
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client
from harness.raft_snapshots import await_snapshots, data_partitions, is_idle
from harness.search import await_index

USERS = 10
#: The number of connections. Many are needed, because a receipt waits for its batch.
SENDERS = 100
#: The number of rooms. Only the first room keeps its messages.
ROOMS = 10
RATIO_MAX = 1.5
TEXT = "x" * 256
LATEST_MESSAGE = {"room": {"timeline": {"limit": 1, "types": ["m.room.message"]}}}
NO_ROOMS = {"room": {"rooms": []}}


def _settled_size(node):
    """Returns the size of the data directory between two compactions.

    A running compaction has both its input and its output on disk. A background write causes another snapshot,
    which remains beside the previous one until its compaction, while the size does not change.
    """
    sizes = []

    def last_two():
        size = directory_size(node.data)
        sizes.append(size if all(map(is_idle, data_partitions(node).values())) else None)
        return sizes[-2:]

    eventually(last_two, "the node is idle and has a constant size", until=lambda two: two[0] and two == [two[0]] * 2, interval=0.5)
    return sizes[-1]


def _size_with_one_base_backup(target):
    """Waits until the current base backups have expired, and returns the size of a target with only one of their
    successors. The number of base backups in the window alternates, which changes the total size by a third."""
    bases = target / "base"
    current = list(bases.iterdir())
    eventually(lambda: not any(path.exists() for path in current), "the base backups have expired", 120, interval=0.5)
    sizes = []
    for path in stored_files(bases):
        with suppress(FileNotFoundError):
            sizes.append(path.stat().st_size + parity_of(path).stat().st_size)
    # Each base backup has one large object, with the surviving room, so two of them enclose one object of each kind.
    large = [index for index, size in enumerate(sizes) if size > max(sizes) / 2]
    one_base = sizes[large[0] : large[1]] if len(large) > 1 else sizes
    return sum(one_base) + sum(directory_size(path) for path in target.iterdir() if path != bases)


class Server:
    """A cluster of one node with a backup, and users who send messages, receipts and to-device messages."""

    def __init__(self, context, name, **testing):
        testing = {"expiry_interval_seconds": 1, "command_result_seconds": 2, "snapshot_interval_seconds": 10, **testing}
        self.context, self.name = context, name
        self.settings = {
            "partitions": {"count": 4}, "limits": {"written_mebibytes_per_user_per_day": 100_000}, "testing": testing,
        }  # fmt: skip
        self.node = context.node(name, settings=self.settings).start()
        self.key, self.target = context.scratch / f"{name}.key", context.scratch / f"{name}-target"
        self.node.cli("backup", "start", str(self.target), "--recovery-file", str(self.key))
        self.clients = [Client.register(self.node.port, f"user{number}") for number in range(USERS)]
        first = self.clients[0]
        short = [{"type": "m.room.retention", "content": {"max_lifetime": 1}}]
        self.rooms = [first.create_room(preset="public_chat", initial_state=short if number else []) for number in range(ROOMS)]
        for client, room in itertools.product(self.clients[1:], self.rooms):
            client.join(room)
        self.transactions = itertools.count()

    def chat(self, count, rooms, has_other_traffic=True):
        def send(client):
            since = client.sync(filter=NO_ROOMS)["next_batch"]
            for number in range(count // SENDERS):
                room, transaction = rooms[number % len(rooms)], str(next(self.transactions))
                event = client.send(room, transaction, TEXT)
                if has_other_traffic and number % 3 == 0:
                    client.post(client.room_path(room, f"receipt/m.read/{event}"), {})
                    messages = {client.user: {client.device: {"text": TEXT}}}
                    client.put(f"/_matrix/client/v3/sendToDevice/org.example/{transaction}", {"messages": messages})
                if number % 60 == 0:
                    since = client.sync(since, filter=NO_ROOMS)["next_batch"]
            # Each request acknowledges the to-device messages that the previous one returned.
            while (response := client.sync(since, filter=NO_ROOMS)).get("to_device", {}).get("events"):
                since = response["next_batch"]

        with ExitStack() as stack, ThreadPoolExecutor(SENDERS) as pool:
            list(pool.map(send, [stack.enter_context(self.clients[n % USERS].clone()) for n in range(SENDERS)]))

    def expire(self):
        """Lets all rooms except the first expire, and waits for the next snapshot."""
        self.node.cli("retention", "set", "--room-min", "1s", "--yes")

        def rooms_with_messages():
            joined = self.clients[0].sync(filter=LATEST_MESSAGE)["rooms"]["join"]
            return {room for room, section in joined.items() if section.get("timeline", {}).get("events")}

        eventually(rooms_with_messages, "the messages have expired", 600, until=lambda rooms: rooms <= {self.rooms[0]}, interval=1)
        await_snapshots(self.node, 300)
        wait_for_backup(self.node)
        # While the index writer reads the state store, RocksDB cannot delete the files that it has replaced.
        await_index(self.node)

    def restored_bytes(self):
        node = self.context.node(f"{self.name}-restored{next(self.transactions)}", settings=self.settings)
        result = restore(node, self.key)
        assert result.returncode == 0, result.stderr
        shutil.rmtree(node.data)
        return json.loads(result.stdout)["result"]["bytes_read"]

    def bytes_for_new_node(self):
        # With the short interval, the join causes another snapshot, which a slow node downloads in addition.
        del self.settings["testing"]["snapshot_interval_seconds"]
        self.node.stop()
        self.node.write_config()
        cluster = Cluster(self.context, 1, self.settings, first_node=self.node.start())
        ends = {number: one["last_index"] for number, one in data_partitions(self.node).items()}
        new = cluster.add(f"{self.name}-new")
        eventually(
            lambda: data_partitions(new), "the new node has caught up", 300,
            until=lambda seen: all(seen.get(number, {}).get("applied_index", 0) >= end for number, end in ends.items()),
        )  # fmt: skip
        # The metrics list a new peer only after the node's next maintenance round.
        sent = eventually(lambda: self.node.metric("warbler_peer_sent_bytes_total"), "the metrics list the new node")
        with self.clients[0].clone(new.port) as reader:
            survivors = sum(event["type"] == "m.room.message" for event in page_to_start(reader, self.rooms[0]))
        return sent, survivors


@pytest.mark.timeout(3600)
def test_sizes_after_expiry_are_close_to_those_of_the_survivors(context):
    """`WARBLER_MESSAGES` overrides the number of messages."""
    count = int(os.environ.get("WARBLER_MESSAGES") or context.pick(16_000, 300_000))
    fresh, aged = Server(context, "fresh"), Server(context, "aged")
    fresh.chat(count // ROOMS, fresh.rooms[:1], has_other_traffic=False)
    aged.chat(count, aged.rooms)
    for server in (fresh, aged):
        server.expire()

    sizes = {"data directory": (_settled_size(fresh.node), _settled_size(aged.node))}
    expected = fresh.restored_bytes()
    # The base backup that omits the expired messages follows the snapshots.
    read = eventually(
        aged.restored_bytes, f"a restore reads about {expected} bytes", 120,
        until=lambda found: found <= RATIO_MAX * expected, interval=2,
    )  # fmt: skip
    sizes["restore"] = (expected, read)
    sizes["new node"], survivors = zip(fresh.bytes_for_new_node(), aged.bytes_for_new_node())
    assert survivors == (count // ROOMS // SENDERS * SENDERS,) * 2
    for name, (small, large) in sizes.items():
        context.note(f"{name}: {large:,.0f} bytes, {large / small:.2f} times the survivors")
    assert all(large <= RATIO_MAX * small for small, large in sizes.values()), sizes


@pytest.mark.timeout(1800)
def test_node_and_backup_sizes_level_off_over_ten_cycles(context):
    server = Server(context, "node", snapshot_interval_seconds=2, backup_day_seconds=1)
    server.node.cli("backup", "keep", "4", "--yes")
    count = context.pick(1_600, 10_000)
    server.chat(count, server.rooms[:1])
    nodes, targets = [], []
    for _ in range(10):
        server.chat(count, server.rooms[1:])
        server.expire()
        nodes.append(_settled_size(server.node))
        targets.append(_size_with_one_base_backup(server.target))
    context.note(f"node: {nodes}; target: {targets}")
    for sizes in (nodes, targets):
        assert max(sizes[6:]) <= 1.2 * max(sizes[2:6]), sizes
