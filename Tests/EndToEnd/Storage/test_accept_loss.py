"""Tests of a log that lost entries.

The node refuses to start with an error code, `log verify` lists the loss, and only an explicit
command accepts it.
"""

import json
import re
import shutil

import pytest

from harness import write_ahead
from harness.corruption import flip_bit_in_file
from harness.history import page_to_start
from harness.log_tools import run_log_command, verify_log
from harness.matrix import Client
from harness.node import NotReady

CORRUPT_STATUS = 74
SETTINGS = {"partitions": {"count": 4}}


def _assert_start_refused(node, code):
    """Starts the node and expects it to exit with this error code, without changing anything."""
    node.log.unlink(missing_ok=True)
    try:
        node.start(seconds=30)
    except NotReady as refusal:
        assert refusal.status == CORRUPT_STATUS, refusal
        text = node.log_text()
        assert code in text, f"the diagnostic log does not contain {code}\n{node.log_tail()}"
        assert "accept-loss" in text, f"the diagnostic log does not mention accept-loss\n{node.log_tail()}"
        return
    raise AssertionError(f"the node started although its log lost entries\n{node.log_tail()}")


def _send_messages(client, room, name, count):
    return [client.send(room, f"{name}{n}", f"{name} {n}") for n in range(count)]


def _prepare(context):
    """Creates a node with one conversation early in its log and another at the end of its log."""
    node = context.node(settings=SETTINGS).start()
    anna, ben = Client.register(node.port, "anna"), Client.register(node.port, "ben")
    room = anna.create_room(preset="public_chat", name="Before")
    ben.join(room)
    early = _send_messages(anna, room, "early", 20)
    node.stop()
    node.start()
    late = _send_messages(ben, room, "late", 20)
    return node, (anna, ben), room, early, late


def _check_recovered(node, clients, room, early, late):
    """Checks that the node serves the data from before the loss and stores new writes durably."""
    anna, ben = clients
    event_ids = [event["event_id"] for event in page_to_start(anna, room)]
    assert [event for event in event_ids if event in early] == early, "the early conversation is gone"
    kept = [event for event in event_ids if event in late]
    assert kept == late[: len(kept)], "the surviving late messages are not a prefix of those sent"
    cleo = Client.register(node.port, "cleo")
    cleo.join(room)
    joined = cleo.sync(full_state=True)["rooms"]["join"]
    assert room in joined, "a join after the loss does not reach the sync"
    other = cleo.create_room(invite=[anna.user], preset="private_chat")
    anna.join(other)
    after = _send_messages(anna, room, "after", 5) + _send_messages(ben, room, "again", 5)
    node.kill()
    node.start()
    event_ids = {event["event_id"] for event in page_to_start(cleo, room)}
    assert set(after) <= event_ids, "what was sent after the loss is gone"
    assert set(anna.sync(full_state=True)["rooms"]["join"]) == {room, other}
    assert json.loads(node.cli("log", "verify", "--json").stdout)["corrupt"] == []
    compared = node.cli("rebuild", "--json", check=False)
    assert compared.returncode == 0, f"the state store and the log differ: {compared.stdout}{compared.stderr}"
    cleo.close()
    return kept


