"""The built-in alerts on real nodes, as the webhook, the alerts room and `warbler alert list` show them."""

import json
import shutil
import socket
import subprocess
import time
from contextlib import ExitStack

import pytest

from harness import audit_log, clock
from harness.alerts import SECRET_PATH, Webhook, alert_list, firing, room_messages
from harness.backups import wait_for_backup
from harness.cluster import Cluster
from harness.console_data import DETECTING
from harness.corruption import corrupt_snapshot
from harness.eventually import eventually
from harness.faults import FaultCluster
from harness.gray_failures import BalancedCluster
from harness.http_proxy import HTTPProxy
from harness.matrix import Client, Refused
from harness.media import content, upload
from harness.node import SERVER_NAME, NotReady, binary, free_port
from harness.raft_snapshots import SHORT_SNAPSHOTS, await_snapshots, stop_after_compactions
from harness.remote_cli import PUBLIC, RemoteUser
from harness.sites import Certificate
from harness.wire import Transport

#: The base hold time on three nodes. It is long enough for a loaded machine to raise no false alert.
HOLD_SECONDS = 6


def _settings(webhook, hold, **more):
    return {
        "partitions": {"count": 4},
        "alerts": {"webhook_url": webhook.url, "heartbeat_url": webhook.url, "room_members": ["anna"]},
        "testing": {"alert_hold_seconds": hold},
        **more,
    }


def _events(webhook, kind):
    return [(status, target) for status, found, target in webhook.events() if found == kind]


def _await_events(webhook, kind, *expected):
    eventually(lambda: _events(webhook, kind), f"the webhook receives {kind}: {expected}", 120,
               until=lambda events: events == list(expected))  # fmt: skip


def _await_delivery(node):
    """Waits until a node knows that both channels have received all notifications."""
    eventually(lambda: alert_list(node)["channels"], "nothing is pending", until=lambda all: not any(one["pending"] for one in all))


def _assert_room_matches_webhook(webhook, member, node):
    # Evidence can change between the two deliveries, and the channels order unrelated alerts independently.
    def headings(texts):
        return sorted(text.split("\n")[0] for text in texts)

    eventually(lambda: headings(room_messages(member, node)), "the room has each notification once",
               until=lambda found: found == headings(body["text"] for body in webhook.accepted))  # fmt: skip
    assert len({body["id"] for body in webhook.accepted}) == len(webhook.accepted)


class Watched:
    """A healthy cluster with a backup, whose alerts go to a webhook and to a room."""

    def __init__(self, context):
        self.webhook = Webhook(context)
        # The setup can take longer than a short hold time, so it runs with the default.
        self.cluster = FaultCluster(context, _settings(self.webhook, 60)).start_backup()
        # The cluster names its first node after the host.
        self.first = self.cluster.status(self.cluster.nodes["a"])["reported_by"]
        self.nodes = self.cluster.nodes = {self.first if key == "a" else key: node for key, node in self.cluster.nodes.items()}
        self.anna = Client.register(self.nodes["b"].port, "anna")
        for node in self.nodes.values():
            node.stop()
            node.settings = {**node.settings, "testing": {**node.settings["testing"], "alert_hold_seconds": HOLD_SECONDS}}
            node.write_config()
        for node in self.nodes.values():
            node.launch()
        for node in self.nodes.values():
            node.wait_ready()
        self.expected = []

    def notifier(self):
        """Returns the notifying node's name, once all running nodes agree on it."""
        def names():
            return {alert_list(node).get("notifying_node") for node in self.cluster.running()}
        return eventually(names, "one node notifies", until=lambda found: len(found) == 1 and None not in found).pop()

    def expect(self, status, kind, target=""):
        """Waits for one more notification at the webhook, and for the same state in the CLI of every running node."""
        self.expected.append((status, kind, target))
        eventually(self.webhook.events, f"the webhook receives {self.expected}", 120, until=lambda seen: len(seen) >= len(self.expected))
        assert self.webhook.events() == self.expected
        for node in self.cluster.running():
            eventually(lambda: ((kind, target) in firing(node)) == (status == "firing"), f"the CLI shows {kind} as {status}")

    def assert_nothing_else(self):
        """Waits for a test alert to pass through both channels, and checks that they received only what was expected."""
        node = self.nodes["b"]
        node.cli("alert", "test")
        self.expected.append(("firing", "test", "b"))
        self.expect("resolved", "test", "b")
        _assert_room_matches_webhook(self.webhook, self.anna, node)
        assert firing(node) == []


