"""Backups with damage beyond the parity: the background repair, and the fallbacks of a restore."""

import json
import shutil

import pytest

from harness.alerts import firing
from harness.backups import (
    backup_status,
    control_leader,
    key_copies,
    restore,
    restore_point,
    stored_files,
    verify_backup,
    wait_for_backup,
    wait_for_drill,
    without_parity,
)
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.groups import joined
from harness.matrix import Client, Refused
from harness.media import content, download, upload
from harness.messages import read_messages
from harness.raft_snapshots import await_snapshots
from harness.rclone import serve_webdav
from harness.webhooks import invite


def _settings(**testing):
    return {"partitions": {"count": 2}, "testing": {"backup_retry_seconds": 1, **testing}}


def _corrupt(file):
    data = bytearray(file.read_bytes())
    data[len(data) // 2] ^= 1
    without_parity(file).write_bytes(data)


def _delete(file):
    without_parity(file).unlink()


def _newest(target, kind):
    return stored_files(target / kind)[-1]


def _status_of(call):
    try:
        call()
    except Refused as refused:
        return refused.status
    return 200


class Server:
    """A server with one user, one room and one uploaded file, which is backed up to `target`."""

    def __init__(self, context, node, remote=None):
        self.context, self.node, self.count = context, node, 0
        self.key, self.target = context.scratch / "recovery", context.scratch / "target"
        self.anna = Client.register(node.port, "anna")
        self.room = self.anna.create_room()
        self.file = upload(self.anna, content(20_000))
        self.back_up(remote or self.target)

    def back_up(self, target):
        self.node.cli("backup", "start", str(target), "--recovery-file", str(self.key))
        self.await_backup()

    def await_backup(self):
        eventually(
            lambda: backup_status(self.node), "all backups are complete", 60,
            until=lambda status: status["healthy"] and not any(one["pending_entries"] or one["pending_files"] for one in status["targets"]),
        )  # fmt: skip

    def send(self):
        """Sends a message, waits for its backup and returns all messages."""
        self.count += 1
        self.anna.send(self.room, f"t{self.count}", f"message {self.count}")
        self.await_backup()
        return read_messages(self.anna, self.room)

    def check(self):
        return backup_status(self.node)["checks"][0]

    def await_repair(self, found, what):
        eventually(lambda: self.check()["damaged_files_found"] > found, f"the check finds {what}", 60)
        eventually(lambda: verify_backup(self.key), f"{what} is repaired", 60, until=lambda done: done.returncode == 0)

    def attempt(self, **options):
        self.count += 1
        node = self.context.node(f"new{self.count}", settings=_settings())
        return node, restore(node, self.key, **options)

    def restored(self, **options):
        """Restores and starts a server. Returns the node and the output of the restore."""
        node, done = self.attempt(**options)
        assert done.returncode == 0, done.stderr
        return node.start(), done

    def check_restore(self, messages, **options):
        node, done = self.restored(**options)
        with self.anna.clone(node.port) as client:
            assert read_messages(client, self.room) == messages
            assert download(client, self.file) == content(20_000)
        node.stop()
        return done


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_deleted_backup_file_is_uploaded_again(context):
    server = Server(context, context.node(settings=_settings(backup_check_seconds=1)).start())
    file = _newest(server.target, "media")
    _delete(file)
    eventually(file.exists, "the file is uploaded again", 30)
    server.await_repair(0, "the file")


@pytest.mark.timeout(600)
def test_backup_repairs_a_corrupt_and_a_deleted_object_of_every_kind(context):
    cluster = Cluster(context, 3, _settings(backup_check_seconds=1))
    server = Server(context, cluster.nodes["a"])
    target = server.target
    for directory in [target, *(one for one in target.iterdir() if one.is_dir())]:
        (directory / "Thumbs.db").write_text("junk")
        (directory / "@eaDir").mkdir()
    server.send()
    # A new leader merges the small objects.
    other = next(number for number, node in enumerate(cluster.nodes.values(), 1) if node is not control_leader(cluster))
    server.node.cli("cluster", "transfer-leadership", str(other))
    eventually(lambda: list(target.glob("merged/0*")), "the small objects are merged", 60)
    for kind in ("merged", "log", "base", "keys", "media", "manifests", "backup-id", "erased-keys"):
        for damage in (_corrupt, _delete):
            server.send()
            found = server.check()["damaged_files_found"]
            file = _newest(target, kind) if (target / kind).is_dir() else target / kind
            damage(file)
            if kind == "manifests" and not file.exists():
                # The next manifest supersedes a deleted one.
                eventually(lambda: _newest(target, kind) >= file, "a manifest is written", 30)
            else:
                server.await_repair(found, f"{kind}/{file.name}")
    messages = server.send()
    assert control_leader(cluster).metric("warbler_backup_damaged_files_total") >= 15
    for node in cluster.running():
        node.kill()
    done = server.check_restore(messages)
    assert "Warning" not in done.stderr and "Cannot use" not in done.stderr, done.stderr


@pytest.mark.timeout(240)
def test_copies_of_a_key_set_repair_each_other_and_expire_together(context):
    server = Server(context, context.node(settings=_settings(backup_check_seconds=1)).start())
    copies = key_copies(_newest(server.target, "keys"))
    for file in copies:
        for damage in (_corrupt, _delete):
            found = server.check()["damaged_files_found"]
            damage(file)
            server.await_repair(found, file.name)
            assert copies[0].read_bytes() == copies[1].read_bytes()
    server.node.stop()
    server.node.settings = _settings(backup_check_seconds=1, backup_day_seconds=1)
    server.node.write_config()
    server.node.start().cli("keys", "shred-room", server.room, "--yes")
    eventually(lambda: not any(file.exists() for file in copies), "both copies of the destroyed key are deleted", 60)
    found = server.check()["damaged_files_found"]
    for file in key_copies(_newest(server.target, "keys")):
        file.unlink()
    server.await_repair(found, "the loss of both copies")


@pytest.mark.timeout(240)
def test_backup_on_an_rclone_remote_repairs_itself(context):
    serve_webdav(context, context.scratch)
    server = Server(context, context.node(settings=_settings(backup_check_seconds=1)).start(), "away:target")
    # The first drill would repair an uploaded file before the check has counted it.
    wait_for_drill(server.node, "passed")
    for kind, damage in (("log", _corrupt), ("media", _corrupt), ("base", _delete), ("keys", _delete)):
        messages = server.send()
        found = server.check()["damaged_files_found"]
        damage(_newest(server.target, kind))
        server.await_repair(found, kind)
    assert server.check()["damaged_files_found"] == 4
    server.node.kill()
    server.check_restore(messages)


@pytest.mark.timeout(240)
def test_base_backup_supersedes_a_lost_object_and_a_restore_falls_back_to_an_older_one(context):
    settings = _settings(alert_hold_seconds=1, backup_check_seconds=1, snapshot_interval_seconds=1)
    server = Server(context, context.node(settings=settings).start())
    server.send()
    await_snapshots(server.node)
    first = _newest(server.target, "base")
    good = first.read_bytes()
    _delete(first)
    server.await_repair(0, "the base backup")
    assert server.check()["lost_objects"] == 1
    eventually(lambda: ("backup_damaged", str(server.target)) in firing(server.node), "an alert reports the lost history")
    messages = server.send()
    server.node.kill()
    assert "Cannot use" not in server.check_restore(messages).stderr

    first.write_bytes(good)
    newest = _newest(server.target, "base")
    _corrupt(newest)
    assert newest.name in verify_backup(server.key).stderr
    assert newest.name in server.check_restore(messages).stderr


@pytest.mark.timeout(240)
def test_restore_falls_back_to_a_second_target_and_reports_missing_files(context):
    server = Server(context, context.node(settings=_settings()).start())
    second = context.scratch / "second"
    server.back_up(second)
    messages = server.send()
    server.node.stop()
    for damaged, intact in ((server.target, second), (second, server.target)):
        log, media = _newest(damaged, "log"), _newest(intact, "media")
        good = {file: file.read_bytes() for file in (log, media)}
        _corrupt(log)
        _delete(media)
        done = server.check_restore(messages)
        assert json.loads(done.stdout)["result"]["source"] == str(intact)
        for file, data in good.items():
            file.write_bytes(data)

    _corrupt(_newest(server.target, "media"))
    done = verify_backup(server.key)
    assert done.returncode == 2 and "1 are corrupt" in done.stderr, done
    for target in (server.target, second):
        shutil.rmtree(target / "media")
    done = verify_backup(server.key)
    assert done.returncode == 2 and "1 are missing" in done.stderr, done
    _, done = server.attempt()
    assert json.loads(done.stdout)["result"]["missing_files"] == 1 and "1 missing" in done.stderr, done


@pytest.mark.timeout(240)
def test_restore_passes_a_gap_only_on_request_and_then_ends_sessions(context):
    server = Server(context, context.node(settings=_settings()).start())
    thief = Client.login(server.node.port, server.anna.user)
    token = thief.post(f"/_matrix/client/v3/user/{thief.user}/openid/request_token", {})["access_token"]
    early = server.send()
    moment = restore_point()
    server.send()
    before = set(stored_files(server.target / "log"))
    thief.post("/_matrix/client/v3/logout", {})
    server.send()
    gap = set(stored_files(server.target / "log")) - before
    messages = server.send()
    server.node.kill()
    for file in gap:
        _delete(file)

    _, done = server.attempt()
    assert done.returncode == 78 and "log entries between" in done.stderr, done
    assert all(file.name in done.stderr for file in gap) and "--accept-loss" in done.stderr, done
    # A gap after the restore point loses no data, but it hides the logout.
    node, _ = server.restored(moment=moment)
    assert _status_of(thief.clone(node.port).sync) == 401
    assert _status_of(lambda: Client(node.port).get(f"/_matrix/federation/v1/openid/userinfo?access_token={token}")) == 401
    assert read_messages(Client.login(node.port, server.anna.user), server.room) == early
    node.stop()
    node, done = server.restored(accept_loss=True)
    assert json.loads(done.stdout)["result"]["lost"], done
    for client in (thief, server.anna):
        assert _status_of(client.clone(node.port).sync) == 401
    anna = Client.login(node.port, server.anna.user)
    kept = read_messages(anna, server.room)
    assert len(kept) == len(messages) - 1 and all(one in messages for one in kept), kept
    anna.send(server.room, "again", "and on we go")


@pytest.mark.timeout(240)
def test_name_of_an_account_that_is_lost_in_a_gap_stays_taken(context):
    server = Server(context, context.node(settings=_settings()).start())
    server.send()
    before = set(stored_files(server.target / "log"))
    eve = Client.register(server.node.port, "eve")
    server.node.cli("user", "create", "fred", "--generate-password")
    server.send()
    gap = set(stored_files(server.target / "log")) - before
    server.node.cli("role", "assign", "fred", "administrator")
    invite(server.anna, server.room, eve.user)
    eve.join(server.room)
    server.send()
    server.node.kill()
    for file in gap:
        _delete(file)

    node, _ = server.restored(accept_loss=True)
    for name in ("eve", "fred"):
        with pytest.raises(Refused, match="M_USER_IN_USE"):
            Client.register(node.port, name)
    eventually(lambda: joined(node, server.room) == {"anna"}, "the lost user has left the room")


@pytest.mark.timeout(240)
def test_restore_uses_an_older_key_set_only_on_request_and_keeps_erasures(context):
    server = Server(context, context.node(settings=_settings()).start())
    doomed = server.anna.create_room()
    server.anna.send(doomed, "t", "a secret")
    server.send()
    before = _newest(server.target, "keys")
    server.node.cli("keys", "shred-room", doomed, "--yes")
    eventually(lambda: _newest(server.target, "keys") > before, "a new key set is written", 60)
    messages = server.send()
    server.node.kill()
    first, second = key_copies(_newest(server.target, "keys"))
    _corrupt(first)
    server.check_restore(messages)
    _corrupt(second)

    _, done = server.attempt()
    assert done.returncode == 78 and doomed in done.stderr and "No erasure is undone" in done.stderr, done
    node, _ = server.restored(accept_loss=True)
    with server.anna.clone(node.port) as client:
        assert read_messages(client, server.room) == messages
        assert "a secret" not in json.dumps(read_messages(client, doomed))
    node.stop()
    (server.target / "erased-keys").unlink()
    _, done = server.attempt()
    assert done.returncode == 78 and "is undone. Find these erasures" in done.stderr, done


@pytest.mark.timeout(240)
def test_purged_file_stays_in_the_target_for_seven_days_and_can_be_restored(context):
    server = Server(context, context.node(settings=_settings(snapshot_interval_seconds=1)).start())
    messages = server.send()
    moment = restore_point()
    server.node.cli("media", "purge", f"mxc://{server.file}", input="yes\n")
    await_snapshots(server.node)
    wait_for_backup(server.node)
    server.node.stop()
    assert verify_backup(server.key).returncode == 0
    for options in ({}, {"moment": moment}):
        node, done = server.restored(**options)
        assert json.loads(done.stdout)["result"]["missing_files"] == 0
        assert _status_of(lambda: download(server.anna.clone(node.port), server.file)) == 404
        node.stop()
    for options in ({}, {"moment": moment}):
        server.check_restore(messages, keys_of=moment, **options)

    server.node.settings = _settings(backup_day_seconds=1)
    server.node.write_config()
    server.node.start()
    eventually(
        lambda: not [*server.target.glob("media/*"), *server.target.glob("purged/*")], "the file leaves the target", 60
    )
