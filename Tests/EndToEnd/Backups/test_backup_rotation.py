"""Tests of backups across routine rotations of the server keys, and against the thief of a node."""

import shutil
import subprocess
import time

import pytest

from harness.backup_thief import BackupThief
from harness.backups import (
    FAST_RETRY,
    backup_status,
    block_next_base_backup,
    restore,
    stored_files,
    wait_for_backup,
    without_parity,
)
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.messages import read_messages
from harness.node import binary
from harness.wire import Transport


def _verify(key, target):
    command = [binary("warbler"), "backup", "verify", target, "--recovery-file", key]
    return subprocess.run(command, capture_output=True, text=True)


def _wait_until_advanced(node):
    """Waits until the backup, which may be unhealthy, has all earlier writes. Returns the status of its target."""
    now = int(time.time() * 1_000)
    # An idle server writes a manifest only every five minutes.
    Client.register(node.port, f"user{now}")
    return eventually(
        lambda: backup_status(node)["targets"][0], "the backup advances", 60,
        until=lambda one: (one.get("restorable_until") or 0) > now,
    )  # fmt: skip


def _restored(context, name, key, place, moment=None, has_stolen_signature=False, **options):
    node = context.node(name, settings=FAST_RETRY)
    result = restore(node, key, place, moment, **options)
    assert result.returncode == 0, result.stderr
    assert ("the thief may have forged it" in result.stderr) == has_stolen_signature, result.stderr
    return node.start()


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_routine_rotation_keeps_the_recovery_file_valid(context):
    node = context.node(settings=FAST_RETRY).start()
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    wait_for_backup(node)
    node.cli("keys", "rotate", "--cluster")
    anna.send(room, "later", "after the rotation")
    wait_for_backup(node)
    assert (target / "manifest-copy").read_bytes().endswith(b"WBLSIGN1"), "the signer is unchanged"
    node.cli("backup", "drill")
    node.cli("snapshot", "export", str(context.scratch / "snapshot"), "--recovery-file", str(key))
    for place in ("target", "snapshot"):
        new = _restored(context, f"from-{place}", key, context.scratch / place)
        assert read_messages(anna.clone(new.port), room) == read_messages(anna, room)


@pytest.mark.timeout(300)
def test_timelines_with_different_generations_share_a_target(context):
    node = context.node(settings=FAST_RETRY).start()
    key, target, snapshot = (context.scratch / name for name in ("recovery", "target", "snapshot"))
    option = ["--recovery-file", str(key)]
    node.cli("snapshot", "export", str(snapshot), *option)
    for _ in range(2):
        node.cli("keys", "rotate", "--cluster")
    node.cli("backup", "start", str(target), *option)
    end = wait_for_backup(node)["restorable_until"] // 1_000
    node.stop()
    eventually(lambda: time.time() > end + 1, "the second of the restore point has ended")

    # This timeline lacks the generations with which the objects in the target are encrypted.
    second = context.node("second", settings={**FEW, "testing": {"backup_check_seconds": 2, "backup_retry_seconds": 1}})
    assert restore(second, key, snapshot).returncode == 0
    second.start().cli("backup", "start", str(target), *option)
    wait_for_backup(second)
    check = eventually(
        lambda: backup_status(second)["checks"][0], "the target is checked", until=lambda one: one["last_check_at"]
    )
    assert (check["damaged_files_found"], check["lost_objects"]) == (0, 0)

    # The replacement is generation 1, and must supersede generations 1 and 2 of the first timeline.
    second.cli("keys", "rotate", "--cluster", "--compromised", "--yes", *option)
    second.stop()
    moment = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(end))
    third = _restored(context, "third", key, target, moment, has_stolen_signature=True)
    fresh = third.root / "recovery"
    third.cli("snapshot", "export", str(third.root / "snapshot"), "--recovery-file", str(fresh))
    # The restore has read pinned files, so it has replaced that generation too.
    assert fresh.read_text().count("\nstolen ") == 4


