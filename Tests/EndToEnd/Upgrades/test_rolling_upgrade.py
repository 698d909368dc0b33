"""Rolling upgrades, rollback and finalization. The test build acts as the next release (see `harness.node.Release`)."""

import json
import subprocess
from contextlib import contextmanager

import pytest

from harness.backups import control_leader, restore, wait_for_backup
from harness.cluster import Cluster
from harness.directories import directory_contents
from harness.eventually import eventually
from harness.haproxy import Balancer
from harness.matrix import Client, Refused
from harness.messages import read_messages
from harness.node import Release, free_port
from harness.raft_snapshots import await_snapshots, data_partitions
from harness.traffic import Traffic
from harness.upgrades import MARKER_PATH, wait_for_upgrade

RATE = 200
SNAPSHOT_INTERVAL_SECONDS = 3
#: A partition that has changed needs a snapshot every few seconds. Truncation waits for replicas and the backup.
SETTINGS = {
    "partitions": {"count": 4},
    "testing": {"snapshot_interval_seconds": SNAPSHOT_INTERVAL_SECONDS, "balance_seconds": 2},
}


def _replace(node, release):
    """Restarts a node with another release behind the health gate, as the upgrade guide describes."""
    node.cli("cluster", "can-stop", "--wait", "--timeout", "60", timeout=90)
    node.restart_as(release)
    node.cli("cluster", "check", "--timeout", "60", "--observe", "3", timeout=90)


def _finalize(cluster, *flags):
    wait_for_upgrade(cluster, state="pending", feature_level=3)
    assert json.loads(cluster.running()[0].cli("cluster", "finalize", *flags, "--json").stdout)["finalized"]
    wait_for_upgrade(cluster, state="none", feature_level=4, snapshots_paused=False)


def _check_marker_is_refused(client, node):
    with client.clone(node.port) as there, pytest.raises(Refused, match="400 M_UNRECOGNIZED .*cluster finalize"):
        there.put(MARKER_PATH, {"value": 1})


def _check_marker_works(client, cluster):
    for value, writer in enumerate(cluster.running(), 1):
        with client.clone(writer.port) as there:
            there.put(MARKER_PATH, {"value": value})
        for reader in cluster.running():
            with client.clone(reader.port) as there:
                assert there.get(MARKER_PATH) == {"value": value}


def _snapshots(node):
    return {number: one["snapshot_index"] for number, one in data_partitions(node).items()}


def _wait_for_truncation(cluster):
    """Waits until every node has replaced all of its current log entries with Raft snapshots."""
    for node, partitions in [(node, data_partitions(node)) for node in cluster.running()]:
        await_snapshots(node, earlier=partitions)


def _upgrade_all(cluster, traffic):
    """Upgrades each node, and checks that no upgraded node takes a snapshot although snapshots fall due."""
    snapshots = {}
    for node in cluster.running():
        _replace(node, Release.NEXT)
        snapshots[node] = _snapshots(node)
        state = "pending" if len(snapshots) == len(cluster.nodes) else "mixed"
        wait_for_upgrade(cluster, state=state, feature_level=3, snapshots_paused=True)
        _check_marker_is_refused(traffic.clients[0], node)
        traffic.wait_for(2 * SNAPSHOT_INTERVAL_SECONDS * RATE)
        assert {one: _snapshots(one) for one in snapshots} == snapshots


@contextmanager
def _undisturbed_traffic(context, cluster):
    """Starts a backup and clients behind a load balancer. Afterwards, checks the clients' results and the replicas."""
    nodes = cluster.running()
    nodes[0].cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(context.scratch / "recovery"))
    with Balancer(context, nodes, free_port()) as balancer:
        eventually(balancer.responds, "the load balancer forwards requests")
        traffic = Traffic(balancer.port, RATE)
        yield traffic
        _wait_for_truncation(cluster)
        traffic.finish([node.port for node in nodes])
    context.note(traffic.summary())
    assert traffic.achieved_rate > 0.95 * RATE
    for node in nodes:
        node.cli("rebuild", timeout=180)


@pytest.mark.serial
@pytest.mark.timeout(900)
def test_upgrade_rollback_and_finalization_do_not_disturb_clients(context):
    cluster = Cluster(context, 3, SETTINGS)
    with _undisturbed_traffic(context, cluster) as traffic:
        _wait_for_truncation(cluster)

        _upgrade_all(cluster, traffic)
        for node in reversed(cluster.running()):
            _replace(node, Release.CURRENT)
        wait_for_upgrade(cluster, state="none", feature_level=3, snapshots_paused=False)
        _wait_for_truncation(cluster)

        _upgrade_all(cluster, traffic)
        _finalize(cluster)
        _check_marker_works(traffic.clients[0], cluster)


@pytest.mark.serial
@pytest.mark.timeout(900)
def test_upgrade_from_the_previous_release_and_its_rollback_do_not_disturb_clients(context):
    cluster = Cluster(context, 3, SETTINGS, release=Release.PREVIOUS)
    nodes = cluster.running()
    with _undisturbed_traffic(context, cluster):
        for release, state in ((Release.CURRENT, "pending"), (Release.PREVIOUS, "none"), (Release.CURRENT, "pending")):
            # Each release starts from the Raft snapshots of the other.
            _wait_for_truncation(cluster)
            for node in nodes:
                _replace(node, release)
            wait_for_upgrade(cluster, state=state, feature_level=2)
        nodes[0].cli("cluster", "finalize")
        wait_for_upgrade(cluster, state="none", feature_level=3)
    nodes[0].cli("backup", "drill", "--recovery-file", str(context.scratch / "recovery"), timeout=300)


