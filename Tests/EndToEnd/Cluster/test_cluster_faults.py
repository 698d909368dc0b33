"""Tests that reproduce known failures of other distributed systems, using real processes."""

import os
import random
import shutil
import signal
import subprocess
import sys

import pytest

from harness import clock
from harness.cluster import Cluster
from harness.cluster_chat import finish, start_chat
from harness.eventually import eventually
from harness.file_encryption import written
from harness.history import History, page_to_start
from harness.loop_disk import LoopDisk, require
from harness.matrix import Client, now
from harness.network import Network
from harness.wire import hosts

FEW = {"partitions": {"count": 8}}
#: The size in bytes of an encrypted file's header.
HEADER = 4_096
#: The number of header bytes that contain fields.
FIELDS = 128


def _await_progress(history, count=40, seconds=30):
    """Waits for `count` more acknowledgements and returns the longest gap between them, in seconds."""
    begun = now()
    assert history.wait_for(history.acknowledged + count, seconds), "no sends are acknowledged"
    times = sorted(send.ended for send in history.snapshot() if send.ended > begun)
    return max(later - before for before, later in zip([begun, *times], times))


def _await_log_repaired(cluster, node, seconds=60):
    """Waits until the node's log has no corruption. Entries are repaired one after another."""

    def verify():
        cluster.restart_exited()
        return node.cli("log", "verify", "--json", check=False)

    eventually(verify, "the log is repaired", seconds, until=lambda result: result.returncode == 0)


def _await_healthy(cluster):
    return cluster.wait_until(lambda status: status["failure_tolerance"] == 1)


@pytest.mark.timeout(240)
def test_cluster_survives_an_isolated_node_a_one_way_partition_and_a_paused_node(context):
    with Network() as network:
        cluster = Cluster(context, 3, FEW, network)
        history = History()
        # The clients of the other nodes measure how long there was no leader.
        room, accounts, senders = start_chat(cluster, history, roams=False)
        waits = {"cut off": [], "deaf": [], "stopped": []}
        for _ in range(context.pick(1, 10)):
            for name, times in waits.items():
                _await_progress(history)
                node = cluster.busiest()
                if name == "cut off":
                    network.isolate(node)
                elif name == "deaf":
                    network.drop_incoming(node)
                else:
                    os.kill(node.pid, signal.SIGSTOP)
                times.append(_await_progress(history))
                network.heal()
                os.kill(node.pid, signal.SIGCONT)
                _await_healthy(cluster)
        finish(cluster, senders, accounts, room, history)
        summary = ", ".join(f"{name} {max(times):.2f} s" for name, times in waits.items())
        context.note(f"{history.acknowledged} acknowledged, resumed after at most: {summary}")


@pytest.mark.timeout(240)
def test_membership_changes_during_a_partition_lose_no_acknowledged_message(context):
    with Network() as network:
        cluster = Cluster(context, 3, FEW, network)
        history = History()
        room, accounts, senders = start_chat(cluster, history)
        _await_progress(history)
        lost = cluster.busiest()
        # The first node is named after its machine, so use the ID, which every node has.
        number = list(cluster.nodes.values()).index(lost) + 1
        network.isolate(lost)
        _await_progress(history)
        member = next(node for node in cluster.running() if node is not lost)
        # The joining node cannot reach the isolated node either.
        joining = cluster.make("d")
        network.lose(joining, lost)
        network.lose(lost, joining)
        result = cluster.join(joining, cluster.token("d", member))
        assert result.returncode == 0, result.stdout + result.stderr
        cluster.nodes["d"] = joining.start()
        member.cli("cluster", "remove", str(number), "--yes")
        cluster.wait_until(
            lambda status: status["failure_tolerance"] == 1 and status["nodes"][3]["voter_count"] > 0, member
        )
        _await_progress(history)
        # The isolated node missed these changes and must have no influence when it reconnects.
        network.heal()
        lost.wait_clean_exit(60)
        _await_progress(history)
        finish(cluster, senders, accounts, room, history)


@pytest.mark.timeout(180)
@pytest.mark.parametrize("count", [2, 3, 4])
def test_peers_that_crash_right_after_a_removal_do_not_wait_for_the_removed_voter(context, count):
    cluster = Cluster(context, count, FEW)
    removed, member = cluster.nodes.pop("a"), cluster.nodes["b"]
    anna = Client.register(member.port, "anna")
    room = anna.create_room()
    member.cli("cluster", "drain", "1")
    eventually(
        lambda: member.cli("cluster", "remove", "1", "--yes", check=False), "the removal is accepted", 60,
        until=lambda result: result.returncode == 0,
    )  # fmt: skip
    for node in (removed, *cluster.nodes.values()):
        node.kill()
    for node in cluster.nodes.values():
        node.launch()
    member.wait_ready()
    cluster.wait_until(lambda status: all(one["id"] != 1 or one["voter_count"] == 0 for one in status["nodes"]), member)
    anna.send(room, "after", "after the removal")


