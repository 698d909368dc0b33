"""Most of a cluster is gone for good, and one node goes on with what it has."""

import json
import shutil
import time

import pytest

from harness import write_ahead
from harness.cluster import Cluster
from harness.history import History, check_room, page_to_start
from harness.matrix import Client
from harness.node import NotReady
from harness.people import talk

from .test_record_restored import lines
from .test_snapshots import FEW, told


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_last_node_recovers_after_two_of_three_are_lost(context):
    three = Cluster(context, 3, FEW)
    history = History()
    room, accounts, talkers = talk(three, history)
    assert history.wait_for(200, 60), "nobody is answered"
    left, gone, asleep = three.nodes["b"], three.nodes["a"], three.nodes["c"]
    refused = left.cli("cluster", "recover", "--yes", check=False)
    assert refused.returncode == 1 and "E-CLUSTER-QUORUM" in refused.stderr, refused
    gone.kill()
    refused = left.cli("cluster", "recover", "--yes", check=False)
    assert refused.returncode == 1, "two of three are enough"
    gone.start()
    three.wait_until(lambda seen: seen["failure_tolerance"] == 1, left)
    recorded = lines(left)
    # What is left has not heard the last of it.
    left.kill()
    assert history.wait_for(history.acknowledged + 100, 60), "two of three do not go on"
    # What a client was told, by the clock on the wall.
    offset = time.time() - time.monotonic()
    gone.kill()
    asleep.kill()
    shutil.rmtree(gone.data)
    for talker in talkers:
        talker.is_over.set()
    left.launch()
    three.wait_until(lambda seen: seen["quorum"] != "yes", left)

    plan = json.loads(left.cli("cluster", "recover", "--json").stdout)
    until = plan["complete_until"] // 1000
    assert len(plan["partitions"]) == 11, plan
    assert left.is_running(), "a dry run changes nothing"
    done = json.loads(left.cli("cluster", "recover", "--yes", "--json", timeout=120).stdout)
    assert done["complete_until"] // 1000 >= until, (done, plan)
    for talker in talkers:
        talker.end()
    with accounts[0].twin(left.port) as client:
        events = page_to_start(client, room)
        sends = history.snapshot()
        check_room(events, [one for one in sends if one.ended + offset < until], complete=False)
        shown = {event["event_id"] for event in events}
        missing = [one for one in sends if one.event not in shown]
        assert len(missing) >= 90, "nobody can have heard what was said to the others"
        context.note(f"{len(events)} events, {len(missing)} missing, of {len(sends)} acknowledged")
        client.send(room, "after", "we go on")
        again = client.create_room()
        client.send(again, "after", "in a new room, too")
    assert left.cli("rebuild").returncode == 0
    assert recorded and lines(left)[: len(recorded)] == recorded
    assert [one["outcome"] for one in lines(left, "cluster.recover") if "restore_point" in one] == ["started", "succeeded"]

    # A node that was only asleep is no part of this any more, and disturbs nobody.
    asleep.launch()
    one = Cluster(context, 1, FEW, founder=left)
    for name in "ef":
        one.add(name)
    one.wait_until(lambda seen: seen["failure_tolerance"] == 1)
    asleep.kill()
    # Nor does a line of the new cluster start it again in the old one.
    refused = one.join(asleep, one.token("again"))
    assert refused.returncode == 78 and "--uninstall --purge" in refused.stderr, refused
    texts = [told(accounts[0].twin(node.port), room) for node in one.running()]
    assert texts[0] == texts[1] == texts[2] and len(texts[0]) >= len(events) + 1


def _pair(context):
    """Two nodes, of which the first decides, after a conversation: its client, the room, and what was said."""
    two = Cluster(context, 2, FEW)
    first = two.nodes["a"]
    anna = Client.register(first.port, "anna")
    room = anna.create_room()
    for number in range(50):
        anna.send(room, f"t{number}", f"word {number}")
    two.wait_until(lambda seen: {one["lag_entries"] for one in seen["nodes"]} == {0}, first)
    said = told(anna, room)
    first.kill()
    return two, anna, room, said


def _go_on(node, anna, room, said):
    node.cli("cluster", "recover", "--yes", timeout=120)
    with anna.twin(node.port) as client:
        assert told(client, room) == said
        client.send(room, "after", "we go on")


@pytest.mark.timeout(90)
def test_two_node_cluster_recovers_after_the_voter_loses_its_disk(context):
    two, anna, room, said = _pair(context)
    first, second = two.nodes.values()
    for path in first.data.iterdir():
        if path.name not in ("keys", "identity", "peers"):
            shutil.rmtree(path) if path.is_dir() else path.unlink()
    first.launch()
    seen = two.wait_until(
        lambda seen: seen["nodes_up"] == "2 of 2" and seen["quorum"] != "yes", second
    )
    assert "cluster recover" in seen["next_step"], seen
    seen = two.wait_until(lambda seen: True, first)
    assert seen["quorum"].startswith("unknown"), seen
    _go_on(second, anna, room, said)


