"""The log ships itself, and any moment comes back: after a thief, an erasure, and the loss of everything."""

import asyncio
import json
import random
import shutil
import subprocess
import time
from datetime import datetime, timezone

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually
from harness.history import History, check_room, page_to_start
from harness.matrix import Client, Refused
from harness.node import binary

from .test_cluster_clients import Person
from .test_conversation import PASSWORD, good, nio
from .test_snapshots import FEW, restore, told

#: Settings for a node that retries a failed backup target after one second.
FAST_RETRY = {**FEW, "testing": {"backup_retry_seconds": 1}}


def _status(node):
    return json.loads(node.cli("backup", "status", "--json", check=False).stdout)


def _leader(cluster):
    """Who leads the control plane: that is who ships."""
    (leader,) = (
        node for node in cluster.running()
        if any(
            one["leader"] and one["partition"] == "0"
            for one in json.loads(node.cli("status", "--json").stdout)["partitions"]
        )
    )  # fmt: skip
    return leader


def _shipped(node):
    """Waits until the backup is healthy and complete, and returns the status of its first target."""
    return eventually(
        lambda: _status(node), "the backup is complete",
        until=lambda seen: seen["healthy"] and not seen["targets"][0]["pending_entries"],
    )["targets"][0]  # fmt: skip


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_continuous_backup_restores_to_any_point_in_time(context):
    three = Cluster(context, 3, FEW)
    node = three.nodes["a"]
    key, target = context.scratch / "recovery", context.scratch / "target"
    assert not _status(node)["healthy"], "nothing is backed up"
    words = ["backup", "start", str(target), "--recovery-file", str(key)]
    node.cli(*words)
    node.cli(*words)
    anna = Client.register(node.port, "anna")
    ben = Client.register(three.nodes["b"].port, "ben")
    thief = Client.login(node.port, ben.user, device_name="stolen phone")
    lost = Client.login(node.port, anna.user, device_name="lost after the restore")
    room = anna.create_room(invite=[ben.user])
    ben.join(room)
    moments = []
    for number in range(4):
        for word in range(20):
            (anna, ben)[word % 2].send(room, f"{number}-{word}", f"{number} {word}")
        moments.append((time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime()), told(anna, room)))
        # The next second: moments are told by the second.
        time.sleep(1.1 - time.time() % 1)
        if number == 1:
            # Another one ships from here on.
            _leader(three).kill()
            anna, ben = (one.twin(three.running()[0].port) for one in (anna, ben))
    # Access that was taken away does not come back with an older moment.
    ben.post("/_matrix/client/v3/logout/all", {})
    ben = Client.login(ben.connection.port, ben.user)
    anna.send(room, "last", "the last word")
    last = told(anna, room)
    _shipped(three.running()[0])
    eventually(lambda: list(target.glob("merged/*")), "the new leader merges the objects of its predecessor")
    for one in three.running():
        one.kill()

    for number, (moment, said) in enumerate([*moments, (None, last)]):
        new = context.node(f"new{number}", settings=FEW)
        done = restore(new, key, moment=moment)
        assert done.returncode == 0, done.stderr
        new.start()
        with anna.twin(new.port) as client:
            assert told(client, room) == said, moment
            client.send(room, "again", "and on we go")
        with thief.twin(new.port) as client:
            try:
                client.sync()
                raise AssertionError("a device that was logged out is back")
            except Refused as refused:
                assert refused.status == 401, refused
        assert _status(new)["targets"] == [], "it ships before anybody said so"
        if number == 1:
            branch = new
        else:
            new.stop()
    with lost.twin(branch.port) as client:
        client.post("/_matrix/client/v3/logout", {})
    _branch(context, branch, anna, room, key, target, three)
    # What people saw before the restore comes back, too; and nobody else goes on there.
    other = context.node("other", settings=FEW)
    done = restore(other, key, moment=moments[3][0])
    assert done.returncode == 0, done.stderr
    other.start()
    assert told(anna.twin(other.port), room) == moments[3][1]
    try:
        lost.twin(other.port).sync()
        raise AssertionError("a device that was logged out since is back")
    except Refused as refused:
        assert refused.status == 401, refused
    # Whoever says so last goes on there, however they are related.
    other.cli(*words)
    _shipped(other)
    said = told(anna.twin(other.port), room)
    other.stop()
    last = context.node("last", settings=FEW)
    done = restore(last, key)
    assert done.returncode == 0, done.stderr
    last.start()
    assert told(anna.twin(last.port), room) == said
    last.stop()
    early = restore(context.node("early", settings=FEW), key, moment="2020-01-01 00:00")
    assert early.returncode == 64 and "E-RESTORE-TIME" in early.stderr, early.stderr