@pytest.mark.ci
def test_missing_backup_fires_and_resolves_in_all_channels(context):
    webhook = Webhook(context)
    node = context.node("only", settings=_settings(webhook, 1)).start()
    anna = Client.register(node.port, "anna")
    _await_events(webhook, "backup_missing", ("firing", ""))
    assert "No backup target is configured." in node.cli("alert", "list").stdout
    (alert,) = [one for one in alert_list(node)["alerts"] if one["kind"] == "backup_missing"]
    node.cli("backup", "start", str(context.scratch / "backup"), "--recovery-file", str(context.scratch / "recovery"))
    _await_events(webhook, "backup_missing", ("firing", ""), ("resolved", ""))
    assert [body["groupKey"] for body in webhook.accepted].count(alert["id"]) == 2
    assert alert["id"] in node.cli("alert", "list", "--resolved").stdout
    assert eventually(lambda: set(webhook.heartbeats), "a heartbeat arrives") == {SECRET_PATH}
    _assert_room_matches_webhook(webhook, anna, node)


@pytest.mark.timeout(900)
def test_each_fault_fires_once_and_resolves_and_a_healthy_cluster_fires_nothing(context):
    watched = Watched(context)
    cluster = watched.cluster
    watched.notifier()
    # Only time can show that no alert is about to fire. The longest hold time is five times the base.
    time.sleep(6 * HOLD_SECONDS)
    watched.assert_nothing_else()

    # The notifying node fails while its alert is firing, and its successor must not repeat the alert.
    notifier = watched.notifier()
    other, third = (name for name in cluster.nodes if name != notifier)
    with cluster.full_disk(other):
        watched.expect("firing", "disk_filling", other)
        _await_delivery(cluster.nodes[other])
        _await_delivery(cluster.nodes[third])
        with cluster.killed(notifier):
            watched.expect("firing", "node_down", notifier)
        watched.expect("resolved", "node_down", notifier)
    watched.expect("resolved", "disk_filling", other)

    with cluster.stalled_backup():
        watched.expect("firing", "backup_stale", str(cluster.backup_target))
    watched.expect("resolved", "backup_stale", str(cluster.backup_target))
    watched.assert_nothing_else()


@pytest.mark.timeout(600)
def test_lost_quorum_reaches_the_webhook_at_once_and_the_room_afterwards(context):
    watched = Watched(context)
    watched.notifier()
    survivor = watched.nodes["c"]
    with watched.cluster.killed(watched.first, "b"):
        watched.expect("firing", "quorum_lost")
        (alert,) = alert_list(survivor)["alerts"]
        assert f"Unreachable nodes: {watched.first}, b." in alert["evidence"]
        eventually(lambda: [one["pending"] for one in alert_list(survivor)["channels"]] == [0, 1, 0], "only the room waits")

        # A node that restarts without a quorum still knows the alert, and does not repeat it.
        survivor.stop()
        survivor.launch()
        eventually(lambda: survivor.cli("alert", "list", "--json", check=False).stdout, "the node notifies again",
                   until=lambda text: text and json.loads(text).get("notifying_node") == "c")  # fmt: skip
        assert [one["id"] for one in alert_list(survivor)["alerts"]] == [alert["id"]]
    watched.expect("resolved", "quorum_lost")
    survivor.wait_ready()
    watched.assert_nothing_else()


@pytest.mark.timeout(600)
def test_silence_is_replicated_and_audited_and_ends(context):
    watched = Watched(context)
    a, b, _ = watched.nodes.values()
    a.cli("alert", "silence", "node_down", "c", "--for", "1h")
    audit_log.line(b, "alert.silence")
    with watched.cluster.killed("c"):
        (alert,) = eventually(lambda: alert_list(b)["alerts"], "the silenced alert is listed", 120)
        assert 0 < alert["silenced_until"] / 1000 - time.time() <= 3600
    eventually(lambda: not firing(b), "the silenced alert resolves")
    watched.assert_nothing_else()

    with watched.cluster.killed("c"):
        eventually(lambda: firing(b), "the silenced alert is listed", 120)
        b.cli("alert", "silence", "node_down", "--for", "5s")
        (end,) = [one["silenced_until"] for one in alert_list(b)["silences"] if "target" not in one]
        b.cli("alert", "unsilence", "node_down", "c")
        eventually(lambda: _events(watched.webhook, "node_down"), "the notification follows the end of the silences")
        assert time.time() >= end / 1000
        watched.expect("firing", "node_down", "c")
    watched.expect("resolved", "node_down", "c")
    audit_log.line(a, "alert.unsilence")
    assert alert_list(b)["silences"] == []
    for words in (["silence", "unknown"], ["silence", "node_down", "--for", "31d"], ["silence", "node_down", "--for", "forever"],
                  ["unsilence", "node_down", "c"]):  # fmt: skip
        assert a.cli("alert", *words, check=False).returncode == 1, words


