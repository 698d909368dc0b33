"""Tests of continuous backup and point-in-time recovery after theft, erasure and total loss."""

import asyncio
import json
import random
import shutil
import subprocess
import time
from datetime import datetime, timezone

import pytest

from harness.backups import (
    FAST_RETRY,
    backup_status,
    control_leader,
    restore,
    restore_point,
    stored_files,
    wait_for_backup,
    without_parity,
)
from harness.cluster import Cluster
from harness.corruption import with_flipped_bit
from harness.defaults import FEW, PASSWORD
from harness.eventually import eventually
from harness.history import History, check_room, page_to_start
from harness.matrix import Client, Refused
from harness.messages import read_messages
from harness.nio_clients import FailoverClient, expect_ok, nio
from harness.node import binary


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_continuous_backup_restores_to_any_point_in_time(context):
    cluster = Cluster(context, 3, FEW)
    node = cluster.nodes["a"]
    key, target = context.scratch / "recovery", context.scratch / "target"
    assert not backup_status(node)["healthy"], "nothing is backed up"
    arguments = ["backup", "start", str(target), "--recovery-file", str(key)]
    node.cli(*arguments)
    node.cli(*arguments)
    wait_for_backup(node)
    anna = Client.register(node.port, "anna")
    ben = Client.register(cluster.nodes["b"].port, "ben")
    thief = Client.login(node.port, ben.user, device_name="stolen phone")
    lost = Client.login(node.port, anna.user, device_name="lost after the restore")
    room = anna.create_room(invite=[ben.user])
    ben.join(room)
    restore_points = []
    for number in range(4):
        for word in range(20):
            (anna, ben)[word % 2].send(room, f"{number}-{word}", f"{number} {word}")
        restore_points.append((time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime()), read_messages(anna, room)))
        # Wait for the next second, because restore points have a resolution of one second.
        time.sleep(1.1 - time.time() % 1)
        if number == 0:
            wait_for_backup(node)
        if number == 1:
            # Another node takes over the backup.
            control_leader(cluster).kill()
            anna, ben = (one.clone(cluster.running()[0].port) for one in (anna, ben))
    # A restore to an earlier time must not bring back revoked access.
    ben.post("/_matrix/client/v3/logout/all", {})
    ben = Client.login(ben.connection.port, ben.user)
    anna.send(room, "last", "the last word")
    last = read_messages(anna, room)
    wait_for_backup(cluster.running()[0])
    eventually(lambda: list(target.glob("merged/*")), "the new leader merges the objects of its predecessor")
    for one in cluster.running():
        one.kill()

    for number, (moment, messages) in enumerate([*restore_points, (None, last)]):
        new = context.node(f"new{number}", settings=FAST_RETRY)
        result = restore(new, key, moment=moment)
        assert result.returncode == 0, result.stderr
        new.start()
        with anna.clone(new.port) as client:
            assert read_messages(client, room) == messages, moment
            client.send(room, "again", "and on we go")
        with thief.clone(new.port) as client:
            try:
                client.sync()
                raise AssertionError("a device that was logged out is back")
            except Refused as refused:
                assert refused.status == 401, refused
        assert backup_status(new)["targets"] == [], "the restored server started a backup without being asked"
        if number == 1:
            branch = new
        else:
            new.stop()
    with lost.clone(branch.port) as client:
        client.post("/_matrix/client/v3/logout", {})
    _branch(context, branch, anna, room, key, target, cluster)
    # The timeline from before the restore can be restored too, and no other server is writing
    # there.
    other = context.node("other", settings=FAST_RETRY)
    result = restore(other, key, moment=restore_points[3][0])
    assert result.returncode == 0, result.stderr
    other.start()
    assert read_messages(anna.clone(other.port), room) == restore_points[3][1]
    try:
        lost.clone(other.port).sync()
        raise AssertionError("a device that was logged out since is back")
    except Refused as refused:
        assert refused.status == 401, refused
    # The server that last ran `backup start` takes over the target, whatever its timeline.
    other.cli(*arguments)
    wait_for_backup(other)
    messages = read_messages(anna.clone(other.port), room)
    other.stop()
    last = context.node("last", settings=FEW)
    result = restore(last, key)
    assert result.returncode == 0, result.stderr
    last.start()
    assert read_messages(anna.clone(last.port), room) == messages
    last.stop()
    early = restore(context.node("early", settings=FEW), key, moment="2020-01-01 00:00")
    assert early.returncode == 64 and "E-RESTORE-TIME" in early.stderr, early.stderr


