"""Backups to a slow target: uploaded files, interrupted base backups and the number of requests."""

import random
import signal
from collections import Counter
from contextlib import suppress

import pytest

from harness.backups import (
    FAST_RETRY,
    backup_status,
    control_leader,
    restore,
    stored_files,
    verify_backup,
    wait_for_backup,
)
from harness.cluster import Cluster
from harness.context import child_pids
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.media import content, upload
from harness.messages import read_messages
from harness.raft_snapshots import TURN_WAIT_SECONDS, await_snapshots, data_partitions
from harness.remotes import start_minio, start_webdav
from harness.wire import Transport

RESTORABLE = "warbler_backup_restorable_timestamp_seconds"
FILE_LAG = "warbler_backup_file_lag_seconds"


def _start_backup(context, node, remote):
    key = context.scratch / "recovery"
    node.cli("backup", "start", remote.target, "--recovery-file", str(key))
    return key


def _start_and_drill_backup(context, node, remote):
    """Starts a backup and completes its first drill, so that only the shipper runs rclone afterwards."""
    key = _start_backup(context, node, remote)
    wait_for_backup(node)
    eventually(lambda: "restore drill passed" in node.log_text(), "the first drill passes")
    return key


def _change_leader(cluster):
    nodes = list(cluster.nodes.values())
    successor = (nodes.index(control_leader(cluster)) + 1) % len(nodes)
    nodes[0].cli("cluster", "transfer-leadership", str(successor + 1))
    return nodes[successor]


def _fill(node, megabytes, name="anna"):
    anna = Client.register(node.port, name)
    room = anna.create_room()
    for number in range(megabytes * 20):
        anna.send(room, f"t{number}", random.randbytes(25_000).hex())
    return anna, room


def _check_restore(context, nodes, key, anna, room):
    wait_for_backup(nodes[0])
    nodes[0].cli("backup", "drill", timeout=120)
    messages = read_messages(anna.clone(), room)
    for node in nodes:
        node.kill()
    new = context.node("new", settings={"partitions": nodes[0].settings["partitions"]})
    done = restore(new, key)
    assert done.returncode == 0 and "Cannot use" not in done.stderr, done.stderr
    assert read_messages(anna.clone(new.start().port), room) == messages


def _await_messages(node):
    """Waits until the target has all log entries, and returns the status of the target."""
    return eventually(
        lambda: backup_status(node)["targets"][0], "the messages are backed up", 60,
        until=lambda target: target.get("pending_entries") == 0,
    )  # fmt: skip


@pytest.mark.timeout(240)
def test_messages_overtake_slow_files_which_stay_pending_across_a_leader_change(context):
    context.transport = Transport.TLS
    cluster = Cluster(context, 3, {**FAST_RETRY, "limits": None, "rate_limits": None})
    node, remote = control_leader(cluster), start_webdav(context)
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key = _start_and_drill_backup(context, node, remote)
    remote.proxy.bytes_per_second = 30_000
    for number in range(4):
        upload(anna, content(4_000_000, number))
    anna.send(room, "first", "after the files")
    assert _await_messages(node)["pending_files"] == 4
    eventually(lambda: len(list(remote.directory.glob("media/*"))) == 4, "all four uploads run at once")
    lag = eventually(lambda: node.metric(FILE_LAG), "the lag of files grows", until=lambda seconds: seconds > 8)

    former, rclones = node, child_pids(node.pid)
    assert rclones
    node = _change_leader(cluster)
    # If an upload of the former leader failed later, rclone would delete the new leader's copy of the file.
    eventually(lambda: not rclones & child_pids(former.pid), "the former leader ends its uploads", 30)
    assert eventually(lambda: node.metric(FILE_LAG), "the new leader reports the lag", 60) > lag
    anna.send(room, "second", "after the change")
    assert _await_messages(node)["pending_files"] == 4
    remote.proxy.bytes_per_second = None
    remote.proxy.break_connections()
    wait_for_backup(node)
    eventually(lambda: node.metric(FILE_LAG) == 0, "no file lags")
    done = verify_backup(key)
    assert done.returncode == 0, done.stderr


