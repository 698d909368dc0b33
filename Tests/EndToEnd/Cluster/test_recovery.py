"""Quorum loss recovery: most nodes are permanently lost, and a survivor continues with its own data."""

import json
import shutil
import time

import pytest

from harness import write_ahead
from harness.admin_commands import audit_entries
from harness.cluster import Cluster
from harness.cluster_chat import start_chat
from harness.corruption import flip_bit_in_file
from harness.defaults import FEW
from harness.history import History, check_room, page_to_start
from harness.log_tools import run_log_command
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import NotReady


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_last_node_recovers_after_two_of_three_are_lost(context):
    three = Cluster(context, 3, FEW)
    history = History()
    room, accounts, senders = start_chat(three, history)
    assert history.wait_for(200, 60), "too few sends were acknowledged"
    survivor, destroyed, offline = three.nodes["b"], three.nodes["a"], three.nodes["c"]
    refused = survivor.cli("cluster", "recover", "--yes", "--not-compromised", check=False)
    assert refused.returncode == 1 and "E-CLUSTER-QUORUM" in refused.stderr, refused
    destroyed.kill()
    refused = survivor.cli("cluster", "recover", "--yes", "--not-compromised", check=False)
    assert refused.returncode == 1, "recovery was allowed although two of three nodes form a quorum"
    destroyed.start()
    three.wait_until(lambda status: status["failure_tolerance"] == 1, survivor)
    recorded = audit_entries(survivor)
    # The survivor misses the most recent writes.
    survivor.kill()
    assert history.wait_for(history.acknowledged + 100, 60), "two of three nodes make no progress"
    # Converts the monotonic times of acknowledgements to wall-clock time.
    offset = time.time() - time.monotonic()
    destroyed.kill()
    offline.kill()
    shutil.rmtree(destroyed.data)
    for sender in senders:
        sender.is_over.set()
    survivor.launch()
    three.wait_until(lambda status: status["quorum"] != "yes", survivor)

    plan = json.loads(survivor.cli("cluster", "recover", "--json").stdout)
    until = plan["complete_until"] // 1000
    assert len(plan["partitions"]) == 11, plan
    assert survivor.is_running(), "the dry run stopped the node"
    done = json.loads(survivor.cli("cluster", "recover", "--yes", "--not-compromised", "--keep-sessions", "--json", timeout=120).stdout)
    assert done["complete_until"] // 1000 >= until, (done, plan)
    for sender in senders:
        sender.end()
    with accounts[0].clone(survivor.port) as client:
        events = page_to_start(client, room)
        sends = history.snapshot()
        check_room(events, [one for one in sends if one.ended + offset < until], complete=False)
        shown = {event["event_id"] for event in events}
        missing = [one for one in sends if one.event not in shown]
        assert len(missing) >= 90, "the survivor has messages that were sent while it was down"
        context.note(f"{len(events)} events, {len(missing)} missing, of {len(sends)} acknowledged")
        client.send(room, "after", "we go on")
        again = client.create_room()
        client.send(again, "after", "in a new room, too")
    assert survivor.cli("rebuild").returncode == 0
    assert recorded and audit_entries(survivor)[: len(recorded)] == recorded
    assert [one["outcome"] for one in audit_entries(survivor, "cluster.recover") if "restore_point" in one] == [
        "started",
        "succeeded",
    ]

    # A node that was only offline is no longer a member and does not disrupt the recovered cluster.
    offline.launch()
    one = Cluster(context, 1, FEW, first_node=survivor)
    for name in "ef":
        one.add(name)
    one.wait_until(lambda status: status["failure_tolerance"] == 1)
    offline.kill()
    # A join token for the new cluster does not restart that node in the old cluster either.
    refused = one.join(offline, one.token("again"))
    assert refused.returncode == 78 and "--uninstall --purge" in refused.stderr, refused
    texts = [read_messages(accounts[0].clone(node.port), room) for node in one.running()]
    assert texts[0] == texts[1] == texts[2] and len(texts[0]) >= len(events) + 1


def _pair(context):
    """Creates two nodes, writes messages and kills the only voter. Returns the cluster, client, room and messages."""
    two = Cluster(context, 2, FEW)
    first = two.nodes["a"]
    anna = Client.register(first.port, "anna")
    room = anna.create_room()
    for number in range(50):
        anna.send(room, f"t{number}", f"word {number}")
    two.wait_until(lambda status: {one["lag_entries"] for one in status["nodes"]} == {0}, first)
    messages = read_messages(anna, room)
    first.kill()
    return two, anna, room, messages