def _branch(context, node, anna, room, key, target, old):
    """A restored server goes on at the target that it came from, and the one before is refused there."""
    shipped = {file: file.stat().st_mtime for file in (target / "merged").iterdir()}
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    with anna.twin(node.port) as client:
        client.send(room, "branch", "on another way")
        _shipped(node)
        said = told(client, room)
    assert all(file.stat().st_mtime == then for file, then in shipped.items()), "sent twice"
    for one in old.nodes.values():
        one.launch()
    for one in old.nodes.values():
        one.wait_ready()
    with anna.twin(old.running()[0].port) as client:
        client.send(room, "old", "nobody told us")
    eventually(lambda: _status(old.running()[0])["targets"][0]["error"], "the old cluster reports an error", 30)
    for one in [node, *old.nodes.values()]:
        one.kill()
    new = context.node("branched", settings=FEW)
    done = restore(new, key)
    assert done.returncode == 0, done.stderr
    new.start()
    assert told(anna.twin(new.port), room) == said
    new.stop()


@pytest.mark.timeout(120)
def test_unusable_backup_target_stalls_the_backup_but_not_messaging(context):
    node = context.node("one", settings=FAST_RETRY).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    _shipped(node)
    # The same folder, whatever it is called.
    node.cli("backup", "start", f"{target}/../target/", "--recovery-file", str(key))
    assert len(_status(node)["targets"]) == 1
    # Not mounted: what lies there is another folder, and stays empty.
    away = target.rename(context.scratch / "away")
    target.mkdir()
    anna.send(room, "t1", "while it is away")
    eventually(lambda: _status(node)["targets"][0]["error"], "the target reports an error", 30)
    assert not _status(node)["healthy"]
    target.rmdir()
    away.rename(target)
    anna.send(room, "t2", "and it is back")
    _shipped(node)
    # Another cluster, and another key.
    other = context.node("other", settings=FEW).start()
    for one, recovery in ((other, key), (node, context.scratch / "second")):
        done = one.cli("backup", "start", str(target), "--recovery-file", str(recovery), check=False)
        assert done.returncode == 1, done
        assert "another server" in done.stderr or "--recovery-file" in done.stderr, done
    keyless = node.cli("backup", "start", str(target), "--recovery-file", str(context.scratch / "typo"), check=False)
    assert keyless.returncode == 1 and not (context.scratch / "typo").exists(), "a key that opens nothing"
    # One object less, or one that was changed, is noticed.
    new = context.node("new", settings=FEW)
    verify = ["backup", "verify", "--recovery-file", str(key)]
    assert subprocess.run([binary("warbler"), *verify], capture_output=True).returncode == 0
    _shipped(node)  # Nothing needs what no manifest names yet.
    objects = sorted((target / "log").iterdir())
    good = objects[0].read_bytes()
    for bad in (good[:-1], good[:500] + b"x" + good[501:], None):
        objects[0].unlink()
        if bad:
            objects[0].write_bytes(bad)
        done = restore(new, key)
        assert done.returncode == 78 and "E-SNAPSHOT-READ" in done.stderr, done.stderr
        done = subprocess.run([binary("warbler"), *verify], capture_output=True, text=True)
        assert done.returncode == 2 and objects[0].name in done.stderr, done.stderr
        objects[0].write_bytes(good)
    # What was said last is there, too, when the server is stopped in order.
    anna.send(room, "last", "good night")
    said = told(anna, room)
    node.stop()
    assert restore(new, key).returncode == 0
    new.start()
    assert told(anna.twin(new.port), room) == said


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
    time.sleep(1.1 - time.time() % 1)
    moment = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime())
    time.sleep(1.1 - time.time() % 1)
    _shipped(node)
    node.cli("keys", "shred-room", doomed, "--yes")
    anna.send(other, "later", "and on we go")
    _shipped(node)
    new = context.node("new", settings=FEW)
    done = restore(new, key, moment=moment)
    assert done.returncode == 0, done.stderr
    new.start()
    with anna.twin(new.port) as client:
        assert secret + other in json.dumps(page_to_start(client, other))
        assert secret not in json.dumps(page_to_start(client, doomed))
    new.stop()
    # By mistake, or by an enemy: for a week, that can be taken back.
    back = context.node("back", settings=FEW)
    done = restore(back, key, keys_of=moment)
    assert done.returncode == 0, done.stderr
    assert json.loads(done.stdout)["result"]["restored_keys"] == [doomed], done.stdout
    back.start()
    with anna.twin(back.port) as client:
        assert secret + doomed in json.dumps(page_to_start(client, doomed))
    for file in target.rglob("*"):
        assert file.is_dir() or secret.encode() not in file.read_bytes()


