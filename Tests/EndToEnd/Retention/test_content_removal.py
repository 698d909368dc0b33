"""Expired and redacted content leaves the nodes and the backup target within the times that `backup status` states."""

import contextlib
import os
import secrets
import signal
import time

import pytest

from harness.backups import backup_status, wait_for_backup
from harness.cluster import Cluster
from harness.content_finder import Sought, content_keys, open_node, open_target
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client

SETTINGS = {
    "partitions": {"count": 4},
    "testing": {
        "snapshot_interval_seconds": 2, "truncation_wait_seconds": 3, "expiry_interval_seconds": 1,
        "backup_day_seconds": 2, "backup_retry_seconds": 1,
    },
}  # fmt: skip


@contextlib.contextmanager
def _suspended(nodes):
    """Freezes the files of running nodes. A shutdown could remove content that is overdue."""
    try:
        for node in nodes:
            os.kill(node.pid, signal.SIGSTOP)
        for node in nodes:
            os.waitid(os.P_PID, node.pid, os.WSTOPPED)
        yield
    finally:
        for node in nodes:
            os.kill(node.pid, signal.SIGCONT)


def _found(sought, opened):
    return {name: files for name, one in sought.items() if (files := one.files(opened))}


@pytest.mark.timeout(400)
@pytest.mark.parametrize("node_count", [1, 3])
def test_expired_and_redacted_content_leaves_all_disks_and_held_content_stays(context, node_count):
    nodes = list(Cluster(context, node_count, SETTINGS).nodes.values())
    first, last = nodes[0], nodes[-1]
    key, target = context.scratch / "recovery", context.scratch / "target"
    first.cli("backup", "keep", "1")
    eventually(lambda: backup_status(first)["window_days"] == 1, "the shorter window takes effect")
    first.cli("backup", "start", str(target), "--recovery-file", str(key))
    anna, bert = Client.register(first.port, "anna"), Client.register(last.port, "bert")
    short_lived = [{"type": "m.room.retention", "content": {"max_lifetime": 1}}]
    expiring, held = (anna.create_room(initial_state=short_lived) for _ in range(2))
    lasting = anna.create_room()
    last.cli("hold", "place", held)
    events = {}

    def send(name, room, path=None, field="body", **more):
        content = {field: secrets.token_hex(16), **more}
        path = path or f"send/m.room.message/{len(events)}"
        events[name] = room, anna.put(anna.room_path(room, path), content)["event_id"], content

    for name, room in (("expired", expiring), ("redacted", lasting), ("kept", lasting), ("held", held), ("held and redacted", held)):
        send(name, room, msgtype="m.text")
    send("redacted name", lasting, "state/m.room.name/", "name")
    send("state", expiring, "state/m.room.topic/", "topic")
    # The invitation contains a copy of the room's name.
    anna.post(anna.room_path(lasting, "invite"), {"user_id": bert.user})
    eventually(lambda: lasting in bert.sync().get("rooms", {}).get("invite", {}), "the invitation has arrived")

    def on_nodes():
        with _suspended(nodes):
            opened = [open_node(node) for node in nodes]
        return [_found(sought, files) for files in opened]

    def at_target():
        with _suspended(nodes):
            opened = open_target(target, key)
        return _found(sought, opened)

    def assert_only_remain(names):
        """Checks each place as soon as the stated time has passed."""
        began, stated = time.monotonic(), backup_status(first)["content_removal"]
        checks = {"from_nodes_within_seconds": on_nodes, "from_targets_within_seconds": lambda: [at_target()]}
        for limit in sorted(checks, key=stated.get):
            time.sleep(max(0, began + stated[limit] - time.monotonic()))
            for found in checks[limit]():
                assert found.keys() == names, (limit, stated[limit], found)

    # The positive control: the search finds everything everywhere before anything is deleted.
    wait_for_backup(first)
    with _suspended(nodes):
        keys = content_keys(first)
    sought = {name: Sought(event, content, keys) for name, (_, event, content) in events.items()}
    eventually(
        lambda: [*on_nodes(), at_target()], "all content is on all nodes and at the target",
        until=lambda places: all(found.keys() == sought.keys() for found in places), interval=2,
    )  # fmt: skip

    for name in ("redacted", "redacted name", "held and redacted"):
        room, event, _ = events[name]
        anna.put(anna.room_path(room, f"redact/{event}/{event[1:]}"), {})
    first.cli("retention", "set", "--room-min", "1s", "--yes")

    def wait_for_expiry(name):
        room, event, _ = events[name]
        eventually(lambda: all(one["event_id"] != event for one in page_to_start(anna, room)), f"{name} has expired")

    wait_for_expiry("expired")
    assert_only_remain({"kept", "state", "held", "held and redacted"})

    first.cli("hold", "lift", held, "--yes")
    wait_for_expiry("held")
    assert_only_remain({"kept", "state"})