@pytest.mark.timeout(300)
def test_backup_advances_while_the_base_backup_after_a_theft_is_incomplete(context):
    context.transport = Transport.TLS
    cluster = Cluster(context, 3, {**FAST_RETRY, "limits": None, "rate_limits": None})
    node, key, target = cluster.nodes["a"], context.scratch / "recovery", context.scratch / "target"
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    obstacle, old_key = block_next_base_backup(target), shutil.copy(key, context.scratch / "old-recovery")

    # The second theft happens before the recovery file is reissued.
    for theft in ("first", "second"):
        node.cli("keys", "rotate", "--cluster", "--compromised", "--yes", timeout=120)
        anna = Client.login(node.port, anna.user)
        anna.send(room, theft, f"after the {theft} theft")
        sent, messages = time.time() * 1_000, read_messages(anna, room)
        status = _wait_until_advanced(node)
        assert status["new_base_bytes"] == 0 and not status["healthy"]
        new = _restored(context, theft, old_key, target, has_stolen_signature=True)
        # The thief can forge this source with a session of its own.
        with pytest.raises(Refused, match="M_UNKNOWN_TOKEN"):
            anna.clone(new.port).sync()
        assert read_messages(Client.login(new.port, anna.user), room) == messages
        new.stop()

    obstacle.rmdir()
    node.cli("backup", "reissue", "--recovery-file", str(key), timeout=120)
    assert wait_for_backup(node) and backup_status(node)["checks"][0]["damaged_files_found"] == 0
    moment = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime(sent / 1_000 + 1))
    for name, time_option in (("newest", None), ("meanwhile", moment)):
        new = _restored(context, name, key, target, time_option)
        assert read_messages(Client.login(new.port, anna.user), room) == messages
        new.stop()


@pytest.mark.timeout(120)
def test_restore_warns_if_a_thief_has_put_back_a_pinned_manifest_from_after_the_theft(context):
    node = context.node(settings=FAST_RETRY).start()
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    obstacle = block_next_base_backup(target)
    node.cli("keys", "rotate", "--cluster", "--compromised", "--yes", timeout=120)
    _wait_until_advanced(node)
    node.stop()
    copy = shutil.copytree(target, context.scratch / "copy")
    obstacle.rmdir()
    node.start().cli("backup", "reissue", "--recovery-file", str(key), timeout=120)
    _restored(context, "new", key, copy, has_stolen_signature=True)


@pytest.mark.timeout(120)
def test_base_backup_from_before_a_theft_replaces_a_damaged_one_only_with_consent(context):
    node = context.node(settings=FAST_RETRY).start()
    key, target = context.scratch / "recovery", context.scratch / "target"
    room = Client.register(node.port, "anna").create_room()
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    earlier = set(target.glob("base/*"))
    node.cli("keys", "rotate", "--cluster", "--compromised", "--yes", "--recovery-file", str(key), timeout=120)
    anna = Client.login(node.port, "anna")
    anna.send(room, "later", "after the theft")
    messages = read_messages(anna, room)
    wait_for_backup(node)
    node.stop()
    for path in set(target.glob("base/*")) - earlier:
        path.unlink()

    refused = restore(context.node("refusing", settings=FEW), key, target)
    assert refused.returncode != 0 and "thief may have forged it" in refused.stderr, refused.stderr
    dry_run = restore(context.node("dry-run", settings=FEW), key, target, accept_loss=True, options=["--dry-run"])
    assert dry_run.returncode == 0 and "replaces the server keys" in dry_run.stderr, dry_run.stderr
    new = _restored(context, "new", key, target, has_stolen_signature=True, accept_loss=True)
    with pytest.raises(Refused, match="M_UNKNOWN_TOKEN"):
        anna.clone(new.port).sync()
    assert read_messages(Client.login(new.port, "anna"), room) == messages


@pytest.mark.timeout(240)
def test_target_that_a_thief_stalls_is_reported_and_not_pinned(context):
    node = context.node(settings=FAST_RETRY).start()
    key, target = context.scratch / "recovery", context.scratch / "target"
    option = ["--recovery-file", str(key)]
    node.cli("backup", "start", str(target), *option)
    wait_for_backup(node)
    obstacle = block_next_base_backup(target)
    result = node.cli("keys", "rotate", "--cluster", "--compromised", "--yes", *option, check=False, timeout=120)
    assert result.returncode == 2 and "waiting for base backup" in result.stderr, result.stderr
    assert "\npin " not in key.read_text() and _verify(key, target).returncode == 2
    (status,) = backup_status(node)["targets"]
    assert status["new_base_bytes"] == 0 and not status["healthy"]
    # Alerts ignore the lag of a target that has no restorable time.
    assert "\nwarbler_backup_restorable" in node.metrics_text()

    obstacle.rmdir()
    shutil.copy(*context.scratch.glob("recovery.before-*"), key)
    node.cli("backup", "reissue", *option)
    assert (result := _verify(key, target)).returncode == 0, result.stderr


