"""Backups when servers are killed, targets are full or tampered with, and clocks are wrong."""

import json
import random
import shutil
import subprocess
import time

import pytest

from harness import clock, write_ahead
from harness.backups import (
    FAST_RETRY,
    backup_status,
    restore,
    stored_files,
    verify_backup,
    wait_for_backup,
    without_parity,
)
from harness.cluster import Cluster
from harness.compiler import compile_c
from harness.corruption import with_flipped_bit
from harness.defaults import FEW
from harness.eventually import eventually
from harness.load import Load
from harness.loop_disk import require
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import binary
from harness.prerequisites import needs_root


def _await_write(target):
    """Waits until a new file appears in the target."""
    before = set(target.glob("*/*"))
    eventually(lambda: set(target.glob("*/*")) - before, "a new file appears in the target", 30, interval=0.002)


@pytest.mark.timeout(180)
@pytest.mark.long_timeout(1800)
def test_kills_during_backup_or_restore_lose_nothing(context):
    seed = random.randrange(1 << 32)
    context.note(f"seed {seed}")
    rng = random.Random(seed)
    node = context.node("one", settings=FEW).start()
    load = Load(node, seed=seed)
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    for number in range(context.pick(10, 60)):
        load.begin(f"r{number}")
        # A backup writes the keys first, then the log entries, then the manifest.
        for _ in range(rng.randrange(6)):
            _await_write(target)
        time.sleep(rng.uniform(0, 0.1))
        node.kill()
        load.end()
        if number % 3 == 2:
            result = verify_backup(key)
            assert result.returncode == 0, result.stderr
        node.start()
        load.repeat_unanswered()
    wait_for_backup(node)
    node.kill()
    _kill_restores(context, key, load, rng)
    load.close()


def _kill_restores(context, key, load, rng):
    begun = time.monotonic()
    result = restore(context.node("whole", settings=FEW), key)
    seconds = time.monotonic() - begun
    assert result.returncode == 0, result.stderr
    new = context.node("new", settings=FEW)
    command = [binary("warblerd"), "--config", str(new.config), "--restore", str(key), "--keep-sessions"]
    interrupted = 0
    for _ in range(context.pick(10, 40)):
        try:
            # On timeout, `subprocess.run` sends SIGKILL.
            subprocess.run(command, capture_output=True, timeout=rng.uniform(0, 1.1 * seconds))
        except subprocess.TimeoutExpired:
            pass
        if (new.data / "restoring").exists():
            interrupted += 1
            new.launch()
            assert new.wait_exit() == 78 and "E-RESTORE-INTERRUPTED" in new.log_tail(3), new.log_tail()
        elif (new.data / "log").exists():
            new.start()
            load.check(new.port)
            new.kill()
            shutil.rmtree(new.data)
        if rng.random() < 0.3:
            # The next restore starts with an empty directory instead of a partial restore.
            shutil.rmtree(new.data, ignore_errors=True)
    result = restore(new, key)
    assert result.returncode == 0, result.stderr
    new.start()
    load.check(new.port)
    new.stop()
    context.note(f"{load.history.acknowledged} acknowledged, {interrupted} restores interrupted")


def _await_backup_error(node, error_text):
    eventually(
        lambda: backup_status(node)["targets"][0], f"the target reports {error_text!r}", 30,
        until=lambda target: error_text in (target["error"] or ""),
    )  # fmt: skip


@pytest.mark.timeout(120)
def test_backup_resumes_after_its_disk_was_full_or_read_only(context):
    require()
    node = context.node("one", settings=FAST_RETRY).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    target.mkdir()
    command = ["mount", "-t", "tmpfs", "-o", "size=8m", "warbler-test", str(target)]
    if subprocess.run(command, capture_output=True).returncode:
        raise needs_root("mount a tmpfs")
    try:
        node.cli("backup", "start", str(target), "--recovery-file", str(key))
        wait_for_backup(node)
        filler = target / "filler"
        with open(filler, "wb", buffering=0) as file:
            try:
                while file.write(bytes(4096)):
                    pass
            except OSError:
                pass
        _send_during_error(anna, room, "full", node, "No space left on device")
        filler.unlink()
        wait_for_backup(node)
        subprocess.run(["mount", "-o", "remount,ro", str(target)], check=True)
        _send_during_error(anna, room, "read-only", node, "Read-only file system")
        subprocess.run(["mount", "-o", "remount,rw", str(target)], check=True)
        wait_for_backup(node)
        messages = read_messages(anna, room)
        node.stop()
        assert not list(target.glob("*/*.part")), "abandoned partial files remain in the target"
        new = context.node("new", settings=FEW)
        result = restore(new, key)
        assert result.returncode == 0, result.stderr
        new.start()
        assert read_messages(anna.clone(new.port), room) == messages
    finally:
        node.close()
        subprocess.run(["umount", "-l", str(target)], check=True)


