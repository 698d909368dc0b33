"""New data-key epochs begin under load, without a restart, and old files stay readable."""

import json
import random
import threading
import time
from urllib.parse import quote

import pytest

from harness import content_encryption, file_encryption
from harness.eventually import eventually
from harness.load import Load
from harness.matrix import Client

ROTATIONS = 3
DESTRUCTIONS = 8
SECONDS_TO_FINISH = 30


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_data_keys_rotate_under_load_and_across_kills(context):
    node = context.node().start()
    load = Load(node)
    epochs = []
    for number in range(ROTATIONS):
        load.begin(f"k{number}")
        target = load.history.acknowledged + 60
        assert load.history.wait_for(target, 30), f"the load has stalled\n{node.log_tail()}"
        epochs.append(json.loads(node.cli("keys", "rotate", "--json").stdout)["epoch"])
        target = load.history.acknowledged + 60
        assert load.history.wait_for(target, 30), f"the load has stalled\n{node.log_tail()}"
        node.kill()
        load.end()
        node.start()
        load.repeat_unanswered()
        load.check(node.port)
    assert epochs == sorted(set(epochs)), f"epochs do not increase: {epochs}"
    report = _keys(node)
    assert [row["epoch"] for row in report["data_epochs"]] == [1, *epochs], report
    assert report["current_data_epoch"] == epochs[-1], report
    by_epoch = {row["epoch"]: row for row in report["data_epochs"]}
    assert by_epoch[epochs[-1]]["files"] > 0, f"no file uses the newest key: {report}"
    assert sum(row["bytes"] for row in report["data_epochs"]) > 4_096, report
    wraps = [(row["epoch"], row["in_use"], row["current"]) for row in report["wrap_epochs"]]
    assert wraps == [(1, True, True)], f"the rotation changed the cluster key ring: {report}"
    assert node.cli("log", "verify").returncode == 0
    node.stop()
    node.start()
    load.check(node.port)
    load.close()
    node.stop()
    context.note(f"epochs {epochs}, {load.history.acknowledged} acknowledged")