@pytest.mark.timeout(600)
def test_clock_skew_and_audit_divergence_fire_and_resolve(context):
    webhook = Webhook(context)
    cluster = Cluster(context, 3, _settings(webhook, HOLD_SECONDS))
    a, _, c = cluster.nodes.values()
    for name in ("anna", "ben", "cleo"):
        a.create_account(name, "a long password")
    eventually(lambda: len(audit_log.lines(c, "user.create")) == 3, "node c has the audit entries")

    def restart(wrapper=()):
        c.stop()
        c.wrapper = list(wrapper)
        c.start()

    restart(clock.ahead(context, 30))
    _await_events(webhook, "clock_skew", ("firing", "c"))
    assert [node["disk"] for node in cluster.status(a)["nodes"]] == ["ok"] * 3
    restart()
    _await_events(webhook, "clock_skew", ("firing", "c"), ("resolved", "c"))
    # The heartbeats of a node with a skewed clock claim that its disk is full.
    assert _events(webhook, "disk_filling") == []

    c.stop()
    subprocess.run([binary("audit-forger"), c.data, c.key, SERVER_NAME, "change", "3", "--rows-only"], check=True, timeout=60)
    c.start()
    _await_events(webhook, "audit_divergence", ("firing", "c"))
    c.kill()
    a.cli("cluster", "remove", "c", "--force", "--yes")
    _await_events(webhook, "audit_divergence", ("firing", "c"), ("resolved", "c"))


@pytest.mark.timeout(300)
def test_expiring_certificate_and_failed_drill_fire_and_resolve(context):
    webhook = Webhook(context)
    node = context.node("only", settings=_settings(webhook, 2))
    certificate = Certificate(node.config_folder, ["localhost"], days=10)
    node.listen.append({"port": free_port(), "tls_certificate_file": str(certificate.chain), "tls_key_file": str(certificate.key)})
    node.write_config()
    node.start()

    def severities():
        return [(body["status"], body["commonLabels"]["severity"]) for body in webhook.accepted
                if body["commonLabels"]["alertname"] == "certificate_expiring"]  # fmt: skip

    eventually(lambda: severities() == [("firing", "warning")], "a warning about the certificate")
    Certificate(node.config_folder, ["localhost"], days=1)
    eventually(lambda: severities()[1:] == [("firing", "critical")], "the alert becomes critical")
    Certificate(node.config_folder, ["localhost"], days=90)
    eventually(lambda: severities()[2:] == [("resolved", "critical")], "the alert resolves")

    target = str(context.scratch / "backup")
    node.cli("backup", "start", target, "--recovery-file", str(context.scratch / "recovery"))

    def record_drill(**result):
        """Records a drill with the recovery key, as `warbler backup drill` does after its restore."""
        request = {"command": "backup.note-drill", "arguments": {"began_at": int(time.time() * 1000), **result}}
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(node.socket)
            connection.sendall(json.dumps(request).encode() + b"\n")
            assert json.loads(connection.makefile().readline())["ok"]

    record_drill(error="an object is corrupt")
    _await_events(webhook, "drill_failed", ("firing", target))
    assert "an object is corrupt" in node.cli("alert", "list").stdout
    record_drill()
    _await_events(webhook, "drill_failed", ("firing", target), ("resolved", target))
    assert _events(webhook, "backup_stale") == []


@pytest.mark.timeout(300)
def test_detection_alert_names_no_user_and_is_hidden_from_operators(context):
    webhook = Webhook(context)
    node = context.node("only", settings=_settings(webhook, 2, server=PUBLIC, **DETECTING)).start()
    node.create_account("victim", "a long password")
    operator, auditor = (RemoteUser(context, node, role).create_with_role(role).log_in() for role in ("operator", "auditor"))
    for _ in range(25):
        with pytest.raises(Refused):
            Client.login(node.port, "victim", "a wrong password")

    def detections():
        return json.loads(node.cli("detection", "list", "--json").stdout)["detections"]
    detection = eventually(detections, "the attack is detected")[0]["id"]
    eventually(lambda: ("firing", detection) in _events(webhook, "detection"), "the webhook receives the detection")
    assert "victim" not in json.dumps(webhook.accepted) and "127.0.0" not in json.dumps(webhook.accepted)

    assert detection in auditor.cli("alert", "list").stdout
    assert "detection" not in operator.cli("alert", "list", "--json").stdout
    assert operator.ask("alert.silence", {"kind": "detection", "duration": "1h"})[1]["code"] == "E-ACCESS-DENIED"
    assert operator.ask("alert.silence", {"kind": "node_down", "duration": "1h"})[1]["ok"]

    node.cli("detection", "dismiss", detection)
    eventually(lambda: ("resolved", detection) in _events(webhook, "detection"), "the alert resolves")
    assert "detection" not in operator.cli("alert", "list", "--json").stdout


