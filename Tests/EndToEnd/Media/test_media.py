"""Uploaded media, which is replicated to every node and backup, and removed from all of them when it is purged."""

import hashlib
import json
import shutil
import socket
import subprocess
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.backups import backup_status, restore, stored_files, wait_for_backup, wait_for_drill, without_parity
from harness.cluster import Cluster, has_lost_one_of_three
from harness.corruption import with_flipped_bit
from harness.defaults import FEW
from harness.directories import blob_names
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.media import MANY_TRANSFERS, content, digest, download, png, png_size, thumbnail, upload
from harness.prerequisites import program

#: Sizes of one frame, of several frames, and above the amount that is sent to other nodes at once.
SIZES = [0, 1, 65_536, 300_000, 5_000_000]


def _refused(status, body):
    try:
        body()
    except Refused as refusal:
        assert refusal.status == status, refusal
    else:
        raise AssertionError(f"the request was not refused with {status}")


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_uploaded_file_is_replicated_and_survives_the_loss_of_any_node(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    anna, ben = Client.register(a.port, "anna"), Client.register(b.port, "ben")
    files = {}
    for number, size in enumerate(SIZES):
        data = content(size, number)
        media_id = upload(anna, data)
        files[media_id] = digest(data)
        # Download immediately, from a node that may not have been part of the majority.
        assert digest(download(ben, media_id)) == files[media_id], size
    # This file is purged while a node is down. That node must also remove its thumbnail.
    picture = upload(anna, png(400, 300))
    with ben.clone(c.port) as client:
        thumbnail(client, picture, 96, 96)
    eventually(lambda: len(blob_names(c.data / "media")) > len(files), "c has all files")
    # Two are a majority.
    c.kill()
    a.cli("media", "purge", f"mxc://{picture}", "--yes")
    for number in range(3):
        data = content(700_000, 100 + number)
        files[upload(anna, data)] = digest(data)
    c.start()
    eventually(
        lambda: len(blob_names(c.data / "media")) == len(files), "c fetches the new files and removes the purged one"
    )
    with ben.clone(c.port) as client:
        _refused(404, lambda: download(client, picture))
    a.kill()
    for node in (b, c):
        with ben.clone(node.port) as client:
            for media_id, expected in files.items():
                assert digest(download(client, media_id)) == expected
    shutil.rmtree(a.data / "media")
    a.start()
    with ben.clone(a.port) as client:
        for media_id, expected in files.items():
            assert digest(download(client, media_id)) == expected, "a lost file was not fetched from another node"


@pytest.mark.timeout(180)
def test_restore_brings_back_all_media_except_purged_files(context):
    node = context.node("old", settings=FEW).start()
    key, target = context.scratch / "recovery", context.scratch / "target"
    anna, ben = Client.register(node.port, "anna"), Client.register(node.port, "ben")
    files = {}
    for number, size in enumerate(SIZES):
        data = content(size, number)
        files[upload(anna, data)] = digest(data)
    purged = upload(anna, content(1_000, 77))
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    data = content(900_000, 50)
    files[upload(ben, data)] = digest(data)
    wait_for_backup(node)
    eventually(lambda: blob_names(target / "media") == blob_names(node.data / "media"), "the backup contains all files")
    kept = len(blob_names(target / "media"))
    assert kept == len(files) + 1
    assert node.cli("media", "purge", f"mxc://{purged}", input="no\n", check=False).returncode == 1
    download(anna, purged)
    node.cli("media", "purge", f"mxc://{purged}", input="yes\n")
    _refused(404, lambda: download(anna, purged))
    eventually(lambda: len(blob_names(target / "purged")) == 1, "the backup marks the file as purged")
    wait_for_backup(node)
    eventually(lambda: len(blob_names(node.data / "media")) == kept - 1, "the purged file leaves the node")
    snapshot = context.scratch / "snapshot"
    node.cli("snapshot", "export", str(snapshot), "--recovery-file", str(key))
    node.kill()
    for number, source in enumerate([None, snapshot]):
        new = context.node(f"new{number}", settings=FEW)
        done = restore(new, key, source)
        assert done.returncode == 0, done.stderr
        new.start()
        with anna.clone(new.port) as client:
            for file, expected in files.items():
                assert digest(download(client, file)) == expected, source
            _refused(404, lambda: download(client, purged))
            upload(client, b"and on we go")
        new.stop()


@pytest.mark.timeout(240)
def test_files_uploaded_during_a_promotion_survive_the_loss_of_the_first_voter(context):
    cluster = Cluster(context, 2, {**FEW, **MANY_TRANSFERS})
    a, b = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    files, is_promoted = [], threading.Event()

    def upload_steadily():
        while not is_promoted.wait(0.1):
            files.append(upload(anna, content(300_000, len(files))))

    with ThreadPoolExecutor(1) as pool:
        uploads = pool.submit(upload_steadily)
        try:
            cluster.add("c")
            cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
        finally:
            is_promoted.set()
        uploads.result()
    a.kill()
    cluster.wait_until(has_lost_one_of_three, b)
    assert files
    with anna.clone(b.port) as client:
        for number, media_id in enumerate(files):
            assert digest(download(client, media_id)) == digest(content(300_000, number))


def _lose_files(node):
    """Deletes the node's media. Files in place of the subdirectories keep the node from storing it again."""
    node.stop()
    for directory in list((node.data / "media").glob("??")):
        shutil.rmtree(directory)
        directory.touch()
    node.start()


def _allow_files(node):
    node.stop()
    for obstacle in list((node.data / "media").glob("??")):
        obstacle.unlink()
    node.start()


def _missing(cluster, node):
    status = cluster.status(node)
    return status and [one["files_missing"] for one in status["nodes"]]


@pytest.mark.timeout(180)
def test_node_with_the_only_copy_of_a_file_cannot_be_removed(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    files = {}
    for number in range(5):
        data = content(50_000, number)
        files[upload(anna, data)] = digest(data)
    for node in (b, c):
        eventually(lambda: len(blob_names(node.data / "media")) == 5, "the files are replicated to all nodes")
    for node in (b, c):
        _lose_files(node)
    eventually(lambda: _missing(cluster, b) == [0, 5, 5], "the status counts the missing files")

    refused = b.cli("cluster", "remove", "1", "--yes", check=False)
    assert refused.returncode == 1 and "E-CLUSTER-MEDIA" in refused.stderr, refused
    assert "of 5 media files" in refused.stderr and "b is missing 5" in refused.stderr, refused
    refused = b.cli("cluster", "can-stop", "1", check=False)
    assert refused.returncode == 1 and "E-CLUSTER-MEDIA" in refused.stderr, refused
    # Node c can stop, because node a remains and has every file.
    b.cli("cluster", "can-stop", "c")

    # One remaining copy is fewer than the number that is guaranteed for a new file.
    _allow_files(b)
    eventually(lambda: _missing(cluster, b) == [0, 0, 5], "missing files are fetched once they can be stored")
    b.cli("cluster", "can-stop", "1")
    refused = b.cli("cluster", "remove", "1", "--yes", check=False)
    assert "c is missing 5" in refused.stderr and "b is missing" not in refused.stderr, refused
    _allow_files(c)
    eventually(lambda: _missing(cluster, b) == [0, 0, 0], "missing files are fetched once they can be stored")
    b.cli("cluster", "remove", "1", "--yes")
    a.wait_clean_exit(60)
    for node in (b, c):
        with anna.clone(node.port) as client:
            for media_id, expected in files.items():
                assert digest(download(client, media_id)) == expected


@pytest.mark.timeout(120)
def test_forced_node_removal_loses_its_files_and_blocks_nothing(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    upload(anna, content(50_000))
    for node in (b, c):
        eventually(lambda: blob_names(node.data / "media"), "the files are replicated to all nodes")
    for node in (b, c):
        _lose_files(node)
    a.kill()
    cluster.wait_until(lambda status: status["nodes_up"] == "2 of 3", b)
    refused = b.cli("cluster", "remove", "1", "--yes", check=False)
    assert "E-CLUSTER-MEDIA" in refused.stderr, refused
    b.cli("cluster", "remove", "1", "--yes", "--force")
    for node in (b, c):
        _allow_files(node)

    def lost(node):
        status = json.loads(node.cli("status", "--json").stdout)["media"]
        return (status["missing"], status["lost"]) == (0, 1)

    eventually(lambda: lost(b) and lost(c), "both nodes report the file as lost")
    # The other node has just started, and its report may not have arrived yet.
    eventually(lambda: _missing(cluster, b)[-2:] == [0, 0], "lost files no longer count as missing")
    with anna.clone(b.port) as client:
        upload(client, b"and on we go")


@pytest.mark.timeout(180)
def test_backup_reports_pending_media_and_a_drill_detects_lost_media(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    for number in range(4):
        upload(anna, content(400_000, number))
    for node in (b, c):
        eventually(lambda: len(blob_names(node.data / "media")) == 4, "the files are replicated to all nodes")
    for node in (c, b, a):
        node.stop()
    # The only node that has the files is down.
    for node in (a, b):
        shutil.rmtree(node.data / "media")
        node.launch()
    for node in (a, b):
        node.wait_ready()
    key, target = context.scratch / "recovery", context.scratch / "target"
    a.cli("backup", "start", str(target), "--recovery-file", str(key))

    def waiting():
        return (backup_status(a)["targets"] or [{}])[0].get("pending_files")

    eventually(lambda: waiting() == 4, "the backup status counts the missing files")
    assert not blob_names(target / "media")
    c.start()
    eventually(lambda: waiting() == 0, "the backup receives the fetched files")
    assert blob_names(target / "media") == blob_names(c.data / "media")

    wait_for_drill(a, "passed")
    lost, changed = map(without_parity, stored_files(target / "media")[:2])
    lost.unlink()
    changed.write_bytes(bytes(changed.stat().st_size))
    a.cli("backup", "drill", check=False)
    error = wait_for_drill(a, "failed")["targets"][0]["error"]
    assert "missing or corrupt (2 affected, 2 copied to the backup again)" in error
    a.cli("backup", "drill")
    assert wait_for_drill(a, "passed")["healthy"]


@pytest.mark.timeout(120)
def test_backup_replaces_a_corrupt_file_with_a_copy_from_another_node(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    for number in range(3):
        upload(anna, content(400_000, number))
    for node in (a, b, c):
        eventually(lambda: len(blob_names(node.data / "media")) == 3, "the files are replicated to all nodes")
    # The leader of the control partition writes the backup.
    a.cli("cluster", "transfer-leadership", "1")
    file = next(file for file in (a.data / "media").glob("??/*") if file.is_file())
    good = file.read_bytes()
    file.write_bytes(with_flipped_bit(good, -9))
    key, target = context.scratch / "recovery", context.scratch / "target"
    a.cli("backup", "start", str(target), "--recovery-file", str(key))
    eventually(lambda: len(blob_names(target / "media")) == 3, "the backup contains all files")
    for backed_up in stored_files(target / "media"):
        assert hashlib.sha256(backed_up.read_bytes()).hexdigest() == backed_up.name
    assert file.read_bytes() == good, "the local copy was not repaired"
    assert "corrupt media file" in a.log_text()


@pytest.mark.timeout(60)
def test_upload_in_progress_counts_against_the_media_quota(context):
    node = context.node(settings={**FEW, "media": {"max_bytes_per_user": 2_000_000}}).start()
    anna, ben = Client.register(node.port, "anna"), Client.register(node.port, "ben")
    data = content(1_400_000)
    head = (
        f"POST /_matrix/media/v3/upload HTTP/1.1\r\nHost: a\r\nContent-Length: {len(data)}\r\n"
        f"Authorization: Bearer {anna.token}\r\nConnection: close\r\n\r\n"
    )
    with socket.create_connection(("127.0.0.1", node.port), timeout=30) as slow:
        slow.sendall(head.encode() + data[:600_000])
        incoming = node.data / "media" / "incoming"
        eventually(lambda: any(incoming.iterdir()), "the upload has started")
        _refused(403, lambda: upload(anna, content(800_000)))
        upload(anna, content(400_000))
        upload(ben, content(800_000))
        slow.sendall(data[600_000:])
        assert slow.makefile("rb").readline().split()[1] == b"200"
    _refused(403, lambda: upload(anna, content(400_000)))
    assert len(blob_names(node.data / "media")) == 3


@pytest.mark.timeout(120)
def test_media_is_erased_with_its_uploader_or_its_room(context):
    node = context.node(settings=FEW).start()
    anna, ben = Client.register(node.port, "anna"), Client.register(node.port, "ben")
    room = anna.create_room(invite=[ben.user])
    ben.join(room)
    sent, private, other = (upload(anna, content(99, number)) for number in range(3))
    by_ben = upload(ben, content(99, 5))
    for client, media_id in ((anna, sent), (ben, by_ben), (ben, other)):
        client.put(
            client.room_path(room, f"send/m.room.message/{media_id[-5:]}"),
            {"msgtype": "m.image", "body": "a picture", "url": f"mxc://{media_id}"},
        )
    lines = json.loads(node.cli("media", "list", "anna", "--json").stdout)["files"]
    assert sorted(line["uri"] for line in lines) == sorted(
        f"mxc://{media_id}" for media_id in (sent, private, other)
    )
    node.cli("media", "quarantine", f"mxc://{private}")
    _refused(404, lambda: download(ben, private))
    node.cli("media", "release", f"mxc://{private}")
    assert download(ben, private) == content(99, 1)

    node.cli("keys", "shred-room", room, "--yes", timeout=90)
    _refused(404, lambda: download(ben, sent))
    _refused(404, lambda: download(ben, by_ben))
    assert download(ben, other) == content(99, 2), "a file was erased because another user referenced it"
    node.cli("user", "deactivate", "anna", "--erase", "--yes", timeout=90)
    _refused(404, lambda: download(ben, private))
    eventually(lambda: not blob_names(node.data / "media"), "the files are removed")


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_thumbnails_are_generated_once_and_cached(context):
    program("vipsthumbnail", "libvips-tools")
    node = context.node(settings=FEW).start()
    anna = Client.register(node.port, "anna")
    media_id = upload(anna, png(1_200, 900), "image/png")
    scaled, kind = thumbnail(anna, media_id, 300, 200)
    assert (kind, png_size(scaled)) == ("image/png", (320, 240))
    cropped, _ = thumbnail(anna, media_id, 60, 60, "crop")
    assert png_size(cropped) == (60, 60)
    small, _ = thumbnail(anna, upload(anna, png(50, 40)), 600, 600)
    assert png_size(small) == (50, 40), "a small image was scaled up"
    before = time.monotonic()
    for _ in range(20):
        assert thumbnail(anna, media_id, 300, 200)[0] == scaled
    assert time.monotonic() - before < 2, "the thumbnail was not cached"

    first, second, animation = (context.scratch / name for name in ("1.png", "2.png", "film.gif"))
    first.write_bytes(png(600, 400))
    subprocess.run(["vips", "invert", first, second], check=True)
    arguments = ["vips", "join", first, second, f"{animation}[page_height=400]", "vertical"]
    subprocess.run(arguments, check=True)
    animation_id = upload(anna, animation.read_bytes(), "image/gif")
    animated_thumbnail, kind = thumbnail(anna, animation_id, 300, 200, animated=True)
    assert kind == "image/webp" and b"ANIM" in animated_thumbnail[:100], "the thumbnail is not animated"
    still, kind = thumbnail(anna, animation_id, 300, 200)
    assert (kind, png_size(still)) == ("image/png", (320, 213))
    _, kind = thumbnail(anna, animation_id, 90, 90, "crop", animated=True)
    assert kind == "image/webp", "the cropped thumbnail is not animated"

    drawing = b'<svg xmlns="http://www.w3.org/2000/svg" width="9" height="9"/>'
    _refused(400, lambda: thumbnail(anna, upload(anna, drawing, "image/png"), 30, 30))
    broken = png(1_200, 900)[:12] + b"no head" * 20
    _refused(400, lambda: thumbnail(anna, upload(anna, broken), 30, 30))
    _refused(400, lambda: thumbnail(anna, media_id, -1, 30))
    assert download(anna, media_id) == png(1_200, 900)
