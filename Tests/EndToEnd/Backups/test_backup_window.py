"""Tests of the backup window: base backups, expiry, interruptions and `warbler backup keep`."""

import json
import time

import pytest

from harness.admin_commands import audit_entries, wait_for_audit_entry
from harness.alerts import firing
from harness.backups import backup_status, control_leader, restore, stored_files, wait_for_backup, without_parity
from harness.cluster import Cluster
from harness.defaults import FEW, REMOTE_ADMIN_SETTINGS
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.messages import read_messages
from harness.raft_snapshots import data_partitions
from harness.remote_cli import RemoteUser


def _settings(**testing):
    return {**FEW, "testing": {"snapshot_log_bytes": 4096, "backup_retry_seconds": 1, **testing}}


def _utc(seconds):
    return time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(seconds))


def _start(context, node):
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    return key, target


def _send(client, room, name, count=30):
    """Sends messages, and returns a second at whose end the room has the returned messages."""
    for number in range(count):
        client.send(room, f"{name}-{number}", f"{name} {number}")
    second, messages = int(time.time()), read_messages(client, room)
    # Restore points have a resolution of one second.
    time.sleep(max(0, second + 1.05 - time.time()))
    return second, messages


def _restored(context, name, key, second=None):
    new = context.node(name, settings=FEW)
    result = restore(new, key, moment=second and _utc(second))
    assert result.returncode == 0, result.stderr
    return new.start(), json.loads(result.stdout)["result"]


def _assert_refused(context, key, second, reason):
    result = restore(context.node(f"refused{second}", settings=FEW), key, moment=_utc(second))
    assert result.returncode == 64 and "E-RESTORE-TIME" in result.stderr and reason in result.stderr, result.stderr


@pytest.mark.ci
@pytest.mark.timeout(90)
def test_expired_base_backups_are_deleted_and_the_newest_one_restores(context):
    node = context.node("one", settings=_settings(backup_day_seconds=1)).start()
    node.cli("backup", "keep", "1")
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    begun = int(time.time())
    key, target = _start(context, node)
    first = set(target.glob("base/*"))
    _send(anna, room, "first", 1)
    _, messages = _send(anna, room, "second")
    eventually(
        lambda: backup_status(node)["history_starts_at"] // 1000 > begun and not first & set(target.glob("base/*")),
        "the first base backup expires", 30,
    )  # fmt: skip
    node.stop()
    _assert_refused(context, key, begun, "before the backup window")
    new, result = _restored(context, "new", key)
    assert 0 < result["bytes_read"] <= sum(file.stat().st_size for file in target.glob("*/*"))
    assert read_messages(anna.clone(new.port), room) == messages


