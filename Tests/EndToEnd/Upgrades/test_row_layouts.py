"""Tests of the consistency checks and the backups during an upgrade that changes the row layout."""

import json
import time

from harness.backups import backup_status, restore, wait_for_backup
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import Release
from harness.raft_snapshots import await_snapshots

#: Truncation still waits for the backup, because a restore across missing entries ends all sessions.
SETTINGS = {**FEW, "testing": {"snapshot_interval_seconds": 1}}


def _start_chat(context, node):
    """Writes messages, waits until Raft snapshots cover them, and starts a backup."""
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(20):
        anna.send(room, f"old{number}", f"message {number}")
    await_snapshots(node)
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    return anna, room, key


def test_checks_pass_on_both_releases_in_a_mixed_cluster(context):
    cluster = Cluster(context, 3, SETTINGS)
    old, new = cluster.nodes["a"], cluster.nodes["b"]
    anna, room, key = _start_chat(context, old)
    new.restart_as(Release.NEXT)
    anna.send(room, "mixed", "written while versions are mixed")
    wait_for_backup(old)
    for node in (old, new):
        eventually(lambda: "delayed_until" in backup_status(node)["content_removal"], "the status reports the pause")
        node.cli("rebuild")
        node.cli("log", "verify")
        node.cli("backup", "drill")
    eventually(
        lambda: {json.loads(node.cli("log", "digest", "--json").stdout)["digest"] for node in (old, new)},
        "both releases report the same digest", until=lambda digests: len(digests) == 1,
    )  # fmt: skip

    exported = context.scratch / "snapshot"
    new.cli("snapshot", "export", str(exported), "--recovery-file", str(key))
    restored = context.node("restored", settings=FEW)
    result = restore(restored, key, exported)
    assert result.returncode == 0, result.stderr
    assert read_messages(anna.clone(restored.start().port), room) == read_messages(anna, room)


def test_backup_after_finalization_needs_the_new_release(context):
    node = context.node("one", settings=SETTINGS).start()
    anna, room, key = _start_chat(context, node)
    before = read_messages(anna, room)
    node.restart_as(Release.NEXT)
    moment = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime())
    # Restore points have a resolution of one second.
    time.sleep(1.1 - time.time() % 1)
    wait_for_backup(node)
    node.cli("cluster", "finalize")
    anna = anna.clone(node.port)
    anna.send(room, "new", "written after finalization")
    after = read_messages(anna, room)
    await_snapshots(node)
    wait_for_backup(node)
    exported = context.scratch / "snapshot"
    node.cli("snapshot", "export", str(exported), "--recovery-file", str(key))
    node.stop()

    old = context.node("old", settings=FEW)
    for source in (None, exported):
        refused = restore(old, key, source)
        assert refused.returncode == 78 and "E-BACKUP-VERSION" in refused.stderr, refused.stderr

    for level, point, release, messages in ((3, None, Release.NEXT, after), (2, moment, Release.CURRENT, before)):
        restored = context.node(f"level{level}", settings=FEW, release=Release.NEXT)
        result = restore(restored, key, moment=point)
        assert result.returncode == 0, result.stderr
        assert f"level {level}\n" in (restored.data / "identity").read_text()
        restored.release = release
        assert read_messages(anna.clone(restored.start().port), room) == messages