def test_closed_connections_do_not_make_a_node_avoid_the_default_cluster_port(context):
    with Network() as network:
        cluster = Cluster(context, 1, FEW, network)
        node = cluster.nodes["a"]
        # The side that closes first keeps the connection in the state TIME_WAIT.
        script = "from socket import *; s = create_server(('', 8449)); c = create_connection(('127.0.0.1', 8449)); s.accept()[0].close()"
        subprocess.run([*node.wrapper, sys.executable, "-c", script], check=True)
        node.cli("cluster", "add", "b", "--address", hosts[node.port])
        assert cluster.status()["nodes"][0]["address"] == f"{hosts[node.port]}:8449"


@pytest.mark.timeout(180)
def test_node_removed_while_offline_cannot_rejoin_with_its_old_data(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, senders = start_chat(cluster, history)
    _await_progress(history)
    removed = cluster.nodes["c"]
    removed.kill()
    cluster.wait_until(lambda status: status["failure_tolerance"] == 0)
    cluster.add("d")
    cluster.nodes["a"].cli("cluster", "remove", "c", "--yes")
    _await_healthy(cluster)
    removed.launch()
    removed.wait_clean_exit(60)
    # Once the node confirms that it destroyed its keys, the cluster stops waiting for it.
    cluster.wait_until(lambda status: all(one["name"] != "c" for one in status["nodes"]))
    # Its data directory is unusable and must not become a separate server, even after a failed
    # join.
    for joins in (False, True):
        if joins:
            token = cluster.token("c")
            wrong_token = token[:-2] + ("11" if token.endswith("00") else "00")
            assert cluster.join(removed, wrong_token).returncode != 0
        removed.launch()
        assert removed.wait_exit() == 78
        assert "E-NODE-REMOVED" in removed.log_tail(3) and "warbler cluster add" in removed.log_tail(3)
    # The machine rejoins as a new node, without any of the old node's data.
    result = cluster.join(removed, cluster.token("c"))
    assert result.returncode == 0, result.stdout + result.stderr
    removed.start()
    cluster.wait_until(lambda status: status["nodes_up"] == "4 of 4")
    finish(cluster, senders, accounts, room, history)


@pytest.mark.timeout(180)
def test_node_with_bit_flips_in_its_log_repairs_itself_from_its_peers(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, senders = start_chat(cluster, history)
    # A compaction that reads the corruption stops the node. The next start skips the corrupt data.
    cluster.has_service_manager = True
    rng = random.Random()
    for iteration in range(context.pick(3, 30)):
        _await_progress(history, 60)
        node = rng.choice(cluster.running())
        node.kill()
        files = [
            file for file in (node.data / "log").iterdir()
            if file.suffix in (".log", ".sst") and len(written(file)) > HEADER
        ]  # fmt: skip
        corrupted = rng.choice(files)
        with open(corrupted, "r+b") as file:
            offset = rng.randrange(*(0, FIELDS) if iteration % 3 == 1 else (HEADER, len(written(corrupted))))
            file.seek(offset)
            byte = file.read(1)[0]
            file.seek(offset)
            file.write(bytes([byte ^ 1 << rng.randrange(8)]))
        cluster.revive(node)
        _await_healthy(cluster)
        assert "accept-loss" not in node.log_text(), "the node suggests accepting the loss of data that its peers have"
    for attempt in range(4):
        try:
            finish(cluster, senders, accounts, room, history)
            for node in cluster.running():
                _await_log_repaired(cluster, node)
            return
        except OSError:
            # A compaction reached the last corruption only now, during a request to the node.
            if attempt == 3:
                raise
            _await_healthy(cluster)


def _unavailable_reasons(node):
    """Returns the reason for each unavailable partition of the node."""
    with node.connect() as connection:
        readiness = connection.request("GET", "/readyz").json()
    return [fault["reason"] for fault in readiness.get("unavailable_partitions", [])]


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_node_with_one_corrupt_partition_keeps_running_and_refetches_it(context):
    cluster = Cluster(context, 3, FEW)
    first, second, node = cluster.nodes.values()
    anna = Client.register(first.port, "anna")
    room = anna.create_room()
    _await_healthy(cluster)
    # The room's partition appends more entries, which the node then loses.
    log = max((node.data / "log").glob("*.log"), key=lambda path: path.name)
    before = log.read_bytes()
    late = [anna.send(room, f"late{number}", "late") for number in range(20)]
    with anna.clone(node.port) as client:
        assert set(late) <= {event["event_id"] for event in page_to_start(client, room)}
    node.kill()
    log.write_bytes(before)
    # With no peer to fetch from, the status that the node reports stays stable.
    first.kill()
    second.kill()
    node.launch()
    cluster.wait_until(lambda _: _unavailable_reasons(node), node)
    reasons = _unavailable_reasons(node)
    assert len(reasons) < FEW["partitions"]["count"], reasons
    assert all("is copying the data from other nodes" in reason and "accept-loss" not in reason for reason in reasons), reasons
    for other in first, second:
        other.launch()
    node.wait_ready()
    _await_healthy(cluster)
    first.kill()
    with anna.clone(node.port) as client:
        late.append(client.send(room, "last", "last"))
        assert set(late) <= {event["event_id"] for event in page_to_start(client, room)}
    _await_log_repaired(cluster, node)


@pytest.mark.timeout(180)
def test_node_restarted_with_stale_disks_catches_up_without_loss(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, senders = start_chat(cluster, history)
    _await_progress(history)
    node = cluster.busiest()
    node.stop()
    copy = context.scratch / "yesterday"
    shutil.copytree(node.data, copy)
    node.start()
    _await_healthy(cluster)
    _await_progress(history, 100)
    node.kill()
    shutil.rmtree(node.data)
    shutil.copytree(copy, node.data)
    cluster.revive(node)
    _await_healthy(cluster)
    # The data that only the other nodes had must no longer depend on them.
    others = [other for other in cluster.running() if other is not node]
    others[0].kill()
    _await_progress(history)
    others[0].start()
    _await_healthy(cluster)
    finish(cluster, senders, accounts, room, history)


@pytest.mark.timeout(180)
def test_quorum_with_a_clock_an_hour_behind_keeps_serving(context):
    cluster = Cluster(context, 3, FEW)
    late = cluster.nodes["b"]
    clock.restart_with_skew(cluster, late, -3_600)
    eventually(lambda: round(late.metric("warbler_clock_skew_seconds")) == -3_600, "the metric shows the skew")
    assert "too far ahead" not in late.log_text(), "the node blames its peers for its own clock skew"
    history = History()
    room, accounts, senders = start_chat(cluster, history)
    _await_progress(history)
    cluster.busiest().kill()
    # Continue until after the killed node's clock readings have expired.
    end, waits = now() + 12, []
    while now() < end:
        waits.append(_await_progress(history, seconds=8))
    finish(cluster, senders, accounts, room, history)
    context.note(f"{history.acknowledged} acknowledged, the longest wait {max(waits):.2f} s")


@pytest.mark.timeout(240)
def test_two_nodes_have_no_quorum_after_growing_from_three_to_five(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, senders = start_chat(cluster, history)
    for name in "de":
        cluster.add(name)
    cluster.wait_until(lambda status: status["failure_tolerance"] == 2)
    _await_progress(history)
    nodes = list(cluster.nodes.values())
    for node in nodes:
        node.kill()
    # These two nodes were a quorum when the cluster had three nodes.
    for node in nodes[:2]:
        node.launch()
    status = cluster.wait_until(lambda status: status["nodes_up"] == "2 of 5", nodes[0])
    assert status["quorum"] != "yes", status
    so_far = history.acknowledged
    assert not history.wait_for(so_far + 1, 6), "two of five nodes committed a write"
    for node in nodes[2:]:
        node.launch()
    for node in nodes:
        node.wait_ready()
    cluster.wait_until(lambda status: status["failure_tolerance"] == 2)
    _await_progress(history)
    finish(cluster, senders, accounts, room, history)


@pytest.mark.timeout(240)
def test_power_loss_on_one_node_and_then_on_all_loses_no_acknowledged_message(context):
    require()
    disks = {}

    def disk(name):
        made = LoopDisk(context.scratch / f"{name}.img", context.scratch / f"{name}-disk").make(128)
        disks[name] = made.mount()
        return made.mount_point / "data"

    def cut_power(names):
        """Simulates a power loss: pauses the named nodes and keeps their disks as they are at that time."""
        for name in names:
            os.kill(cluster.nodes[name].pid, signal.SIGSTOP)
        for name in names:
            copy = context.scratch / f"{name}.copy"
            # Retry until the device is idle, which happens soon because no process is writing.
            while not disks[name].copy_image(copy):
                pass
            cluster.nodes[name].kill()
            disks[name].unmount()
            copy.replace(disks[name].image)
            disks[name].mount()

    try:
        cluster = Cluster(context, 3, FEW, disk=disk)
        history = History()
        room, accounts, senders = start_chat(cluster, history)
        for _ in range(context.pick(2, 20)):
            _await_progress(history, 60)
            busiest = cluster.busiest()
            name = next(name for name, node in cluster.nodes.items() if node is busiest)
            cut_power([name])
            _await_progress(history)
            cluster.revive(busiest)
            _await_healthy(cluster)
        _await_progress(history)
        cut_power(list(cluster.nodes))
        for node in cluster.nodes.values():
            node.launch()
        for node in cluster.nodes.values():
            node.wait_ready()
        _await_healthy(cluster)
        _await_progress(history)
        finish(cluster, senders, accounts, room, history)
        context.note(f"{history.acknowledged} acknowledged")
    finally:
        for node in context.nodes:
            node.close()
        for one in disks.values():
            one.unmount()
