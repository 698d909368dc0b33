"""The alert rules and dashboards of Deploy/Monitoring, with real Prometheus and Alertmanager."""

import json
import math
import re
import subprocess
from contextlib import contextmanager

import pytest
import yaml

from harness.eventually import eventually
from harness.faults import FaultCluster
from harness.matrix import Client
from harness.media_store import add_store
from harness.node import free_port
from harness.prerequisites import unpacked_command
from harness.prometheus import MONITORING, SPEEDUP, Prometheus
from harness.sites import Certificate

REPOSITORY = MONITORING.parents[1]
RULES = [
    rule for group in yaml.safe_load((MONITORING / "warbler-alerts.yml").read_text())["groups"] for rule in group["rules"]
]


def _check(program, package, *arguments):
    command = [*unpacked_command(f"usr/bin/{program}", package), *arguments]
    done = subprocess.run(command, cwd=MONITORING, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_every_alert_rule_has_a_passing_unit_test_and_a_runbook_entry():
    _check("promtool", "prometheus", "check", "config", "prometheus.yml")
    _check("promtool", "prometheus", "test", "rules", "warbler-alerts.test.yml")
    _check("amtool", "prometheus-alertmanager", "check-config", "alertmanager.yml")

    names = {rule["alert"] for rule in RULES}
    tests = yaml.safe_load((MONITORING / "warbler-alerts.test.yml").read_text())["tests"]
    checks = {(check["alertname"], "exp_alerts" in check) for test in tests for check in test["alert_rule_test"]}
    assert checks == {(name, fires) for name in names for fires in (True, False)}

    runbook = "Specs/Reference/Runbook.md"
    entries = re.findall(r"^### (\w+)\n\n\*\*(\w+)\.\*\*", (REPOSITORY / runbook).read_text(), re.MULTILINE)
    assert sorted(entries) == sorted((rule["alert"], rule["labels"]["severity"].capitalize()) for rule in RULES)
    for rule in RULES:
        assert rule["annotations"]["runbook"] == f"warbler guide Runbook#{rule['alert'].lower()}"

    # The unit tests supply their own series, so they would not notice a renamed metric.
    definitions = "".join(path.read_text() for path in REPOSITORY.glob("Sources/System/Observability/MetricNames*"))
    for rule in RULES:
        for metric in re.findall(r"\b(?:warbler|process)_\w+", rule["expr"]):
            assert f'"{metric.removesuffix("_bucket")}"' in definitions, metric
    for inhibition in yaml.safe_load((MONITORING / "alertmanager.yml").read_text())["inhibit_rules"]:
        for matcher in inhibition["source_matchers"] + inhibition["target_matchers"]:
            assert {f"Warbler{name}" for name in re.findall(r"(?:Warbler\(?|\|)(\w+)", matcher)} <= names, matcher


def _monitored_cluster(context):
    """Returns a healthy cluster with TLS and a backup, and its Prometheus."""
    certificate = Certificate(context.scratch, ["localhost"], days=90)
    files = {"tls_certificate_file": str(certificate.chain), "tls_key_file": str(certificate.key)}
    cluster = FaultCluster(
        context, prepare=lambda node: node.listen.append({"address": "127.0.0.1", "port": free_port(), **files})
    ).start_backup()
    return cluster, Prometheus(context, cluster.nodes.values())


def _dashboard_queries():
    for path in sorted((MONITORING / "Dashboards").glob("*.json")):
        for panel in json.loads(path.read_text())["panels"]:
            for target in panel["targets"]:
                expression = target["expr"].replace("$job", "warbler").replace("$__rate_interval", "1m")
                yield expression, set(re.findall(r"\{\{(\w+)\}\}", target["legendFormat"]))


@pytest.mark.timeout(600)
def test_healthy_cluster_fires_no_alert_and_every_dashboard_query_returns_data(context):
    cluster, prometheus = _monitored_cluster(context)
    add_store(cluster.running()[0], context.scratch / "store", "1MiB")
    clients = [Client.register(node.port, f"user-{name}") for name, node in cluster.nodes.items()]
    rooms = [client.create_room() for client in clients]
    sent = 0

    def chat_and_query(expression):
        nonlocal sent
        for client, room in zip(clients, rooms):
            client.send(room, f"t{sent}", "hello")
            sent += 1
        return prometheus.query(expression)

    # Some rules wait for hours before they fire, so no alert may even be pending for five (shortened) minutes.
    window = f"{300 // SPEEDUP}s"
    quiet = f"count(up offset {window} == 1) == 3 unless on () count_over_time(ALERTS[{window}])"
    eventually(lambda: chat_and_query(quiet), "no alert is pending", 300, interval=1)
    assert prometheus.notifications == []
    assert [rule["health"] for rule in prometheus.rules()] == ["ok"] * len(RULES)

    queries = list(_dashboard_queries())
    assert len(queries) > 40
    for expression, legend in queries:
        series = prometheus.query(expression)
        assert series and all(math.isfinite(value) and legend <= labels.keys() for labels, value in series), expression
    context.note(f"{len(RULES)} rules, {len(queries)} dashboard queries")

    for expression, expected in {
        "sum(warbler_messages_sent_total)": sent,
        "sum(warbler_active_users)": 3,
        "min(warbler_cluster_nodes)": 3,
        "min(warbler_cluster_failures_tolerated)": 1,
        "min(warbler_backup_targets)": 1,
        "max(warbler_backup_lag_seconds)": 0,
        "max(time() - warbler_backup_restorable_timestamp_seconds) < bool 300": 1,
        "min(warbler_disk_size_bytes)": 320 << 20,
        'sum(warbler_peer_up{peer=~"b|c"})': 4,
    }.items():
        eventually(lambda: prometheus.query(expression), expression, until=lambda series: series == [({}, expected)])


@pytest.mark.timeout(1200)
def test_killed_node_lost_quorum_full_disk_and_stalled_backup_fire_and_resolve(context):
    cluster, prometheus = _monitored_cluster(context)
    instance = prometheus.instance(cluster.nodes["c"])

    def check(fault, name, *consequences, **labels):
        eventually(lambda: prometheus.query("count(up == 1) == 3 unless on () ALERTS"), "no alert is pending", 180)
        first = len(prometheus.notifications)
        with fault:
            alert = prometheus.wait_notified(name, "firing", **labels)
            assert all(value in alert["annotations"]["summary"] for value in labels.values()), alert
        prometheus.wait_notified(name, "resolved", **labels)
        fired = {one["labels"]["alertname"] for one in prometheus.notifications[first:] if one["status"] == "firing"}
        assert fired <= {name, *consequences}, fired

    @contextmanager
    def stopped_backup():
        cluster.nodes["a"].cli("backup", "stop", str(cluster.backup_target))
        yield
        cluster.start_backup()

    # On a slow machine, a fault lasts long enough for its consequences to fire too.
    degraded = ("WarblerNodeDown", "WarblerNodeNotReady", "WarblerPeerUnreachable", "WarblerNoFailureTolerance")
    check(cluster.stalled_backup(), "WarblerBackupStalled", target=str(cluster.backup_target))
    check(cluster.full_disk("c"), "WarblerDiskFull", "WarblerDiskSpaceLow", "WarblerNodeDegraded", instance=instance)
    *_, other, leader = sorted(cluster.nodes, key=lambda name: cluster.nodes[name].metric("warbler_partition_is_leader"))
    changes = cluster.nodes[other].metric("warbler_leader_changes_total")
    check(cluster.killed(leader), "WarblerNodeDown", *degraded, instance=prometheus.instance(cluster.nodes[leader]))
    assert cluster.nodes[other].metric("warbler_leader_changes_total") > changes
    no_backup = ("WarblerBackupStalled", "WarblerBackupNotRunning")
    check(cluster.killed("b", "c"), "WarblerQuorumLost", *no_backup, *degraded, job="warbler")
    check(stopped_backup(), "WarblerBackupMissing", job="warbler")
