"""The name and the disk usage that the cluster status shows for a node."""

import json
import shutil

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually

SETTINGS = {"partitions": {"count": 1}}


def test_first_node_keeps_its_name_when_a_second_is_added(context):
    cluster = Cluster(context, 1, SETTINGS)
    (first,) = cluster.status()["nodes"]
    cluster.add("b")
    assert [node["name"] for node in cluster.status()["nodes"]] == [first["name"], "b"]


def test_reserved_blocks_do_not_count_as_used(context):
    node = context.node(settings=SETTINGS).start()
    shown = eventually(
        lambda: json.loads(node.cli("cluster", "status", "--json").stdout)["nodes"][0],
        "the node reports its disk",
        until=lambda report: report.get("disk_total_bytes"),
    )
    disk = shutil.disk_usage(node.data)
    assert shown["disk_total_bytes"] == pytest.approx(disk.used + disk.free, rel=0.01)
