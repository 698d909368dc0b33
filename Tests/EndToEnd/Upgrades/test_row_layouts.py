"""Tests of the consistency checks and the backups during an upgrade that changes the row layout."""

import json
import os
import random
import shutil
import time

import pytest

from harness.backups import backup_status, restore, wait_for_backup
from harness.cluster import Cluster
from harness.corruption import corrupt_snapshot
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import Release
from harness.raft_snapshots import await_snapshots, stop_after_compactions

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

    # A restore to a time before the finalization keeps the level.
    for name, point, messages in (("newest", None, after), ("earlier", moment, before)):
        restored = context.node(name, settings=FEW, release=Release.NEXT)
        result = restore(restored, key, moment=point)
        assert result.returncode == 0, result.stderr
        assert "level 4\n" in (restored.data / "identity").read_text()
        assert read_messages(anna.clone(restored.start().port), room) == messages


@pytest.mark.timeout(240)
def test_first_backup_succeeds_with_a_raft_snapshot_that_was_corrupted_during_the_upgrade(context):
    settings = {**SETTINGS, "partitions": {"count": 1}}
    node = context.node("one", settings=settings).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(60):
        anna.send(room, f"t{number}", random.randbytes(2_000).hex())
    await_snapshots(node)
    # A pending compaction would read the corrupt table and stop the node.
    stop_after_compactions(node)
    node.restart_as(Release.NEXT).stop()
    corrupt_snapshot(node)
    anna = anna.clone(node.start().port)
    anna.send(room, "new", "written by the new release")
    key = context.scratch / "recovery"
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    wait_for_backup(node)
    assert "corrupt_snapshots" in node.cli("log", "verify", "--json", check=False).stdout
    old = context.node("old", settings=settings)
    result = restore(old, key)
    assert result.returncode == 0, result.stderr
    assert read_messages(anna.clone(old.start().port), room) == read_messages(anna, room)


def test_upgrade_without_space_for_the_second_row_generation_is_refused(context):
    node = context.node("one", settings=FEW).start()
    Client.register(node.port, "anna").close()
    node.stop()
    # A sparse file makes the state store larger than the disk.
    padding = node.data / "state" / "padding"
    padding.touch()
    os.truncate(padding, shutil.disk_usage(node.data).total)
    context.cleanup.callback(padding.unlink, missing_ok=True)
    node.release = Release.NEXT
    node.launch()
    assert node.wait_exit() == 74 and "E-DISK-LOW" in node.log_text(), node.log_tail()
    node.release = Release.CURRENT
    node.start()
    padding.unlink()
    node.restart_as(Release.NEXT)