@pytest.mark.ci
@pytest.mark.timeout(90)
def test_truncated_log_is_refused_until_the_operator_accepts_the_loss(context):
    node, clients, room, early, late = _prepare(context)
    # The watermark lags 10 ms behind the log, and a fast machine accepts the last third of the
    # messages in that time. A clean shutdown writes the watermark once more.
    # The write-ahead log of the last run contains the end of the log.
    node.stop()
    wal = max((node.data / "log").glob("*.log"), key=lambda path: path.name)
    size = wal.stat().st_size
    with open(wal, "r+b") as file:
        file.truncate(size - (size - 4096) // 3)

    _assert_start_refused(node, "E-LOG-TRUNCATED")
    _assert_start_refused(node, "E-LOG-TRUNCATED")  # A second start must fail too.
    corrupt = verify_log(node, status=2)["corrupt"]
    loss_ids = [row["loss_id"] for row in corrupt]
    assert loss_ids, corrupt
    assert all(re.fullmatch(r"(\d+|keys):(\d+-\d+|hard-state)", word) for word in loss_ids), loss_ids

    unconfirmed = run_log_command(node, "accept-loss", status=1)
    assert all(word in unconfirmed.stderr for word in loss_ids), unconfirmed.stderr
    run_log_command(node, "accept-loss", "--confirm-loss", "1:1-1", status=1)
    result = node.offline("log.accept-loss", {"loss_ids": []})
    assert result.returncode == 1 and "E-LOG-UNCONFIRMED" in result.stdout, result.stdout + result.stderr
    _assert_start_refused(node, "E-LOG-TRUNCATED")
    assert verify_log(node, status=2)["corrupt"] == corrupt, "a refused acceptance changed something"

    result = run_log_command(node, "accept-loss", "--confirm-loss", *loss_ids, "--keep-sessions", status=0)
    assert "log loss accepted" in result.stderr, result.stderr
    assert verify_log(node, status=0)["corrupt"] == []
    partition = loss_ids[0].split(":")[0]
    kinds = [
        (row["kind"], row.get("lost_indexes"))
        for row in json.loads(
            run_log_command(node, "inspect", partition, "--count", "1000", "--json", status=0).stdout
        )["entries"]
    ]
    assert "lossAccepted" in [kind for kind, _ in kinds], kinds[-5:]
    assert f"{partition}:{dict(kinds)['lossAccepted']}" in [*loss_ids, f"{partition}:None"], kinds

    node.start()
    kept = _check_recovered(node, clients, room, early, late)
    assert len(kept) < len(late), "the truncation did not remove any message"
    node.stop()
    context.note(f"{len(loss_ids)} partitions, {len(late) - len(kept)} of {len(late)} sends lost")


@pytest.mark.timeout(120)
def test_bit_flip_loses_only_the_corrupt_entries_and_none_once_repaired(context):
    node = context.node(settings=SETTINGS).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room(name="Room")
    sent = _send_messages(anna, room, "m", 2_000)
    node.kill()
    wal, size = write_ahead.largest(node)
    byte = size * 3 // 10
    records_at_risk = write_ahead.records_at_risk(write_ahead.writes(node, wal), byte)
    assert 0 < len(records_at_risk) < 300, f"{len(records_at_risk)} entries overlap one block"
    flip_bit_in_file(wal, byte)
    copy = context.node("left", settings=SETTINGS)
    copy.write_key(node.key.read_text().strip())
    shutil.rmtree(copy.data)
    shutil.copytree(node.data, copy.data)

    before = {path.name: path.read_bytes() for path in wal.parent.iterdir() if path.is_file()}
    for _ in range(2):
        _assert_start_refused(node, "E-LOG-CORRUPT")
        assert f"log/{wal.name} is corrupt at byte" in node.log_text(), node.log_tail()
        after = {path.name: path.read_bytes() for path in wal.parent.iterdir() if path.is_file()}
        assert after == before, "a start that refused the log changed it"
    flip_bit_in_file(wal, byte)
    node.start()
    event_ids = {event["event_id"] for event in page_to_start(anna, room)}
    assert set(sent) <= event_ids, f"{len(set(sent) - event_ids)} messages are missing after the repair"
    node.stop()

    corrupt = verify_log(copy, status=2)["corrupt"]
    lost = write_ahead.lost(corrupt)
    assert lost and lost <= records_at_risk, f"{sorted(lost - records_at_risk)[:9]} lost but not corrupted"
    loss_ids = [row["loss_id"] for row in corrupt]
    unconfirmed = run_log_command(copy, "accept-loss", status=1)
    assert all(word in unconfirmed.stderr for word in loss_ids), unconfirmed.stderr
    run_log_command(copy, "accept-loss", "--confirm-loss", *loss_ids, "--keep-sessions", status=0)
    assert list(copy.data.glob("log-before-loss-*")), "the original log was not preserved"
    copy.start()
    with anna.clone(copy.port) as reader:
        event_ids = [event["event_id"] for event in page_to_start(reader, room)]
        kept = [event for event in sent if event in set(event_ids)]
        assert [event for event in event_ids if event in set(sent)] == kept, "the order changed"
        assert len(sent) - len(kept) <= len(lost), f"{len(sent) - len(kept)} of {len(lost)} lost"
        after = reader.send(room, "after", "after")
        assert page_to_start(reader, room)[-1]["event_id"] == after
    copy.stop()
    context.note(f"{len(sent) - len(kept)} of {len(sent)} lost, {len(records_at_risk)} at risk")


@pytest.mark.timeout(60)
def test_log_without_its_watermark_file_is_refused_until_the_operator_accepts_the_loss(context):
    node, clients, room, early, late = _prepare(context)
    node.stop()
    (node.data / "mark").unlink()
    _assert_start_refused(node, "E-NODE-WATERMARK")
    _assert_start_refused(node, "E-NODE-WATERMARK")
    assert [row["loss_id"] for row in verify_log(node, status=2)["corrupt"]] == ["watermark"]
    run_log_command(node, "accept-loss", "--confirm-loss", "watermark", "--keep-sessions", status=0)
    node.start()
    kept = _check_recovered(node, clients, room, early, late)
    assert kept == late, "messages are missing although the log was complete"
    # The node wrote a new watermark, so it detects a second deletion too.
    node.stop()
    (node.data / "mark").unlink()
    _assert_start_refused(node, "E-NODE-WATERMARK")


@pytest.mark.timeout(30)
def test_accept_loss_is_refused_on_a_running_node_or_an_intact_log(context):
    node = context.node(settings=SETTINGS).start()
    result = node.cli("log", "accept-loss", "--confirm-loss", "1:1-1", check=False)
    assert result.returncode == 1 and "E-NODE-LOCKED" in result.stderr, result.stderr
    node.stop()
    result = run_log_command(node, "accept-loss", "--confirm-loss", "1:1-1", status=1)
    assert "E-LOG-INTACT" in result.stderr, result.stderr
    run_log_command(node, "accept-loss", status=1)
    node.start()
    node.stop()
    # An unmounted disk has no log either, and the command must not create files there.
    empty = context.node("empty", settings=SETTINGS)
    result = empty.cli("log", "verify", "--config", str(empty.config), check=False)
    assert result.returncode == 1 and result.stderr.count("contains no log") == 1, result
    assert "E-DISK-CORRUPT" in run_log_command(empty, "verify", "--json", status=1).stdout
    assert not list(empty.data.iterdir())
