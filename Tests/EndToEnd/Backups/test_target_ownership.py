"""A backup target has one living owner: rehearsals beside a running cluster, and the alarm `split_brain`."""

import json
import os
import pty
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from itertools import count

import pytest

from harness.alerts import firing
from harness.backups import backup_status, restore, wait_for_backup
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.installed import Machine
from harness.matrix import Client
from harness.messages import read_messages
from harness.refusals import refusal

SMALL = {"partitions": {"count": 2}}
FAST = {**SMALL, "testing": {"backup_retry_seconds": 1}}
RUNNING = "The original server is running"


def _back_up(context, node):
    """Returns the recovery file, the target, a client and a room with one message."""
    key, target = context.scratch / "recovery", context.scratch / "target"
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    anna.send(room, "first", "before the restore")
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    return key, target, anna, room


def _has_alarm(server):
    return bool(json.loads(server.cli("status", "--json", check=False).stdout).get("split_brain"))


@contextmanager
def _chatting(client, room):
    stop = threading.Event()

    def chat():
        with client.clone() as own:
            for number in count():
                own.send(room, f"busy{number}", f"message {number}")
                if stop.wait(0.3):
                    return

    with ThreadPoolExecutor(1) as pool:
        sender = pool.submit(chat)
        try:
            yield
        finally:
            stop.set()
        sender.result()


def _rehearse_with_restore(machine, key):
    address = f"127.0.0.1:{machine.port}"
    done = machine.run("restore", key, "--yes", "--config-dir", machine.directory, "--listen", address)
    return done.stdout + done.stderr


def _rehearse_with_setup(machine, key):
    keyboard, terminal = pty.openpty()
    for descriptor in (keyboard, terminal):
        machine.context.cleanup.callback(os.close, descriptor)
    log = machine.directory.with_suffix(".log")
    with log.open("w") as output:
        command = [*machine.program, *machine.restoring(key)]
        process = subprocess.Popen(command, env=machine.environment, stdin=terminal, stdout=output, stderr=output)
    machine.context.cleanup.callback(process.kill)
    eventually(log.read_text, "setup asks", 90, until=lambda text: "[yes/no]" in text)
    os.write(keyboard, b"yes\n")
    assert process.wait(90) == 1, log.read_text()
    return log.read_text()


@pytest.mark.timeout(400)
@pytest.mark.parametrize(
    "rehearse, is_busy",
    [
        pytest.param(_rehearse_with_restore, False, id="restore-idle"),
        pytest.param(_rehearse_with_setup, True, id="setup-busy"),
        pytest.param(_rehearse_with_restore, True, id="restore-busy", marks=pytest.mark.long),
        pytest.param(_rehearse_with_setup, False, id="setup-idle", marks=pytest.mark.long),
    ],
)
def test_rehearsal_neither_stops_the_backup_of_production_nor_hides_its_messages(context, rehearse, is_busy):
    production = Cluster(context, 3, SMALL)
    node, machine, new_target = production.nodes["a"], Machine(context, "rehearsal"), context.scratch / "second"
    key, target, anna, room = _back_up(context, node)
    identity, option = (target / "backup-id").read_text(), ("--recovery-file", key)

    def check_production():
        status = backup_status(node)
        assert status["healthy"] and (target / "backup-id").read_text() == identity, status

    with _chatting(anna, room) if is_busy else nullcontext():
        output = rehearse(machine, key)
        assert RUNNING in output, output
        check_production()
        assert refusal(Client.login, machine.port, anna.user).status == 403
        assert _has_alarm(machine)
        eventually(lambda: "split_brain" in dict(firing(node)), "production raises the alert")
        for command in (("resume",), ("start", target)):
            done = machine.cli("backup", *command, *option, check=False)
            assert done.returncode == 1 and RUNNING in done.stderr, done
            assert not backup_status(machine)["targets"]
            check_production()
        machine.cli("restore", "finish")
        Client.login(machine.port, anna.user).send(room, "rehearsal", "only in the rehearsal")
        # An idle cluster writes no further manifest after this message.
        anna.send(room, "production", "only in production")
        if not is_busy:
            wait_for_backup(node)
        machine.cli("backup", "start", new_target, *option)
        wait_for_backup(machine)
        check_production()
    messages = read_messages(anna, room)
    wait_for_backup(node)
    for one in production.running():
        one.kill()

    later = context.node("later", settings=SMALL)
    done = restore(later, key)
    if done.returncode != 0:
        other = Machine(context, "other")
        for output in (done.stderr, _rehearse_with_restore(other, key)):
            assert all(str(text) in output for text in ("--from", target, new_target)), output
        assert not other.directory.exists()
        done = restore(later, key, target)
    assert done.returncode == 0 and json.loads(done.stdout)["result"]["source"] == str(target), done
    assert read_messages(anna.clone(later.start().port), room) == messages


@pytest.mark.timeout(300)
def test_drill_raises_no_alarm_but_a_running_copy_does(context):
    production = Cluster(context, 3, SMALL)
    node = production.nodes["a"]
    key, target, *_ = _back_up(context, node)
    for options in ((), ("--recovery-file", str(key), "--work-dir", str(context.scratch))):
        assert json.loads(node.cli("backup", "drill", "--json", *options, timeout=120).stdout)["messages_decrypted"]
    assert not (target / "manifests" / "0").exists(), "the drill has asked for the target"
    for one in production.running():
        assert not _has_alarm(one) and "E-CLUSTER-SPLIT" not in one.log_text()

    copy = context.node("copy", settings=SMALL)
    restore(copy, key).check_returncode()
    for one in (copy.start(), *production.running()):
        eventually(lambda: _has_alarm(one), f"{one.root.name} raises the alarm")
    assert backup_status(node)["healthy"]


@pytest.mark.timeout(180)
def test_server_whose_target_was_taken_over_raises_the_alarm_when_it_returns(context):
    original, new = context.node("original", settings=FAST).start(), context.node("new", settings=FAST)
    key, _, anna, room = _back_up(context, original)
    original.kill()
    restore(new, key).check_returncode()
    new.start().cli("backup", "resume", "--recovery-file", str(key))
    anna.clone(new.port).send(room, "new", "on the new server")
    wait_for_backup(new)
    assert not _has_alarm(new)

    anna.clone(original.start().port).send(room, "old", "on the old server")
    eventually(lambda: "split_brain" in dict(firing(original)), "the original raises the alert")
    assert not backup_status(original)["healthy"]
    wait_for_backup(new)
    last = context.node("last", settings=SMALL)
    restore(last, key).check_returncode()
    assert read_messages(anna.clone(last.start().port), room) == read_messages(anna.clone(new.port), room)


@pytest.mark.timeout(180)
def test_copy_cannot_take_over_a_target_that_the_original_wrote_to_after_the_restore(context):
    original, copy = context.node("original", settings=FAST).start(), context.node("copy", settings=FAST)
    key, target, anna, room = _back_up(context, original)
    restore(copy, key).check_returncode()
    anna.send(room, "late", "after the restore")
    wait_for_backup(original)
    original.stop()
    identity = (target / "backup-id").read_text()
    done = copy.start().cli("backup", "resume", "--recovery-file", str(key), check=False)
    assert done.returncode == 1 and "after this server was restored" in done.stderr, done
    assert (target / "backup-id").read_text() == identity