def _send_during_error(anna, room, name, node, error_text):
    """Checks that sends succeed both before and after the backup reports the error."""
    for part in range(2):
        for number in range(50):
            anna.send(room, f"{name}-{part}-{number}", f"{name} {part} {number}")
        _await_backup_error(node, error_text)
    assert node.cli("backup", "status", check=False).returncode == 2


@pytest.mark.timeout(120)
def test_backup_objects_that_are_swapped_stale_forged_or_from_another_server_are_rejected(context):
    key, target = context.scratch / "recovery", context.scratch / "target"
    node = context.node("one", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    rooms = [anna.create_room() for _ in range(4)]
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    node.cli("keys", "shred-room", rooms.pop(), "--yes")
    # A restart rewrites all keys, without the destroyed key.
    node.stop()
    node.start()
    for room in rooms:
        anna.send(room, "t", "a word")
        wait_for_backup(node)
    messages = [read_messages(anna, room) for room in rooms]
    node.kill()
    foreign = _create_backup_of_another_server(context, key)

    keys, log = (stored_files(target / kind) for kind in ("keys", "log"))
    forged = log[-1].read_bytes()
    cases = {
        "exchanged": {log[-1]: log[-2].read_bytes(), log[-2]: log[-1].read_bytes()},
        "older records": {log[-1]: log[0].read_bytes()},
        "older keys": dict.fromkeys(keys[-2:], keys[0].read_bytes()),
        "foreign records": {log[-1]: stored_files(foreign / "log")[0].read_bytes()},
        "foreign keys": dict.fromkeys(keys[-2:], next((foreign / "keys").iterdir()).read_bytes()),
        "forged": {log[-1]: with_flipped_bit(forged, -1)},
    }
    failures = []
    for name, changes in cases.items():
        good = {file: file.read_bytes() for file in changes}
        for file, content in changes.items():
            without_parity(file).write_bytes(content)
        new = context.node(name.replace(" ", "-"), settings=FEW)
        for result, status in ((verify_backup(key), 2), (restore(new, key), 78)):
            names = [f"{file.parent.name}/{file.name}" for file in changes]
            if result.returncode != status or not any(one in result.stderr for one in names):
                failures.append(f"{name}: {result.returncode} {result.stderr.strip()}")
        left = [file for file in new.data.rglob("*") if file.is_file() and file.stat().st_size]
        assert not left, f"{name}: {left} were restored"
        for file, content in good.items():
            file.write_bytes(content)
    result = verify_backup(key)
    assert result.returncode == 0, result.stderr
    # An old manifest that is mistaken for the newest would hide all data backed up since.
    manifests = sorted((target / "manifests").iterdir())
    later = manifests[-1].with_name("9" * 16 + "-" + "9" * 16)
    later.write_bytes(manifests[0].read_bytes())
    new = context.node("new", settings=FEW)
    result = restore(new, key)
    assert result.returncode == 0, result.stderr
    new.start()
    with anna.clone(new.port) as client:
        if [read_messages(client, room) for room in rooms] != messages:
            failures.append("older manifest: later data was not restored")
    assert not failures, "; ".join(failures)


def _create_backup_of_another_server(context, key):
    """Creates another server's backup that is encrypted for the same recovery key."""
    key_file = context.scratch / "paper"
    (recovery_key,) = (line for line in key.read_text().splitlines() if line.count("-") == 13)
    key_file.write_text(recovery_key + "\n")
    target = context.scratch / "foreign"
    with context.node("other", settings=FEW).start() as other:
        other.cli("backup", "start", str(target), "--recovery-file", str(key_file))
        wait_for_backup(other)
        # Only the entries after the base backup are stored in log objects.
        Client.register(other.port, "olga").create_room()
        wait_for_backup(other)
    return target


@pytest.mark.timeout(90)
def test_restore_refuses_to_overwrite_existing_data(context):
    node = context.node("one", settings=FEW).start()
    Client.register(node.port, "anna").create_room()
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    node.cli("snapshot", "export", str(file), "--recovery-file", str(key))
    node.stop()

    def content(directory):
        # Read-only access also takes the lock, so ignore the lock file.
        files = [one for one in directory.rglob("*") if one.is_file() and one.name != "lock"]
        return {one: one.read_bytes() for one in files}

    failures = []
    for kept in (["log", "state", "keys", "mark"], ["log"], ["state"], ["keys"], ["mark"]):
        other = context.node("only-" + "-".join(kept), settings=FEW)
        for name in kept:
            copy = shutil.copytree if (node.data / name).is_dir() else shutil.copy
            copy(node.data / name, other.data / name)
        before = content(other.data)
        result = restore(other, key, file)
        if "E-RESTORE-DATA" not in result.stderr or content(other.data) != before:
            gone = [str(one.relative_to(other.data)) for one in before if not one.exists()]
            failures.append(f"only {kept}: {result.returncode} {result.stderr.strip()}, and {gone} are gone")
    assert not failures, "; ".join(failures)


@pytest.mark.timeout(90)
def test_backup_is_complete_after_the_clock_was_an_hour_ahead(context):
    node = context.node("one", settings=FEW)
    node.wrapper = clock.ahead(context, 3_600)
    node.start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    for now in ("ahead", "right"):
        for number in range(20):
            anna.send(room, f"{now}-{number}", f"{now} {number}")
        wait_for_backup(node)
        node.stop()
        node.wrapper = []
        node.start()
    messages = read_messages(anna, room)
    node.kill()
    new = context.node("new", settings=FEW)
    result = restore(new, key)
    assert result.returncode == 0, result.stderr
    new.start()
    assert read_messages(anna.clone(new.port), room) == messages


@pytest.mark.timeout(120)
def test_backup_resumes_at_once_after_all_clocks_were_two_hours_ahead(context):
    wrapper = clock.ahead(context, 7_200)

    class Ahead(Cluster):
        def make(self, name):
            node = super().make(name)
            node.wrapper = [*node.wrapper, *wrapper]
            return node

    cluster = Ahead(context, 3, FEW)
    nodes = list(cluster.nodes.values())
    anna = Client.register(nodes[0].port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    nodes[0].cli("backup", "start", str(target), "--recovery-file", str(key))
    anna.send(room, "ahead", "ahead")
    for node in nodes:
        node.stop()
        node.wrapper = node.wrapper[: -len(wrapper)]
        node.launch()
    for node in nodes:
        node.wait_ready()
    anna = anna.clone(nodes[0].port)
    for number in range(20):
        anna.send(room, f"right-{number}", f"right {number}")
    wait_for_backup(nodes[0])
    snapshot = context.scratch / "snapshot"
    nodes[0].cli("snapshot", "export", str(snapshot), "--recovery-file", str(key))
    messages = read_messages(anna, room)
    for node in nodes:
        node.kill()
    new = context.node("new", settings=FEW)
    result = restore(new, key)
    assert result.returncode == 0, result.stderr
    new.start()
    assert read_messages(anna.clone(new.port), room) == messages


def _await_stall_logged(node):
    """Waits for the stall to be logged. `status` checks the target itself and may report it earlier."""
    eventually(lambda: "backup stalled; retrying" in node.log_text(), "the node logs the stalled backup", 30)


@pytest.mark.timeout(120)
def test_every_node_reports_why_a_backup_is_stalled(context):
    cluster = Cluster(context, 3, FAST_RETRY)
    a, b, c = cluster.nodes.values()
    anna = Client.register(c.port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    a.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(a)
    b.kill()
    a.stop()
    a.start()
    # A read-only check of the target finds no problem; only writes fail.
    obstacle = target / "manifest-copy.part"
    eventually(lambda: subprocess.run(["mkdir", obstacle]).returncode == 0, "no draft has that name")
    anna.send(room, "away", "while it is away")
    for node in (a, c):
        _await_backup_error(node, "Is a directory")
        assert not backup_status(node)["healthy"]
    obstacle.rmdir()
    for node in (a, c):
        wait_for_backup(node)
    # One node out of three leads no partition, so no node runs the backup.
    c.kill()
    _await_backup_error(a, "no node is running the backup")
    b.start()
    wait_for_backup(a)


def _replace_data(copy, node):
    shutil.rmtree(node.data)
    shutil.copytree(copy, node.data)


def _lose_keys(node):
    """Corrupts log entries of the key partition and accepts their loss without a recovery, as release 0.9.0 did."""
    wal, _ = write_ahead.largest(node)
    # Entries 1 to 3 hold the server's own keys, without which the node cannot start.
    write = next(
        write for write in write_ahead.writes(node, wal)
        if min((index for name, index in write.records if name == "keys"), default=0) > 3
    )  # fmt: skip
    with open(wal, "r+b") as file:
        file.seek(write.end - 4)
        file.write(b"oops")
    offline = ["--config", str(node.config)]
    found = json.loads(node.cli("log", "verify", "--json", *offline, check=False).stdout)["corrupt"]
    loss_ids = [row["loss_id"] for row in found]
    assert any(word.startswith("keys:") for word in loss_ids), loss_ids
    stderr = node.cli("log", "accept-loss", *offline, check=False).stderr
    assert "warbler restore" in stderr, stderr
    node.cli("log", "accept-loss", "--confirm-loss", *loss_ids, *offline)
    (node.data / "loss-accepted").unlink()


@pytest.mark.timeout(120)
def test_backup_keeps_and_reports_records_that_the_server_lost(context):
    node = context.node("one", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))

    def send_and_back_up(name):
        for number in range(10):
            anna.send(room, f"{name}{number}", f"{name} {number}")
        wait_for_backup(node)
        return read_messages(anna, room)

    def check_restore(name, messages):
        new = context.node(name, settings=FEW)
        result = restore(new, key)
        assert result.returncode == 0, result.stderr
        new.start()
        Client.login(new.port, anna.user)
        assert read_messages(anna.clone(new.port), room) == messages, name
        new.stop()

    messages = send_and_back_up("early")
    node.kill()
    copy = context.scratch / "copy"
    shutil.copytree(node.data, copy)
    _lose_keys(node)
    node.start()
    _await_backup_error(node, "keys that this server has lost")
    _await_stall_logged(node)
    node.kill()
    check_restore("keys", messages)

    # The copy matches the backup until users send more messages.
    _replace_data(copy, node)
    node.start()
    messages = send_and_back_up("late")
    node.kill()
    _replace_data(copy, node)
    node.start()
    for number in range(15):
        anna.send(room, f"again{number}", f"again {number}")
    _await_backup_error(node, "log entries that this server does not have")
    again = node.cli("backup", "start", str(target), "--recovery-file", str(key), check=False)
    assert not json.loads(node.cli("backup", "status", "--json", check=False).stdout)["healthy"], again
    # New messages can still be backed up, to another target.
    other = context.scratch / "other"
    node.cli("backup", "stop", str(target))
    node.cli("backup", "start", str(other), "--recovery-file", str(key))
    wait_for_backup(node)
    node.kill()
    shutil.move(other, context.scratch / "kept")
    text = "\n".join(line for line in key.read_text().splitlines() if str(other) not in line)
    key.write_text(text + "\n")
    check_restore("records", messages)


_HOUR_AHEAD = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int result = real(clock, now);
    if (clock == CLOCK_REALTIME && access(getenv("IS_AHEAD"), F_OK) == 0) now->tv_sec += 3600;
    return result;
}
"""


@pytest.mark.timeout(120)
def test_stalled_backup_resumes_after_the_clock_is_set_back(context):
    library = compile_c(context, "hour.so", _HOUR_AHEAD, "-shared", "-fPIC", "-ldl")
    is_ahead = context.scratch / "ahead"
    is_ahead.touch()
    node = context.node("one", settings=FAST_RETRY)
    node.wrapper = ["env", f"LD_PRELOAD={library}", f"IS_AHEAD={is_ahead}"]
    node.start()
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    moved = target.rename(context.scratch / "away")
    Client.register(node.port, "anna").create_room()
    _await_stall_logged(node)
    is_ahead.unlink()
    moved.rename(target)
    wait_for_backup(node)
