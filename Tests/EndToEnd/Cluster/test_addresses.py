"""Tests of node address changes, the stored member list, and the readiness of a node that cannot serve clients."""

import json

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually
from harness.network import Network
from harness.wire import Connection

FEW = {"partitions": {"count": 8}}


def _readiness(node):
    try:
        with Connection(node.port, timeout=5) as connection:
            response = connection.request("GET", "/readyz")
    except ConnectionRefusedError:
        return None, "not listening yet"
    return response.status, response.json()["reasons"]


def _listed(node, number):
    """Returns the host and the state that the peers file of `node` gives for the node with this ID."""
    peer = node.peers()[number]
    return peer.address.partition(":")[0], peer.state


def _wait_without_quorum(node):
    eventually(lambda: _readiness(node), "/readyz reports no_quorum", 20, until=lambda status: status == (503, ["no_quorum"]))
    for arguments in (["user", "list"], ["cluster", "token", "list"], ["cluster", "can-stop"]):
        result = node.cli(*arguments, check=False)
        assert result.returncode == 1 and "E-CLUSTER-QUORUM" in result.stderr, result


@pytest.mark.timeout(120)
def test_ipv4_only_nodes_reconnect_after_their_addresses_change(context):
    with Network(has_ipv6=False) as network:
        cluster = Cluster(context, 3, FEW, network)
        a, b, c = cluster.nodes.values()

        # Node c can connect to its peers, but they cannot connect to it, so it must not count as
        # up.
        c.stop()
        address = network.move(c)
        c.launch()
        _wait_without_quorum(c)
        status = cluster.status(a)
        assert status["nodes_up"] == "2 of 3" and status["failure_tolerance"] == 0, status
        assert a.cli("cluster", "can-stop", "b", check=False).returncode == 1
        for malformed in ("a=", "=10.0.0.1", "a=b=c", "a=10.0.0.256", "a=host/path", "a=x:y:z", "a=one..two"):
            assert "Invalid address" in c.cli("cluster", "address", malformed, check=False).stderr, malformed
        c.cli("cluster", "address", address)
        c.wait_ready()
        status = cluster.wait_until(
            lambda status: status["failure_tolerance"] == 1
            and status["nodes"][2]["address"].startswith(f"{address}:"), a
        )  # fmt: skip

        for node in (a, b):
            eventually(lambda node=node: _listed(node, 3) == (address, "member"), "the peers store the new address")

        # Only one of three nodes remains, so it must report that it cannot serve clients.
        for node in (b, c):
            node.kill()
        _wait_without_quorum(a)
        a.kill()

        # All nodes move, so every stored peer address is stale.
        addresses = [network.move(node) for node in (a, b, c)]
        for node in (a, b, c):
            node.launch()
        assignments = [f"{number}={address}" for number, address in enumerate(addresses, 1)]
        for node in (a, b, c):
            _wait_without_quorum(node)
        # The crash lost the previous move from the state stores. Its replay must change no address.
        for node in (a, b):
            assert _listed(node, 3) == (address, "member")
            node.cli("cluster", "address", *assignments)
        for node in (a, b):
            node.wait_ready()
        cluster.wait_until(lambda status: [one["address"].partition(":")[0] for one in status["nodes"][:2]] == addresses[:2], a)
        assert [_listed(node, 3) for node in (a, b)] == [(addresses[2], "member")] * 2
        c.cli("cluster", "address", *assignments)
        c.wait_ready()
        cluster.wait_until(
            lambda status: status["failure_tolerance"] == 1
            and [one["address"].partition(":")[0] for one in status["nodes"]] == addresses, a
        )  # fmt: skip
        # The addresses are persisted, so a restart does not need the command again.
        b.stop()
        b.start()
        assert json.loads(b.cli("status", "--json").stdout)["ready"] is True


def test_crash_does_not_readmit_a_removed_node(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    # A clean stop flushes the state store, which then lists c as a member.
    a.stop()
    a.start()
    c.kill()
    cluster.wait_until(lambda status: status["nodes_up"] == "2 of 3", a)
    # After the crash, the node replays this entry, but needs a quorum for the removal that follows.
    cluster.token("d", a)
    a.cli("cluster", "remove", "c", "--yes")
    eventually(lambda: _listed(a, 3)[1] == "removed", "the removal is stored", interval=0.01)
    a.kill()
    b.kill()
    a.launch()
    _wait_without_quorum(a)
    assert _listed(a, 3)[1] == "removed"
    b.start()
    a.wait_ready()
    assert _listed(a, 3)[1] == "removed"
