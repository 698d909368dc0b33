"""HAProxy in front of a cluster, configured as the reverse proxy guide describes."""

import re
from pathlib import Path

import pytest

from harness.cluster import Cluster
from harness.haproxy import HAProxy
from harness.history import History
from harness.matrix import Client, Refused
from harness.node import free_port
from harness.cluster_chat import finish, start_chat

PAGE = Path(__file__).resolve().parents[3] / "Specs" / "HowTo" / "TLSAndReverseProxy.md"


def _documented_configuration(nodes, port):
    """Returns the example from the page, changed to serve plain HTTP on `port` and to forward to `nodes`."""
    block = re.search(r"^```haproxy\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL).group(1)
    block, binds = re.subn(r"(?m)^( +bind) .+", rf"\1 127.0.0.1:{port}", block)
    ports = iter(node.port for node in nodes)
    block, servers = re.subn(r"(?m)^( +server \S+) \S+", lambda line: f"{line[1]} 127.0.0.1:{next(ports)}", block)
    assert (binds, servers) == (1, len(nodes)), "the example needs one listener and one server for each node"
    # Extend the harness's `defaults` section, because a second one would reset its log settings.
    return block.removeprefix("defaults\n")


class Balancer(HAProxy):
    """An HAProxy process that listens on `port` and forwards to `nodes`."""

    def __init__(self, context, nodes, port):
        super().__init__(context.scratch, _documented_configuration(list(nodes), port))
        self.port = port

    def responds(self):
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
        cluster.wait_until(lambda _: balancer.responds())
        history = History()
        room, accounts, senders = start_chat(cluster, history, ports=[port] * 3)
        for node in list(cluster.nodes.values())[:2]:
            assert history.wait_for(history.acknowledged + 60, 30), "no writes are acknowledged"
            node.kill()
            assert history.wait_for(history.acknowledged + 60, 30), "the remaining nodes acknowledge no writes"
            node.start()
            cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
        finish(cluster, senders, accounts, room, history)
        context.note(f"{history.acknowledged} writes acknowledged through HAProxy")
