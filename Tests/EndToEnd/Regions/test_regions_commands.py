"""The settings and commands with which an administrator sets up regions."""

import fcntl
import json

import pytest

from harness.checkout import Checkout
from harness.eventually import eventually
from harness.node import free_port
from harness.regions import LabelledCluster

GOAL_MET = "warbler_placement_goal_met"


def _result(node, *words):
    return json.loads(node.cli(*words, "--json").stdout)


def _refusal(node, *words):
    done = node.cli("cluster", *words, check=False)
    assert done.returncode == 1 and "E-CLUSTER-PLACEMENT" in done.stderr, done
    return done.stderr


@pytest.mark.timeout(300)
def test_placement_policy_is_checked_reported_audited_and_cleared(context):
    cluster = LabelledCluster(context, ["eu", "us", "us"])
    a, b, c = cluster.nodes.values()
    status = cluster.wait_until(lambda status: "warbler cluster placement" in status["next_step"])
    assert "placement" not in status
    assert _result(b, "cluster", "placement") == {"home_region": None, "survive": None}
    assert "three regions" in _refusal(a, "placement", "--home-region", "eu", "--survive", "region")
    assert "three nodes" in _refusal(b, "placement", "--home-region", "us", "--survive", "zone")
    assert "No node" in _refusal(c, "placement", "--home-region", "asia", "--survive", "zone")
    assert a.cli("cluster", "placement", "--survive", "zone", check=False).returncode == 64

    c.stop()
    c.settings["cluster"] = {"region": "asia", "zone": "asia-1"}
    c.write_config()
    c.start()
    assert [one.get("zone") for one in cluster.await_regions(["eu", "us", "asia"])["nodes"]] == [None, None, "asia-1"]
    cluster.place("us", "region")
    cluster.wait_until(
        lambda status: status["placement"] == {"home_region": "us", "survive": "region", "goal_met": True, "misplaced_leaders": 0}
        and ["round_trip_ms" in one for one in status["nodes"]] == [False, True, True]
    )
    assert "home region us, goal region, met" in a.cli("status").stdout
    eventually(lambda: a.metric(GOAL_MET) == 1, "the metric reports that the goal is met")
    entries = _result(a, "audit", "list", "--action", "cluster.placement.set")["entries"]
    assert ("us", "region") in [(one.get("arg_home_region"), one.get("arg_survive")) for one in entries]

    assert "three regions" in _refusal(a, "remove", "c", "--yes")
    assert "three regions" in _result(a, "cluster", "drain", "c")["warning"]
    a.cli("cluster", "undrain", "c")
    c.stop()
    assert cluster.wait_until(lambda status: not status["placement"]["goal_met"])["placement"]["problems"]
    assert "survival goal not met" in a.cli("status").stdout
    eventually(lambda: a.metric(GOAL_MET) == 0, "the metric reports that the goal is not met")

    assert _result(a, "cluster", "placement", "--clear") == {"home_region": None, "survive": None}
    assert "placement" not in cluster.status(a)
    eventually(lambda: a.metric(GOAL_MET) == 1, "the metric is 1 without a policy")


@pytest.mark.timeout(400)
def test_status_reports_a_partial_quorum_when_another_region_is_down(context):
    cluster = LabelledCluster(context, ["eu"] * 3 + ["us"] * 3)
    cluster.place("eu", "zone")
    home = cluster.nodes["a"]
    for name in "def":
        cluster.nodes[name].kill()
    status = cluster.wait_until(lambda status: status["nodes_up"] == "3 of 6", home)
    assert status["quorum"] == "partial: 1 of 9 partitions have no quorum (region us)"
    assert "warbler guide Failures#recover-from-region-loss" in status["next_step"]
    assert not status["placement"]["goal_met"]
    summary = home.cli("status").stdout
    assert "no quorum for region us" in summary and "quorum lost" not in summary, summary


@pytest.mark.timeout(400)
def test_deploy_run_starts_a_cluster_with_regions_and_keeps_them(context):
    checkout = Checkout(context)
    # These nodes choose their own peer ports, which `free_port` cannot reserve. Simultaneous runs take turns.
    fcntl.flock(context.cleanup.enter_context(open("/tmp/warbler-test-peer-ports.lock", "a")), fcntl.LOCK_EX)

    def locations(*options):
        done = checkout.run(*options)
        assert done.returncode == 0 and "(region asia)" in done.stdout, done.stdout + done.stderr
        status = json.loads(checkout.cli("cluster", "status", "--json"))
        placement = status["placement"]
        assert (placement["home_region"], placement["survive"], placement["goal_met"]) == ("eu", "region", True), status
        return [(one["region"], one["zone"]) for one in status["nodes"]]

    for options in ("--regions eu,eu", "--regions EU", "--regions eu,us --nodes 3", "--regions eu --region eu"):
        assert checkout.run(*options.split()).returncode == 64, options
    try:
        expected = [("eu", "eu-1"), ("us", "us-1"), ("asia", "asia-1")]
        assert locations("--regions", "eu,us,asia", "--listen", f"127.0.0.1:{free_port(3)}") == expected
        assert locations() == expected
    finally:
        checkout.run("--stop")
