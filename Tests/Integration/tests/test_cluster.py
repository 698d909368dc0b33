"""Three real nodes: any of them may die, and nothing that was acknowledged goes with it."""

import random

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually
from harness.history import History
from harness.matrix import Client, Refused, now
from harness.people import check_everywhere, finish, talk

FEW = {"partitions": {"count": 8}}


@pytest.mark.ci
@pytest.mark.timeout(240)
def test_leader_kills_lose_no_acknowledged_message(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, talkers = talk(cluster, history)
    waits = []
    for _ in range(context.pick(4, 40)):
        assert history.wait_for(history.acknowledged + 60, 60), "nobody is answered"
        node = cluster.busiest()
        node.kill()
        begun = now()
        assert history.wait_for(history.acknowledged + 1, 30), "no answer after a node was killed"
        waits.append(now() - begun)
        assert history.wait_for(history.acknowledged + 40, 30), "the others do not go on"
        node.start()
        cluster.wait_until(lambda seen: seen["failure_tolerance"] == 1)
    finish(cluster, talkers, accounts, room, history)
    waits.sort()
    context.note(
        f"{len(waits)} kills, {history.acknowledged} acknowledged, again answered after "
        f"{waits[len(waits) // 2]:.2f} s, at most {waits[-1]:.2f} s"
    )


@pytest.mark.timeout(120)
def test_cluster_recovers_when_all_nodes_are_killed_and_restart_in_any_order(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, talkers = talk(cluster, history)
    assert history.wait_for(120, 60), "nobody is answered"
    order = list(cluster.nodes.values())
    random.shuffle(order)
    for node in order:
        node.kill()
    random.shuffle(order)
    order[0].launch()
    # By itself it leads nothing. It waits, and says what it waits for.
    seen = cluster.wait_until(lambda seen: seen["quorum"] != "yes", order[0])
    assert seen["failure_tolerance"] == 0, seen
    for node in order[1:]:
        node.launch()
    for node in order:
        node.wait_ready()
    so_far = history.acknowledged
    assert history.wait_for(so_far + 40, 60), "nobody is answered after the restart"
    finish(cluster, talkers, accounts, room, history)


@pytest.mark.ci
@pytest.mark.timeout(240)
def test_nodes_join_drain_and_leave_under_load_with_single_use_join_tokens(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, talkers = talk(cluster, history)
    assert history.wait_for(60, 60), "nobody is answered"

    # One line, one machine; the same machine may say it twice.
    token = cluster.token("d")
    node = context.node("d", settings=FEW)
    # Whom no member can call would wait for its copies for ever: the line is not used up by that.
    refused = cluster.join(node, token, host="127.0.0.2")
    assert refused.returncode == 77 and "cannot connect to this machine at 127.0.0.2" in refused.stderr, refused
    assert cluster.join(node, token).returncode == 0
    assert cluster.join(node, token).returncode == 0
    stranger = context.node("stranger", settings=FEW)
    refused = cluster.join(stranger, token)
    assert refused.returncode != 0 and "E-JOIN-REFUSED" in refused.stderr, refused.stderr
    changed = cluster.join(stranger, token[:80] + token[81:])
    assert "E-JOIN-TOKEN" in changed.stderr, changed.stderr
    cluster.nodes["d"] = node.start()
    cluster.wait_until(lambda seen: seen["nodes_up"] == "4 of 4")

    # A learner takes the drained one's place, and its leaders go elsewhere.
    drained = cluster.nodes["b"]
    moved = cluster.nodes["a"].cli("cluster", "transfer-leadership", "b", "--json").stdout
    assert '"leader_count": 11' in moved and '"partitions": 11' in moved, moved
    # Metrics are a second old.
    eventually(lambda: drained.metric("warbler_partition_is_leader") == 11, "b leads all partitions")
    eventually(lambda: drained.metric("warbler_peer_up") == 3, "b is connected to all other nodes")
    assert drained.metric("warbler_peer_sent_bytes_total") > 0
    assert '"drained": true' in cluster.nodes["a"].cli("cluster", "drain", "b", "--json").stdout
    asked = cluster.nodes["c"].cli("cluster", "remove", "2", input="no\n", check=False)
    assert asked.returncode == 1 and "Permanently remove node b (ID 2, " in asked.stderr, asked
    cluster.nodes["c"].cli("cluster", "remove", "b", "--yes")
    cluster.wait_until(lambda seen: seen["nodes_up"] == "3 of 3", cluster.nodes["c"])
    drained.wait_clean_exit(60)
    cluster.wait_until(lambda seen: len(seen["nodes"]) == 3)

    # With two of three there is no third to lose.
    cluster.nodes["c"].cli("cluster", "can-stop")
    cluster.nodes["d"].kill()
    cluster.wait_until(lambda seen: seen["failure_tolerance"] == 0, cluster.nodes["a"])
    answer = cluster.nodes["a"].cli("cluster", "can-stop", "c", check=False)
    assert answer.returncode == 1 and "E-CLUSTER-QUORUM" in answer.stderr, answer
    answer = cluster.nodes["a"].cli("cluster", "remove", "c", "--yes", check=False)
    assert answer.returncode == 1 and "E-CLUSTER-QUORUM" in answer.stderr, answer
    cluster.nodes["d"].start()
    for talker in talkers:
        talker.end()
    time_left = cluster.wait_until(lambda seen: seen["failure_tolerance"] == 1)
    assert time_left["quorum"] == "yes"
    check_everywhere(cluster, accounts, room, history)
    context.note(f"{history.acknowledged} acknowledged meanwhile")


def _guess(node, number):
    """The answer to a wrong password."""
    try:
        Client.login(node.port, "anna", f"guess {number}")
    except Refused as refusal:
        return refusal.status
    raise AssertionError("a guess was right")


@pytest.mark.timeout(120)
def test_cluster_shares_login_limits_avoids_full_disks_and_reports_differing_settings(context):
    strict = {**FEW, "rate_limits": {"failed_login_per_second": 0.001, "failed_login_burst": 6}}
    cluster = Cluster(context, 3, strict)
    nodes = list(cluster.nodes.values())
    nodes[0].create_account("anna", "a long password")
    answers = [_guess(nodes[number % 3], number) for number in range(24)]
    # What one node let pass reaches the others a moment later.
    assert 6 <= answers.count(403) <= 8 and set(answers) == {403, 429}, answers

    full = cluster.busiest()
    other = next(node for node in nodes if node is not full)
    full.stop()
    full.settings = {
        **strict, "storage": {"reserve_low_bytes": 1 << 44}, "limits": {"devices_per_user": 77},
    }  # fmt: skip
    full.write_config()
    full.start()
    number = nodes.index(full)
    seen = cluster.wait_until(
        lambda seen: seen["failure_tolerance"] == 1
        and seen["nodes"][number]["leader_count"] == 0
        and seen.get("config_differences"),
        other,
    )
    told = seen["config_differences"]
    assert len(told) == 1 and told[0].startswith("limits.devices_per_user is "), seen
    assert "and 77 on " in told[0], seen
    with Client.register(full.port, "bert") as bert:
        room = bert.create_room()
        assert bert.send(room, "1", "there is room elsewhere")