@pytest.mark.timeout(300)
def test_failing_channel_delays_no_other_and_is_retried_with_the_same_id(context):
    webhook = Webhook(context)
    node = context.node("only", settings=_settings(webhook, 1)).start()

    def error(channel):
        return next(one.get("error", "") for one in alert_list(node)["channels"] if one["name"] == channel)

    # The room fails because its member has no account yet.
    _await_events(webhook, "backup_missing", ("firing", ""))
    eventually(lambda: "active account" in error("room"), "the error of the room is shown")

    anna, ben = Client.register(node.port, "anna"), Client.register(node.port, "ben")
    webhook.responds.clear()
    name = json.loads(node.cli("alert", "test", "--json").stdout)["target"]
    eventually(lambda: any(text.startswith("RESOLVED") for text in room_messages(anna, node)), "the room does not wait")
    webhook.status = 500
    webhook.responds.set()
    eventually(lambda: "500" in error("webhook"), "the error of the webhook is shown")
    webhook.status = 200
    _await_events(webhook, "test", ("firing", name), ("resolved", name))
    assert len(webhook.refused) > 1 and {body["id"] for body in webhook.refused} <= {body["id"] for body in webhook.accepted}
    _assert_room_matches_webhook(webhook, anna, node)
    shown = node.log_text() + node.cli("alert", "list").stdout + node.cli("cluster", "settings").stdout
    assert SECRET_PATH not in shown and SECRET_PATH.encode() not in (node.data / "alerts").read_bytes()

    # A restart repeats no alert, and the room follows the configuration.
    node.stop()
    node.settings["alerts"]["room_members"] = ["ben"]
    node.write_config()
    node.start().cli("alert", "test")
    _await_events(webhook, "test", *[("firing", name), ("resolved", name)] * 2)
    assert _events(webhook, "backup_missing") == [("firing", "")]
    _assert_room_matches_webhook(webhook, ben, node)
    assert room_messages(anna, node) == []


def _reconfigure(node, **sections):
    node.stop()
    node.settings = {**node.settings, **sections}
    node.write_config()
    node.launch()


@pytest.mark.timeout(400)
def test_failed_snapshot_and_lost_files_reach_the_notifying_node(context):
    webhook = Webhook(context)
    cluster = Cluster(context, 3, _settings(webhook, 1, testing={"alert_hold_seconds": 1, "snapshot_interval_seconds": 1}))
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    upload(anna, b"a file")

    def write_until(*expected):
        eventually(lambda: anna.create_room() and _events(webhook, "raft_snapshot_failed"), f"the webhook receives {expected}", 120,
                   until=lambda events: events == list(expected), interval=1)  # fmt: skip

    _reconfigure(c, storage={"reserve_low_bytes": 1 << 44, "reserve_critical_bytes": 1 << 43})
    anna.create_room()
    # A full node stores entries, and so takes snapshots, only while a quorum needs it.
    b.stop()
    _await_events(webhook, "raft_snapshot_failed", ("firing", "c"))
    assert alert_list(a)["notifying_node"] != "c"
    b.start()
    _reconfigure(c, storage={"reserve_low_bytes": 0, "reserve_critical_bytes": 0})
    write_until(("firing", "c"), ("resolved", "c"))

    for node in cluster.nodes.values():
        node.stop()
    copy = shutil.copytree(a.data / "media", context.scratch / "media")
    for node in cluster.nodes.values():
        shutil.rmtree(node.data / "media")
        node.launch()
    _await_events(webhook, "files_lost", ("firing", ""))
    shutil.copytree(copy, a.data / "media", dirs_exist_ok=True)
    _await_events(webhook, "files_lost", ("firing", ""), ("resolved", ""))


@pytest.mark.timeout(200)
def test_partition_without_rows_and_snapshot_raises_an_alert(context):
    webhook = Webhook(context)
    testing = {**SHORT_SNAPSHOTS["testing"], "alert_hold_seconds": 1}
    node = context.node("only", settings=_settings(webhook, 1, partitions={"count": 1}, testing=testing)).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(60):
        anna.send(room, f"t{number}", content(30_000, number).hex())
    await_snapshots(node)
    stop_after_compactions(node)
    # A further snapshot would cause a compaction, which stops the node when it reads the corrupt table.
    node.settings["testing"] = {"alert_hold_seconds": 1}
    node.write_config()
    corrupt_snapshot(node)
    shutil.rmtree(node.data / "state")
    node.launch()
    _await_events(webhook, "partition_unavailable", ("firing", "node-1"))