@pytest.mark.timeout(240)
def test_leader_that_resumes_after_a_pause_does_not_overwrite_the_files_of_its_successor(context):
    cluster = Cluster(context, 3, {**FAST_RETRY, "limits": None, "rate_limits": None})
    paused, remote = control_leader(cluster), start_webdav(context, delay=0.01)
    other = next(node for node in cluster.nodes.values() if node is not paused)
    anna = Client.register(paused.port, "anna")
    key = _start_and_drill_backup(context, paused, remote)
    remote.proxy.bytes_per_second = 100_000
    # Eight files reach the limit on the size of running uploads, so three wait.
    for number in range(11):
        upload(anna, content(8_500_000, number))
    eventually(lambda: len(list(remote.directory.glob("media/*"))) == 8, "eight uploads run")
    assert _await_messages(paused)["pending_files"] == 11

    def complete_files():
        return sum(file.stat().st_size > 8_500_000 for file in remote.directory.glob("media/*"))

    rclones = child_pids(paused.pid)
    paused.process.send_signal(signal.SIGSTOP)
    remote.proxy.bytes_per_second = None
    eventually(lambda: complete_files() == 11, "the new leader stores all files")
    wait_for_backup(other)
    remote.proxy.bytes_per_second = 100_000
    paused.process.send_signal(signal.SIGCONT)
    eventually(lambda: not rclones & child_pids(paused.pid), "the former leader ends its uploads")
    remote.proxy.bytes_per_second = None
    done = verify_backup(key)
    assert done.returncode == 0, done.stderr


@pytest.mark.timeout(240)
def test_leader_that_resumes_after_a_pause_does_not_overwrite_the_manifest_copy_of_its_successor(context):
    cluster = Cluster(context, 3, FAST_RETRY)
    paused, remote = control_leader(cluster), start_webdav(context, delay=0.01)
    other = next(node for node in cluster.nodes.values() if node is not paused)
    _start_and_drill_backup(context, paused, remote)
    remote.proxy.delay = 0.5
    remote.proxy.reset_counts()
    Client.register(other.port, "anna")

    def uploads(name):
        return sum(method == "PUT" and name in path for method, path in remote.proxy.requests)

    eventually(lambda: uploads("/manifests/"), "the leader uploads a manifest", 60)
    rclones = child_pids(paused.pid)
    paused.process.send_signal(signal.SIGSTOP)
    remote.proxy.delay = 0.01
    Client.register(other.port, "ben")
    wait_for_backup(other)
    # Without the other nodes, the former leader cannot learn of its successor, and nobody repairs the copy.
    for node in cluster.nodes.values():
        if node is not paused:
            node.stop()
    copy = (remote.directory / "manifest-copy").read_bytes()
    paused.process.send_signal(signal.SIGCONT)
    eventually(lambda: not rclones & child_pids(paused.pid), "the former leader ends its shipment")
    assert (remote.directory / "manifest-copy").read_bytes() == copy


@pytest.mark.timeout(400 + 2 * TURN_WAIT_SECONDS)
def test_base_backup_completes_although_no_leader_lasts_long_enough(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 1}})
    nodes, remote = cluster.running(), start_webdav(context, delay=0.02)
    # About 13 MB are in a Raft snapshot, and the rest is in the log.
    anna, room = _fill(nodes[0], 17)

    def compacted():
        return min(data_partitions(node)[1]["compacted_index"] for node in nodes)

    before = data_partitions(nodes[0])[1]["last_index"]
    eventually(compacted, "every node has a Raft snapshot", 60 + TURN_WAIT_SECONDS)
    remote.proxy.bytes_per_second = 700_000
    key = _start_backup(context, nodes[0], remote)

    def terms():
        counts = Counter()
        for file in stored_files(remote.directory / "base"):
            # A term's first object can contain only the new entries of the control partition.
            with suppress(FileNotFoundError):
                counts[file.name.split("-")[1]] += file.stat().st_size > 100_000
        return counts

    # A term ends when its third large object begins. The progress file then lists the first one.
    leader, ended = control_leader(cluster), set()
    while True:
        eventually(
            lambda: leader.metric(RESTORABLE) or any(count >= 3 and term not in ended for term, count in terms().items()),  # noqa: B023
            "the base backup advances", 60,
        )  # fmt: skip
        if leader.metric(RESTORABLE):
            break
        ended.update(terms())
        assert len(ended) < 20, "each leader starts again"
        leader = _change_leader(cluster)
        anna.clone().send(room, f"during{len(ended)}", "during the base backup")
    assert len(ended) >= 2
    context.note(f"{len(ended)} leader changes, {remote.proxy.uploaded_bytes / 1e6:.0f} MB uploaded")
    remote.proxy.bytes_per_second = None
    _fill(nodes[0], 7, "ben")
    eventually(
        lambda: [data_partitions(node)[1] for node in nodes], "no former leader holds a view that prevents compaction",
        90 + TURN_WAIT_SECONDS,
        until=lambda replicas: all(replica["compacted_index"] > before for replica in replicas),
    )  # fmt: skip
    _check_restore(context, nodes, key, anna, room)


