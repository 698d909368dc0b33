"""The delivery loop, observed through an outgoing webhook: order, leader changes, outages, retention and restores."""

import json
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import audit_log
from harness.backups import export_snapshot, restore
from harness.clock import ahead
from harness.cluster import Cluster
from harness.delivery import (
    ATTEMPTS_METRIC,
    DELIVERY_SETTINGS,
    integration_status,
    send_numbered,
    wait_for_delivery,
    wait_until_failing,
    wait_until_idle,
)
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client
from harness.webhooks import Receiver, add_outgoing


def _distinct(deliveries):
    """Returns the events without repeated transactions, and checks that an ID always names the same event."""
    events = {}
    for delivery in list(deliveries):
        first = events.setdefault(delivery.transaction, delivery.event)
        assert first["event_id"] == delivery.event["event_id"], f"{delivery.transaction} was reused"
    return list(events.values())


def _data_entries(node):
    partitions = json.loads(node.cli("status", "--json").stdout)["partitions"]
    return sum(one["last_index"] for one in partitions if one["partition"][-1].isdigit())


def _start(context, **room_options):
    node = context.node(settings=DELIVERY_SETTINGS).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room(**room_options)
    receiver = Receiver(context)
    add_outgoing(node, "recorder", receiver, anna, room)
    return node, anna, room, receiver


def test_outage_stores_nothing_and_applies_redactions(context):
    node, anna, room, receiver = _start(context)
    anna.send(room, "0", "before")
    wait_for_delivery(receiver, "before")
    wait_until_idle(node)
    receiver.status = 503
    pending, waiting = (anna.send(room, body, body) for body in ("pending secret", "waiting secret"))
    anna.send(room, "1", "kept")
    status = wait_until_failing(node)
    assert status["backlog"] == 3 and "503" in status["failure"]

    entries, attempts = _data_entries(node), len(receiver.refused)
    receiver.wait_until(lambda _: len(receiver.refused) >= attempts + 2)
    assert _data_entries(node) == entries

    for number, event in enumerate((pending, waiting)):
        anna.put(anna.room_path(room, f"redact/{event}/{number}"), {})
    anna.send(room, "2", "after")
    receiver.wait_until(lambda _: receiver.refused[-1].event["content"] == {})
    receiver.status = 200
    wait_for_delivery(receiver, "after")
    messages = [event for event in _distinct(receiver.refused + receiver.deliveries) if event["type"] == "m.room.message"]
    assert len(messages) == 5
    assert [one.event["content"] for one in receiver.deliveries if one.event["event_id"] in (pending, waiting)] == [{}, {}]
    assert [body for body in receiver.bodies() if body] == ["before", "kept", "after"]
    assert "missed_at" not in wait_until_idle(node)
    assert node.metric("warbler_delivery_failures_total") == len(receiver.refused)
    assert "pending secret" not in node.log_text()


def test_hanging_receiver_delays_no_other(context):
    node, anna, room, receiver = _start(context)
    arrived, released = threading.Event(), threading.Event()
    context.cleanup.callback(released.set)

    def hang(_):
        arrived.set()
        released.wait()
        return 200

    hanging = Receiver(context, respond=hang)
    add_outgoing(node, "hanging", hanging, anna, room)
    latencies = []
    for number in range(200):
        began = time.monotonic()
        anna.send(room, str(number), str(number))
        wait_for_delivery(receiver, str(number))
        latencies.append(time.monotonic() - began)
    assert arrived.is_set() and not hanging.deliveries
    assert max(latencies) < 2
    latencies.sort()
    context.note(f"From send to delivery: median {latencies[100] * 1000:.1f} ms, p99 {latencies[197] * 1000:.1f} ms")
    released.set()
    wait_for_delivery(hanging, "199")
    assert [event["content"]["body"] for event in _distinct(hanging.deliveries)] == receiver.bodies()


def test_falling_behind_retention_is_reported(context):
    lifetime = [{"type": "m.room.retention", "content": {"max_lifetime": 1}}]
    node, anna, room, receiver = _start(context, initial_state=lifetime)
    receiver.down()
    for body in ("pending", "waiting"):
        anna.send(room, body, body)
    assert "missed_at" not in wait_until_failing(node)
    node.cli("retention", "set", "--room-min", "1s", "--yes")
    eventually(lambda: not any("body" in one["content"] for one in page_to_start(anna, room)), "the messages expire")
    eventually(lambda: "missed_at" in integration_status(node), "the gap is reported")
    audit_log.line(node, "integration.miss")
    eventually(lambda: "integration missed expired or unreadable events" in node.log_text(), "the gap is logged")
    assert node.metric("warbler_delivery_gaps_total") == 1

    node.cli("retention", "set", "--room-min", "1d", "--yes")
    receiver.up()
    anna.send(room, "new", "new")
    wait_for_delivery(receiver, "new")
    assert receiver.bodies() == ["new"]


