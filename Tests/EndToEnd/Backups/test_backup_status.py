"""Tests of what the nodes report about a backup target that is slow or unreachable."""

import time

import pytest

from harness import media
from harness.alerts import alert_list
from harness.backups import FAST_RETRY, backup_status, control_leader, wait_for_backup
from harness.console import ConsoleCluster
from harness.doctor import check_ids, run_doctor
from harness.eventually import eventually
from harness.matrix import Client
from harness.remotes import start_webdav
from harness.wire import Transport


def _target(node):
    return backup_status(node)["targets"][0]


def _start(context, node, target):
    node.cli("backup", "start", str(target), "--recovery-file", str(context.scratch / "recovery"))
    return wait_for_backup(node)["restorable_until"]


@pytest.mark.timeout(500)
@pytest.mark.parametrize("silent", [False, True], ids=["refusing", "hanging"])
def test_every_node_reports_the_last_confirmed_state_of_an_unreachable_target(context, silent):
    remote = start_webdav(context)
    settings = {"limits": None, "rate_limits": None, "testing": {"alert_hold_seconds": 2, "backup_retry_seconds": 1}}
    # The first node already has a TLS listener.
    cluster = ConsoleCluster(context, 3, settings, lambda name, node: name == "a" or node.add_tls_listener(Transport.TLS))
    owner, leader = cluster.sign_in("owner"), control_leader(cluster)
    # The other nodes are not asked before the outage.
    confirmed = _start(context, leader, remote.target)
    with remote.proxy.outage(silent=silent):
        began = time.time()
        media.upload(Client.register(cluster.nodes["b"].port, "anna"), b"a file")
        eventually(lambda: leader.metric("warbler_backup_healthy") == 0, "the metric shows the outage", 150)
        for node in cluster.running():
            seen = eventually(lambda node=node: _target(node), "the node has an error", until=lambda one: one["error"])
            assert seen["unconfirmed"] and not seen["healthy"], seen
            assert confirmed <= seen["restorable_until"] <= began * 1000, seen
            assert began - 5 < seen["unreachable_since"] / 1000 < time.time(), seen
            assert seen["pending_entries"] and seen["lag_seconds"] <= time.time() - began + 5, seen
            assert "backup-running" in check_ids(run_doctor(node))
            eventually(lambda node=node: _target(node)["file_lag_seconds"], "the file is pending", 90)
        for command in (["status"], ["backup", "status"]):
            text = leader.cli(*command, check=False).stdout
            assert "unknown (last confirmed: " in text and "unreachable since" in text.lower(), text
        page = owner.get("backups").text
        assert "Last confirmed" in page and "Unreachable since" in page and "No backup is" not in page, page
        eventually(lambda: "last confirmed up to" in str(alert_list(leader)), "the alert fires", 90)

        # Neither a new leader nor a restarted node starts counting again.
        leader.stop()
        leader.start()
        after = eventually(lambda: _target(leader), "the node learns the state", until=lambda one: one["lag_seconds"])
        assert after["restorable_until"] == seen["restorable_until"] and after["lag_seconds"] >= seen["lag_seconds"]
        successor = control_leader(cluster)
        assert successor.metric("warbler_backup_restorable_timestamp_seconds") == seen["restorable_until"] / 1000
        assert successor.metric("warbler_backup_lag_seconds") >= seen["lag_seconds"]
    eventually(
        lambda: _target(leader), "the backup recovers", 150,
        until=lambda one: one["healthy"] and not {"unconfirmed", "unreachable_since"} & one.keys(),
    )  # fmt: skip


@pytest.mark.timeout(180)
def test_slow_target_stays_healthy(context):
    remote, node = start_webdav(context), context.node(settings=FAST_RETRY).start()
    confirmed = _start(context, node, remote.target)
    remote.proxy.delay = 2
    seen = _target(node)
    assert seen["unconfirmed"] and seen["healthy"] and "unreachable_since" not in seen, seen
    assert seen["restorable_until"] >= confirmed


@pytest.mark.timeout(90)
def test_values_are_unknown_if_the_node_has_not_read_the_target_since_its_start(context):
    target, node = context.scratch / "target", context.node(settings=FAST_RETRY).start()
    _start(context, node, target)
    node.stop()
    target.rename(context.scratch / "away")
    status = backup_status(node.start())
    seen = {**status["targets"][0], **status["checks"][0]}
    names = "restorable_until lag_seconds pending_entries file_lag_seconds pending_files size_bytes lost_objects"
    assert {seen[name] for name in names.split()} == {None} and seen["error"], seen
    assert "unknown" in node.cli("backup", "status", check=False).stdout