def _recover_and_send(node, anna, room, messages):
    node.cli("cluster", "recover", "--yes", "--not-compromised", "--keep-sessions", timeout=120)
    with anna.clone(node.port) as client:
        assert read_messages(client, room) == messages
        client.send(room, "after", "we go on")


@pytest.mark.timeout(180)
@pytest.mark.parametrize("command", ["user deactivate anna --erase --yes", "keys rotate --root"])
def test_key_rings_from_before_a_recovery_are_destroyed_with_the_live_keys(context, command):
    two, anna, room, messages = _pair(context)
    node = two.nodes["b"]
    two.wait_until(lambda status: status["quorum"] != "yes", node)
    _recover_and_send(node, anna, room, messages)

    def old_key_rings():
        return [path for path in node.data.glob("before-recovery-*/keys/*KEYRING*") if path.stat().st_size]

    assert old_key_rings(), "the data from before the recovery is unreadable"
    output = node.cli(*command.split(), "--config", str(node.config)).stdout
    assert "unrecoverable" in output or "complete" in output, output
    assert not old_key_rings()


@pytest.mark.timeout(90)
def test_two_node_cluster_recovers_after_the_voter_loses_its_disk(context):
    two, anna, room, messages = _pair(context)
    first, second = two.nodes.values()
    for path in first.data.iterdir():
        if path.name not in ("keys", "identity", "peers"):
            shutil.rmtree(path) if path.is_dir() else path.unlink()
    first.launch()
    status = two.wait_until(
        lambda status: status["nodes_up"] == "2 of 2" and status["quorum"] != "yes", second
    )
    assert "cluster recover" in status["next_step"], status
    status = two.wait_until(lambda status: True, first)
    assert status["quorum"].startswith("unknown"), status
    _recover_and_send(second, anna, room, messages)


@pytest.mark.timeout(90)
def test_two_node_voter_that_lost_its_last_write_refers_to_the_other_node(context):
    two, anna, room, messages = _pair(context)
    first, second = two.nodes.values()
    log, _ = write_ahead.largest(first)
    content = bytearray(log.read_bytes())
    # The last acknowledged write may be followed by a clock floor or an unacknowledged audit entry.
    acknowledged_writes = [one for one in write_ahead.writes(first, log) if any(name.isdigit() for name, _ in one.records)]
    content[acknowledged_writes[-1].end - 40] ^= 1
    log.write_bytes(content)
    # The other node may detect the loss first and make this node exit. The next start always reports it.
    for _ in range(2):
        try:
            first.start(30)
            first.wait_exit()
        except NotReady as error:
            assert error.status == 74, first.log_tail()
        if "E-CLUSTER-VOTER" in first.log_text():
            break
    assert "E-CLUSTER-VOTER" in first.log_text(), first.log_tail()
    status = two.wait_until(lambda status: status["quorum"] != "yes", second)
    assert "cluster recover" in status["next_step"], status
    _recover_and_send(second, anna, room, messages)


@pytest.mark.timeout(180)
def test_last_node_recovers_despite_a_corrupt_log(context):
    three = Cluster(context, 3, FEW)
    node = three.nodes["b"]
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(300):
        anna.send(room, f"t{number}", f"{number} says " + "a lot " * 50)
    messages = read_messages(anna, room)
    for one in three.running():
        one.stop()
    copy = context.scratch / "copy"
    shutil.copytree(node.data, copy)
    wal, size = write_ahead.largest(node)
    writes = write_ahead.writes(node, wal)
    blocks = range(write_ahead.HEADER_BYTES + 99, size, write_ahead.BLOCK_BYTES)
    hit = [byte for byte in blocks if "keys" in dict(write_ahead.records_at_risk(writes, byte))]
    # Entries appended while the other nodes were stopped are uncommitted and do not count as lost.
    node.launch()
    three.wait_until(lambda status: status["nodes_up"] == "1 of 3", node)
    plan = json.loads(node.cli("cluster", "recover", "--json").stdout)
    node.kill()
    committed = {
        row["partition"]: row["entries"] - row["unacknowledged_entries"] for row in plan["partitions"]
    }

    def losses(write):
        """Returns the committed entries of a write. Keys are also in the state store, and clock floors do not count."""
        return {(name, index) for name, index in write.records if name != "keys" and index <= committed[name]}

    # Nothing follows the last write that could show how much was lost.
    last = [one for one in writes if losses(one)][-1]
    corrupt_offsets = {"keys": hit[-1], "its end": blocks[-1], "its last write": last.end - 99}
    for name, byte in corrupt_offsets.items():
        shutil.rmtree(node.data)
        shutil.copytree(copy, node.data)
        with open(wal, "r+b") as file:
            file.seek(byte)
            file.write(b"oops")
        node.launch()
        three.wait_until(lambda status: status["nodes_up"] == "1 of 3", node)
        plan = json.loads(node.cli("cluster", "recover", "--json").stdout)
        lost = sum(row["missing_entries"] for row in plan["partitions"])
        records_at_risk = losses(next(one for one in writes if byte < one.end))
        assert lost > 0 or not records_at_risk, (name, records_at_risk, plan)
        node.cli("cluster", "recover", "--yes", "--not-compromised", "--keep-sessions", timeout=120)
        with anna.clone(node.port) as client:
            shown = read_messages(client, room)
            assert len(messages) - lost <= len(shown) and set(map(str, shown)) <= set(map(str, messages))
            client.send(room, "on", "and on we go")
            Client.login(node.port, anna.user).create_room()
        context.note(f"{name}: {lost} log entries, {len(messages) - len(shown)} of {len(messages)} messages lost")
        node.stop()


