"""Nodes that are slow but not dead, as clients behind the documented HAProxy configuration see them."""

import os
import subprocess
import sys
from contextlib import ExitStack, suppress
from functools import partial

import pytest

from harness.alerts import Webhook, alert_list, firing
from harness.eventually import eventually
from harness.gray_failures import BalancedCluster, readiness
from harness.history import page_to_start
from harness.matrix import Client, now
from harness.network import Network
from harness.traffic import Traffic
from harness.wire import Transport

FEW = {"partitions": {"count": 4}}
RATE = 10
#: Every request that begins this long after a fault must succeed.
REACTION_SECONDS = 15
OBSERVATION_SECONDS = 8

FAULTS = {
    **{f"fsync-{delay}": partial(BalancedCluster.slow_disk, seconds=delay) for delay in (0.3, 1.5, 4)},
    "hanging-disk": BalancedCluster.hanging_disk,
    "stalling-process": BalancedCluster.stalling_process,
    "packet-loss": BalancedCluster.packet_loss,
}


def _alerting(webhook):
    return {**FEW, "alerts": {"webhook_url": webhook.url}, "testing": {"alert_hold_seconds": 5}}


def _assert_never_degraded(cluster):
    for node in cluster.nodes.values():
        assert readiness(node) == {"ready": True, "reasons": []}
        assert "node degraded" not in node.log_text()


@pytest.mark.timeout(300)
@pytest.mark.parametrize("role", ["leader", "follower"])
@pytest.mark.parametrize("fault", FAULTS)
def test_clients_avoid_a_faulty_node_until_it_recovers(context, fault, role):
    network = context.cleanup.enter_context(Network()) if fault == "packet-loss" else None
    webhook = Webhook(context, f"{network.subnet}.1") if network else Webhook(context)
    cluster = BalancedCluster(context, _alerting(webhook), network)
    faulty, healthy = cluster.nodes["b"], cluster.nodes["c"]
    cluster.move_leaders("b" if role == "leader" else "c")
    traffic = Traffic(cluster.port, RATE)
    traffic.wait_for(RATE)
    # A slow join can raise an alert too.
    eventually(lambda: all(target != "b" for _, target in firing(healthy)), "no alert names the node yet")
    webhook.accepted.clear()
    process, began = faulty.process, now()

    with FAULTS[fault](cluster, faulty):
        traffic.wait_for_all_clients(began + REACTION_SECONDS + OBSERVATION_SECONDS)
        alerts = {("firing", "node_degraded", "b"), ("firing", "node_down", "b")}
        eventually(webhook.events, "an alert names the node", until=alerts.intersection)
        assert not readiness(faulty).get("ready")
        assert cluster.status(healthy)["failure_tolerance"] == 0
        assert "Do not stop" in healthy.cli("cluster", "can-stop", check=False).stderr
        if fault == "hanging-disk":
            eventually(lambda: faulty.process is not process, "the supervisor restarts the node")

    repaired = now()
    eventually(lambda: readiness(faulty).get("ready"), "the node is ready again", 120, interval=0.5)
    context.note(f"ready {now() - repaired:.0f} s after the repair")
    cluster.wait_until(lambda status: status["failure_tolerance"] == 1, healthy)
    eventually(
        lambda: faulty.port in cluster.balancer.served("/_matrix/client/v3/sync")[-3:], "HAProxy uses the node again"
    )
    traffic.finish([node.port for node in cluster.nodes.values()], allow_failures=True)
    delayed = [send.begun for send in traffic.history.sends if send.ended - send.begun > 0.25]
    context.note(f"{traffic.summary()}, last slow send after {max(delayed, default=began) - began:.1f} s")
    assert traffic.last_failure_began < began + REACTION_SECONDS, traffic.failures[-5:]


@pytest.mark.timeout(180)
def test_slow_notifier_is_reported_with_its_cause(context):
    context.transport = Transport.TLS
    webhook = Webhook(context)
    cluster = BalancedCluster(context, {**_alerting(webhook), "rate_limits": None, "limits": None})
    slow, healthy = cluster.nodes["a"], cluster.nodes["b"]
    name = cluster.status(slow)["reported_by"]
    eventually(lambda: alert_list(healthy).get("notifying_node") == name, "the first node delivers the alerts")

    with cluster.slow_disk(slow, 0.5):
        eventually(lambda: readiness(slow), "the node is unready", until=lambda body: body["reasons"] == ["slow_disk"])
        text = f"Node {name} is degraded: its disk is slow."
        eventually(lambda: any(text in body["text"] for body in webhook.accepted), "the alert names the cause")
        assert alert_list(healthy).get("notifying_node") != name
        assert "not ready: its disk is slow" in slow.cli("status").stdout
        assert f"node {name} degraded" in healthy.cli("status").stdout
        status = healthy.cli("cluster", "status").stdout
        assert text in status and "slow_disk" in status
        assert 'warbler_node_degraded{reason="slow_disk"} 1' in slow.metrics_text()
        assert "its disk is slow" in healthy.cli("cluster", "can-stop", check=False).stderr
        healthy.cli("cluster", "can-stop", name)
        with slow.connect() as connection:
            assert connection.request("GET", "/_matrix/client/versions").closes


