"""Follows Specs/Operate/Disk.md in a cluster whose disks are all below the critical reserve."""

import base64
import os
import re
import uuid
from pathlib import Path

import pytest

from harness.alerts import firing
from harness.browser import Browser
from harness.console import LOGIN, Session
from harness.eventually import eventually
from harness.faults import FaultCluster
from harness.full_disk import free_bytes
from harness.haproxy import Balancer
from harness.matrix import Client, Refused
from harness.node import free_port
from harness.raft_snapshots import TURN_WAIT_SECONDS, await_snapshots
from harness.remote_cli import PASSWORD, RemoteUser
from harness.retention import RETENTION_SETTINGS, message_bodies

PAGE = Path(__file__).resolve().parents[3] / "Specs/Operate/Disk.md"
SETTINGS = {**RETENTION_SETTINGS, "storage": {"reserve_low_bytes": 96 << 20, "reserve_critical_bytes": 72 << 20}}
#: Below the critical reserve. A node must cancel a compaction that needs more temporary space.
FREE_BYTES = 62 << 20
#: The space that a node releases below the critical reserve, and takes back before it leaves that level.
BALLAST_BYTES = 36 << 20
MESSAGES, MESSAGE_BYTES = 600, 60_000


def _commands(section, replacements):
    """Returns the arguments of each command in a section of the page."""
    text = PAGE.read_text().split(f"## {section}\n")[1].split("\n## ")[0]
    return [[replacements.get(word, word) for word in line.split()] for line in re.findall(r"(?m)^ *warbler (.+)", text)]


def _can_send(client, room):
    try:
        return client.send(room, uuid.uuid4().hex, "new")
    except Refused as refusal:
        assert refusal.status == 503 and "disk space" in str(refusal), refusal
        return False


def _fill(nodes):
    def is_critical(node):
        # A compaction that is still running can free space.
        released = 0 if (node.data / "ballast").exists() else BALLAST_BYTES
        if (excess := free_bytes(node.data) - FREE_BYTES - released) > 0:
            # One call, because the node releases its ballast while a slower loop still runs.
            with open(node.data.parent / uuid.uuid4().hex, "wb") as filler:
                os.posix_fallocate(filler.fileno(), 0, excess)
        return node.metric("warbler_disk_state") == 2

    eventually(lambda: all([is_critical(node) for node in nodes]), "all disks are below the critical reserve")


def _assert_full_and_ready(nodes):
    for node in nodes:
        assert node.metric("warbler_disk_state") == 2
        # A node pauses until it has learned that the other disks are full too.
        node.wait_ready(10)


def _wait_for_space(cluster):
    (status,) = _commands("Verify the result", {})
    for node in cluster.running():
        eventually(lambda node=node: "nearly full" not in node.cli(*status).stdout, "no disk is nearly full", 120)


