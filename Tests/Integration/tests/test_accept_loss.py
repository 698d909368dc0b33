"""A log that lost records: refused by name, named by `log verify`, and given up only on demand."""

import json
import re
import shutil

import pytest

from harness import write_ahead
from harness.history import page_to_start
from harness.matrix import Client
from harness.node import NotReady

DAMAGED_STATUS = 74
SETTINGS = {"partitions": {"count": 4}}


def _refused(node, code):
    """Starts, and expects the daemon to end with this code, having changed nothing."""
    node.log.unlink(missing_ok=True)
    try:
        node.start(seconds=30)
    except NotReady as refusal:
        assert refusal.status == DAMAGED_STATUS, refusal
        text = node.log_text()
        assert code in text, f"{code} is not named\n{node.log_tail()}"
        assert "accept-loss" in text, f"the way out is not named\n{node.log_tail()}"
        return
    raise AssertionError(f"it starts, although the log lost records\n{node.log_tail()}")


def _log(node, *words, status):
    done = node.cli("log", *words, "--config", str(node.config), check=False, timeout=120)
    said = f"{words} ended with {done.returncode}\n{done.stdout}{done.stderr}"
    assert done.returncode == status, said
    return done


def _verify(node, status):
    return json.loads(_log(node, "verify", "--json", status=status).stdout)


def _talk(client, room, name, count):
    return [client.send(room, f"{name}{n}", f"{name} {n}") for n in range(count)]


def _prepare(context):
    """A node with a first conversation that lies deep and a second one at the log's end."""
    node = context.node(settings=SETTINGS).start()
    anna, ben = Client.register(node.port, "anna"), Client.register(node.port, "ben")
    room = anna.create_room(preset="public_chat", name="Before")
    ben.join(room)
    early = _talk(anna, room, "early", 20)
    node.stop()
    node.start()
    late = _talk(ben, room, "late", 20)
    return node, (anna, ben), room, early, late


def _goes_on(node, clients, room, early, late):
    """The node serves what was before the loss, takes new things, and keeps them."""
    anna, ben = clients
    there = [event["event_id"] for event in page_to_start(anna, room)]
    assert [event for event in there if event in early] == early, "the early conversation is gone"
    kept = [event for event in there if event in late]
    assert kept == late[: len(kept)], "what is left of the late conversation is not its beginning"
    cleo = Client.register(node.port, "cleo")
    cleo.join(room)
    joined = cleo.sync(full_state=True)["rooms"]["join"]
    assert room in joined, "a join after the loss does not reach the sync"
    other = cleo.create_room(invite=[anna.user], preset="private_chat")
    anna.join(other)
    after = _talk(anna, room, "after", 5) + _talk(ben, room, "again", 5)
    node.kill()
    node.start()
    there = {event["event_id"] for event in page_to_start(cleo, room)}
    assert set(after) <= there, "what was sent after the loss is gone"
    assert set(anna.sync(full_state=True)["rooms"]["join"]) == {room, other}
    assert json.loads(node.cli("log", "verify", "--json").stdout)["corrupt"] == []
    compared = node.cli("rebuild", "--json", check=False)
    assert compared.returncode == 0, f"rows and log differ: {compared.stdout}{compared.stderr}"
    cleo.close()
    return kept


