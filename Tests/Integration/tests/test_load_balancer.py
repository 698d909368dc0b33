"""HAProxy in front of a cluster, set up as the operations page says."""

import re
from pathlib import Path

import pytest

from harness.cluster import Cluster
from harness.haproxy import HAProxy
from harness.history import History
from harness.matrix import Client, Refused
from harness.node import free_port
from harness.people import finish, talk

PAGE = Path(__file__).resolve().parents[3] / "Specs" / "Operations.md"


def _backend(nodes):
    """The example of the page, with these nodes in the place of its own."""
    block = re.search(r"^ +backend warbler\n(?: {6,}.+\n)+", PAGE.read_text(), re.MULTILINE).group()
    kept, servers = [], 0
    for line in block.splitlines():
        words = line.split()
        if words[0] == "server":
            servers += 1
            if servers <= len(nodes):
                words[1:3] = [f"n{servers}", f"127.0.0.1:{nodes[servers - 1].port}"]
            else:
                continue
        kept.append(" ".join(words))
    assert servers >= len(nodes), "the example has too few servers"
    return "\n    ".join(kept)


class Balancer(HAProxy):
    """HAProxy on this port, before these nodes."""

    def __init__(self, context, nodes, port):
        front = f"frontend clients\n    bind 127.0.0.1:{port}\n    default_backend warbler\n"
        super().__init__(context.scratch, front + _backend(list(nodes)))
        self.port = port

    def answers(self):
        try:
            with Client(self.port) as client:
                return client.get("/_matrix/client/versions")
        except (OSError, Refused):
            return None


@pytest.mark.timeout(120)
def test_documented_haproxy_configuration_skips_a_node_that_is_down(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 8}})
    port = free_port()
    with Balancer(context, cluster.nodes.values(), port) as balancer:
        cluster.wait_until(lambda _: balancer.answers())
        history = History()
        room, accounts, talkers = talk(cluster, history, ports=[port] * 3)
        for node in list(cluster.nodes.values())[:2]:
            assert history.wait_for(history.acknowledged + 60, 30), "nobody is answered"
            node.kill()
            assert history.wait_for(history.acknowledged + 60, 30), "the others do not go on"
            node.start()
            cluster.wait_until(lambda seen: seen["failure_tolerance"] == 1)
        finish(cluster, talkers, accounts, room, history)
        context.note(f"{history.acknowledged} acknowledged through it")
