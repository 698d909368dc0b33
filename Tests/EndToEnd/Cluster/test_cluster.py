"""Tests that a real three-node cluster loses no acknowledged write when any node fails."""

import random

import pytest

from harness.cluster import Cluster, has_lost_one_of_three
from harness.cluster_chat import check_everywhere, finish, start_chat
from harness.eventually import eventually
from harness.history import History
from harness.matrix import Client, Refused, now

FEW = {"partitions": {"count": 8}}


@pytest.mark.timeout(240)
def test_leader_kills_lose_no_acknowledged_message(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, senders = start_chat(cluster, history)
    waits = []
    for _ in range(context.pick(4, 40)):
        assert history.wait_for(history.acknowledged + 60, 60), "no sends are acknowledged"
        node = cluster.busiest()
        node.kill()
        begun = now()
        assert history.wait_for(history.acknowledged + 1, 30), "no send is acknowledged after the kill"
        waits.append(now() - begun)
        assert history.wait_for(history.acknowledged + 40, 30), "the remaining nodes make no progress"
        node.start()
        cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
    finish(cluster, senders, accounts, room, history)
    waits.sort()
    context.note(
        f"{len(waits)} kills, {history.acknowledged} acknowledged, resumed after "
        f"{waits[len(waits) // 2]:.2f} s, at most {waits[-1]:.2f} s"
    )


@pytest.mark.timeout(120)
def test_cluster_recovers_when_all_nodes_are_killed_and_restart_in_any_order(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, senders = start_chat(cluster, history)
    assert history.wait_for(120, 60), "no sends are acknowledged"
    order = list(cluster.nodes.values())
    random.shuffle(order)
    for node in order:
        node.kill()
    random.shuffle(order)
    order[0].launch()
    # A single node leads no partition. It waits and reports that it has no quorum.
    status = cluster.wait_until(lambda status: status["quorum"] != "yes", order[0])
    assert status["failure_tolerance"] == 0, status
    for node in order[1:]:
        node.launch()
    for node in order:
        node.wait_ready()
    so_far = history.acknowledged
    assert history.wait_for(so_far + 40, 60), "no sends are acknowledged after the restart"
    finish(cluster, senders, accounts, room, history)


@pytest.mark.ci
@pytest.mark.timeout(240)
def test_nodes_join_drain_and_leave_under_load_with_single_use_join_tokens(context):
    cluster = Cluster(context, 3, FEW)
    history = History()
    room, accounts, senders = start_chat(cluster, history)
    assert history.wait_for(60, 60), "no sends are acknowledged"

    # A join token admits one machine, but that machine may use it twice.
    token = cluster.token("d")
    node = context.node("d", settings=FEW)
    # An unreachable node would wait forever for its replicas. Its refusal does not consume the
    # token.
    refused = cluster.join(node, token, host="127.0.0.2")
    assert refused.returncode == 77 and "cannot connect to this machine at 127.0.0.2" in refused.stderr, refused
    assert cluster.join(node, token).returncode == 0
    assert cluster.join(node, token).returncode == 0
    other_machine = context.node("unrelated", settings=FEW)
    refused = cluster.join(other_machine, token)
    assert refused.returncode != 0 and "E-JOIN-REFUSED" in refused.stderr, refused.stderr
    changed = cluster.join(other_machine, token[:80] + token[81:])
    assert "E-JOIN-TOKEN" in changed.stderr, changed.stderr
    cluster.nodes["d"] = node.start()
    cluster.wait_until(lambda status: status["nodes_up"] == "4 of 4")

    # A learner replaces the drained node, whose leaderships move to other nodes.
    drained = cluster.nodes["b"]
    moved = cluster.nodes["a"].cli("cluster", "transfer-leadership", "b", "--json").stdout
    assert '"leader_count": 11' in moved and '"partitions": 11' in moved, moved
    # Metrics can be one second out of date.
    eventually(lambda: drained.metric("warbler_partition_is_leader") == 11, "b leads all partitions")
    eventually(lambda: drained.metric("warbler_peer_up") == 3, "b is connected to all other nodes")
    assert drained.metric("warbler_peer_sent_bytes_total") > 0
    assert '"drained": true' in cluster.nodes["a"].cli("cluster", "drain", "b", "--json").stdout
    prompted = cluster.nodes["c"].cli("cluster", "remove", "2", input="no\n", check=False)
    assert prompted.returncode == 1 and "Permanently remove node b (ID 2, " in prompted.stderr, prompted
    cluster.nodes["c"].cli("cluster", "remove", "b", "--yes")
    cluster.wait_until(lambda status: status["nodes_up"] == "3 of 3", cluster.nodes["c"])
    drained.wait_clean_exit(60)
    cluster.wait_until(lambda status: len(status["nodes"]) == 3)

    # With two of three nodes up, no further node may be stopped or removed.
    cluster.wait_until(lambda status: status["failure_tolerance"] == 1, cluster.nodes["c"])
    cluster.nodes["c"].cli("cluster", "can-stop")
    cluster.nodes["d"].kill()
    cluster.wait_until(has_lost_one_of_three, cluster.nodes["a"])
    result = cluster.nodes["a"].cli("cluster", "can-stop", "c", check=False)
    assert result.returncode == 1 and "E-CLUSTER-QUORUM" in result.stderr, result
    result = cluster.nodes["a"].cli("cluster", "remove", "c", "--yes", check=False)
    assert result.returncode == 1 and "E-CLUSTER-QUORUM" in result.stderr, result
    cluster.nodes["d"].start()
    for sender in senders:
        sender.end()
    final_status = cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
    assert final_status["quorum"] == "yes"
    check_everywhere(cluster, accounts, room, history)
    context.note(f"{history.acknowledged} acknowledged meanwhile")


def _guess(node, number):
    """Attempts a login with a wrong password and returns the HTTP status."""
    try:
        Client.login(node.port, "anna", f"guess {number}")
    except Refused as refusal:
        return refusal.status
    raise AssertionError("a wrong password was accepted")


@pytest.mark.timeout(120)
def test_cluster_shares_login_limits_avoids_full_disks_and_reports_differing_settings(context):
    strict = {**FEW, "rate_limits": {"failed_login_per_second": 0.001, "failed_login_burst": 6}}
    cluster = Cluster(context, 3, strict)
    nodes = list(cluster.nodes.values())
    nodes[0].create_account("anna", "a long password")
    statuses = [_guess(nodes[number % 3], number) for number in range(24)]
    # An attempt that one node allowed is counted by the other nodes after a short delay.
    assert 6 <= statuses.count(403) <= 8 and set(statuses) == {403, 429}, statuses

    full = cluster.busiest()
    other = next(node for node in nodes if node is not full)
    full.stop()
    full.settings = {
        **strict, "storage": {"reserve_low_bytes": 1 << 44}, "limits": {"devices_per_user": 77},
    }  # fmt: skip
    full.write_config()
    # The node stays unready, because its peers have space.
    full.launch()
    number = nodes.index(full)
    status = cluster.wait_until(
        lambda status: status["nodes"][number].get("degraded") == "out_of_space"
        and status["nodes"][number]["leader_count"] == 0
        and status.get("config_differences"),
        other,
    )
    assert status["failure_tolerance"] == 0, status
    eventually(lambda: full.log_text().count("] ready ") == 2, "the node has started")
    differences = status["config_differences"]
    assert len(differences) == 1 and differences[0].startswith("limits.devices_per_user is "), status
    assert "and 77 on " in differences[0], status
    with Client.register(full.port, "bert") as bert:
        room = bert.create_room()
        assert bert.send(room, "1", "there is room elsewhere")
