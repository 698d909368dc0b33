"""New voters have the uploaded files, removed nodes lose their keys, and the cluster port withstands floods."""

import json
import select
import socket
import time

import pytest

from harness import media
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import free_port

#: A node with these settings is low on disk space, and therefore copies no uploaded files.
LOW_DISK = {**FEW, "storage": {"reserve_low_bytes": 1 << 44}}


@pytest.mark.timeout(180)
def test_new_nodes_vote_only_after_they_have_copied_the_files(context):
    cluster = Cluster(context, 1, FEW)
    first = cluster.nodes["a"]
    media.upload(Client.register(first.port, "anna"), b"the only copy", "text/plain")
    cluster.settings = LOW_DISK
    joined = [cluster.add(name) for name in "bc"]
    cluster.wait_until(lambda status: [node["files_missing"] for node in status["nodes"]] == [0, 1, 1], first)

    # A leader checks its learners every second. No event marks a promotion that does not happen.
    end = time.monotonic() + 8
    while time.monotonic() < end:
        status = cluster.status(first)
        assert [node["voter_count"] for node in status["nodes"][1:]] == [0, 0], status

    for node in joined:
        node.stop()
        node.settings = FEW
        node.write_config()
        node.start()
    status = cluster.wait_until(lambda status: status["failure_tolerance"] == 1, first)
    assert [node["files_missing"] for node in status["nodes"]] == [0, 0, 0], status


@pytest.mark.timeout(180)
def test_removing_an_unreachable_node_replaces_the_wrap_key(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    room = anna.create_room(name="Tea")

    def wrap_epochs(node):
        return [row["epoch"] for row in json.loads(node.cli("keys", "status", "--json").stdout)["wrap_epochs"]]

    assert wrap_epochs(c) == [1]
    c.kill()
    cluster.wait_until(lambda status: status["nodes_up"] == "2 of 3", a)
    a.cli("cluster", "remove", "c", "--yes")
    for node in (a, b):
        eventually(lambda: wrap_epochs(node), "the wrap key is replaced", 40, until=lambda epochs: epochs == [2])

    replacement = cluster.add("d", a)
    cluster.wait_until(lambda status: status["failure_tolerance"] == 1, a)
    with anna.clone(replacement.port) as client:
        assert client.get(f"/_matrix/client/v3/rooms/{room}/state/m.room.name/")["name"] == "Tea"


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_flood_at_the_cluster_port_does_not_displace_the_handshakes_of_other_hosts(context):
    node, port = context.node(settings=FEW).start(), free_port()
    node.cli("cluster", "add", "b", "--address", f"127.0.0.1:{port}")

    def connect(source):
        return context.cleanup.enter_context(socket.create_connection(("127.0.0.1", port), 10, (source, 0)))

    slow_peer = connect("127.0.0.3")
    flood = [connect("127.0.0.2") for _ in range(80)]
    # The node sends nothing before the TLS handshake, so a readable socket has been closed.
    closed = select.select([slow_peer, *flood], [], [], 10)[0]
    assert closed and slow_peer not in closed
