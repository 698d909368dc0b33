"""One encrypted file holds the whole cluster, and an empty machine goes on with it."""

import json
import random
import subprocess
import time

import pytest

from harness.cluster import Cluster
from harness.history import History, check_room, page_to_start
from harness.matrix import Client
from harness.node import binary
from harness.people import talk

FEW = {"partitions": {"count": 8}}


def _export(node, file, key, *more):
    """What the command says, and what was acknowledged before it was given."""
    done = node.cli("snapshot", "export", str(file), "--recovery-file", str(key), "--json", *more)
    return json.loads(done.stdout)


def restore(node, key, place=None, moment=None, keys_of=None):
    words = ["--restore", str(key)]
    if place:
        words += ["--from", str(place)]
    if moment:
        words += ["--to", moment]
    if keys_of:
        words += ["--restore-keys-as-of", keys_of]
    return subprocess.run(
        [binary("warblerd"), "--config", str(node.config), *words],
        capture_output=True, text=True, timeout=120,
    )  # fmt: skip


def told(client, room):
    return [(event["event_id"], event.get("content")) for event in page_to_start(client, room)]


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
    said = told(anna, room)
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    made = _export(node, file, key)
    assert key.stat().st_mode & 0o777 == 0o600 and file.stat().st_mode & 0o777 == 0o600
    assert secret.encode() not in file.read_bytes()
    again = node.cli("snapshot", "export", str(file), "--recovery-file", str(key), check=False)
    assert again.returncode == 1 and "E-SNAPSHOT-WRITE" in again.stderr, again
    # What comes later is not in it.
    time.sleep(1.1 - time.time() % 1)
    anna.send(room, "late", "too late")
    Client.register(node.port, "carol")
    # Nor in one of that moment which is made now.
    moment = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(made["timestamp"] // 1000))
    earlier = _export(node, context.scratch / "earlier", key, "--to", moment)
    assert earlier["entries"] - made["entries"] in range(5), (earlier, made)
    node.stop()
    # The displayed end of a snapshot is a valid restore point.
    at_end = restore(context.node("at-end", settings=FEW), key, file, moment)
    assert at_end.returncode == 0, at_end.stderr
    assert json.loads(at_end.stdout)["result"]["timestamp"] == made["timestamp"]

    checked = subprocess.run(
        [binary("warbler"), "snapshot", "check", str(file), "--recovery-file", str(key), "--json"],
        capture_output=True, text=True, check=True,
    )  # fmt: skip
    assert json.loads(checked.stdout)["entries"] == made["entries"]

    new = context.node("new", settings=FEW)
    _check_refusals(context, new, node, file, key)
    # From paper, by somebody in a hurry.
    paper = context.scratch / "paper"
    (words,) = (line for line in key.read_text().splitlines() if line.count("-") == 13)
    paper.write_text(words.upper().replace("-", " ").replace("0", "O").replace("1", "l"))
    done = restore(new, paper, file)
    assert done.returncode == 0, done.stderr
    new.start()
    anna, ben = anna.twin(new.port), ben.twin(new.port)
    assert told(anna, room) == said
    assert told(ben, room) == said
    assert anna.state(room, "m.room.name")["name"] == "Where it was"
    # Their clients go on by themselves, from a token of the server that is gone.
    assert room in anna.sync(since=since)["rooms"]["join"]
    assert "carol" not in new.cli("user", "list").stdout
    Client.login(new.port, ben.user).send(room, "t1", "from a new device")
    ben.send(room, "t299", "the same transaction is the same message")
    other = ben.create_room(invite=[anna.user])
    anna.join(other)
    anna.send(other, "n1", "and on we go")
    Client.register(new.port, "dora").create_room()
    assert len(told(anna, room)) == len(said) + 1
    new.stop()
    new.start()
    assert len(told(anna.twin(new.port), room)) == len(said) + 1
    # It can be written down like any other server.
    file.unlink()
    assert _export(new, file, key)["entries"] > made["entries"]


def _check_refusals(context, new, old, file, key):
    """Nothing is restored from what is not whole, or over what is there."""

    def refused(code, snapshot=file, recovery=key, node=new):
        done = restore(node, recovery, snapshot)
        assert done.returncode and code in done.stderr, f"{done.returncode} {done.stderr}"

    other = context.scratch / "other"
    good = file.read_bytes()
    for place in (3, 30, 2_000, len(good) // 2, len(good) - 5):
        other.write_bytes(good[:place] + bytes([good[place] ^ 1]) + good[place + 1 :])
        refused("E-SNAPSHOT", other)
    for end in (0, 10, 1_500, len(good) // 2, len(good) - 1):
        other.write_bytes(good[:end])
        refused("E-SNAPSHOT-READ", other)
    other.write_bytes(good + b"x")
    refused("E-SNAPSHOT-READ", other)
    # One that was cut off does not start, and the same line again ends it.
    (new.data / "restoring").touch()
    new.launch()
    assert new.wait_exit() == 78 and "E-RESTORE-INTERRUPTED" in new.log_tail(3), new.log_tail()
    wrong = context.scratch / "wrong"
    lines = key.read_text().splitlines()
    (words,) = (line for line in lines if "-" in line and not line.startswith("#"))
    wrong.write_text(words.replace(words[5:9], "0000"))
    refused("E-SNAPSHOT-KEY", recovery=wrong)
    # Somebody who has seen a snapshot being made could close another one for the same key.
    signer = "signer " + "5a" * 32
    wrong.write_text("\n".join([*lines[:-1], signer]))
    refused("E-SNAPSHOT-READ", recovery=wrong)
    refused("E-RESTORE-DATA", node=old)


@pytest.mark.timeout(180)
def test_snapshot_of_a_busy_cluster_restores_to_one_node_that_grows_again(context):
    three = Cluster(context, 3, FEW)
    history = History()
    room, accounts, talkers = talk(three, history)
    assert history.wait_for(200, 60), "nobody is answered"
    acknowledged = history.snapshot()
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    _export(three.nodes["b"], file, key)
    for talker in talkers:
        talker.end()
    for node in three.running():
        node.kill()

    new = context.node("new", settings=FEW)
    done = restore(new, key, file)
    assert done.returncode == 0, done.stderr
    new.start()
    with accounts[0].twin(new.port) as client:
        events = page_to_start(client, room)
        # Whoever was answered before is in it; nobody is half in it.
        check_room(events, acknowledged, complete=False)
        client.send(room, "after", "we are back")
    one = Cluster(context, 1, FEW, founder=new)
    for name in "ef":
        one.add(name)
    one.wait_until(lambda seen: seen["failure_tolerance"] == 1)
    new.kill()
    with accounts[1].twin(one.nodes["e"].port) as client:
        client.send(room, "on three nodes", "and nobody noticed")
    new.start()
    shown = [told(accounts[0].twin(node.port), room) for node in one.running()]
    assert shown[0] == shown[1] == shown[2] and len(shown[0]) == len(events) + 2


def _cut_off(cluster, node, token, file, key):
    """Joining is killed before all of the snapshot is there."""
    words = cluster.join_words(node, "--from", str(file), "--recovery-file", str(key))
    joining = subprocess.Popen(words, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    joining.stdin.write(token + "\n")
    joining.stdin.close()
    while not (node.data / "joining").exists():
        assert joining.poll() is None, "it has joined, or failed"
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
    _export(node, file, key)
    anna.send(room, "last", "behind the snapshot")
    new = one.make("b")
    token = one.token("b")
    refused = one.join(new, token, "--from", str(key), "--recovery-file", str(key))
    assert refused.returncode == 78 and "E-SNAPSHOT-READ" in refused.stderr, refused.stderr
    _cut_off(one, new, token, file, key)
    done = one.join(new, token, "--from", str(file), "--recovery-file", str(key))
    assert done.returncode == 0 and "log entries from" in done.stderr, done.stderr
    one.nodes["b"] = new.start()
    said = told(anna, room)
    assert len(said) > 2_000 and told(anna.twin(new.port), room) == said
    sent = node.metric("warbler_peer_sent_bytes_total")
    context.note(f"{file.stat().st_size} bytes in the snapshot, {sent:.0f} sent")
    assert sent < file.stat().st_size / 4, "everything came over the line"
    assert new.cli("rebuild").returncode == 0
    anna.twin(new.port).send(room, "new", "and on we go")
    node.stop()
    node.start()
    assert len(told(anna.twin(node.port), room)) == len(said) + 1
    # The cluster is restored: the old snapshot has other records under the same numbers.
    node.stop()
    new.stop()
    restored = context.node("restored", settings=FEW)
    assert restore(restored, key, file).returncode == 0
    again = Cluster(context, 1, FEW, founder=restored.start())
    late = again.make("c")
    done = again.join(late, again.token("c"), "--from", str(file), "--recovery-file", str(key))
    assert done.returncode == 0 and "predates a restore" in done.stderr, done.stderr
    late.start()
    assert told(anna.twin(late.port), room) == told(anna.twin(restored.port), room)
