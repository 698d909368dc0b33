"""Nodes that return from disk images of different ages."""

import shutil
import signal

import pytest

from harness.cluster import Cluster, admit_clients
from harness.eventually import eventually
from harness.gray_failures import readiness
from harness.history import page_to_start
from harness.matrix import Client


def _restore_image(node):
    shutil.rmtree(node.data)
    (node.root / "image").rename(node.data)
    return node


def _bodies(client, room):
    return {event["content"].get("body") for event in page_to_start(client, room)}


@pytest.mark.timeout(240)
def test_newest_image_stops_serving_and_recovers_the_messages_that_the_majority_has_lost(context):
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
    shutil.copytree(c.data, c.root / "image")
    for node in a, b:
        _restore_image(node).launch()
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
    _restore_image(c).launch()
    eventually(
        lambda: c.cli("cluster", "recover", "--yes", "--not-compromised", check=False, timeout=120).returncode == 0,
        "the node recovers", 60,
    )  # fmt: skip
    c.wait_ready()
    admit_clients(c)
    assert "only on c 29" in _bodies(Client.login(c.port, "anna"), room)


@pytest.mark.timeout(240)
def test_node_with_another_history_in_the_same_terms_stops_serving(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 1}})
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    room = anna.create_room()

    def send_after_restart(nodes, text, count):
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_ready()
        for number in range(count):
            anna.clone().send(room, f"{text}{number}", text)

    for node in a, b, c:
        node.kill()
        shutil.copytree(node.data, node.root / "image")
    send_after_restart([a, b, c], "old", 10)
    for node in c, a, b:
        node.kill()
    for node in a, b:
        _restore_image(node)
    send_after_restart([a, b], "new", 40)
    c.launch()
    eventually(lambda: "-DIVERGED" in c.log_text(), "the node reports the divergence", 60)
    eventually(lambda: not readiness(c).get("ready"), "the node is unready")
    cluster.wait_until(lambda status: status["failure_tolerance"] == 0, a)
