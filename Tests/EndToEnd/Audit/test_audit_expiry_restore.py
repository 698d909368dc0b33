"""A restore to a time before the expiry of audit entries that the backup never received."""

from datetime import datetime, timedelta

import pytest

from harness.admin_commands import call_as_root
from harness.audit_log import audit
from harness.backups import backup_status, restore, take_restore_point, wait_for_backup, wait_for_drill
from harness.clock import ahead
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
    node = context.node(settings=_settings(600))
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


def _expire(context, node, away):
    """Expires 256 entries and truncates the logs. `away` is the moved backup target."""
    _restart(node, ahead(context, 0, uptime_speed=100 * DAY), 0)
    Client.register(node.port, "ben")
    node.cli("audit", "keep", "90d", "--shorten")
    eventually(lambda: audit(node, "status")["last_expired_entry"] == 256, "the entries expire", 120)
    await_snapshots(node, partitions=control_and_audit)
    _restart(node, [])
    node.stop()
    away.rename(context.scratch / "target")
    node.start()
    eventually(lambda: backup_status(node).get("unrestorable_periods"), "a base backup ends the gap", 60)
    # The last drill is overdue if it ran in the past.
    node.cli("backup", "drill", timeout=120)
    wait_for_backup(node)
    assert backup_status(node).get("unrestorable_periods")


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
    _expire(context, node, away)
    new = _restore(context, node, str(datetime.fromisoformat(moment) - timedelta(seconds=AGE)))
    assert _entries(new)[0]["number"] == 257
