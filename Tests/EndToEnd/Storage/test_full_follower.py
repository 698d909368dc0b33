"""One of three nodes has no disk space."""

import pytest

from harness import media
from harness.eventually import eventually
from harness.faults import FaultCluster
from harness.full_disk import fill_disk
from harness.gray_failures import readiness
from harness.history import page_to_start
from harness.matrix import Client, Refused

pytestmark = pytest.mark.timeout(300)

SETTINGS = {"storage": {"reserve_critical_bytes": 32 << 20}}


@pytest.mark.parametrize("free_bytes", [12 << 20, 0], ids=["critical", "exhausted"])
def test_follower_without_space_stays_up_restarts_and_catches_up(context, free_bytes):
    cluster = FaultCluster(context, SETTINGS)
    a, _, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    room = anna.create_room()
    if not free_bytes:
        c.stop()
    filler = fill_disk(c.data.parent, free_bytes)
    if not free_bytes:
        c.launch()
    eventually(lambda: readiness(c), "the node is unready", until=lambda body: "out_of_space" in str(body))

    # The messages need twice the node's critical reserve.
    for number in range(500):
        anna.send(room, str(number), media.content(31_000, number).hex())
    assert c.is_running() and not readiness(c)["ready"]
    assert a.cli("cluster", "can-stop", check=False).returncode == 1
    c.stop()
    c.launch()
    eventually(lambda: readiness(c), "the node starts again", until=lambda body: "out_of_space" in str(body))

    filler.unlink()
    c.wait_ready(120)
    there, here = ([event["event_id"] for event in page_to_start(anna.clone(node.port), room)] for node in (c, a))
    assert there == here
    cluster.wait_until(lambda status: status["failure_tolerance"] == 1)


def test_nodes_start_and_serve_reads_although_all_disks_are_full(context):
    cluster = FaultCluster(context, SETTINGS)
    anna = Client.register(cluster.nodes["a"].port, "anna")
    room = anna.create_room()
    with cluster.killed("a", "b", "c"):
        for node in cluster.nodes.values():
            fill_disk(node.data.parent, 0)
    for node in cluster.nodes.values():
        assert page_to_start(anna.clone(node.port), room)


def test_follower_that_a_quorum_needs_does_not_catch_up_beyond_its_space(context):
    cluster = FaultCluster(context, SETTINGS)
    a, _, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    room = anna.create_room()
    filler = fill_disk(c.data.parent, 12 << 20)
    eventually(lambda: "pausing replication" in c.log_text(), "the node pauses")
    for number in range(700):
        anna.send(room, str(number), media.content(31_000, number).hex())
    with cluster.killed("b"):
        eventually(lambda: "replication resumed" in c.log_text(), "the quorum needs the node")
        eventually(lambda: c.log_text().count("pausing replication") == 2, "the node pauses again")
    anna.send(room, "last", "with the quorum of a and b")
    assert c.is_running()
    filler.unlink()
    c.wait_ready(120)


def test_uploads_are_refused_before_their_copies_can_stop_messages(context):
    cluster = FaultCluster(context, SETTINGS | media.MANY_TRANSFERS)
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    room = anna.create_room()
    for node in b, c:
        fill_disk(node.data.parent, 120 << 20)
    with pytest.raises(Refused, match="space|Too few"):
        for number in range(200):
            media.upload(anna, media.content(1 << 19, number))
    for node in a, b, c:
        anna.clone(node.port).send(room, str(node.port), "still here")