def _branch(context, node, anna, room, key, target, old):
    """Checks that a restored server can resume the original target, which then rejects the old cluster."""
    shipped = {file: file.stat().st_mtime for file in (target / "merged").iterdir()}
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    with anna.clone(node.port) as client:
        client.send(room, "branch", "on another way")
        wait_for_backup(node)
        messages = read_messages(client, room)
    assert all(file.stat().st_mtime == then for file, then in shipped.items()), "sent twice"
    for one in old.nodes.values():
        one.launch()
    for one in old.nodes.values():
        one.wait_ready()
    with anna.clone(old.running()[0].port) as client:
        client.send(room, "old", "nobody told us")
    eventually(lambda: backup_status(old.running()[0])["targets"][0]["error"], "the old cluster reports an error", 30)
    for one in [node, *old.nodes.values()]:
        one.kill()
    new = context.node("branched", settings=FEW)
    result = restore(new, key)
    assert result.returncode == 0, result.stderr
    new.start()
    assert read_messages(anna.clone(new.port), room) == messages
    new.stop()


@pytest.mark.timeout(120)
def test_unusable_backup_target_stalls_the_backup_but_not_messaging(context):
    node = context.node("one", settings=FAST_RETRY).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    # Another path to the same directory is the same target.
    node.cli("backup", "start", f"{target}/../target/", "--recovery-file", str(key))
    assert len(backup_status(node)["targets"]) == 1
    # Simulate an unmounted disk: the mount point is a different directory and stays empty.
    moved = target.rename(context.scratch / "away")
    target.mkdir()
    anna.send(room, "t1", "while it is away")
    eventually(lambda: backup_status(node)["targets"][0]["error"], "the target reports an error", 30)
    assert not backup_status(node)["healthy"]
    target.rmdir()
    moved.rename(target)
    anna.send(room, "t2", "and it is back")
    wait_for_backup(node)
    # The target rejects a different cluster and a different recovery key.
    other = context.node("other", settings=FEW).start()
    for one, recovery in ((other, key), (node, context.scratch / "second")):
        result = one.cli("backup", "start", str(target), "--recovery-file", str(recovery), check=False)
        assert result.returncode == 1, result
        assert "another server" in result.stderr or "--recovery-file" in result.stderr, result
    keyless = node.cli("backup", "start", str(target), "--recovery-file", str(context.scratch / "typo"), check=False)
    assert keyless.returncode == 1 and not (context.scratch / "typo").exists(), "a mistyped path was accepted or created a key"
    # A missing or modified object is detected.
    new = context.node("new", settings=FEW)
    verify = ["backup", "verify", "--recovery-file", str(key)]
    assert subprocess.run([binary("warbler"), *verify], capture_output=True).returncode == 0
    wait_for_backup(node)  # An object is only required once a manifest lists it.
    objects = stored_files(target / "log")
    original = objects[0].read_bytes()
    for bad in (original[:-1], with_flipped_bit(original, 500), None):
        without_parity(objects[0]).unlink()
        if bad:
            objects[0].write_bytes(bad)
        result = restore(new, key)
        assert result.returncode == 78 and "E-SNAPSHOT-READ" in result.stderr, result.stderr
        result = subprocess.run([binary("warbler"), *verify], capture_output=True, text=True)
        assert result.returncode == 2 and objects[0].name in result.stderr, result.stderr
        objects[0].write_bytes(original)
    # After a clean shutdown, the backup also contains the last message.
    anna.send(room, "last", "good night")
    messages = read_messages(anna, room)
    node.stop()
    assert restore(new, key).returncode == 0
    new.start()
    assert read_messages(anna.clone(new.port), room) == messages


