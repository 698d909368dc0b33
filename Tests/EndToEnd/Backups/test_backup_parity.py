"""The parity of a backup: restores of damaged files, its upkeep, its size, and damage that exceeds it."""

import json
import os
import random
import re
import shutil

import pytest

from harness import media
from harness.backups import backup_status, key_copies, restore, wait_for_backup
from harness.eventually import eventually
from harness.groups import run
from harness.matrix import Client
from harness.messages import read_messages
from harness.raft_snapshots import await_snapshots
from harness.remotes import start_minio
from harness.wire import Transport

PARTITIONS = {"partitions": {"count": 4}, **media.MANY_TRANSFERS}
#: The sizes up to which the parity of an object, and that of an uploaded file, is a complete copy.
OBJECT_COPY_BYTES, MEDIA_COPY_BYTES = 64 << 10, 16 << 10


def _parity(file):
    return file.with_name(file.name + "-ec")


def _size(file):
    return file.stat().st_size


class Server:
    """A server whose only account is in partition 2. It has `room` in partition 1, and `others` elsewhere."""

    def __init__(self, context, **testing):
        self.context, self.count, self.files = context, 0, {}
        self.key, self.target = context.scratch / "recovery", context.scratch / "target"
        self.node = context.node("original", settings={**PARTITIONS, "testing": testing}).start()
        self.new = context.node("new", settings=PARTITIONS)
        self.user = Client.register(self.node.port, "carl")
        rooms = {}
        while "1" not in rooms or len(rooms) < 2:
            room = self.user.create_room()
            rooms[run(self.node, "room.show", room_id=room)["partition"]] = room
        self.room, self.others = rooms.pop("1"), list(rooms.values())

    def send(self, room, size=20, count=1):
        for _ in range(count):
            self.count += 1
            self.user.send(room, f"t{self.count}", media.content(size // 2, self.count).hex())

    def send_everywhere(self):
        for room in (self.room, *self.others):
            self.send(room)
        wait_for_backup(self.node)

    def upload(self, *sizes):
        for size in sizes:
            content = media.content(size, len(self.files))
            self.files[media.upload(self.user, content)] = content

    def back_up(self, target=None):
        self.node.cli("backup", "start", str(target or self.target), "--recovery-file", str(self.key))
        wait_for_backup(self.node)

    def restart(self):
        """Restarts the node with the default intervals, so that it takes no further Raft snapshot."""
        self.node.stop()
        self.node.settings = PARTITIONS
        self.node.write_config()
        self.user = self.user.clone(self.node.start().port)

    def stop(self):
        self.messages = {room: read_messages(self.user, room) for room in (self.room, *self.others)}
        wait_for_backup(self.node)
        self.node.stop()

    def objects(self, kind):
        """Returns the files in a directory of the target, oldest first, without parity and unfinished uploads."""
        return sorted(file for file in (self.target / kind).iterdir() if not file.name.endswith(("-ec", ".part")))

    def restore(self, **options):
        shutil.rmtree(self.new.data)
        self.new.data.mkdir(mode=0o700)
        return restore(self.new, self.key, **options)

    def restore_exactly(self, case=""):
        """Returns what a restore without loss reports and which uploaded files it writes, and its messages."""
        done = self.restore()
        assert done.returncode == 0, (case, done.stderr)
        result = json.loads(done.stdout)["result"]
        assert not (result["lost"] or result["missing_files"] or result["corrupt_files"]), (case, done)
        files = {file.name: media.digest(file.read_bytes()) for file in self.new.data.glob("media/??/*")}
        return (result["entries"], result["timestamp"], files), done.stderr

    def check_served(self, case=""):
        with self.user.clone(self.new.start().port) as client:
            assert {room: read_messages(client, room) for room in self.messages} == self.messages, case
            assert all(media.download(client, place) == content for place, content in self.files.items()), case
        self.new.stop()


def _damages(rng, data, has_copy):
    """Returns damaged versions of a file by description. None stands for a missing file."""
    bit, start = rng.randrange(8 * len(data)), rng.randrange(max(1, len(data) - 4096))
    flipped = bytearray(data)
    flipped[bit // 8] ^= 1 << bit % 8
    # The parity has a twelfth of the size and at least 8 KiB, but a partly lost shard counts as lost.
    cut = rng.randint(1, len(data) if has_copy else max(len(data) // 14, 7_000))
    damages = {
        f"bit {bit} flipped": bytes(flipped),
        f"block at {start} overwritten": data[:start] + rng.randbytes(min(4096, len(data))) + data[start + 4096 :],
        f"{cut} bytes cut off": data[:-cut],
    }
    return damages | ({"missing": None} if has_copy else {})


@pytest.mark.timeout(600)
def test_restore_is_exact_after_any_damage_to_one_file(context):
    seed = int(os.environ.get("WARBLER_SEED") or random.randrange(1 << 32))
    context.note(f"WARBLER_SEED={seed}")
    rng, context.transport = random.Random(seed), Transport.TLS
    server = Server(context, snapshot_interval_seconds=1)
    target = server.target
    server.send(server.room, 10_000, 20)
    server.upload(2_000, 300_000)
    server.node.cli("keys", "shred-room", server.user.create_room(), "--yes")
    await_snapshots(server.node)
    server.restart()
    server.back_up()
    server.send_everywhere()
    # A new leader merges the small objects.
    server.restart()
    eventually(lambda: server.objects("merged"), "the small objects are merged")
    server.send_everywhere()
    server.stop()

    bases, uploads = server.objects("base"), sorted(server.objects("media"), key=_size)
    assert min(map(_size, bases)) < OBJECT_COPY_BYTES < max(map(_size, bases))
    assert _size(uploads[0]) < MEDIA_COPY_BYTES < _size(uploads[1])
    # A restore reads each of these files, and must rebuild it.
    rebuilt = [*bases, server.objects("merged")[-1], server.objects("log")[-1], *uploads]
    manifest = server.objects("manifests")[-1]
    others = [
        *key_copies(server.objects("keys")[-1]), manifest, rng.choice(server.objects("manifests")[:-1]),
        *(target / name for name in ("manifest-copy", "erased-keys", "backup-id")),
        *map(_parity, (max(bases, key=_size), server.objects("log")[-1], rng.choice(uploads))),
    ]  # fmt: skip
    expected, _ = server.restore_exactly()
    assert len(expected[2]) == 2
    server.check_served()

    cases = []
    for file in (rebuilt + others) * context.pick(1, 5):
        has_copy = file in others or _size(file) <= (MEDIA_COPY_BYTES if file in uploads else OBJECT_COPY_BYTES)
        cases += [(file, *damage) for damage in _damages(rng, file.read_bytes(), has_copy).items()]
    served = rng.sample(cases, 6) + [rng.choice([case for case in cases if case[0] == manifest])]
    for file, damage, data in cases:
        case, good = f"{file.relative_to(target)}: {damage}, WARBLER_SEED={seed}", file.read_bytes()
        file.unlink()
        if data is not None:
            file.write_bytes(data)
        found, output = server.restore_exactly(case)
        assert found == expected, case
        if file in rebuilt:
            assert re.search(f"rebuilt from their parity.*{file.name}", output), (case, output)
        if (file, damage, data) in served:
            server.check_served(case)
        file.write_bytes(good)
    context.note(f"{len(cases)} damaged backups")


@pytest.mark.timeout(240)
def test_newest_manifest_in_a_versioned_bucket_is_rebuilt_from_its_parity(context):
    remote = start_minio(context, delay=0, bucket_options=["--with-versioning"])
    server, s3 = Server(context), remote.client()
    server.back_up(remote.target)
    server.send_everywhere()
    server.stop()

    def read(key):
        return s3.get_object(Bucket=remote.bucket, Key=key)["Body"].read()

    listed = s3.list_objects_v2(Bucket=remote.bucket, Prefix=f"{remote.prefix}/manifests/")["Contents"]
    newest = max(one["Key"] for one in listed if not one["Key"].endswith("-ec"))
    good = read(newest)
    assert read(f"{remote.prefix}/manifest-copy") != good, "the copy would hide a lack of parity"
    expected, _ = server.restore_exactly()
    for damage, data in _damages(random.Random(0), good, has_copy=True).items():
        if data is None:
            s3.delete_object(Bucket=remote.bucket, Key=newest)
        else:
            s3.put_object(Bucket=remote.bucket, Key=newest, Body=data)
        assert server.restore_exactly(damage)[0] == expected, damage
    server.check_served()


@pytest.mark.timeout(180)
def test_running_server_rebuilds_a_base_object_and_its_parity(context):
    server = Server(context, backup_check_seconds=1, backup_retry_seconds=1)
    server.send(server.room, 10_000, 20)
    server.back_up()
    bases = server.objects("base")
    largest = max(bases, key=_size)
    for count, file in enumerate((largest, _parity(largest)), 1):
        good = file.read_bytes()
        with file.open("r+b") as opened:
            opened.seek(5_000)
            opened.write(bytes(4096))
        eventually(lambda: file.read_bytes() == good, f"{file.name} is rebuilt")
        check = eventually(
            lambda: backup_status(server.node)["checks"][0], "the status counts the damage",
            until=lambda check: (check.get("damaged_files_found") or 0) >= count,
        )  # fmt: skip
        assert check["lost_objects"] == 0
    assert server.objects("base") == bases, "a new base backup was taken"


@pytest.mark.timeout(180)
def test_backup_without_parity_gains_it_and_keeps_its_objects(context):
    server = Server(context)
    server.send(server.room, 10_000, 20)
    server.upload(2_000, 300_000)
    server.back_up()
    server.send_everywhere()
    server.stop()
    for file in list(server.target.rglob("*-ec")):
        file.unlink()
    server.restore_exactly()

    def state():
        files = server.objects("base") + server.objects("media")
        return {file: (file.stat().st_mtime_ns, media.digest(file.read_bytes())) for file in files}

    before = state()
    server.restart()
    eventually(lambda: all(_parity(file).exists() for file in before), "every file has parity")
    server.send_everywhere()
    assert backup_status(server.node)["checks"][0]["damaged_files_found"] == 0
    server.stop()
    assert state() == before
    for file in before:
        file.write_bytes(file.read_bytes()[:-1_000])
    server.restore_exactly()
    server.check_served()


@pytest.mark.timeout(240)
@pytest.mark.parametrize("lost", ["log entries", "start of a Raft snapshot", "end of a Raft snapshot", "control"])
def test_base_object_beyond_repair_costs_only_its_partition(context, lost):
    has_snapshot = "snapshot" in lost
    server = Server(context, **({"snapshot_interval_seconds": 1} if has_snapshot else {}))
    if lost == "control":
        logo = context.scratch / "logo.png"
        logo.write_bytes(b"\x89PNG\r\n\x1a\n" + media.content(200_000))
        server.node.cli("policy", "set", "branding.logo_file", str(logo))
    else:
        server.send(server.room, 50_000, 100 if has_snapshot else 4)
    for room in server.others:
        server.send(room)
    if has_snapshot:
        await_snapshots(server.node)
        server.restart()
    server.back_up()
    server.send_everywhere()
    server.stop()
    large = [file for file in server.objects("base") if _size(file) > 2 * OBJECT_COPY_BYTES]
    assert (len(large) > 1) == has_snapshot, large
    file = large[-1 if lost.startswith("end") else 0]
    file.unlink()

    done = server.restore()
    assert done.returncode == 78 and file.name in done.stderr and "--accept-loss" in done.stderr, done
    periods = re.findall(r"log entries between (.+?) and (.+?), in these partitions: ([\w, ]+)\.", done.stderr)
    assert {partitions for *_, partitions in periods} == {"0" if lost == "control" else "1"}, done.stderr
    assert periods[0][0] == "the creation of the server", done.stderr
    assert re.fullmatch(r"\d{4}-.* UTC|the end of the backup", periods[0][1]), done.stderr

    done = server.restore(accept_loss=True)
    assert done.returncode == 0 and json.loads(done.stdout)["result"]["lost"], done
    user = Client.login(server.new.start().port, server.user.user)
    for room in server.messages if lost == "control" else server.others:
        assert read_messages(user, room) == server.messages[room]
        user.send(room, f"again{room}", "and on we go")
    assert set(server.others) <= set(user.sync()["rooms"]["join"])
    server.new.cli("rebuild")


@pytest.mark.timeout(180)
def test_parity_is_deleted_with_expired_objects_and_purged_files(context):
    server = Server(context, backup_day_seconds=1, backup_retry_seconds=1, snapshot_log_bytes=4096)
    server.upload(20_000)
    server.back_up()
    doomed = server.objects("base") + server.objects("media")
    doomed += [_parity(file) for file in doomed]
    assert all(file.exists() for file in doomed)
    server.node.cli("backup", "keep", "1", "--yes")
    server.node.cli("media", "purge", f"mxc://{next(iter(server.files))}", "--yes")

    def remaining():
        # An idle server takes no new base backup.
        server.send(server.room, 2_000)
        return [file for file in doomed if file.exists()]

    def orphans():
        return [file for file in server.target.glob("*/*-ec") if not file.with_name(file.name[:-3]).exists()]

    eventually(remaining, "the base backup and the file are deleted", until=lambda files: not files, interval=0.5)
    eventually(orphans, "no parity outlasts its file", until=lambda files: not files)


@pytest.mark.timeout(240)
def test_parity_adds_at_most_a_tenth_to_a_backup(context):
    server = Server(context)
    server.send(server.room, 8_000, 400)
    server.upload(*[1_500_000] * 5)
    server.back_up()
    server.send(server.others[0], 8_000, 200)
    server.upload(*[2_500_000] * 3)
    server.stop()
    files = [file for file in server.target.rglob("*") if file.is_file()]
    parity = sum(_size(file) for file in files if file.name.endswith("-ec"))
    data = sum(map(_size, files)) - parity
    context.note(f"parity adds {parity / data:.1%} to {data / 1e6:.0f} MB")
    assert data > 17_000_000 and data / 13 < parity <= data / 10