@pytest.mark.timeout(500)
def test_administrators_sign_in_and_free_space_by_shortening_retention(context):
    cluster = FaultCluster(context, {**SETTINGS, "testing": {**SETTINGS["testing"], "snapshot_interval_seconds": 10}})
    nodes = cluster.running()
    port = free_port()
    olga, otto = (
        RemoteUser(context, nodes[0], name, [f"http://127.0.0.1:{port}"]).create_with_role("owner") for name in ("olga", "otto")
    )
    anna = Client.register(nodes[0].port, "anna", PASSWORD)
    held, *rooms = (anna.create_room() for _ in range(5))
    anna.send(held, "1", "kept")
    nodes[0].cli("hold", "place", held)
    for number in range(MESSAGES):
        anna.send(rooms[number % 4], f"m{number}", base64.b64encode(os.urandom(MESSAGE_BYTES // 4 * 3)).decode())
    # Old messages are in the Raft snapshots. The recovery must then work with the default interval.
    for node in nodes:
        await_snapshots(node)
    for node in nodes:
        node.settings = {**node.settings, "testing": SETTINGS["testing"]}
        node.write_config()
        node.cli("cluster", "can-stop", "--wait")
        node.restart_as(node.release)
    _fill(nodes)

    with Balancer(context, nodes, port) as balancer, anna.clone(port) as anna:
        eventually(balancer.responds, "the load balancer responds")
        assert not _can_send(anna, held)
        ordinary, browser = Browser([port]), Browser([port])
        ordinary.open(LOGIN)
        assert ordinary.fill(user="anna", password=PASSWORD).status == 503
        olga.log_in()
        otto.log_in()
        browser.open(LOGIN)
        browser.fill(user="olga", password=PASSWORD)
        assert browser.fill(recovery=olga.recovery_codes.pop()).status == 303, browser.page.body
        assert Session(cluster, olga, browser.cookies).get("cluster").status == 200

        preview, shorten, _ = _commands("Delete old messages", {"90d": "1s"})
        assert olga.json(*preview)["deletes"]["messages"] >= MESSAGES
        otto.cli(*_commands("Delete old messages", {"REQUEST_ID": olga.json(*shorten, "--yes")["id"]})[2])
        # The compactions after the restarts may have freed space meanwhile.
        _fill(nodes)
        _assert_full_and_ready(nodes)
        assert anna.sync() and message_bodies(anna, held) == {"kept"}
        olga.cli(*shorten, "--yes")

        _wait_for_space(cluster)
        assert cluster.running() == nodes, "a compaction has filled a disk"
        # A leader applies the reports of its followers once per second.
        eventually(lambda: _can_send(anna, held), "writes resume")
        assert message_bodies(anna, held) == {"kept", "new"}
    eventually(
        lambda: min(free_bytes(node.data) for node in nodes) - FREE_BYTES, "both copies have left the disks",
        120 + TURN_WAIT_SECONDS,
        until=lambda freed: freed > 1.7 * MESSAGES * MESSAGE_BYTES,
    )  # fmt: skip
    assert cluster.running() == nodes


@pytest.mark.timeout(400)
def test_full_nodes_are_replaced_with_larger_ones(context):
    cluster = FaultCluster(context, {**SETTINGS, "partitions": {"count": 2}})
    full = cluster.running()
    names = [node["name"] for node in cluster.status()["nodes"]]
    anna = Client.register(full[0].port, "anna")
    room = anna.create_room()
    anna.send(room, "1", "kept")
    # The node with space must not fill the disks of the majority.
    _fill(full[1:])
    eventually(lambda: "too few voters have disk space" in full[0].log_text(), "the node with space rejects writes")
    assert not _can_send(anna, room)
    _fill(full)
    assert not _can_send(anna, room)
    cluster.wait_until(lambda status: f"Free disk space on nodes {', '.join(names)}." in status["next_step"])

    larger = []
    for name, node, new in zip(names, full, "def"):
        larger.append(cluster.add(new, *larger[:1]))
        if new == "d":
            _assert_full_and_ready(full)
        (replace,) = _commands("Move to larger nodes", {"node-1": name, "node-4": new})
        larger[0].cli(*replace, "--yes", timeout=120)
        node.wait_exit(60)
    with Balancer(context, larger, free_port()) as balancer, anna.clone(balancer.port) as anna:
        eventually(balancer.responds, "the load balancer responds")
        _wait_for_space(cluster)
        assert _can_send(anna, room) and message_bodies(anna, room) == {"kept", "new"}
    cluster.wait_until(lambda status: status["failure_tolerance"] == 1)


@pytest.mark.timeout(300)
def test_alert_predicts_a_full_disk_before_writes_are_refused(context):
    cluster = FaultCluster(context, {"testing": {"disk_trend_hour_seconds": 1, "alert_hold_seconds": 1}})
    node = cluster.nodes["c"]
    filler = node.data.parent / "filler"

    def predicted():
        return [target for kind, target in firing(node) if kind == "disk_full_predicted"]

    def grow():
        with filler.open("ab") as file:
            file.write(bytes(2 << 20))
        return predicted()

    assert eventually(grow, "the alert fires", 90, interval=0.5) == ["c"]
    assert node.metric("warbler_disk_state") == 0
    filler.unlink()
    eventually(lambda: not predicted(), "the alert resolves", 90)
