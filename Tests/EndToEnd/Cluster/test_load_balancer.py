"""HAProxy in front of a cluster, configured as the reverse proxy guide describes."""

import pytest

from harness.cluster import Cluster
from harness.cluster_chat import finish, start_chat
from harness.haproxy import Balancer
from harness.history import History
from harness.node import free_port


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
