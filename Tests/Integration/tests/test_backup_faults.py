"""Backups when servers are killed, targets are full or tampered with, and clocks are wrong."""

import json
import random
import shutil
import subprocess
import time

import pytest

from harness import clock
from harness.cluster import Cluster
from harness.compiler import compile_c
from harness.eventually import eventually
from harness.load import Load
from harness.loops import require
from harness.matrix import Client
from harness import write_ahead
from harness.node import binary
from harness.prerequisites import needs_root

from .test_backups import FAST_RETRY, _shipped, _status
from .test_snapshots import FEW, restore, told


def _verify(key):
    words = [binary("warbler"), "backup", "verify", "--recovery-file", str(key)]
    return subprocess.run(words, capture_output=True, text=True, timeout=120)


def _await_write(target):
    """Until something is being written there."""
    before = set(target.glob("*/*"))
    eventually(lambda: set(target.glob("*/*")) - before, "a new file appears in the target", 30, interval=0.002)


@pytest.mark.timeout(180)
@pytest.mark.long_timeout(1800)
def test_kills_during_backup_or_restore_lose_nothing(context):
    seed = random.randrange(1 << 32)
    context.note(f"seed {seed}")
    chance = random.Random(seed)
    node = context.node("one", settings=FEW).start()
    load = Load(node, seed=seed)
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    _shipped(node)
    for number in range(context.pick(10, 60)):
        load.begin(f"r{number}")
        # Keys come first, then records, then the manifest.
        for _ in range(chance.randrange(6)):
            _await_write(target)
        time.sleep(chance.uniform(0, 0.1))
        node.kill()
        load.end()
        if number % 3 == 2:
            done = _verify(key)
            assert done.returncode == 0, done.stderr
        node.start()
        load.repeat_unanswered()
    _shipped(node)
    node.kill()
    _kill_restores(context, key, load, chance)
    load.close()


def _kill_restores(context, key, load, chance):
    begun = time.monotonic()
    done = restore(context.node("whole", settings=FEW), key)
    seconds = time.monotonic() - begun
    assert done.returncode == 0, done.stderr
    new = context.node("new", settings=FEW)
    words = [binary("warblerd"), "--config", str(new.config), "--restore", str(key)]
    halves = 0
    for _ in range(context.pick(10, 40)):
        try:
            # Where the time is over, this is a kill -9.
            subprocess.run(words, capture_output=True, timeout=chance.uniform(0, 1.1 * seconds))
        except subprocess.TimeoutExpired:
            pass
        if (new.data / "restoring").exists():
            halves += 1
            new.launch()
            assert new.wait_exit() == 78 and "E-RESTORE-INTERRUPTED" in new.log_tail(3), new.log_tail()
        elif (new.data / "log").exists():
            new.start()
            load.check(new.port)
            new.kill()
            shutil.rmtree(new.data)
        if chance.random() < 0.3:
            # The next one begins in an empty folder, and not on a half.
            shutil.rmtree(new.data, ignore_errors=True)
    done = restore(new, key)
    assert done.returncode == 0, done.stderr
    new.start()
    load.check(new.port)
    new.stop()
    context.note(f"{load.history.acknowledged} acknowledged, {halves} restores cut off")


def _await_trouble(node, words):
    eventually(
        lambda: _status(node)["targets"][0], f"the target reports {words!r}", 30,
        until=lambda target: words in (target["error"] or ""),
    )  # fmt: skip


@pytest.mark.timeout(120)
def test_backup_resumes_after_its_disk_was_full_or_read_only(context):
    require()
    node = context.node("one", settings=FAST_RETRY).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    target.mkdir()
    words = ["mount", "-t", "tmpfs", "-o", "size=8m", "warbler-test", str(target)]
    if subprocess.run(words, capture_output=True).returncode:
        raise needs_root("mount a tmpfs")
    try:
        node.cli("backup", "start", str(target), "--recovery-file", str(key))
        _shipped(node)
        filler = target / "filler"
        with open(filler, "wb", buffering=0) as file:
            try:
                while file.write(bytes(4096)):
                    pass
            except OSError:
                pass
        _talk_on(anna, room, "full", node, "No space left on device")
        filler.unlink()
        _shipped(node)
        subprocess.run(["mount", "-o", "remount,ro", str(target)], check=True)
        _talk_on(anna, room, "read-only", node, "Read-only file system")
        subprocess.run(["mount", "-o", "remount,rw", str(target)], check=True)
        _shipped(node)
        said = told(anna, room)
        node.stop()
        assert not list(target.glob("*/*.part")), "what was given up takes up room"
        new = context.node("new", settings=FEW)
        done = restore(new, key)
        assert done.returncode == 0, done.stderr
        new.start()
        assert told(anna.twin(new.port), room) == said
    finally:
        node.close()
        subprocess.run(["umount", "-l", str(target)], check=True)