@pytest.mark.timeout(90)
def test_two_node_voter_that_lost_its_last_write_refers_to_the_other_node(context):
    two, anna, room, said = _pair(context)
    first, second = two.nodes.values()
    log, _ = write_ahead.largest(first)
    content = bytearray(log.read_bytes())
    # Behind what people were promised may lie a clock floor, or a line that nobody has heard of yet.
    promised = [one for one in write_ahead.writes(first, log) if any(name.isdigit() for name, _ in one.records)]
    content[promised[-1].end - 40] ^= 1
    log.write_bytes(content)
    # The other may notice first, and has this one end. Its next start is certain.
    for _ in range(2):
        try:
            first.start(30)
            first.wait_exit()
        except NotReady as problem:
            assert problem.status == 74, first.log_tail()
        if "E-CLUSTER-VOTER" in first.log_text():
            break
    assert "E-CLUSTER-VOTER" in first.log_text(), first.log_tail()
    seen = two.wait_until(lambda seen: seen["quorum"] != "yes", second)
    assert "cluster recover" in seen["next_step"], seen
    _go_on(second, anna, room, said)


@pytest.mark.timeout(180)
def test_last_node_recovers_despite_a_damaged_log(context):
    three = Cluster(context, 3, FEW)
    node = three.nodes["b"]
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(300):
        anna.send(room, f"t{number}", f"{number} says " + "a lot " * 50)
    said = told(anna, room)
    for one in three.running():
        one.stop()
    copy = context.scratch / "copy"
    shutil.copytree(node.data, copy)
    wal, size = write_ahead.largest(node)
    writes = write_ahead.writes(node, wal)
    blocks = range(write_ahead.HEADER_BYTES + 99, size, write_ahead.BLOCK_BYTES)
    hit = [byte for byte in blocks if "keys" in dict(write_ahead.at_stake(writes, byte))]
    # While the others were stopped, records may have come that nobody agreed to: they are no loss.
    node.launch()
    three.wait_until(lambda seen: seen["nodes_up"] == "1 of 3", node)
    plan = json.loads(node.cli("cluster", "recover", "--json").stdout)
    node.kill()
    agreed = {
        row["partition"]: row["entries"] - row["unacknowledged_entries"] for row in plan["partitions"]
    }

    def losses(write):
        """What is lost of keys is in the rows, and a clock floor is no loss."""
        return {(name, index) for name, index in write.records if name != "keys" and index <= agreed[name]}

    # Behind the last write there is nothing that would show how much was lost.
    last = [one for one in writes if losses(one)][-1]
    damage = {"keys": hit[-1], "its end": blocks[-1], "its last write": last.end - 99}
    for name, byte in damage.items():
        shutil.rmtree(node.data)
        shutil.copytree(copy, node.data)
        with open(wal, "r+b") as file:
            file.seek(byte)
            file.write(b"oops")
        node.launch()
        three.wait_until(lambda seen: seen["nodes_up"] == "1 of 3", node)
        plan = json.loads(node.cli("cluster", "recover", "--json").stdout)
        lost = sum(row["missing_entries"] for row in plan["partitions"])
        at_stake = losses(next(one for one in writes if byte < one.end))
        assert lost > 0 or not at_stake, (name, at_stake, plan)
        node.cli("cluster", "recover", "--yes", timeout=120)
        with anna.twin(node.port) as client:
            shown = told(client, room)
            assert len(said) - lost <= len(shown) and set(map(str, shown)) <= set(map(str, said))
            client.send(room, "on", "and on we go")
            Client.login(node.port, anna.user).create_room()
        context.note(f"{name}: {lost} records, {len(said) - len(shown)} of {len(said)} messages lost")
        node.stop()


@pytest.mark.timeout(240)
def test_recovery_merges_both_survivors_after_three_of_five_nodes_are_lost(context):
    five = Cluster(context, 5, FEW)
    history = History()
    names = list(five.nodes)
    leads = {one["name"]: one["leader_count"] for one in five.status()["nodes"]}
    # Whoever leads nothing can be held back, and nobody else notices.
    five.nodes["a"].cli("cluster", "transfer-leadership", names[1])
    behind, ahead = five.nodes["e"], five.nodes["d"]
    five.wait_until(lambda seen: {one["leader_count"] for one in seen["nodes"][2:]} == {0})
    ports = [five.nodes[name].port for name in "abce"]
    room, accounts, talkers = talk(five, history, roams=False, ports=ports)
    assert history.wait_for(100, 60), f"nobody is answered: {leads}"
    behind.kill()
    before = history.acknowledged
    assert history.wait_for(before + 100, 60), "four of five do not go on"
    for name in "abc":
        five.nodes[name].kill()
    for talker in talkers:
        talker.is_over.set()
    behind.launch()
    five.wait_until(lambda seen: seen["nodes_up"] == "2 of 5" and seen["quorum"] != "yes", behind)
    plan = json.loads(behind.cli("cluster", "recover", "--json").stdout)
    assert any(row["source"] != "this node" for row in plan["partitions"]), plan
    behind.cli("cluster", "recover", "--yes", timeout=120)
    for talker in talkers:
        talker.end()
    with accounts[0].twin(behind.port) as client:
        shown = {event["event_id"] for event in page_to_start(client, room)}
    missing = [one for one in history.snapshot() if one.event not in shown]
    context.note(f"{len(shown)} events, {len(missing)} missing")
    # What two of five had, three of five had; the last few may have been with the other three only.
    assert len(missing) < 5, f"{len(missing)} of {history.acknowledged} are missing"
    ahead.kill()
