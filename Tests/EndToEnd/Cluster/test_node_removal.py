"""Removals and replacements keep the quorum, and keep every acknowledged write on two disks."""

import json
import re
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.cluster import Cluster, has_lost_one_of_three
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client, Refused, now
from harness.node import binary
from harness.traffic import Traffic

pytestmark = pytest.mark.timeout(240)


def _voters(status):
    return sorted(node["name"] for node in status["nodes"] if node["voter_count"] > 0)


def _remove(node, name, *options):
    return node.cli("cluster", "remove", name, "--yes", *options, check=False, timeout=90)


@pytest.mark.parametrize("workers", [pytest.param(1, marks=pytest.mark.ci), 2], ids=["in_a_row", "in_parallel"])
def test_second_removal_from_three_nodes_is_refused_until_it_asks_for_a_single_node(context, workers):
    cluster = Cluster(context, 3, FEW)
    a = cluster.nodes["a"]
    anna = Client.register(a.port, "anna")
    room = anna.create_room()
    with ThreadPoolExecutor(workers) as pool:
        results = dict(zip("bc", pool.map(lambda name: _remove(a, name), "bc")))
    assert sorted(result.returncode for result in results.values()) == [0, 1], results
    removed, kept = sorted(results, key=lambda name: results[name].returncode)
    assert "Two nodes remain" in results[removed].stdout and "--single-node" in results[kept].stderr, results
    status = cluster.wait_until(lambda status: len(_voters(status)) == 2, a)
    assert status["quorum"] == "yes" and kept in _voters(status)
    anna.send(room, "two", "on two disks")

    assert "on the node that stays" in _remove(cluster.nodes[kept], kept, "--single-node").stderr
    result = _remove(a, kept, "--single-node")
    assert result.returncode == 0, result.stderr
    cluster.nodes[kept].wait_clean_exit(60)
    anna.send(room, "one", "on one disk")


@pytest.mark.parametrize("has_joined", [False, True], ids=["alone", "before_the_new_node_starts"])
def test_writes_need_two_nodes_after_the_removal_of_a_failed_node(context, has_joined):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    room = anna.create_room()
    c.kill()
    cluster.wait_until(has_lost_one_of_three, a)
    if has_joined:
        assert cluster.join(cluster.make("d"), cluster.token("d")).returncode == 0
    a.cli("cluster", "remove", "c", "--yes")
    status = cluster.wait_until(lambda status: "c" not in _voters(status), a)
    assert len(_voters(status)) == 2, status
    anna.send(room, "two", "on two disks")
    b.kill()
    with pytest.raises(Refused, match="503"):
        anna.send(room, "one", "on one disk")


@pytest.mark.parametrize("has_failed", [pytest.param(True, marks=pytest.mark.ci), False], ids=["failed", "working"])
def test_replace_continues_after_an_interruption_and_keeps_three_voters(context, has_failed):
    cluster = Cluster(context, 3, FEW)
    a, _, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    room = anna.create_room(name="Tea")
    assert "is a voter already" in a.cli("cluster", "replace", "c", "b", "--yes", check=False).stderr
    assert "on a node that stays" in c.cli("cluster", "replace", "c", "d", "--yes", check=False).stderr
    if has_failed:
        c.kill()
    command = [binary("warbler"), "cluster", "replace", "c", "d", "--yes", "--socket", a.socket]

    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as interrupted:
        token = next(match[1] for line in interrupted.stdout if (match := re.search(r"--join (\S+)", line)))
        interrupted.kill()
    d = cluster.make("d")
    assert cluster.join(d, token).returncode == 0

    with subprocess.Popen([*command, "--json"], stdout=subprocess.PIPE, text=True) as replacement:
        context.cleanup.callback(replacement.kill)
        cluster.nodes["d"] = d.start()

        def has_ended(status):
            assert len(_voters(status)) >= 3, status
            return replacement.poll() is not None

        cluster.wait_until(has_ended, a, seconds=120)
        assert replacement.returncode == 0 and json.load(replacement.stdout)["removed"]
    status = cluster.status(a)
    assert status["failure_tolerance"] == 1 and "d" in _voters(status) and "c" not in _voters(status)
    with anna.clone(d.port) as client:
        assert client.state(room, "m.room.name")["name"] == "Tea"


def _has_entry(node, partition, index):
    """Returns whether the log of a stopped node has an entry."""
    done = node.offline("log.inspect", {"partition": partition, "from": index, "count": 1})
    return done.returncode == 0 and bool(json.loads(done.stdout)["result"]["entries"])


@pytest.mark.parametrize("moment", ["join", "start", "promotion"])
def test_replacement_acknowledges_nothing_on_one_disk_if_a_second_node_stops(context, moment):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    traffic = Traffic(a.port, 50)
    c.kill()
    command = [binary("warbler"), "cluster", "replace", "c", "d", "--yes", "--socket", a.socket]
    replacement = context.cleanup.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
    context.cleanup.callback(replacement.kill)
    token = next(match[1] for line in replacement.stdout if (match := re.search(r"--join (\S+)", line)))
    d = cluster.make("d")
    assert cluster.join(d, token).returncode == 0
    if moment != "join":
        cluster.nodes["d"] = d.launch()
    if moment == "promotion":
        cluster.wait_until(lambda status: "d" in _voters(status), a)
    b.kill()
    if moment == "join":
        cluster.nodes["d"] = d.launch()
    # Some partitions may still have a quorum.
    end = now() + 8
    eventually(lambda: now() > end, "the clients try to send")
    committed = {one["partition"]: one["commit_index"] for one in a.status()["partitions"]}
    a.kill(), d.kill()

    assert traffic.history.acknowledged
    assert not [entry for entry in committed.items() if not (_has_entry(b, *entry) or _has_entry(d, *entry))]