@pytest.mark.timeout(240)
@pytest.mark.parametrize("fault", ["outage", "kill", "new_raft_snapshot"])
def test_interrupted_base_backup_keeps_its_objects_and_does_not_delay_messages(context, fault):
    testing = {"backup_retry_seconds": 1, "snapshot_interval_seconds": 1}
    node = context.node(settings={"partitions": {"count": 1}, "testing": testing}).start()
    remote = start_webdav(context, delay=0.02)
    anna, room = _fill(node, 12)
    await_snapshots(node)
    remote.proxy.bytes_per_second = 500_000
    key = _start_backup(context, node, remote)
    # The first object holds the control partition, and the second the beginning of the Raft snapshot.
    files = eventually(lambda: stored_files(remote.directory / "base"), "two objects are stored", 60, until=lambda found: len(found) == 4)
    remote.proxy.bytes_per_second = 30_000
    kept = {file: file.read_bytes() for file in files[: 1 if fault == "new_raft_snapshot" else 2]}
    if fault == "new_raft_snapshot":
        snapshots = node.metric("warbler_raft_snapshots_total")
        anna.send(room, "during", "during the base backup")
        eventually(lambda: node.metric("warbler_raft_snapshots_total") > snapshots, "the Raft snapshot is replaced")
        _await_messages(node)
    assert not node.metric(RESTORABLE)
    with remote.proxy.outage():
        if fault == "kill":
            node.kill()
            # The first entry of the new term must not cause a new Raft snapshot.
            del testing["snapshot_interval_seconds"]
            node.write_config()
            node.start()
        eventually(lambda: "backup stalled" in node.log_text(), "the transfer fails", 90)
        remote.proxy.bytes_per_second = None
    _check_restore(context, [node], key, anna, room)
    assert all(file.read_bytes() == data for file, data in kept.items())


@pytest.mark.timeout(240)
def test_target_is_unhealthy_until_a_base_backup_ends_its_gap(context):
    testing = {"backup_retry_seconds": 1, "snapshot_interval_seconds": 1}
    node = context.node(settings={"partitions": {"count": 1}, "testing": testing}).start()
    remote = start_webdav(context, delay=0.02)
    _start_backup(context, node, remote)
    wait_for_backup(node)
    node.cli("backup", "stop", remote.target)
    _fill(node, 3)
    await_snapshots(node)
    remote.proxy.bytes_per_second = 50_000
    _start_backup(context, node, remote)
    assert not _await_messages(node)["healthy"]
    eventually(lambda: "wait for the new base backup" in node.log_text(), "the node reports the gap")
    remote.proxy.bytes_per_second = None
    wait_for_backup(node)


@pytest.mark.timeout(240)
def test_cycle_makes_the_documented_number_of_requests(context):
    node, remote = context.node(settings=FEW).start(), start_minio(context)
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    _start_backup(context, node, remote)

    def cycles():
        anna.send(room, random.randbytes(8).hex(), "a word")
        requests = enumerate(list(remote.proxy.requests))
        return [index for index, (method, path) in requests if method == "PUT" and "/manifests/" in path]

    # Old manifests are deleted once in 16 cycles.
    starts = eventually(cycles, "35 cycles have run", 180, until=lambda found: len(found) > 35, interval=0.5)
    counts = Counter(method for method, _ in remote.proxy.requests[starts[19] : starts[35]])
    context.note(f"requests in 16 cycles: {dict(counts)}")
    # A cycle writes an object, its parity, a manifest and its copy. Every fourth cycle looks for an inquiry.
    assert counts["PUT"] == 4 * 16 and counts.total() <= 7 * 16 + 5, counts
