"""Snapshots: exporting a cluster to one encrypted file and restoring it on an empty machine."""

import json
import random
import subprocess
import time

import pytest

from harness.backups import export_snapshot, restore
from harness.cluster import Cluster
from harness.cluster_chat import start_chat
from harness.corruption import with_flipped_bit
from harness.defaults import FEW
from harness.history import History, check_room, page_to_start
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import binary


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_snapshot_restores_a_server_with_its_sessions(context):
    node = context.node("old", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    ben = Client.register(node.port, "ben")
    room = anna.create_room(name="Where it was", invite=[ben.user])
    ben.join(room)
    secret = "nobody reads this in a file"
    for number in range(300):
        (anna, ben)[number % 2].send(room, f"t{number}", f"{secret} {number}")
    since = anna.sync()["next_batch"]
    messages = read_messages(anna, room)
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    exported = export_snapshot(node, file, key)
    assert key.stat().st_mode & 0o777 == 0o600 and file.stat().st_mode & 0o777 == 0o600
    assert secret.encode() not in file.read_bytes()
    again = node.cli("snapshot", "export", str(file), "--recovery-file", str(key), check=False)
    assert again.returncode == 1 and "E-SNAPSHOT-WRITE" in again.stderr, again
    # Later writes are not in the snapshot.
    time.sleep(1.1 - time.time() % 1)
    anna.send(room, "late", "too late")
    Client.register(node.port, "carol")
    # They are not in a snapshot that is exported now for the same point in time either.
    moment = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(exported["timestamp"] // 1000))
    earlier = export_snapshot(node, context.scratch / "earlier", key, "--to", moment)
    assert earlier["entries"] - exported["entries"] in range(5), (earlier, exported)
    node.stop()
    # The displayed end of a snapshot is a valid restore point.
    at_end = restore(context.node("at-end", settings=FEW), key, file, moment)
    assert at_end.returncode == 0, at_end.stderr
    assert json.loads(at_end.stdout)["result"]["timestamp"] == exported["timestamp"]

    checked = subprocess.run(
        [binary("warbler"), "snapshot", "check", str(file), "--recovery-file", str(key), "--json"],
        capture_output=True, text=True, check=True,
    )  # fmt: skip
    assert json.loads(checked.stdout)["entries"] == exported["entries"]

    new = context.node("new", settings=FEW)
    _check_refusals(context, new, node, file, key)
    # The recovery key is accepted with typical transcription errors.
    transcribed = context.scratch / "paper"
    (words,) = (line for line in key.read_text().splitlines() if line.count("-") == 13)
    transcribed.write_text(words.upper().replace("-", " ").replace("0", "O").replace("1", "l"))
    done = restore(new, transcribed, file)
    assert done.returncode == 0, done.stderr
    new.start()
    anna, ben = anna.clone(new.port), ben.clone(new.port)
    assert read_messages(anna, room) == messages
    assert read_messages(ben, room) == messages
    assert anna.state(room, "m.room.name")["name"] == "Where it was"
    # Clients continue with a sync token that the old server issued.
    assert room in anna.sync(since=since)["rooms"]["join"]
    assert "carol" not in new.cli("user", "list").stdout
    Client.login(new.port, ben.user).send(room, "t1", "from a new device")
    ben.send(room, "t299", "the same transaction is the same message")
    other = ben.create_room(invite=[anna.user])
    anna.join(other)
    anna.send(other, "n1", "and on we go")
    Client.register(new.port, "dora").create_room()
    assert len(read_messages(anna, room)) == len(messages) + 1
    new.stop()
    new.start()
    assert len(read_messages(anna.clone(new.port), room)) == len(messages) + 1
    # The restored server can export a snapshot too.
    file.unlink()
    assert export_snapshot(new, file, key)["entries"] > exported["entries"]


def _check_refusals(context, new, old, file, key):
    """Checks that a restore rejects corrupt or incomplete input and does not overwrite existing data."""

    def refused(code, snapshot=file, recovery=key, node=new):
        done = restore(node, recovery, snapshot)
        assert done.returncode and code in done.stderr, f"{done.returncode} {done.stderr}"

    other = context.scratch / "other"
    good = file.read_bytes()
    for place in (3, 30, 2_000, len(good) // 2, len(good) - 5):
        other.write_bytes(with_flipped_bit(good, place))
        refused("E-SNAPSHOT", other)
    for end in (0, 10, 1_500, len(good) // 2, len(good) - 1):
        other.write_bytes(good[:end])
        refused("E-SNAPSHOT-READ", other)
    other.write_bytes(good + b"x")
    refused("E-SNAPSHOT-READ", other)
    # A node does not start after an interrupted restore. Repeating the command completes the restore.
    (new.data / "restoring").touch()
    new.launch()
    assert new.wait_exit() == 78 and "E-RESTORE-INTERRUPTED" in new.log_tail(3), new.log_tail()
    wrong = context.scratch / "wrong"
    lines = key.read_text().splitlines()
    (words,) = (line for line in lines if "-" in line and not line.startswith("#"))
    wrong.write_text(words.replace(words[5:9], "0000"))
    refused("E-SNAPSHOT-KEY", recovery=wrong)
    # An attacker who observed an export could encrypt another snapshot for the same key, so the signer must match.
    signer = "signer " + "5a" * 32
    wrong.write_text("\n".join([*lines[:-1], signer]))
    refused("E-SNAPSHOT-READ", recovery=wrong)
    refused("E-RESTORE-DATA", node=old)


@pytest.mark.timeout(180)
def test_snapshot_of_a_busy_cluster_restores_to_one_node_that_grows_again(context):
    three = Cluster(context, 3, FEW)
    history = History()
    room, accounts, senders = start_chat(three, history)
    assert history.wait_for(200, 60), "too few sends were acknowledged"
    acknowledged = history.snapshot()
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    export_snapshot(three.nodes["b"], file, key)
    for sender in senders:
        sender.end()
    for node in three.running():
        node.kill()

    new = context.node("new", settings=FEW)
    done = restore(new, key, file)
    assert done.returncode == 0, done.stderr
    new.start()
    with accounts[0].clone(new.port) as client:
        events = page_to_start(client, room)
        # Every send acknowledged before the export is present, and no send is partially present.
        check_room(events, acknowledged, complete=False)
        client.send(room, "after", "we are back")
    one = Cluster(context, 1, FEW, first_node=new)
    for name in "ef":
        one.add(name)
    one.wait_until(lambda status: status["failure_tolerance"] == 1)
    new.kill()
    with accounts[1].clone(one.nodes["e"].port) as client:
        client.send(room, "on three nodes", "and nobody noticed")
    new.start()
    shown = [read_messages(accounts[0].clone(node.port), room) for node in one.running()]
    assert shown[0] == shown[1] == shown[2] and len(shown[0]) == len(events) + 2


def _interrupt_join(cluster, node, token, file, key):
    """Kills the join before the whole snapshot has been imported."""
    words = cluster.join_command(node, "--from", str(file), "--recovery-file", str(key))
    joining = subprocess.Popen(words, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    joining.stdin.write(token + "\n")
    joining.stdin.close()
    while not (node.data / "joining").exists():
        assert joining.poll() is None, "the join finished or failed before it could be interrupted"
    joining.kill()
    joining.wait()
    node.launch()
    assert node.wait_exit() == 78 and "E-JOIN-INTERRUPTED" in node.log_tail(3), node.log_tail()


@pytest.mark.timeout(120)
def test_node_seeded_from_a_snapshot_receives_only_the_missing_data(context):
    one = Cluster(context, 1, FEW)
    node = one.nodes["a"]
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(2_000):
        anna.send(room, f"t{number}", f"{number} " + random.randbytes(400).hex())
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    export_snapshot(node, file, key)
    anna.send(room, "last", "behind the snapshot")
    new = one.make("b")
    token = one.token("b")
    refused = one.join(new, token, "--from", str(key), "--recovery-file", str(key))
    assert refused.returncode == 78 and "E-SNAPSHOT-READ" in refused.stderr, refused.stderr
    _interrupt_join(one, new, token, file, key)
    done = one.join(new, token, "--from", str(file), "--recovery-file", str(key))
    assert done.returncode == 0 and "log entries from" in done.stderr, done.stderr
    one.nodes["b"] = new.start()
    assert "the log is truncated" not in new.log_text() and not list(new.data.glob("log-damaged-*")), new.log_tail()
    messages = read_messages(anna, room)
    assert len(messages) > 2_000 and read_messages(anna.clone(new.port), room) == messages
    sent = node.metric("warbler_peer_sent_bytes_total")
    context.note(f"{file.stat().st_size} bytes in the snapshot, {sent:.0f} sent")
    assert sent < file.stat().st_size / 4, "the data was sent over the network instead of read from the snapshot"
    assert new.cli("rebuild").returncode == 0
    anna.clone(new.port).send(room, "new", "and on we go")
    node.stop()
    node.start()
    assert len(read_messages(anna.clone(node.port), room)) == len(messages) + 1
    # After a restore, the old snapshot has different log entries at the same indexes.
    node.stop()
    new.stop()
    restored = context.node("restored", settings=FEW)
    assert restore(restored, key, file).returncode == 0
    again = Cluster(context, 1, FEW, first_node=restored.start())
    late = again.make("c")
    done = again.join(late, again.token("c"), "--from", str(file), "--recovery-file", str(key))
    assert done.returncode == 0 and "predates a restore" in done.stderr, done.stderr
    late.start()
    assert read_messages(anna.clone(late.port), room) == read_messages(anna.clone(restored.port), room)