@pytest.mark.timeout(90)
def test_erased_data_stays_erased_at_every_restore_point(context):
    node = context.node("one", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    secret = "nobody shall read this again"
    doomed, other = anna.create_room(), anna.create_room()
    for room in (doomed, other):
        anna.send(room, "t", secret + room)
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    moment = restore_point()
    wait_for_backup(node)
    node.cli("keys", "shred-room", doomed, "--yes")
    anna.send(other, "later", "and on we go")
    wait_for_backup(node)
    new = context.node("new", settings=FEW)
    result = restore(new, key, moment=moment)
    assert result.returncode == 0, result.stderr
    new.start()
    with anna.clone(new.port) as client:
        assert secret + other in json.dumps(page_to_start(client, other))
        assert secret not in json.dumps(page_to_start(client, doomed))
    new.stop()
    # An accidental or malicious erasure can be undone for one week.
    back = context.node("back", settings=FEW)
    result = restore(back, key, keys_of=moment)
    assert result.returncode == 0, result.stderr
    assert json.loads(result.stdout)["result"]["restored_keys"] == [doomed], result.stdout
    back.start()
    with anna.clone(back.port) as client:
        assert secret + doomed in json.dumps(page_to_start(client, doomed))
    for file in target.rglob("*"):
        assert file.is_dir() or secret.encode() not in file.read_bytes()


@pytest.mark.timeout(900)
def test_clients_continue_after_a_lost_cluster_is_restored_from_backup(context):
    asyncio.run(_everything_lost(context))


async def _everything_lost(context):
    cluster = await asyncio.to_thread(Cluster, context, 3, FEW)
    history = History()
    users = []
    for name, node in zip(("alice", "bob", "carol"), cluster.nodes.values()):
        registering = FailoverClient(node, context, history, name, f"{name}-registration")
        expect_ok(await registering.client.register(name, PASSWORD), nio.RegisterResponse)
        await registering.client.close()
        users.append(FailoverClient(node, context, history, name, name))
        expect_ok(await users[-1].client.login(PASSWORD, device_name="desk"), nio.LoginResponse)
    room = expect_ok(await users[0].client.room_create(name="Harbour"), nio.RoomCreateResponse).room_id
    for user in users[1:]:
        expect_ok(await users[0].client.room_invite(room, user.client.user_id), nio.RoomInviteResponse)
        expect_ok(await user.client.join(room), nio.JoinResponse)
    key, target = context.scratch / "recovery", context.scratch / "target"
    cluster.nodes["b"].cli("backup", "start", str(target), "--recovery-file", str(key))
    for user in users:
        expect_ok(await user.client.sync(full_state=True), nio.SyncResponse)
        user.begin(room)
    begun = time.time()
    await asyncio.sleep(context.pick(12, 60))
    # The offset converts the monotonic times of acknowledgements to wall-clock time.
    offset = time.time() - time.monotonic()
    lost = time.time()
    for node in cluster.nodes.values():
        node.kill()
    for node in cluster.nodes.values():
        shutil.rmtree(node.data)
    for user in users:
        for task in user.tasks:
            task.cancel()
        await asyncio.gather(*user.tasks, return_exceptions=True)
        await user.client.close()

    def check(client, moment):
        """Checks that the room has every message acknowledged by `moment` and none that was sent later."""
        events = page_to_start(client, room)
        sends = history.snapshot()
        check_room(events, [one for one in sends if one.ended + offset < moment], complete=False)
        ids = {event["event_id"] for event in events}
        late = [one for one in sends if one.begun + offset > moment + 1 and one.event in ids]
        assert not late, f"{len(late)} messages were sent after the restore point"
        return events

    token, device = users[0].client.access_token, users[0].client.user_id

    def restore_node(name, moment=None):
        new = context.node(name, settings=FEW)
        result = restore(new, key, moment=moment and f"{datetime.fromtimestamp(moment, timezone.utc):%F %T}")
        assert result.returncode == 0, result.stderr
        restored = json.loads(result.stdout)["result"]["timestamp"] // 1000
        new.start()
        client = Client(new.port, user=device, token=token)
        return new, client, restored

    new, client, until = await asyncio.to_thread(restore_node, "last")
    events = check(client, until)
    context.note(f"{len(events)} events, the last {lost - until:.1f} s before the end")
    for number in range(context.pick(4, 50)):
        moment = random.uniform(begun, until - 1)
        one, early, restored = await asyncio.to_thread(restore_node, f"moment{number}", moment)
        check(early, restored)
        one.close()
        shutil.rmtree(one.data)
    again = await asyncio.to_thread(Cluster, context, 1, FEW, None, None, new)
    for name in "ef":
        await asyncio.to_thread(again.add, name)
    await asyncio.to_thread(again.wait_until, lambda status: status["failure_tolerance"] == 1)
    client.send(room, "back", "as if nothing had happened")
    shown = [read_messages(client.clone(node.port), room) for node in again.running()]
    assert len(shown) == 3 and all(one == shown[0] for one in shown)
    assert len(shown[0]) == len(events) + 1