@pytest.mark.timeout(400)
def test_equally_slow_disks_raise_one_alert_for_each_node(context):
    webhook = Webhook(context)
    cluster = BalancedCluster(context, _settings(webhook, 1))
    names = [node["name"] for node in cluster.status()["nodes"]]

    def expect(*states):
        eventually(lambda: sorted(_events(webhook, "disk_slow")), f"all disks are {states}", 120,
                   until=lambda events: events == sorted((state, name) for state in states for name in names))  # fmt: skip

    with ExitStack() as faults:
        for node in cluster.running():
            faults.enter_context(cluster.slow_disk(node, 0.3))
        expect("firing")
    expect("firing", "resolved")


def _await_heartbeats(webhook):
    count = len(webhook.heartbeats)
    eventually(lambda: len(webhook.heartbeats) > count + 1, "heartbeats arrive", 90)


@pytest.mark.timeout(400)
def test_heartbeat_survives_the_notifying_node_and_stops_without_a_quorum(context):
    webhook = Webhook(context)
    settings = _settings(webhook, 2, rate_limits=None, limits=None)
    first = context.node("a", settings=settings)
    first.add_tls_listener(Transport.TLS)
    first.start()
    _await_heartbeats(webhook)
    _, b, c = Cluster(context, 3, settings, first_node=first).nodes.values()
    first.kill()
    _await_heartbeats(webhook)
    b.kill()
    eventually(lambda: ("quorum_lost", "") in firing(c) and alert_list(c).get("notifying_node") == "c", "the survivor notifies")
    count = len(webhook.heartbeats)
    # Only time can show that no request follows.
    time.sleep(6)
    assert len(webhook.heartbeats) == count
    b.launch()
    _await_heartbeats(webhook)


@pytest.mark.timeout(300)
def test_heartbeat_follows_the_outbound_settings_and_stays_secret(context):
    webhook, proxy = Webhook(context), context.cleanup.enter_context(HTTPProxy())
    alerts = {"heartbeat_url": webhook.url.replace("127.0.0.1", "monitor.example")}
    outbound = {"proxy": proxy.url, "allowed_hosts": ["other.example"]}
    node = context.node("only", settings=_settings(webhook, 1, alerts=alerts, outbound=outbound)).start()
    eventually(lambda: "monitor.example is not in `outbound.allowed_hosts`" in node.log_text(), "the refusal is logged")
    assert proxy.requests == []

    _reconfigure(node, outbound={**outbound, "allowed_hosts": ["monitor.example"]})
    _await_heartbeats(webhook)
    assert "monitor.example" in proxy.requests[0][1]
    assert alert_list(node)["heartbeat"].startswith("delivered at ")
    webhook.status = 404
    eventually(lambda: "HTTP status 404" in node.log_text(), "the failure is logged")
    listed = node.cli("alert", "list").stdout
    assert "HTTP status 404" in listed and SECRET_PATH not in listed
    settings = node.cli("cluster", "settings").stdout
    assert "alerts.heartbeat_url" in settings and SECRET_PATH not in settings + node.log_text()


@pytest.mark.timeout(300)
def test_drill_server_does_not_inherit_the_heartbeat_url(context, monkeypatch):
    node = context.node("only", settings={"partitions": {"count": 2}}).start()
    Client.register(node.port, "anna").create_room()
    key = str(context.scratch / "recovery")
    node.cli("backup", "start", str(context.scratch / "backup"), "--recovery-file", key)
    wait_for_backup(node)
    # A short drill ends before a first heartbeat is due, but no server starts with this URL.
    node.settings["alerts"] = {"heartbeat_url": "ftp://example.org"}
    node.write_config()
    monkeypatch.setenv("WARBLER_ALERTS__HEARTBEAT_URL", "ftp://example.org")
    node.cli("backup", "drill", "--config", str(node.config), "--recovery-file", key, "--work-dir", str(context.scratch), timeout=200)


@pytest.mark.parametrize("setting", ["webhook_url", "heartbeat_url"])
def test_invalid_url_stops_the_node_without_showing_the_url(context, setting):
    node = context.node("only", settings={"alerts": {setting: "ftp://example.org" + SECRET_PATH}})
    with pytest.raises(NotReady) as failure:
        node.start()
    assert failure.value.status == 78
    assert f"alerts.{setting}" in node.log_text() and SECRET_PATH not in node.log_text()