@pytest.mark.timeout(900)
def test_clients_continue_after_a_lost_cluster_is_restored_from_backup(context):
    asyncio.run(_everything_lost(context))


async def _everything_lost(context):
    cluster = await asyncio.to_thread(Cluster, context, 3, FEW)
    history = History()
    people = []
    for name, node in zip(("alice", "bob", "carol"), cluster.nodes.values()):
        registering = Person(node, context, history, name, f"{name}-registration")
        good(await registering.client.register(name, PASSWORD), nio.RegisterResponse)
        await registering.client.close()
        people.append(Person(node, context, history, name, name))
        good(await people[-1].client.login(PASSWORD, device_name="desk"), nio.LoginResponse)
    room = good(await people[0].client.room_create(name="Harbour"), nio.RoomCreateResponse).room_id
    for person in people[1:]:
        good(await people[0].client.room_invite(room, person.client.user_id), nio.RoomInviteResponse)
        good(await person.client.join(room), nio.JoinResponse)
    key, target = context.scratch / "recovery", context.scratch / "target"
    cluster.nodes["b"].cli("backup", "start", str(target), "--recovery-file", str(key))
    for person in people:
        good(await person.client.sync(full_state=True), nio.SyncResponse)
        person.begin(room)
    begun = time.time()
    await asyncio.sleep(context.pick(12, 60))
    # What a client was told, by the clock on the wall.
    offset = time.time() - time.monotonic()
    lost = time.time()
    for node in cluster.nodes.values():
        node.kill()
    for node in cluster.nodes.values():
        shutil.rmtree(node.data)
    for person in people:
        for task in person.tasks:
            task.cancel()
        await asyncio.gather(*person.tasks, return_exceptions=True)
        await person.client.close()

    def check(client, moment):
        """All that was acknowledged by then, and nothing that was said later."""
        events = page_to_start(client, room)
        sends = history.snapshot()
        check_room(events, [one for one in sends if one.ended + offset < moment], complete=False)
        ids = {event["event_id"] for event in events}
        late = [one for one in sends if one.begun + offset > moment + 1 and one.event in ids]
        assert not late, f"{len(late)} messages are from behind the moment"
        return events

    token, device = people[0].client.access_token, people[0].client.user_id

    def came_back(name, moment=None):
        new = context.node(name, settings=FEW)
        done = restore(new, key, moment=moment and f"{datetime.fromtimestamp(moment, timezone.utc):%F %T}")
        assert done.returncode == 0, done.stderr
        restored = json.loads(done.stdout)["result"]["timestamp"] // 1000
        new.start()
        client = Client(new.port, user=device, token=token)
        return new, client, restored

    new, client, until = await asyncio.to_thread(came_back, "last")
    events = check(client, until)
    context.note(f"{len(events)} events, the last {lost - until:.1f} s before the end")
    for number in range(context.pick(4, 50)):
        moment = random.uniform(begun, until - 1)
        one, early, restored = await asyncio.to_thread(came_back, f"moment{number}", moment)
        check(early, restored)
        one.close()
        shutil.rmtree(one.data)
    again = await asyncio.to_thread(Cluster, context, 1, FEW, None, None, new)
    for name in "ef":
        await asyncio.to_thread(again.add, name)
    await asyncio.to_thread(again.wait_until, lambda seen: seen["failure_tolerance"] == 1)
    client.send(room, "back", "as if nothing had happened")
    shown = [told(client.twin(node.port), room) for node in again.running()]
    assert len(shown) == 3 and all(one == shown[0] for one in shown)
    assert len(shown[0]) == len(events) + 1
