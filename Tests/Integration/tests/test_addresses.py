"""Machines get other addresses, and a node that can do nothing for its clients says so."""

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
        return None, "nobody listens yet"
    return response.status, response.json()["reasons"]


def _wait_without_quorum(node):
    eventually(lambda: _readiness(node), "/readyz reports no_quorum", 20, until=lambda seen: seen == (503, ["no_quorum"]))
    for words in (["user", "list"], ["cluster", "token", "list"], ["cluster", "can-stop"]):
        done = node.cli(*words, check=False)
        assert done.returncode == 1 and "E-CLUSTER-QUORUM" in done.stderr, done


@pytest.mark.timeout(120)
def test_ipv4_only_nodes_reconnect_after_their_addresses_change(context):
    with Network(has_ipv6=False) as network:
        cluster = Cluster(context, 3, FEW, network)
        a, b, c = cluster.nodes.values()

        # It can call the others, and they cannot call it: nobody may count on it.
        c.stop()
        place = network.move(c)
        c.launch()
        _wait_without_quorum(c)
        seen = cluster.status(a)
        assert seen["nodes_up"] == "2 of 3" and seen["failure_tolerance"] == 0, seen
        assert a.cli("cluster", "can-stop", "b", check=False).returncode == 1
        c.cli("cluster", "address", place)
        c.wait_ready()
        seen = cluster.wait_until(
            lambda seen: seen["failure_tolerance"] == 1
            and seen["nodes"][2]["address"].startswith(f"{place}:"), a
        )  # fmt: skip

        # One of three is left, and clients are better off elsewhere.
        for node in (b, c):
            node.kill()
        _wait_without_quorum(a)
        a.kill()

        # Nobody is where the others look for them.
        places = [network.move(node) for node in (a, b, c)]
        for node in (a, b, c):
            node.launch()
        line = [f"{number}={place}" for number, place in enumerate(places, 1)]
        for node in (a, b, c):
            _wait_without_quorum(node)
        for node in (a, b, c):
            node.cli("cluster", "address", *line)
        for node in (a, b, c):
            node.wait_ready()
        cluster.wait_until(
            lambda seen: seen["failure_tolerance"] == 1
            and [one["address"].partition(":")[0] for one in seen["nodes"]] == places, a
        )  # fmt: skip
        # It is written down: nobody has to say it again.
        b.stop()
        b.start()
        assert json.loads(b.cli("status", "--json").stdout)["ready"] is True