@pytest.mark.timeout(300)
def test_every_time_in_the_window_restores_across_failovers_and_a_takeover(context):
    settings = _settings(backup_day_seconds=3)
    cluster = Cluster(context, 3, settings)
    node = cluster.nodes["a"]
    node.cli("backup", "keep", "5")
    eventually(lambda: backup_status(node)["window_days"] == 5, "the shorter window takes effect")
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key, target = _start(context, node)
    points = [_send(anna, room, "early")]
    while backup_status(node)["history_starts_at"] // 1000 <= points[0][0]:
        points.append(_send(anna, room, f"round{len(points)}"))
        if len(points) == 8:
            leader = control_leader(cluster)
            leader.kill()
            leader.start()
            anna = anna.clone(node.port)
    wait_for_backup(node)
    node.cli("backup", "keep", "1000")
    wait_for_backup(node)
    start = backup_status(node)["history_starts_at"] // 1000
    assert start <= time.time() - 15, "the backup does not cover the window"
    for one in cluster.running():
        one.kill()
    _assert_refused(context, key, start - 1, "before the backup window")
    points = [point for point in points if point[0] >= start]
    for second, messages in (points[0], points[len(points) // 2], points[-1]):
        new, _ = _restored(context, f"at{second}", key, second)
        assert read_messages(anna.clone(new.port), room) == messages, second
        new.stop()

    # A restored server returns to the window of 5 days, which must not delete the earlier timeline.
    branch = context.node("branch", settings=settings)
    assert restore(branch, key, moment=_utc(points[0][0])).returncode == 0
    branch.start()
    old = {file for kind in ("base", "merged") for file in target.glob(f"{kind}/*")}
    _start(context, branch)
    _, messages = _send(anna.clone(branch.port), room, "branch")
    new, _ = _restored(context, "earlier", key, points[-1][0])
    # Sessions end if the restored server truncated its log before the takeover.
    assert read_messages(Client.login(new.port, anna.user), room) == points[-1][1]
    new.stop()
    branch.cli("backup", "keep", "1", "--yes")
    eventually(lambda: not any(file.exists() for file in old), "the earlier timeline expires", 60)
    branch.stop()
    new, _ = _restored(context, "last", key)
    assert read_messages(anna.clone(new.port), room) == messages


@pytest.mark.timeout(180)
def test_target_that_fell_behind_truncation_continues_with_a_new_base_backup(context):
    node = context.node("one", settings=_settings(truncation_wait_seconds=5)).start()
    anna = Client.register(node.port, "anna")
    thief = Client.login(node.port, anna.user)
    room = anna.create_room()
    key, target = _start(context, node)
    before, earlier = _send(anna, room, "before", 2)
    _send(anna, room, "shipped", 1)
    wait_for_backup(node)
    away = target.rename(context.scratch / "away")
    thief.post("/_matrix/client/v3/logout", {})
    during, _ = _send(anna, room, "during")
    end, partition = max((one["last_index"], number) for number, one in data_partitions(node).items())
    _, messages = _send(anna, room, "away", 100)
    eventually(
        lambda: data_partitions(node)[partition], f"truncation stops waiting and passes {end}", 60,
        until=lambda one: one["compacted_index"] > end,
    )  # fmt: skip
    away.rename(target)
    wait_for_backup(node)
    (gap,) = eventually(lambda: backup_status(node).get("unrestorable_periods"), "the status names the gap")
    assert before < gap["starts_at"] // 1000 <= during < gap["ends_at"] // 1000 and gap["cause"] == "interruption"
    node.stop()
    new, _ = _restored(context, "new", key)
    assert read_messages(anna.clone(new.port), room) == messages
    new.stop()
    _assert_refused(context, key, during, "interrupted")
    old, _ = _restored(context, "old", key, before)
    assert read_messages(Client.login(old.port, anna.user), room) == earlier
    with pytest.raises(Refused):
        thief.clone(old.port).sync()


@pytest.mark.timeout(180)
def test_status_names_a_small_object_that_is_lost_after_the_node_has_truncated_its_entries(context):
    node = context.node("one", settings=_settings(truncation_wait_seconds=1, snapshot_log_bytes=16_384)).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key, target = _start(context, node)
    _send(anna, room, "lost", 1)
    wait_for_backup(node)
    shipped, _ = _send(anna, room, "shipped", 1)
    wait_for_backup(node)
    away = target.rename(context.scratch / "away")
    assert not list(away.glob("merged/*"))
    without_parity(stored_files(away / "log")[0]).unlink()
    _send(anna, room, "during")
    end, partition = max((one["last_index"], number) for number, one in data_partitions(node).items())
    _, messages = _send(anna, room, "away", 300)
    eventually(
        lambda: data_partitions(node)[partition], f"truncation passes {end}", 60,
        until=lambda one: one["compacted_index"] > end,
    )  # fmt: skip
    away.rename(target)
    wait_for_backup(node)
    gap = backup_status(node)["unrestorable_periods"][0]
    assert gap["cause"] == "damage" and gap["starts_at"] // 1000 < shipped <= gap["ends_at"] // 1000
    node.stop()
    new, _ = _restored(context, "new", key)
    assert read_messages(anna.clone(new.port), room) == messages


@pytest.mark.timeout(120)
def test_shortening_the_window_shows_what_it_deletes_and_needs_approval(context):
    node = context.node(settings={**REMOTE_ADMIN_SETTINGS, "testing": {"backup_day_seconds": 1}}).start()
    olga, otto = (RemoteUser(context, node, name).create_with_role("owner").log_in() for name in ("olga", "otto"))
    _, target = _start(context, node)
    assert backup_status(node)["window_days"] == 30
    first = stored_files(target / "base")[0]

    def preview():
        return olga.json("backup", "keep", "1", "--dry-run")["deletes"][0]

    assert eventually(preview, "a base backup is older than a day", 60, until=lambda one: one["objects"])["size_bytes"]
    assert olga.json("backup", "keep", "4000")["window_days"] == 4000
    longer = backup_status(node)["content_removal"]["from_targets_within_seconds"]
    assert "error" in olga.ask("backup.keep", {"days": 1})[1], "the window was shortened without a confirmation"
    assert node.cli("backup", "keep", "0", check=False).returncode != 0
    request = olga.json("backup", "keep", "1", "--yes")
    assert request["state"] == "pending" and backup_status(node)["window_days"] == 4000 and first.exists()
    otto.cli("approval", "approve", request["id"], request["target"])
    assert olga.json("backup", "keep", "2", "--yes")["state"] == "pending", "the approval covered another window"
    assert olga.json("backup", "keep", "1", "--yes")["scheduled_window"]["days"] == 1
    wait_for_audit_entry(node, action="backup.keep", actor=olga.user, approver=otto.user)
    eventually(lambda: not first.exists(), "the first base backup is deleted", 30)
    assert backup_status(node)["content_removal"]["from_targets_within_seconds"] < longer


@pytest.mark.timeout(180)
def test_shorter_window_deletes_nothing_if_it_is_cancelled_within_the_delay(context):
    cluster = Cluster(context, 3, _settings(backup_day_seconds=5, alert_hold_seconds=1))
    a, b, c = cluster.nodes.values()
    a.cli("backup", "keep", "12")
    _, target = _start(context, a)
    first = stored_files(target / "base")[0]

    def keep(node, *words):
        return json.loads(node.cli("backup", "keep", *words, "--json").stdout)

    eventually(lambda: keep(a, "1", "--dry-run")["deletes"][0]["objects"], "a base backup is older than a day", 60)
    scheduled = keep(a, "1", "--yes")["scheduled_window"]
    eventually(lambda: ("backup_window_shortened", "") in firing(b), "the alert fires")
    assert backup_status(b)["scheduled_window"] == scheduled and backup_status(b)["window_days"] == 12
    assert "scheduled_window" not in keep(c, "--cancel")
    assert c.cli("backup", "keep", "--cancel", check=False).returncode == 1
    eventually(lambda: "12 days, then 1 days" in str(audit_entries(a, "backup.keep")), "the cancellation is audited")
    eventually(
        lambda: backup_status(a)["targets"][0]["restorable_until"] > scheduled["effective_at"],
        "the backup passes the end of the delay", 60,
    )  # fmt: skip
    assert first.exists() and backup_status(a)["window_days"] == 12
    assert ("backup_window_shortened", "") not in firing(b)