@pytest.mark.ci
def test_cluster_is_upgraded_and_finalized_while_clients_chat(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 2}})
    first, *others = cluster.running()
    traffic = Traffic(first.port, rate=20)
    for node in others:
        node.cli("cluster", "can-stop", "--wait")
        node.restart_as(Release.NEXT)
    wait_for_upgrade(cluster, state="mixed")
    _check_marker_is_refused(traffic.clients[0], others[0])
    assert not traffic.failures
    # Without a load balancer, the clients repeat their requests until their own node is back.
    first.cli("cluster", "can-stop", "--wait")
    first.restart_as(Release.NEXT)
    _finalize(cluster, "--without-backup")
    _check_marker_works(traffic.clients[0], cluster)
    traffic.finish([node.port for node in others], allow_failures=True)


def _chat(client, room, name):
    """Sends some messages and returns all messages of the room."""
    for number in range(30):
        client.send(room, f"{name}{number}", f"{name} {number}")
    return read_messages(client, room)


@pytest.mark.timeout(240)
def test_backup_of_a_mixed_cluster_restores_with_the_old_release(context):
    cluster = Cluster(context, 3, SETTINGS)
    old, *upgraded = cluster.running()
    anna = Client.register(old.port, "anna")
    room = anna.create_room()
    key, continued, started, file = (context.scratch / name for name in ("key", "continued", "started", "snapshot"))
    old.cli("backup", "start", str(continued), "--recovery-file", str(key))
    _chat(anna, room, "before")
    _wait_for_truncation(cluster)
    for node in upgraded:
        _replace(node, Release.NEXT)
    # The leader of partition 0 writes the backup, so the old node must not lead from here on.
    wait_for_upgrade(cluster, state="mixed")
    old.stop()
    shipper = control_leader(cluster)
    anna = anna.clone(shipper.port)
    shipper.cli("backup", "start", str(started), "--recovery-file", str(key))
    messages = _chat(anna, room, "mixed")
    shipper.cli("snapshot", "export", str(file), "--recovery-file", str(key))
    eventually(
        lambda: json.loads(shipper.cli("backup", "status", "--json", check=False).stdout), "both backups are complete",
        until=lambda status: status["healthy"] and [one["pending_entries"] for one in status["targets"]] == [0, 0],
    )  # fmt: skip
    for node in upgraded:
        node.kill()

    for source in (continued, started, file):
        restored = context.node(f"from-{source.name}", settings=SETTINGS)
        done = restore(restored, key, source)
        assert done.returncode == 0, done.stderr
        with anna.clone(restored.start().port) as client:
            assert read_messages(client, room) == messages, source.name
            client.send(room, "after", "after the restore")
        restored.cli("rebuild")
        restored.stop()


@pytest.mark.timeout(240)
def test_old_release_refuses_a_finalized_cluster_and_changes_nothing(context):
    cluster = Cluster(context, 3, SETTINGS)
    nodes = cluster.running()
    anna = Client.register(nodes[0].port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    nodes[0].cli("backup", "start", str(target), "--recovery-file", str(key))
    messages = _chat(anna, room, "before")
    for node in nodes:
        _replace(node, Release.NEXT)
    wait_for_backup(nodes[0])
    _finalize(cluster)
    _check_marker_works(anna, cluster)
    wait_for_backup(nodes[0])

    newcomer = cluster.make("d")
    done = cluster.join(newcomer, cluster.token("d"))
    assert done.returncode != 0 and "feature level" in done.stderr, done
    done = restore(newcomer, key)
    assert done.returncode == 78 and "E-BACKUP-VERSION" in done.stderr, done
    assert len(cluster.status()["nodes"]) == 3

    # After a kill, opening the databases would replay their write-ahead logs and so change the files.
    for node, stop in ((nodes[1], nodes[1].stop), (nodes[2], nodes[2].kill)):
        stop()
        node.release = Release.CURRENT
        before = directory_contents(node.data)
        command = [*node.release.command("warblerd"), "--config", node.config]
        for done in (subprocess.run(command, capture_output=True, text=True, timeout=60), node.offline("log.verify")):
            assert done.returncode == 78 and "E-NODE-VERSION" in done.stderr, done
        assert directory_contents(node.data) == before
        node.restart_as(Release.NEXT)
        assert read_messages(anna.clone(node.port), room) == messages


@pytest.mark.timeout(240)
def test_old_node_that_missed_a_truncation_catches_up_from_upgraded_nodes(context):
    cluster = Cluster(context, 3, {**SETTINGS, "testing": {**SETTINGS["testing"], "truncation_wait_seconds": 0}})
    *others, behind = cluster.running()
    anna = Client.register(others[0].port, "anna")
    room = anna.create_room()
    # A node that stops during a snapshot has all of its entries, so it would never receive that snapshot.
    _wait_for_truncation(cluster)
    behind.stop()
    _chat(anna, room, "truncated")
    _wait_for_truncation(cluster)
    for node in others:
        node.restart_as(Release.NEXT)
    messages = _chat(anna, room, "upgraded")

    behind.start()
    behind.cli("cluster", "check", "--observe", "1", timeout=120)
    wait_for_upgrade(cluster, state="mixed")
    assert read_messages(anna.clone(behind.port), room) == messages
    assert _snapshots(behind) == _snapshots(others[0]), "the old node did not receive the snapshots"
    behind.cli("rebuild")
