"""HAProxy in front of a cluster, configured as the reverse proxy guide describes."""

import select
import socket

import pytest

from harness.cluster import Cluster
from harness.cluster_chat import finish, start_chat
from harness.eventually import eventually
from harness.haproxy import Balancer
from harness.history import History
from harness.node import free_port
from harness.wire import is_listening

VERSIONS = "/_matrix/client/versions"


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


@pytest.mark.timeout(120)
def test_load_balancer_drops_an_idle_node_before_it_starts_again(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 8}})
    with Balancer(context, cluster.nodes.values(), free_port()) as balancer:
        for node in cluster.nodes.values():
            eventually(
                lambda node=node: balancer.responds() and node.port in balancer.served(VERSIONS)[-3:],
                "the load balancer uses the node",
            )
            node.stop()
            node.launch()
            # A starting node answers with status 503, which the load balancer would pass on.
            eventually(lambda node=node: is_listening(node.port), "the node listens", interval=0.01)
            assert all(balancer.responds() for _ in range(6))
            node.wait_ready()


@pytest.mark.timeout(120)
def test_unfinished_requests_of_one_client_do_not_occupy_all_connections(context):
    limits = {"connections": 30, "connections_per_address": 2, "body_grace_seconds": 60}
    cluster = Cluster(context, 3, {"partitions": {"count": 1}, "limits": limits})
    head = "POST /_matrix/client/v3/{} HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: 203.0.113.9\r\nContent-Length: 2\r\n\r\n"
    with Balancer(context, cluster.nodes.values(), free_port()) as balancer:
        cluster.wait_until(lambda _: balancer.responds())
        # The second round also shows that finished requests no longer count.
        for path, status in (("login", b"400"), ("unknown", b"404")):
            waiting = []
            for _ in range(100):
                waiting.append(context.cleanup.enter_context(socket.create_connection(("127.0.0.1", balancer.port), 10)))
                waiting[-1].sendall(head.format(path).encode())
                if len(waiting) > 3 * limits["connections_per_address"]:
                    rejected, _, _ = select.select(waiting, [], [], 10)
                    assert rejected and b"retry-after" in rejected[0].recv(4096).lower()
                    waiting.remove(rejected[0])
            assert balancer.responds()
            for connection in waiting:
                connection.sendall(b"{}")
                assert connection.recv(4096).split()[1] == status
