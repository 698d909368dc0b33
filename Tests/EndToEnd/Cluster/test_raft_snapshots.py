"""Raft snapshots and log truncation on real nodes."""

import random
import shutil
import time

import pytest

from harness.backups import restore, wait_for_backup
from harness.cluster import Cluster
from harness.cluster_chat import finish, start_chat
from harness.eventually import eventually
from harness.history import History, check_room, page_to_start
from harness.matrix import Client
from harness.messages import read_messages
from harness.raft_snapshots import SHORT_SNAPSHOTS, await_snapshots, data_partitions


def _settings(partitions=2, **testing):
    return {"partitions": {"count": partitions}, "testing": {**SHORT_SNAPSHOTS["testing"], **testing}}


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_node_without_its_state_store_starts_from_raft_snapshots(context):
    node = context.node(settings=_settings()).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(20):
        anna.send(room, f"t{number}", f"message {number}")
    await_snapshots(node)
    anna.send(room, "late", "after the snapshot")
    messages = read_messages(anna, room)
    node.kill()
    shutil.rmtree(node.data / "state")
    node.start()
    with anna.clone(node.port) as client:
        assert read_messages(client, room) == messages
    assert node.cli("rebuild").returncode == 0


@pytest.mark.timeout(120)
def test_rebuild_fails_while_the_state_store_is_older_than_a_raft_snapshot(context):
    node = context.node(settings=_settings()).start()
    node.stop()
    state, outdated = node.data / "state", context.scratch / "outdated"
    shutil.copytree(state, outdated)
    Client.register(node.start().port, "anna").create_room()
    await_snapshots(node)
    node.stop()
    shutil.rmtree(state)
    shutil.copytree(outdated, state)
    done = node.cli("rebuild", "--config", str(node.config), check=False)
    assert done.returncode == 1 and "Cannot check partition" in done.stderr, done
    node.start().cli("rebuild")


@pytest.mark.timeout(120)
def test_replaced_account_data_leaves_the_disk(context):
    node = context.node(settings=_settings(snapshot_log_bytes=4 << 20)).start()
    anna = Client.register(node.port, "anna")
    for _ in range(300):
        anna.set_account_data("org.example.large", {"text": random.randbytes(15_000).hex()})
    assert node.metric("warbler_log_appended_bytes_total") > 4_000_000
    await_snapshots(node)
    status = node.status()
    assert status["log"]["disk_bytes"] + status["state"]["disk_bytes"] < 1_000_000, status


@pytest.mark.timeout(120)
def test_truncation_waits_for_an_unreachable_backup_target(context):
    node = context.node(settings=_settings(truncation_wait_seconds=3_600, backup_retry_seconds=1)).start()
    target, away = context.scratch / "target", context.scratch / "away"
    node.cli("backup", "start", str(target), "--recovery-file", str(context.scratch / "recovery"))
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    wait_for_backup(node)
    target.rename(away)
    target.write_text("not a directory")
    before = data_partitions(node)
    anna.send(room, "t1", "the target lacks this message")
    number, end = next(
        (number, one["last_index"])
        for number, one in data_partitions(node).items()
        if one["last_index"] > before[number]["last_index"]
    )
    # Two further snapshots leave enough time for a truncation that does not wait.
    for round_ in range(2):
        anna.send(room, f"r{round_}", "and this one")
        taken = node.metric("warbler_raft_snapshots_total")
        eventually(lambda: node.metric("warbler_raft_snapshots_total") > taken, "a snapshot is taken")  # noqa: B023
    assert data_partitions(node)[number]["compacted_index"] < end
    target.unlink()
    away.rename(target)
    await_snapshots(node)


@pytest.mark.timeout(120)
def test_scrub_resumes_at_its_position_after_a_restart(context):
    node = context.node(settings={"partitions": {"count": 64}}).start()
    node.stop()
    file, position = node.data / "scrub", "40 0 0\n"
    file.write_text(position)

    def run():
        node.start()
        # The scrub takes one step per second, and only a stop reveals its position.
        time.sleep(1.5)
        node.stop()
        return file.read_text()

    later = eventually(run, "the scrub advances", 90, until=lambda text: text != position)
    assert 40 <= int(later.split()[0]) <= 64, later


@pytest.mark.timeout(1_200)
def test_fifty_kills_during_snapshots_transfers_truncation_and_backup_expiry_lose_nothing(context):
    rng = random.Random()
    # Without a wait for replicas, a node that was down returns to truncated logs and needs a transfer.
    settings = _settings(4, snapshot_log_bytes=4_096, backup_day_seconds=1, backup_retry_seconds=1)
    cluster = Cluster(context, 3, settings)
    nodes = list(cluster.nodes.values())
    key, target = context.scratch / "recovery", context.scratch / "target"
    nodes[0].cli("backup", "start", str(target), "--recovery-file", str(key))
    nodes[0].cli("backup", "keep", "4", "--yes")
    wait_for_backup(nodes[0])
    first_objects = {path for path in (target / "base").rglob("*") if path.is_file()}
    history = History()
    room, accounts, senders = start_chat(cluster, history)
    kills = snapshots = installed = 0

    def kill(*victims):
        nonlocal kills, snapshots, installed
        for node in victims:
            snapshots += node.metric("warbler_raft_snapshots_total")
            installed += node.metric("warbler_raft_snapshots_installed_total")
        for node in victims:
            node.kill()
        kills += len(victims)

    while kills < 50:
        assert history.wait_for(history.acknowledged + rng.randrange(1, 30), 60), "no sends are acknowledged"
        if rng.random() < 0.1:
            kill(*nodes)
            for node in nodes:
                node.launch()
            for node in nodes:
                node.wait_ready(120)
            continue
        node = rng.choice(nodes)
        kill(node)
        assert history.wait_for(history.acknowledged + rng.randrange(1, 40), 60), "no sends are acknowledged"
        if rng.random() < 0.2:
            shutil.rmtree(node.data / "state")
        if rng.random() < 0.4:
            # Interrupt the start, which loads snapshots from the disk or from other nodes.
            node.launch()
            time.sleep(rng.uniform(0.1, 1.5))
            node.kill()
            kills += 1
        cluster.revive(node, 120)

    for sender in senders:
        sender.end()
    for node in nodes:
        await_snapshots(node)
    finish(cluster, senders, accounts, room, history)
    for node in nodes:
        assert "failed_snapshots" not in node.status()
        assert "E-LOG-DIVERGED" not in node.log_text() and "E-LOG-CORRUPT" not in node.log_text()
        assert node.cli("rebuild").returncode == 0
        assert node.cli("log", "verify").returncode == 0
    assert snapshots > 0 and installed > 0, f"{snapshots} snapshots, {installed} transfers"
    assert first_objects and not any(path.exists() for path in first_objects), "the first base backup did not expire"

    wait_for_backup(nodes[0])
    for node in nodes:
        node.stop()
    restored = context.node("restored", settings=settings)
    done = restore(restored, key, target)
    assert done.returncode == 0, done.stderr
    with accounts[0].clone(restored.start().port) as client:
        check_room(page_to_start(client, room), history.sends)
    context.note(
        f"{kills} kills, {history.acknowledged} messages, at least {snapshots:.0f} snapshots and {installed:.0f} transfers"
    )