@pytest.mark.timeout(60)
def test_corrupt_key_ring_file_loses_no_data_key(context):
    node = context.node().start()
    load = Load(node)
    directory = node.data / "keys"
    for number, name in enumerate(("KEYRING", "KEYRING.prev")):
        epoch = json.loads(node.cli("keys", "rotate", "--json").stdout)["epoch"]
        load.begin(f"r{number}")
        target = load.history.acknowledged + 60
        assert load.history.wait_for(target, 30), f"the load has stalled\n{node.log_tail()}"
        path = directory / name
        data = bytearray(path.read_bytes())
        data[len(data) // 2] ^= 1
        path.write_bytes(data)
        report = json.loads(node.cli("keys", "rotate", "--json").stdout)
        assert report["epoch"] == epoch + 1, report
        node.kill()
        load.end()
        # Corrupt the file again, so that only one of the two copies is valid at startup.
        path.write_bytes(data)
        node.start()
        load.repeat_unanswered()
        load.check(node.port)
        assert "E-KEYRING-CORRUPT" in node.log_text() or name != "KEYRING", "the corruption was not logged"
    # The same applies to the cluster key ring: either copy alone can decrypt every room.
    for name in ("CLUSTER-KEYRING", "CLUSTER-KEYRING.prev"):
        node.stop()
        path = directory / name
        data = bytearray(path.read_bytes())
        path.write_bytes(bytes(len(data)))
        node.start()
        load.check(node.port)
        assert name in node.log_text() or name.endswith(".prev"), "the corruption was not logged"
    epochs = [row["epoch"] for row in _keys(node)["data_epochs"]]
    assert epochs == [1, 2, 3, 4, 5], epochs
    load.close()
    node.stop()


@pytest.mark.timeout(120)
def test_repeated_key_rotation_drops_only_unused_epochs(context):
    bound = 256
    node = context.node(settings={"partitions": {"count": 2}}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room(name="kept")
    event = anna.send(room, "t1", "still here")
    epoch = 1
    while epoch < bound + 3:
        epoch = json.loads(node.cli("keys", "rotate", "--json").stdout)["epoch"]
    report = _keys(node)
    epochs = [row["epoch"] for row in report["data_epochs"]]
    assert len(epochs) <= bound and epochs[-1] == epoch, epochs
    by_epoch = {row["epoch"]: row for row in report["data_epochs"]}
    assert by_epoch[1]["files"] > 0, "an epoch in use was dropped, or no file used the first epoch"
    node.kill()
    anna.close()
    node.start()
    found = anna.get(anna.room_path(room, f"event/{quote(event)}"))
    assert found["content"]["body"] == "still here", found
    assert node.cli("log", "verify").returncode == 0
    anna.close()
    node.stop()


@pytest.mark.timeout(120)
def test_key_destruction_under_load_completes_after_a_kill_at_any_point(context):
    node = context.node(settings={"partitions": {"count": 2}}).start()
    rng = random.Random(7)
    anna = Client.register(node.port, "anna")
    rooms = [anna.create_room(name=f"room {number}") for number in range(DESTRUCTIONS * 2)]
    anna.close()
    load = Load(node)
    longest = 0
    for number in range(DESTRUCTIONS):
        load.begin(f"d{number}")
        target = load.history.acknowledged + 30
        assert load.history.wait_for(target, 30), f"the load has stalled\n{node.log_tail()}"
        # Two concurrent erasures either share a destruction round or run in consecutive rounds.
        pair = rooms[number * 2 : number * 2 + 2]
        shredding = [threading.Thread(target=_shred, args=(node, room)) for room in pair]
        for thread in shredding:
            thread.start()
        # Kill at a random point of the round, which takes a few hundred milliseconds.
        shredding[0].join(rng.uniform(0.0, 0.4))
        node.kill()
        load.end()
        for thread in shredding:
            thread.join()
        node.start()
        began = time.monotonic()
        for room in pair:
            node.cli("keys", "shred-room", room, "--yes")
        status = eventually(
            lambda: _keys(node), "the erasure is complete", began + SECONDS_TO_FINISH - time.monotonic(),
            until=lambda status: status["erasure"] == "complete",
        )  # fmt: skip
        longest = max(longest, time.monotonic() - began)
        assert len(status["wrap_epochs"]) == 1, status
        load.repeat_unanswered()
        load.check(node.port)
    assert node.cli("log", "verify").returncode == 0
    node.cli("rebuild")
    load.close()
    node.stop()
    wraps = content_encryption.wrap_keys(node)
    epochs = [row["epoch"] for row in status["wrap_epochs"]]
    assert list(wraps) == epochs, f"epochs in the key ring files: {list(wraps)}, reported: {epochs}"
    keys = content_encryption.unwrap_all(file_encryption.open_all(node), wraps)
    assert len(keys) > 100, f"only {len(keys)} keys could be unwrapped"
    context.note(
        f"{DESTRUCTIONS} kills, epoch {epochs[0]}, erasure complete at most {longest:.1f} s after the restart"
    )


def _shred(node, room):
    try:
        node.cli("keys", "shred-room", room, "--yes")
    except AssertionError:
        # The node was killed during the command.
        pass


def _keys(node):
    return json.loads(node.cli("keys", "status", "--json").stdout)


@pytest.mark.timeout(60)
def test_old_data_key_is_rotated_automatically(context):
    node = context.node(settings={"keys": {"rotation_days": 3}}).start()
    load = Load(node)
    assert _keys(node)["current_data_epoch"] == 1
    node.stop()
    file_encryption.backdate(node, days=2)
    node.start()
    assert _keys(node)["current_data_epoch"] == 1, "a two-day-old key was rotated before its three days"
    load.begin("young")
    assert load.history.wait_for(60, 30), f"the load has stalled\n{node.log_tail()}"
    node.kill()
    load.end()
    file_encryption.backdate(node, days=2)
    node.start()
    load.begin("old")
    report = _keys(node)
    assert report["current_data_epoch"] == 2, f"nothing was rotated: {report}\n{node.log_tail()}"
    assert load.history.wait_for(load.history.acknowledged + 60, 30), "the load has stalled"
    old, new = report["data_epochs"]
    assert (old["epoch"], old["current"]) == (1, False) and new["current"], report
    assert old["created_at"] < new["created_at"] < report["next_rotation_at"], report
    text = node.log_text()
    assert text.count("data key rotated") == 1, "the key was not rotated exactly once"
    node.kill()
    load.end()
    node.start()
    load.repeat_unanswered()
    load.check(node.port)
    assert _keys(node)["current_data_epoch"] == 2, "the new epoch was rotated too early"
    load.close()
    node.stop()