@pytest.mark.timeout(240)
@pytest.mark.parametrize("delay", [0.3, 1.5, 4])
def test_clients_read_while_all_disks_are_slow(context, delay):
    cluster = BalancedCluster(context, FEW)
    traffic = Traffic(cluster.port, RATE)
    traffic.wait_for(RATE)
    began = now()

    with ExitStack() as faults, traffic.clients[1].clone() as reader:
        for node in cluster.nodes.values():
            faults.enter_context(cluster.slow_disk(node, delay))

        def observe():
            bodies = [readiness(node) for node in cluster.nodes.values()]
            assert any(body.get("ready") for body in bodies), bodies
            if (elapsed := now() - began) > REACTION_SECONDS:
                assert reader.sync()["rooms"]["join"].keys() == set(traffic.rooms)
                assert page_to_start(reader, traffic.rooms[0])
            return elapsed > REACTION_SECONDS + OBSERVATION_SECONDS

        eventually(observe, "the observation ends", 120, interval=0.5)

    traffic.finish(allow_failures=True)


@pytest.mark.timeout(240)
def test_follower_accepts_tokens_while_its_syncs_end_after_those_of_the_quorum(context):
    # With one partition, the account's replica lags whenever a room's does.
    cluster = BalancedCluster(context, {"partitions": {"count": 1}})
    cluster.move_leaders("b")
    traffic = Traffic(cluster.nodes["a"].port, RATE)
    traffic.wait_for(RATE)
    end = now() + REACTION_SECONDS + OBSERVATION_SECONDS

    with ExitStack() as faults, traffic.clients[1].clone(cluster.nodes["c"].port) as reader:
        for name, delay in {"a": 0.7, "b": 0.7, "c": 2}.items():
            faults.enter_context(cluster.slow_disk(cluster.nodes[name], delay))
        eventually(lambda: page_to_start(reader, traffic.rooms[0]) and now() > end, "the observation ends", 120)

    traffic.finish(allow_failures=True)


def test_bad_requests_do_not_make_a_node_unready(context):
    cluster = BalancedCluster(context, {**FEW, "rate_limits": None})
    node = cluster.nodes["b"]
    anna = Client.register(node.port, "anna")
    send = anna.room_path(anna.create_room(), "send/m.room.message/1")
    requests = [
        ("GET", "/_matrix/client/v3/sync", None, anna.token[:-8] + "A" * 8),
        ("GET", "/_matrix/client/v3/rooms/!none:warbler.test/messages?dir=b&from=x", None, anna.token),
        ("PUT", send, b"{", anna.token),
        ("PUT", send, {"msgtype": "m.text", "body": "x" * 70_000}, anna.token),
        ("POST", "/_matrix/client/v3/login", {"type": "m.login.password", "user": "anna", "password": "x"}, None),
    ]
    end = now() + REACTION_SECONDS
    with node.connect() as connection, node.connect() as unfinished:
        unfinished.open()
        unfinished.socket.sendall(b"POST /_matrix/client/v3/login HTTP/1.1\r\nHost: x\r\nContent-Length: 9\r\n\r\n{")
        while now() < end:
            for method, path, body, token in requests:
                assert connection.request(method, path, body, token=token).status >= 400
            with suppress(ConnectionError):
                assert connection.exchange(b"\0 nonsense\r\n\r\n").status == 400
            assert readiness(node)["ready"]
    _assert_never_degraded(cluster)


@pytest.mark.long
@pytest.mark.long_timeout(1_200)
def test_busy_machine_causes_no_handover_and_no_loss_of_readiness(context):
    cluster = BalancedCluster(context)
    traffic = Traffic(cluster.port, 100)
    for _ in os.sched_getaffinity(0):
        context.cleanup.callback(subprocess.Popen([sys.executable, "-c", "while True: pass"]).kill)
    end = now() + 600

    def observe():
        # A node that transfers its leaderships because it is impaired also reports a problem.
        _assert_never_degraded(cluster)
        return now() > end

    eventually(observe, "ten minutes pass", 700, interval=0.5)
    traffic.finish()
    context.note(traffic.summary())