@pytest.mark.ci
@pytest.mark.timeout(90)
def test_truncated_log_is_refused_until_the_operator_accepts_the_loss(context):
    node, clients, room, early, late = _prepare(context)
    # The mark lags 10 ms behind the log, in which a fast machine takes the last third of what was said: a
    # clean end writes it once more. The write-ahead log of the last run holds the log's end.
    node.stop()
    wal = max((node.data / "log").glob("*.log"), key=lambda path: path.name)
    size = wal.stat().st_size
    with open(wal, "r+b") as file:
        file.truncate(size - (size - 4096) // 3)

    _refused(node, "E-LOG-TRUNCATED")
    _refused(node, "E-LOG-TRUNCATED")  # Refusing it once does not make it right.
    damaged = _verify(node, status=2)["corrupt"]
    words = [row["loss_id"] for row in damaged]
    assert words, damaged
    assert all(re.fullmatch(r"(\d+|keys):(\d+-\d+|hard-state)", word) for word in words), words

    said = _log(node, "accept-loss", status=1)
    assert all(word in said.stderr for word in words), said.stderr
    _log(node, "accept-loss", "--confirm-loss", "1:1-1", status=1)
    done = node.offline("log.accept-loss", {"loss_ids": []})
    assert done.returncode == 1 and "E-LOG-UNCONFIRMED" in done.stdout, done.stdout + done.stderr
    _refused(node, "E-LOG-TRUNCATED")
    assert _verify(node, status=2)["corrupt"] == damaged, "a refused acceptance changed something"

    done = _log(node, "accept-loss", "--confirm-loss", *words, status=0)
    assert "log loss accepted" in done.stderr, done.stderr
    assert _verify(node, status=0)["corrupt"] == []
    partition = words[0].split(":")[0]
    kinds = [
        (row["kind"], row.get("lost_indexes"))
        for row in json.loads(
            _log(node, "inspect", partition, "--count", "1000", "--json", status=0).stdout
        )["entries"]
    ]
    assert "lossAccepted" in [kind for kind, _ in kinds], kinds[-5:]
    assert f"{partition}:{dict(kinds)['lossAccepted']}" in [*words, f"{partition}:None"], kinds

    node.start()
    kept = _goes_on(node, clients, room, early, late)
    assert len(kept) < len(late), "nothing was lost: the test cut nothing off"
    node.stop()
    context.note(f"{len(words)} partitions, {len(late) - len(kept)} of {len(late)} sends given up")


def _flip(path, byte):
    with open(path, "r+b") as file:
        file.seek(byte)
        was = file.read(1)[0]
        file.seek(byte)
        file.write(bytes([was ^ 1]))


@pytest.mark.timeout(120)
def test_bit_flip_loses_only_the_damaged_records_and_none_once_repaired(context):
    node = context.node(settings=SETTINGS).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room(name="Room")
    sent = _talk(anna, room, "m", 2_000)
    node.kill()
    wal, size = write_ahead.largest(node)
    byte = size * 3 // 10
    at_stake = write_ahead.at_stake(write_ahead.writes(node, wal), byte)
    assert 0 < len(at_stake) < 300, f"{len(at_stake)} records reach into one block"
    _flip(wal, byte)
    left = context.node("left", settings=SETTINGS)
    left.write_key(node.key.read_text().strip())
    shutil.rmtree(left.data)
    shutil.copytree(node.data, left.data)

    before = {path.name: path.read_bytes() for path in wal.parent.iterdir() if path.is_file()}
    for _ in range(2):
        _refused(node, "E-LOG-CORRUPT")
        assert f"log/{wal.name} is corrupt at byte" in node.log_text(), node.log_tail()
        after = {path.name: path.read_bytes() for path in wal.parent.iterdir() if path.is_file()}
        assert after == before, "a start that refused the log changed it"
    _flip(wal, byte)
    node.start()
    there = {event["event_id"] for event in page_to_start(anna, room)}
    assert set(sent) <= there, f"{len(set(sent) - there)} messages are gone with the bit put right"
    node.stop()

    damaged = _verify(left, status=2)["corrupt"]
    lost = write_ahead.lost(damaged)
    assert lost and lost <= at_stake, f"{sorted(lost - at_stake)[:9]} was not hit"
    words = [row["loss_id"] for row in damaged]
    said = _log(left, "accept-loss", status=1)
    assert all(word in said.stderr for word in words), said.stderr
    _log(left, "accept-loss", "--confirm-loss", *words, status=0)
    assert list(left.data.glob("log-before-loss-*")), "the log as it was is not kept"
    left.start()
    with anna.twin(left.port) as reader:
        there = [event["event_id"] for event in page_to_start(reader, room)]
        kept = [event for event in sent if event in set(there)]
        assert [event for event in there if event in set(sent)] == kept, "the order changed"
        assert len(sent) - len(kept) <= len(lost), f"{len(sent) - len(kept)} of {len(lost)} lost"
        after = reader.send(room, "after", "after")
        assert page_to_start(reader, room)[-1]["event_id"] == after
    left.stop()
    context.note(f"{len(sent) - len(kept)} of {len(sent)} given up, {len(at_stake)} at stake")


@pytest.mark.timeout(60)
def test_log_without_its_mark_file_is_refused_until_the_operator_accepts_the_loss(context):
    node, clients, room, early, late = _prepare(context)
    node.stop()
    (node.data / "mark").unlink()
    _refused(node, "E-NODE-WATERMARK")
    _refused(node, "E-NODE-WATERMARK")
    assert [row["loss_id"] for row in _verify(node, status=2)["corrupt"]] == ["watermark"]
    _log(node, "accept-loss", "--confirm-loss", "watermark", status=0)
    node.start()
    kept = _goes_on(node, clients, room, early, late)
    assert kept == late, "nothing was missing, and something is"
    # The new mark remembers: the same again is noticed again.
    node.stop()
    (node.data / "mark").unlink()
    _refused(node, "E-NODE-WATERMARK")


@pytest.mark.timeout(30)
def test_accept_loss_is_refused_on_a_running_node_or_an_intact_log(context):
    node = context.node(settings=SETTINGS).start()
    done = node.cli("log", "accept-loss", "--confirm-loss", "1:1-1", check=False)
    assert done.returncode == 1 and "E-NODE-LOCKED" in done.stderr, done.stderr
    node.stop()
    done = _log(node, "accept-loss", "--confirm-loss", "1:1-1", status=1)
    assert "E-LOG-INTACT" in done.stderr, done.stderr
    _log(node, "accept-loss", status=1)
    node.start()
    node.stop()
    # A disk that is not mounted has no records either, and nothing is made there.
    empty = context.node("empty", settings=SETTINGS)
    done = empty.cli("log", "verify", "--config", str(empty.config), check=False)
    assert done.returncode != 0 and "contains no log" in done.stderr, done
    assert not list(empty.data.iterdir())