@pytest.mark.timeout(600)
def test_thief_can_neither_read_nor_forge_later_backups(context):
    context.transport = Transport.HTTP2
    cluster = Cluster(context, 3, {**FAST_RETRY, "limits": None, "rate_limits": None, "detection": None})
    a, _, c = cluster.nodes.values()
    key, target, stopped, snapshot = (context.scratch / name for name in ("recovery", "target", "stopped", "snapshot"))
    option = ["--recovery-file", str(key)]
    anna = Client.register(a.port, "anna")
    room = anna.create_room()
    anna.send(room, "earlier", "before the theft")
    earlier = read_messages(anna, room)
    a.cli("snapshot", "export", str(snapshot), *option)
    for place in (target, stopped):
        a.cli("backup", "start", str(place), *option)
    wait_for_backup(a)
    moment = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime())
    a.cli("backup", "stop", str(stopped))
    c.kill()
    thief = BackupThief(c)
    first_base = stored_files(target / "base")[0]
    assert thief.can_read(first_base) and f"signer {thief.public}" in key.read_text()

    cluster.wait_until(lambda seen: seen["failure_tolerance"] == 0)
    a.cli("cluster", "remove", "c", "--compromised", "--yes", *option, timeout=180)
    (old_key,) = context.scratch.glob("recovery.before-*")
    known = set(target.glob("log/*"))
    anna = Client.login(a.port, anna.user)
    anna.send(room, "later", "after the theft")
    later = read_messages(anna, room)
    wait_for_backup(a)
    a.cli("backup", "drill")
    assert backup_status(a)["checks"][0]["damaged_files_found"] == 0
    assert "reissue" in a.cli("backup", "start", str(target), "--recovery-file", str(old_key), check=False).stderr
    for node in cluster.running():
        node.kill()
    assert {thief.can_read(path) for path in set(target.glob("log/*[0-9]")) - known} == {False}
    for place in (target, stopped):
        assert (result := _verify(key, place)).returncode == 0, result.stderr

    drill = a.cli("backup", "drill", str(target), "--recovery-file", str(old_key), check=False)
    assert "E-SNAPSHOT-READ" in drill.stderr and "signature" in drill.stderr, drill.stderr

    # The pins cover the objects, because an unchanged manifest would accept a forged one.
    forged = shutil.copytree(stopped, context.scratch / "forged-object")
    thief.forge_object(without_parity(stored_files(forged / "base")[0]), (forged / "manifest-copy").read_bytes())
    assert _verify(old_key, forged).returncode == 0
    assert "signature is invalid" in restore(context.node("refusing", settings=FEW), key, forged).stderr

    # With the later manifests forged, only the pinned ones are left.
    rolled_back = shutil.copytree(target, context.scratch / "forged-manifests")
    for path in [*rolled_back.glob("manifests/*[0-9]"), rolled_back / "manifest-copy"]:
        thief.sign_manifest(path)
    result = restore(context.node("refusing-too", settings=FEW), key, rolled_back)
    assert result.returncode != 0 and "signature of the manifest is invalid" in result.stderr, result.stderr

    for name, source, messages in [
        ("newest", (key, target), later),
        ("earlier", (key, target, moment), earlier),
        ("from-snapshot", (old_key, snapshot), earlier),
        ("from-stopped", (key, stopped), earlier),
    ]:
        # No log has been truncated, so the new base backup also covers the earlier time.
        new = _restored(context, name, *source, has_stolen_signature=name.startswith("from-"))
        assert read_messages(Client.login(new.port, anna.user), room) == messages, name
        fresh = new.root / "recovery"
        new.cli("snapshot", "export", str(new.root / "snapshot"), "--recovery-file", str(fresh))
        assert f"stolen {thief.public}" in fresh.read_text(), f"{name}: the stolen keys are valid again"
        new.stop()

    # A server whose keys the restore has replaced continues the backup that it came from.
    new.start().cli("backup", "reissue", *option)
    new.cli("backup", "start", str(stopped), *option)
    wait_for_backup(new)
    for place in (target, stopped):
        assert (result := _verify(key, place)).returncode == 0, result.stderr
