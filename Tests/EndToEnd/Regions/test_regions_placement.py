"""Tests of maintenance in a cluster whose partitions have different voters."""

import json

import pytest

from harness.matrix import Client
from harness.media import content, download, upload
from harness.regions import RegionalCluster


@pytest.mark.timeout(420)
def test_nodes_are_stopped_drained_and_removed_under_the_zone_goal(context):
    cluster = RegionalCluster(context, {"eu": 3, "us": 3}, round_trip_ms=20, settings={"partitions": {"count": 4}})
    cluster.set_policy("eu", "zone")
    eu1, eu2, _ = cluster.in_region("eu")
    us1, _, us3 = cluster.in_region("us")
    anna = Client.register(eu1.port, "anna")

    # The home region works, and hands over leadership, while the other region has no quorum.
    cluster.cut("us")
    cluster.wait_until(lambda status: status["nodes_up"] == "3 of 6", eu1)
    data = content(100_000)
    assert download(anna, upload(anna, data)) == data
    eu2.stop()
    assert "leadership handed over" in eu2.log_text()
    cluster.heal()
    eu2.start()
    cluster.wait_placed()

    # A transfer covers only the partitions in which the node votes.
    moved = json.loads(eu1.cli("cluster", "transfer-leadership", cluster.node_id(us1), "--json").stdout)
    assert (moved["leader_count"], moved["partitions"]) == (1, 1), moved

    # No node of another region replaces a drained voter.
    leaving = cluster.node_id(us3)
    drained = json.loads(eu1.cli("cluster", "drain", leaving, "--json").stdout)
    assert drained["drained"] and drained["voter_count"] == 1, drained

    # A region with two nodes gives its partition to the home region.
    eu1.cli("cluster", "remove", leaving, "--yes")
    us3.wait_clean_exit(60)
    del cluster.nodes["us3"]
    status = cluster.wait_placed()
    assert {node["voter_count"] for node in status["nodes"] if node["region"] == "us"} == {0}, status
