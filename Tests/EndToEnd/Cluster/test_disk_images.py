"""Nodes that return from disk images of different ages."""

import shutil
import signal

import pytest

from harness.cluster import Cluster, admit_clients
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client


def _bodies(client, room):
    return {event["content"].get("body") for event in page_to_start(client, room)}


@pytest.mark.timeout(240)
def test_newest_image_stops_serving_and_keeps_the_messages_that_the_majority_has_lost(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 1}})
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    room = anna.create_room()
    for node in a, b:
        node.process.send_signal(signal.SIGSTOP)
        shutil.copytree(node.data, node.root / "image")
        node.process.send_signal(signal.SIGCONT)
    for number in range(30):
        anna.clone(c.port).send(room, f"old{number}", f"only on c {number}")
    for node in c, a, b:
        node.kill()
    for node in a, b:
        shutil.rmtree(node.data)
        (node.root / "image").rename(node.data)
        node.launch()
    a.wait_ready(), b.wait_ready()
    anna.clone().send(room, "new", "after the restore")

    c.launch()
    eventually(lambda: "E-LOG-DIVERGED" in c.log_text(), "the node reports the contradiction", 60)
    assert "Failures#nodes-restored-from-disk-images" in c.log_text()
    cluster.wait_until(lambda status: status["failure_tolerance"] == 0, a)
    assert a.cli("cluster", "can-stop", check=False).returncode == 1

    # The guide's steps that keep the newest image.
    for node in cluster.running():
        node.kill()
    c.launch()
    eventually(
        lambda: c.cli("cluster", "recover", "--yes", "--not-compromised", check=False, timeout=120).returncode == 0,
        "the node recovers", 60,
    )  # fmt: skip
    c.wait_ready()
    admit_clients(c)
    assert "only on c 29" in _bodies(Client.login(c.port, "anna"), room)