@pytest.mark.timeout(240)
def test_recovery_merges_both_survivors_after_three_of_five_nodes_are_lost(context):
    five = Cluster(context, 5, FEW)
    history = History()
    names = list(five.nodes)
    leads = {one["name"]: one["leader_count"] for one in five.status()["nodes"]}
    # A node that leads no partition can fall behind without affecting clients.
    five.nodes["a"].cli("cluster", "transfer-leadership", names[1])
    behind, ahead = five.nodes["e"], five.nodes["d"]
    five.wait_until(lambda status: {one["leader_count"] for one in status["nodes"][2:]} == {0})
    ports = [five.nodes[name].port for name in "abce"]
    room, accounts, senders = start_chat(five, history, roams=False, ports=ports)
    assert history.wait_for(100, 60), f"too few sends were acknowledged: {leads}"
    behind.kill()
    before = history.acknowledged
    assert history.wait_for(before + 100, 60), "four of five nodes make no progress"
    for name in "abc":
        five.nodes[name].kill()
    for sender in senders:
        sender.is_over.set()
    behind.launch()
    five.wait_until(lambda status: status["nodes_up"] == "2 of 5" and status["quorum"] != "yes", behind)
    plan = json.loads(behind.cli("cluster", "recover", "--json").stdout)
    assert any(row["source"] != "this node" for row in plan["partitions"]), plan
    behind.cli("cluster", "recover", "--yes", "--not-compromised", "--keep-sessions", timeout=120)
    for sender in senders:
        sender.end()
    with accounts[0].clone(behind.port) as client:
        shown = {event["event_id"] for event in page_to_start(client, room)}
    missing = [one for one in history.snapshot() if one.event not in shown]
    context.note(f"{len(shown)} events, {len(missing)} missing")
    # Committed entries were on three of five nodes. The last few may have been only on the three lost nodes.
    assert len(missing) < 5, f"{len(missing)} of {history.acknowledged} are missing"
    ahead.kill()


@pytest.mark.timeout(300)
def test_recovery_keeps_the_keys_whose_rewrapping_is_corrupt_in_the_log(context):
    two = Cluster(context, 2, FEW)
    node = two.nodes["b"]
    anna, _ = (Client.register(node.port, name) for name in ("anna", "bert"))
    rooms = [anna.create_room() for _ in range(300)]
    for room in rooms:
        anna.send(room, "t", "word")
    messages = [read_messages(anna, room) for room in rooms]
    assert "unrecoverable" in node.cli("user", "deactivate", "bert", "--erase", "--yes").stdout
    two.nodes["a"].kill()
    node.stop()
    entries = json.loads(run_log_command(node, "inspect", "keys", "--count", "1000", "--json", status=0).stdout)["entries"]
    rewrapped = {("keys", entry["index"]) for entry in entries if "ewrapped" in str(entry["facts"])}

    def corrupt_rewrapping():
        for table in sorted((node.data / "log").glob("*.sst"), reverse=True):
            for byte in range(table.stat().st_size - 8_192, 0, -8_192):
                flip_bit_in_file(table, byte)
                found = node.cli("log", "verify", "--json", "--config", str(node.config), check=False).stdout
                lost = write_ahead.lost(json.loads(found).get("corrupt", [])) if found.strip() else set()
                if lost and lost <= rewrapped:
                    return True
                flip_bit_in_file(table, byte)
        return False

    assert corrupt_rewrapping(), "no block contains only re-wrapped keys"
    node.launch()
    two.wait_until(lambda status: status["nodes_up"] == "1 of 2", node)
    node.cli("cluster", "recover", "--yes", "--not-compromised", "--keep-sessions", timeout=120)
    with anna.clone(node.port) as client:
        assert [read_messages(client, room) for room in rooms] == messages
