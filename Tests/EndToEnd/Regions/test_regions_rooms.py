"""Tests of the region in which a room is created, on labelled nodes without network delay."""

import json

import pytest

from harness.eventually import eventually
from harness.matrix import Client
from harness.regions import LabelledCluster


def _show(node, room):
    return json.loads(node.cli("room", "show", room, "--json").stdout)


def _leads(node, partition):
    return any(one["leader"] and one["partition"] == partition for one in node.status()["partitions"])


@pytest.mark.timeout(240)
def test_rooms_are_led_in_the_region_in_which_they_were_created(context):
    cluster = LabelledCluster(context, ["eu", "us", "asia"])
    nodes = {cluster.regions[name]: node for name, node in cluster.nodes.items()}
    home = nodes["eu"]
    anna, ben = Client.register(home.port, "anna"), Client.register(nodes["asia"].port, "ben")
    with anna.clone(nodes["us"].port) as abroad:
        earlier = abroad.create_room()
    assert _show(home, earlier)["region"] is None

    home.cli("cluster", "placement", "--home-region", "eu", "--survive", "region")
    for node in nodes.values():
        cluster.wait_until(lambda status: status.get("placement", {}).get("goal_met"), node)
    assert _show(home, earlier)["region"] == "eu", "a room from before the policy belongs to the home region"

    for region, node in nodes.items():
        with anna.clone(node.port) as client:
            local = client.create_room(room_version="11", invite=[ben.user])
        named = anna.create_room(room_version="12", **{"io.warbler.region": region})
        # Both requests go through nodes in other regions.
        ben.join(local)
        upgraded = anna.post(anna.room_path(local, "upgrade"), {"new_version": "12"})["replacement_room"]
        for room in (local, named, upgraded):
            details = _show(home, room)
            assert details["region"] == region, details
            eventually(lambda: _leads(node, details["partition"]), f"{region} leads its room", 60)

    unknown = home.cli("room", "show", "!unknown:example.org", check=False)
    assert unknown.returncode == 1 and "not found" in unknown.stderr, unknown
    anna.close()
    ben.close()
