"""Tests of the leadership handover that precedes a graceful stop."""

import json
import signal
from urllib.parse import quote

from harness.cluster import Cluster, has_lost_one_of_three
from harness.eventually import eventually
from harness.matrix import Client

SETTINGS = {"partitions": {"count": 4}, "server": {"shutdown_grace_seconds": 60}}


def _terms(node):
    return [partition["term"] for partition in node.status()["partitions"]]


def _leaderships(node):
    return sum(bool(partition["leader"]) for partition in node.status()["partitions"])


def test_stopping_node_hands_over_its_partitions_before_it_exits(context):
    cluster = Cluster(context, 3, SETTINGS)
    first, *others = cluster.nodes.values()
    anna = Client.register(first.port, "anna")
    room = anna.create_room()
    count = len(_terms(first))
    assert _leaderships(first) == count

    # An unfinished request keeps the process alive, so its exit cannot be what causes the elections.
    body = json.dumps({"msgtype": "m.text", "body": "in flight"}).encode()
    head = (
        f"PUT /_matrix/client/v3/rooms/{quote(room)}/send/m.room.message/slow HTTP/1.1\r\nHost: node\r\n"
        f"Authorization: Bearer {anna.token}\r\nContent-Length: {len(body)}\r\nExpect: 100-continue\r\n\r\n"
    )
    with first.connect() as slow:
        slow.open()
        slow.socket.sendall(head.encode())
        assert slow.socket.recv(100).startswith(b"HTTP/1.1 100")
        first.process.send_signal(signal.SIGTERM)
        eventually(lambda: sum(map(_leaderships, others)) == count, "the other nodes lead every partition", 20)
        assert first.status()["reasons"] == ["draining"] and _leaderships(first) == 0
        assert all(map(_leaderships, others)), "one node received all partitions"
        assert others[0].cli("cluster", "can-stop", check=False).returncode != 0
        terms = _terms(first)
        response = slow.exchange(body)
        assert response.status == 200, response.body
    first.wait_clean_exit()
    assert "leadership handed over" in first.log_text()

    cluster.wait_until(has_lost_one_of_three)
    for number, node in enumerate(others):
        anna.clone(node.port).send(room, f"after{number}", "after the exit")
        assert _terms(node) == terms, "the exit caused an election"

    # The last node could not lead alone, so the second one does not wait for a handover.
    others[0].stop()
    assert "handover" not in others[0].log_text() and "handed over" not in others[0].log_text()
