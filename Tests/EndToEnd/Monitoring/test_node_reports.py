"""The reports that nodes exchange, as `cluster status`, `cluster settings` and `cluster history` show them."""

import json
import shutil
import signal
import time

import pytest

from harness.clock import ahead
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import free_port
from harness.sites import Certificate


def _cluster(node, *words):
    return json.loads(node.cli("cluster", *words, "--json").stdout)


def _messages(node):
    return sum(bucket["messages"] for bucket in _cluster(node, "history")["buckets"])


def _send(client, room, count):
    for _ in range(count):
        client.send(room, str(time.monotonic_ns()), "hello")


def test_status_has_the_report_of_every_node_and_works_without_a_quorum(context):
    cluster = Cluster(context, 3)
    first, second, third = cluster.nodes.values()
    status = cluster.wait_until(lambda seen: len(seen["latency"]) == 6, first)
    names = [node["name"] for node in status["nodes"]]
    assert {(link["from"], link["to"]) for link in status["latency"]} == {
        (one, other) for one in names for other in names if one != other
    }
    assert status["has_quorum"] is True
    for node in status["nodes"]:
        assert node["up"] and node["version"] == first.status()["version"]
        # As in the percentage of df, the total excludes the blocks that are reserved for root.
        disk = shutil.disk_usage(first.data)
        assert 0 < node["disk_free_bytes"] <= node["disk_total_bytes"] == pytest.approx(disk.used + disk.free, rel=0.001)
        assert "clock_offset_ms" in node and "certificate_expires_at" not in node

    third.kill()
    status = eventually(
        lambda: _cluster(first, "status", "--quick"),
        "the killed node is down",
        seconds=5,
        until=lambda seen: not seen["nodes"][2]["up"],
    )
    assert status["failure_tolerance"] == 0 and len(status["latency"]) == 2
    assert status["nodes"][2]["version"] and "files_missing" not in status["nodes"][0]

    second.process.send_signal(signal.SIGSTOP)
    eventually(lambda: _cluster(first, "status", "--quick")["has_quorum"] is False, "the quorum is lost")
    assert _cluster(first, "history")["buckets"] and _cluster(first, "settings")["settings"]


def test_peer_reports_its_certificate_and_clock_offset(context):
    cluster = Cluster(context, 3)
    first, _, third = cluster.nodes.values()
    certificate = Certificate(context.scratch, ["localhost"], days=30)
    third.stop()
    files = {"tls_certificate_file": str(certificate.chain), "tls_key_file": str(certificate.key)}
    third.listen.append({"address": "127.0.0.1", "port": free_port(), **files})
    third.write_config()
    third.wrapper = ahead(context, 600)
    third.start()
    status = cluster.wait_until(lambda seen: abs(seen["nodes"][2].get("clock_offset_ms", 0) - 600_000) < 5_000, first)
    assert abs(status["nodes"][0]["clock_offset_ms"]) < 5_000
    assert abs(status["nodes"][2]["certificate_expires_at"] / 1000 - time.time() - 30 * 86_400) < 600


def test_settings_show_origins_and_differences_but_no_secrets(context):
    calls = {"turn_uris": ["turn:turn.example.org"], "turn_shared_secret": "hunter2-first"}
    cluster = Cluster(context, 2, settings={"calls": calls})
    first, second = cluster.nodes.values()
    second.stop()
    second.settings = {
        "calls": {**calls, "turn_shared_secret": "hunter2-second"},
        "keys": {"provider": "exec", "command": ["sh", "-c", f"cat {second.key} # hunter2"]},
    }
    second.write_config()
    second.wrapper = ["env", "WARBLER_LOGGING__LEVEL=debug"]
    second.flags = ["--set", "server.presence=false"]
    second.start()

    def settings(node):
        return {setting["name"]: setting for setting in _cluster(node, "settings")["settings"]}

    own = eventually(lambda: settings(second), "the settings arrive", until=lambda s: s["logging.level"]["differences"])
    origins = [own[name]["origin"] for name in ("logging.format", "server.name", "logging.level", "server.presence")]
    assert origins == ["default", "file", "environment", "flag"]
    assert own["keys.command"]["value"] == own["calls.turn_shared_secret"]["value"] == '"[hidden]"'

    seen = eventually(lambda: settings(first), "the settings arrive", until=lambda s: s["logging.level"]["differences"])
    assert seen["server.presence"] == {
        "name": "server.presence", "value": "true", "origin": "default", "shared": True,
        "differences": [{"node": "b", "value": "false"}],
    }  # fmt: skip
    assert seen["keys.command"]["differences"] == [{"node": "b", "value": '"[hidden]"'}]
    assert not seen["logging.level"]["shared"] and not seen["calls.turn_shared_secret"]["differences"]
    assert not seen["passwords.max_concurrent_hashes"]["differences"] and "former_defaults" not in seen
    assert "hunter2" not in json.dumps([own, seen])
    assert cluster.status(first)["config_differences"] == ["server.presence is true on this node and false on b"]
    text = first.cli("cluster", "settings", "--differences").stdout
    assert "info; on b: debug" in text and "server.name" not in text


@pytest.mark.timeout(240)
def test_history_adds_up_all_nodes_and_fills_the_gap_of_a_stopped_node(context):
    cluster = Cluster(context, 3)
    first, second, third = cluster.nodes.values()
    ada, bert = Client.register(first.port, "ada"), Client.register(second.port, "bert")
    room = ada.create_room(preset="public_chat")
    bert.join(room)
    _send(ada, room, 3)
    _send(ada.clone(second.port), room, 4)
    _send(bert, room, 5)
    for node in cluster.nodes.values():
        eventually(lambda: _messages(node), "12 messages", until=lambda count: count == 12)

    def most_users():
        return max(bucket["active_users"] for bucket in _cluster(third, "history")["buckets"])

    # Ada uses two nodes and counts once.
    eventually(most_users, "two active users", until=lambda count: count == 2)
    busiest = max(_cluster(third, "history")["buckets"], key=lambda bucket: bucket["messages"])
    assert 0 < busiest["latency_p50_ms"] <= busiest["latency_p99_ms"]
    assert time.time() - 600 < busiest["starts_at"] / 1000 <= time.time() and busiest["starts_at"] % 300_000 == 0

    third.stop()
    (third.data / "usage-history").unlink()
    _send(bert, room, 6)
    eventually(lambda: _messages(first), "18 messages", until=lambda count: count == 18)
    third.start()
    # The second node no longer reports, so its messages can come only from the history of the first.
    second.stop()
    third.stop()
    (third.data / "usage-history").unlink()
    third.start()
    eventually(lambda: _messages(third), "18 messages", until=lambda count: count == 18)
    assert most_users() == 2


def test_history_survives_a_restart_in_a_file_of_constant_size(context):
    node = context.node().start()
    file = node.data / "usage-history"
    eventually(file.exists, "the node saves the history")
    size = file.stat().st_size
    ada = Client.register(node.port, "ada")
    room = ada.create_room()
    _send(ada, room, 5)
    node.stop()
    node.start()
    assert _messages(node) == 5
    _send(ada.clone(), room, 2)
    eventually(lambda: _messages(node), "7 messages", until=lambda count: count == 7)
    node.stop()
    assert file.stat().st_size == size < 6_000

    file.write_bytes(file.read_bytes()[:1_000])
    assert _messages(node.start()) == 0