@pytest.mark.timeout(120)
def test_webhook_that_fails_for_a_day_is_paused_and_loses_nothing(context):
    node, anna, room, receiver = _start(context)
    receiver.status = 503
    anna.send(room, "kept", "kept")
    wait_until_failing(node)
    node.stop()
    node.wrapper = ahead(context, 25 * 3_600)
    node.start()
    audit_log.line(node, "integration.pause")
    status = eventually(
        lambda: integration_status(node), "the webhook is paused", until=lambda seen: seen["state"] == "paused"
    )
    assert status["backlog"] == 1
    receiver.status = 200
    node.cli("integration", "resume", "recorder")
    wait_for_delivery(receiver, "kept")
    wait_until_idle(node)


@pytest.mark.timeout(120)
def test_restores_reuse_no_transaction_id(context):
    node, anna, room, receiver = _start(context)
    receiver.down()
    anna.send(room, "pending", "pending")
    wait_until_failing(node)
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    export_snapshot(node, file, key)
    receiver.up()
    expected = ["pending"]
    for name in ("original", "first-restore", "second-restore"):
        if name != "original":
            node = context.node(name, settings=DELIVERY_SETTINGS)
            restored = restore(node, key, file)
            assert restored.returncode == 0, restored.stderr
            node.start()
        bodies = [f"{name} {number}" for number in range(5)]
        with anna.clone(node.port) as client:
            for body in bodies:
                client.send(room, body, body)
        wait_for_delivery(receiver, bodies[-1])
        node.stop()
        expected += bodies
    assert receiver.bodies().count("pending") == 3
    assert [event["content"]["body"] for event in _distinct(receiver.deliveries)] == expected


@pytest.mark.timeout(600)
def test_messages_arrive_once_and_in_order_despite_leader_kills_and_an_outage(context):
    kills, per_kill = 10, 200
    cluster = Cluster(context, 3, DELIVERY_SETTINGS)
    nodes = list(cluster.nodes.values())
    anna = Client.register(nodes[0].port, "anna")
    rooms = [anna.create_room() for _ in range(5)]
    held, killed, seen = threading.Event(), threading.Event(), set()

    def respond(delivery):
        """Holds one response in each round, so that the leader dies with a transaction in flight."""
        is_new = delivery.transaction not in seen
        seen.add(delivery.transaction)
        if is_new and len(seen) % per_kill == per_kill // 4:
            held.set()
            killed.wait(60)
        return 200

    receiver = Receiver(context, respond)
    add_outgoing(nodes[0], "recorder", receiver, anna, *rooms)
    delays = []
    with ThreadPoolExecutor(1) as pool:
        for round_number in range(kills):
            held.clear()
            killed.clear()
            attempts = {node: node.metric(ATTEMPTS_METRIC) for node in nodes}
            numbers = range(round_number * per_kill, (round_number + 1) * per_kill)
            has_outage = round_number == kills // 2
            sending = pool.submit(send_numbered, anna, [node.port for node in nodes], rooms, numbers)
            assert held.wait(60), "delivery has stopped"
            leader = max(nodes, key=lambda node, before=attempts: node.metric(ATTEMPTS_METRIC) - before[node])
            count, began = len(seen), time.monotonic()
            leader.kill()
            if has_outage:
                receiver.down()
            killed.set()
            if has_outage:
                sending.result(120)
                assert wait_until_failing(cluster.running()[0])["backlog"] > 0
                receiver.up()
            else:
                receiver.wait_until(lambda _, count=count: len(seen) > count)
                delays.append(time.monotonic() - began)
            sending.result(120)
            receiver.wait_until(lambda _, total=numbers.stop: len(seen) >= total)
            cluster.revive(leader)
            cluster.wait_until(lambda status: status["failure_tolerance"] == 1)

    assert "missed_at" not in wait_until_idle(nodes[0])
    events = _distinct(receiver.deliveries)
    assert len(events) == kills * per_kill < len(receiver.deliveries)
    for index, room in enumerate(rooms):
        received = [int(event["content"]["body"]) for event in events if event["room_id"] == room]
        assert received == list(range(index, kills * per_kill, len(rooms)))
    context.note(f"Seconds until delivery resumed: {', '.join(f'{delay:.2f}' for delay in delays)}")
    assert max(delays) < 3
