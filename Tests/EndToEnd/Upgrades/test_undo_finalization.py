"""Returns to release 0.9.0 with a restore after the audit log has been truncated, and upgrades again."""

from datetime import datetime, timedelta

import pytest

from harness.admin_commands import call_as_root
from harness.audit_log import audit
from harness.backups import backup_status, restore, take_restore_point, wait_for_backup, wait_for_drill
from harness.clock import ahead
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import Release
from harness.raft_snapshots import SHORT_SNAPSHOTS, await_snapshots, control_and_audit

DAY = 86_400
AGE = 200 * DAY


def _settings(truncation_wait):
    return {"partitions": {"count": 1}, "testing": {**SHORT_SNAPSHOTS["testing"], "truncation_wait_seconds": truncation_wait}}


def _entries(node):
    return audit(node, "list", "--count", 1000)["entries"]


def _start_in_the_past(context):
    node = context.node(settings=_settings(600), release=Release.PREVIOUS)
    node.wrapper = ahead(context, -AGE)
    Client.register(node.start().port, "anna")
    return node


def _fill_bundle(node):
    while call_as_root(node, "audit.status")["result"]["entries"] < 260:
        call_as_root(node, "user.list")


def _restart(node, wrapper, truncation_wait=600):
    node.wrapper, node.settings = wrapper, _settings(truncation_wait)
    node.write_config()
    node.restart_as(Release.CURRENT)


def _finalize_and_expire(context, node, away):
    """Expires 256 entries and truncates the logs. `away` is the moved backup target, if any."""
    _restart(node, ahead(context, 0, uptime_speed=100 * DAY), 0 if away else 600)
    node.cli("cluster", "finalize", "--without-backup")
    Client.register(node.port, "ben")
    node.cli("audit", "keep", "90d", "--shorten")
    eventually(lambda: audit(node, "status")["last_expired_entry"] == 256, "the entries expire", 120)
    await_snapshots(node, partitions=control_and_audit)
    _restart(node, [])
    if away:
        node.stop()
        away.rename(context.scratch / "target")
        node.start()
        eventually(lambda: backup_status(node).get("unrestorable_periods"), "a base backup ends the gap", 60)
        # The last drill is overdue if it ran in the past.
        node.cli("backup", "drill", timeout=120)
    wait_for_backup(node)
    assert bool(backup_status(node).get("unrestorable_periods")) == bool(away)


def _restore(context, node, moment):
    wait_for_backup(node)
    node.stop()
    new = context.node("new", settings=_settings(600))
    done = restore(new, context.scratch / "recovery", moment=moment)
    assert done.returncode == 0 and "audit log" not in done.stderr, done.stderr
    return new.start()


def _back_up(context, node):
    """Starts a backup, and returns its target and a time that it covers."""
    target = context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(context.scratch / "recovery"))
    wait_for_drill(node, "passed")
    moment = take_restore_point()
    Client.register(node.port, "later")
    # A node ships its last entries when it stops. With a clock in the past, its status cannot confirm them.
    node.restart_as(node.release)
    return target, moment


@pytest.mark.timeout(300)
def test_restore_keeps_the_expiry_of_entries_that_never_reached_the_backup(context):
    node = _start_in_the_past(context)
    target, moment = _back_up(context, node)
    away = target.rename(context.scratch / "away")
    _fill_bundle(node)
    _finalize_and_expire(context, node, away)
    new = _restore(context, node, str(datetime.fromisoformat(moment) - timedelta(seconds=AGE)))
    assert _entries(new)[0]["number"] == 257


@pytest.mark.timeout(400)
@pytest.mark.parametrize("is_interrupted", [False, True])
def test_previous_release_starts_on_a_restore_from_before_the_finalization(context, is_interrupted):
    node = _start_in_the_past(context)
    _fill_bundle(node)
    node.wrapper = []
    target, moment = _back_up(context, node.restart_as(Release.PREVIOUS))
    _finalize_and_expire(context, node, target.rename(context.scratch / "away") if is_interrupted else None)
    entries = _entries(node)

    new = _restore(context, node, moment).restart_as(Release.PREVIOUS)
    assert _entries(new)[256 : 256 + len(entries)] == entries
    new.cli("rebuild")
    cluster = Cluster(context, 2, _settings(600), first_node=new, release=Release.PREVIOUS)
    cluster.wait_until(lambda status: status["audit_log"] == "identical on 2 of 2 nodes")
    for member in cluster.nodes.values():
        member.cli("rebuild")

    cluster.add("c")
    nodes = list(cluster.nodes.values())
    nodes[1].restart_as(Release.CURRENT)
    room = Client.register(nodes[1].port, "carl").create_room()
    nodes[1].cli("hold", "place", room)
    for member in (nodes[0], nodes[2]):
        member.restart_as(Release.CURRENT)
    eventually(lambda: new.cli("cluster", "finalize", "--without-backup", check=False).returncode == 0, "finalization")
    for member in nodes:
        await_snapshots(member, partitions=control_and_audit)
        assert not list(member.data.glob("divergence*"))
    cluster.wait_until(lambda status: status["audit_log"] == "identical on 3 of 3 nodes")