def _talk_on(anna, room, name, node, trouble):
    """People are answered before the trouble is known, and after."""
    for part in range(2):
        for number in range(50):
            anna.send(room, f"{name}-{part}-{number}", f"{name} {part} {number}")
        _await_trouble(node, trouble)
    assert node.cli("backup", "status", check=False).returncode == 2


@pytest.mark.timeout(120)
def test_swapped_stale_foreign_or_forged_backup_objects_are_rejected(context):
    key, target = context.scratch / "recovery", context.scratch / "target"
    node = context.node("one", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    rooms = [anna.create_room() for _ in range(4)]
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    _shipped(node)
    node.cli("keys", "shred-room", rooms.pop(), "--yes")
    # A new start writes all keys anew, without the one that was destroyed.
    node.stop()
    node.start()
    for room in rooms:
        anna.send(room, "t", "a word")
        _shipped(node)
    said = [told(anna, room) for room in rooms]
    node.kill()
    foreign = _seal_for(context, key)

    keys, log = (sorted((target / kind).iterdir()) for kind in ("keys", "log"))
    forged = log[-1].read_bytes()
    cases = {
        "exchanged": {log[-1]: log[-2].read_bytes(), log[-2]: log[-1].read_bytes()},
        "older records": {log[-1]: log[0].read_bytes()},
        "older keys": {keys[-1]: keys[0].read_bytes()},
        "foreign records": {log[-1]: next((foreign / "log").iterdir()).read_bytes()},
        "foreign keys": {keys[-1]: next((foreign / "keys").iterdir()).read_bytes()},
        "forged": {log[-1]: forged[:-1] + bytes([forged[-1] ^ 1])},
    }
    wrong = []
    for name, changes in cases.items():
        good = {file: file.read_bytes() for file in changes}
        for file, content in changes.items():
            file.write_bytes(content)
        new = context.node(name.replace(" ", "-"), settings=FEW)
        for done, status in ((_verify(key), 2), (restore(new, key), 78)):
            names = [f"{file.parent.name}/{file.name}" for file in changes]
            if done.returncode != status or not any(one in done.stderr for one in names):
                wrong.append(f"{name}: {done.returncode} {done.stderr.strip()}")
        left = [file for file in new.data.rglob("*") if file.is_file() and file.stat().st_size]
        assert not left, f"{name}: {left} were restored"
        for file, content in good.items():
            file.write_bytes(content)
    done = _verify(key)
    assert done.returncode == 0, done.stderr
    # An older manifest that passes for the newest one would hide what was shipped since.
    manifests = sorted((target / "manifests").iterdir())
    later = manifests[-1].with_name("9" * 16 + "-" + "9" * 16)
    later.write_bytes(manifests[0].read_bytes())
    new = context.node("new", settings=FEW)
    done = restore(new, key)
    assert done.returncode == 0, done.stderr
    new.start()
    with anna.twin(new.port) as client:
        if [told(client, room) for room in rooms] != said:
            wrong.append("older manifest: what was shipped since is not restored")
    assert not wrong, "; ".join(wrong)


def _seal_for(context, key):
    """A backup by somebody else who knows for which key it has to be."""
    paper = context.scratch / "paper"
    (words,) = (line for line in key.read_text().splitlines() if line.count("-") == 13)
    paper.write_text(words + "\n")
    target = context.scratch / "foreign"
    with context.node("other", settings=FEW).start() as other:
        other.cli("backup", "start", str(target), "--recovery-file", str(paper))
        _shipped(other)
    return target


@pytest.mark.timeout(90)
def test_restore_refuses_to_overwrite_existing_data(context):
    node = context.node("one", settings=FEW).start()
    Client.register(node.port, "anna").create_room()
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    node.cli("snapshot", "export", str(file), "--recovery-file", str(key))
    node.stop()

    def content(folder):
        # Who only looks takes the lock, too.
        files = [one for one in folder.rglob("*") if one.is_file() and one.name != "lock"]
        return {one: one.read_bytes() for one in files}

    wrong = []
    for kept in (["log", "state", "keys", "mark"], ["log"], ["state"], ["keys"], ["mark"]):
        other = context.node("only-" + "-".join(kept), settings=FEW)
        for name in kept:
            copy = shutil.copytree if (node.data / name).is_dir() else shutil.copy
            copy(node.data / name, other.data / name)
        before = content(other.data)
        done = restore(other, key, file)
        if "E-RESTORE-DATA" not in done.stderr or content(other.data) != before:
            gone = [str(one.relative_to(other.data)) for one in before if not one.exists()]
            wrong.append(f"only {kept}: {done.returncode} {done.stderr.strip()}, and {gone} are gone")
    assert not wrong, "; ".join(wrong)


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
        _shipped(node)
        node.stop()
        node.wrapper = []
        node.start()
    said = told(anna, room)
    node.kill()
    new = context.node("new", settings=FEW)
    done = restore(new, key)
    assert done.returncode == 0, done.stderr
    new.start()
    assert told(anna.twin(new.port), room) == said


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
    anna = anna.twin(nodes[0].port)
    for number in range(20):
        anna.send(room, f"right-{number}", f"right {number}")
    _shipped(nodes[0])
    snapshot = context.scratch / "snapshot"
    nodes[0].cli("snapshot", "export", str(snapshot), "--recovery-file", str(key))
    said = told(anna, room)
    for node in nodes:
        node.kill()
    new = context.node("new", settings=FEW)
    done = restore(new, key)
    assert done.returncode == 0, done.stderr
    new.start()
    assert told(anna.twin(new.port), room) == said


def _await_alarm(node):
    """`status` looks for itself, and may know before the one who ships."""
    eventually(lambda: "backup stalled; retrying" in node.log_text(), "the node logs the stalled backup", 30)


@pytest.mark.timeout(120)
def test_every_node_reports_why_a_backup_is_stalled(context):
    cluster = Cluster(context, 3, FAST_RETRY)
    a, b, c = cluster.nodes.values()
    anna = Client.register(c.port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    a.cli("backup", "start", str(target), "--recovery-file", str(key))
    _shipped(a)
    b.kill()
    a.stop()
    a.start()
    # Who only looks finds nothing wrong there: it cannot be written.
    log = (target / "log").rename(context.scratch / "log")
    anna.send(room, "away", "while it is away")
    for node in (a, c):
        _await_trouble(node, "No such file")
        assert not _status(node)["healthy"]
    log.rename(target / "log")
    for node in (a, c):
        _shipped(node)
    # One of three leads nothing, and so nobody ships.
    c.kill()
    _await_trouble(a, "no node is running the backup")
    b.start()
    _shipped(a)


def _put(copy, node):
    shutil.rmtree(node.data)
    shutil.copytree(copy, node.data)


def _lose_keys(node):
    """Damages records of the key partition, and accepts that they are lost."""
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
    words = [row["loss_id"] for row in found]
    assert any(word.startswith("keys:") for word in words), words
    said = node.cli("log", "accept-loss", *offline, check=False).stderr
    assert "Deploy/run --restore" in said, said
    node.cli("log", "accept-loss", "--confirm-loss", *words, *offline)


@pytest.mark.timeout(120)
def test_backup_keeps_and_reports_records_that_the_server_lost(context):
    node = context.node("one", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))

    def talk(name):
        for number in range(10):
            anna.send(room, f"{name}{number}", f"{name} {number}")
        _shipped(node)
        return told(anna, room)

    def comes_back(name, said):
        new = context.node(name, settings=FEW)
        done = restore(new, key)
        assert done.returncode == 0, done.stderr
        new.start()
        Client.login(new.port, anna.user)
        assert told(anna.twin(new.port), room) == said, name
        new.stop()

    said = talk("early")
    node.kill()
    copy = context.scratch / "copy"
    shutil.copytree(node.data, copy)
    _lose_keys(node)
    node.start()
    _await_trouble(node, "keys that this server has lost")
    _await_alarm(node)
    node.kill()
    comes_back("keys", said)

    # The copy is as good as what was shipped, until people go on.
    _put(copy, node)
    node.start()
    said = talk("late")
    node.kill()
    _put(copy, node)
    node.start()
    for number in range(15):
        anna.send(room, f"again{number}", f"again {number}")
    _await_trouble(node, "log entries that this server does not have")
    again = node.cli("backup", "start", str(target), "--recovery-file", str(key), check=False)
    assert not json.loads(node.cli("backup", "status", "--json", check=False).stdout)["healthy"], again
    # What people say now is not lost, either.
    other = context.scratch / "other"
    node.cli("backup", "stop", str(target))
    node.cli("backup", "start", str(other), "--recovery-file", str(key))
    _shipped(node)
    node.kill()
    shutil.move(other, context.scratch / "kept")
    text = "\n".join(line for line in key.read_text().splitlines() if str(other) not in line)
    key.write_text(text + "\n")
    comes_back("records", said)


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
    _shipped(node)
    away = target.rename(context.scratch / "away")
    Client.register(node.port, "anna").create_room()
    _await_alarm(node)
    is_ahead.unlink()
    away.rename(target)
    _shipped(node)
