"""Restores from slow and unreliable storage, and the uploaded files that follow in the background."""

import json
import re
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness import media
from harness.backups import backup_status, parity_of, restore, wait_for_backup, wait_for_files, without_parity
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.node import binary
from harness.remotes import PASSWORD, start_minio, start_webdav
from harness.wire import Transport

OUTAGE_SECONDS = 60
SETTINGS = {**FEW, **media.MANY_TRANSFERS}


class Original:
    """A destroyed server with uploaded files and a backup in each of `remotes`."""

    def __init__(self, context, remotes, count, size=2_000):
        node = context.node("old", settings=SETTINGS).start()
        self.key, self.alice = context.scratch / "recovery", Client.register(node.port, "alice")
        self.room = self.alice.create_room()
        for number in range(20):
            self.alice.send(self.room, f"t{number}", media.content(20_000, number).hex())
        for remote in remotes:
            remote.proxy.delay = 0
            node.cli("backup", "start", remote.target, "--recovery-file", str(self.key))
        wait_for_backup(node)
        # The size identifies a file on disk.
        contents = [media.content(size + number, number) for number in range(count)]
        with ThreadPoolExecutor(2) as pool:
            self.files = dict(pool.map(lambda content: (media.upload(self.alice, content), content), contents))
        eventually(
            lambda: backup_status(node)["targets"], "all files are backed up", 600, interval=1,
            until=lambda rows: all(row["pending_entries"] == row["pending_files"] == 0 for row in rows),
        )  # fmt: skip
        node.stop()
        #: The path of each file, relative to a data directory.
        paths = sorted(_stored(node), key=lambda path: (node.data / path).stat().st_size)
        self.paths = dict(zip(self.files, paths, strict=True))
        for remote in remotes:
            remote.proxy.delay = 0.1
            remote.proxy.reset_counts()

    def absent(self, node):
        """Returns the files that `node` does not have."""
        return [place for place, path in self.paths.items() if not (node.data / path).exists()]

    def in_target(self, remote, place):
        return remote.directory / "media" / "".join(self.paths[place].parts[1:])

    def check(self, node, places):
        with self.alice.clone(node.port) as client:
            for place in places:
                assert media.download(client, place) == self.files[place]

    def restored(self, node):
        done = restore(node, self.key)
        assert done.returncode == 0, done.stderr
        assert json.loads(done.stdout)["result"]["background_files"] == len(self.files)
        return node

    def start_restore(self, node, *options):
        command = [binary("warblerd"), "--config", node.config, "--restore", self.key, "--keep-sessions", *options]
        return subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)


def _stored(node):
    return [path.relative_to(node.data) for path in node.data.glob("media/??/*")]


def _cached(node):
    return list(node.data.glob("restoring-objects/" + "?" * 64))


def _downloads(remote, kinds):
    return {path for method, path in remote.proxy.requests if method == "GET" and re.search(f"/({kinds})/", path)}


def _wait_for_error(node):
    return eventually(lambda: backup_status(node)["restoring_files"].get("error"), "the status shows the error", 120)


@pytest.mark.timeout(1_500)
def test_restore_of_5000_files_survives_outages_and_kills_without_downloading_again(context):
    remote = start_minio(context)
    old, proxy = Original(context, [remote], 5_000), remote.proxy
    calm = old.restored(context.node("calm", settings=SETTINGS)).start()
    wait_for_files(calm, 600)
    calm.stop()
    calm_bytes, objects = proxy.downloaded_bytes, _downloads(remote, "keys|base|merged|log")
    proxy.reset_counts()

    # At this rate, the small objects arrive long before the base backup.
    new, proxy.bytes_per_second = context.node("new", settings=SETTINGS), 30_000
    process = old.start_restore(new)
    eventually(lambda: len(_cached(new)) >= 2, "some objects have arrived")
    process.kill()
    process.communicate()
    cached = _cached(new)
    cached[0].write_bytes(cached[0].read_bytes()[:-1])
    proxy.break_connections()
    proxy.requests.clear()
    process = old.start_restore(new)
    eventually(lambda: _downloads(remote, "base"), "the restore continues")
    with proxy.outage():
        time.sleep(OUTAGE_SECONDS)
        assert process.poll() is None
        proxy.bytes_per_second = None
    errors = process.communicate(timeout=300)[1]
    assert process.returncode == 0 and "s remaining" in errors and "Cannot use" not in errors, errors
    # Of the cached objects, only the truncated one was downloaded again.
    assert len(_downloads(remote, "keys|base|merged|log")) == len(objects) - len(cached) + 1
    assert not (new.data / "restoring-objects").exists() and not _stored(new)
    assert PASSWORD.encode() not in (new.data / "restoring-files").read_bytes()

    new.start()
    old.check(new, old.absent(new)[:3])
    assert len(_stored(new)) < 2_500, "the requested files did not come first"
    with proxy.outage(), old.alice.clone(new.port) as alice:
        end = time.monotonic() + OUTAGE_SECONDS
        alice.send(old.room, "after", "before the files")
        assert "before the files" in json.dumps(alice.sync())
        assert "fetch-files" in _wait_for_error(new)
        assert new.metric("warbler_media_lost_files") == 0
        time.sleep(max(0, end - time.monotonic()))
    for count in (3_000, 4_000):
        eventually(lambda count=count: len(_stored(new)) >= count, "more files arrive", 300, interval=0.5)
        assert re.search(r"Restoring files.* remaining, about", new.cli("status").stdout)
        new.kill()
        assert old.absent(new)
        new.start()
    wait_for_files(new, 300)
    assert not (new.data / "restoring-files").exists()
    context.note(f"downloaded {proxy.downloaded_bytes / calm_bytes:.3f} times the bytes of an undisturbed restore")
    assert proxy.downloaded_bytes <= 1.3 * calm_bytes
    old.check(new, old.files)


@pytest.mark.timeout(600)
def test_nodes_that_join_before_the_files_have_arrived_vote_and_outlive_the_restored_node(context):
    remote = start_webdav(context)
    old = Original(context, [remote], 600)
    context.transport = Transport.TLS
    settings = {**FEW, "limits": None, "rate_limits": None, "detection": None}
    first = old.restored(context.node("new", settings=settings))
    with remote.proxy.outage():
        cluster = Cluster(context, 1, settings, first_node=first.start())
        others = [cluster.add("b"), cluster.add("c")]
        for node in cluster.running():
            eventually(lambda node=node: node.metric("warbler_media_missing_files") == 600, "the files are awaited")
        cluster.wait_until(lambda seen: seen["failure_tolerance"] == 1, seconds=120)
        name = json.loads(first.cli("status", "--json").stdout)["cluster"]["node"]
        refused = first.cli("cluster", "remove", name, "--yes", check=False)
        assert refused.returncode and "files" in refused.stderr, refused
        export = ["snapshot", "export", str(context.scratch / "snapshot"), "--recovery-file", str(old.key)]
        for node in cluster.running():
            assert "still restoring" in node.cli(*export, check=False).stderr
        purged, _ = old.files.popitem()
        first.cli("media", "purge", f"mxc://{purged}", "--yes")
        first.kill()
        first.start()
        _wait_for_error(first)
        assert [node.metric("warbler_media_lost_files") for node in cluster.running()] == [0, 0, 0]
        remote.proxy.delay = 1
    eventually(lambda: _stored(first), "the download continues")
    old.check(others[0], old.absent(first)[-2:-1])
    assert len(_stored(first)) < 400, "the requested file did not come first"

    with old.alice.clone(first.port) as alice:
        alice.send(old.room, "new", "after the restore")
        old.files[media.upload(alice, b"a new file")] = b"a new file"
    first.kill()
    remote.proxy.delay = 0.1
    with old.alice.clone(others[1].port) as alice:
        alice.send(old.room, "failover", "without the restored node")
        assert "after the restore" in json.dumps(alice.sync())
    others[0].cli("backup", "fetch-files", remote.target, "--recovery-file", str(old.key))
    for node in others:
        eventually(lambda node=node: old.absent(node) == [purged], "all files arrive", 120)
    old.check(others[1], list(old.files)[-10:])


@pytest.mark.timeout(300)
def test_files_come_from_any_target_and_their_source_can_be_replaced(context):
    remotes = [start_webdav(context, name) for name in ("one", "two")]
    old = Original(context, remotes, 3)
    first, second, lost = old.files
    intact = old.in_target(remotes[0], lost).read_bytes()
    for remote, place in zip(remotes, (first, second), strict=True):
        for damaged in (place, lost):
            # The WebDAV server would keep listing a deleted parity file, and fail to send it.
            for path in (old.in_target(remote, damaged), parity_of(old.in_target(remote, damaged))):
                path.write_bytes(bytes(path.stat().st_size))
    new, option = old.restored(context.node("new", settings=SETTINGS)), ["--recovery-file", str(old.key)]
    with remotes[1].proxy.outage():
        assert remotes[1].target in _wait_for_error(new.start())
        assert old.absent(new) == [first, lost]
    wait_for_files(new)
    old.check(new, [first, second])
    assert new.metric("warbler_media_lost_files") == 1
    with pytest.raises(Refused):
        old.check(new, [lost])
    assert "1 uploaded files are corrupt" in new.cli("backup", "drill", *option, check=False, timeout=120).stderr

    assert "contains no backup" in new.cli("backup", "fetch-files", "one:elsewhere", *option, check=False).stderr
    old.in_target(remotes[0], lost).write_bytes(intact)
    new.cli("backup", "fetch-files", remotes[0].target, *option)
    wait_for_files(new)
    old.check(new, old.files)
    assert new.metric("warbler_media_lost_files") == 0


@pytest.mark.timeout(300)
def test_download_continues_with_the_credentials_of_a_restarted_backup(context):
    remote = start_minio(context)

    def use_account(name):
        remote.mc("admin", "user", "add", "minio", name, PASSWORD)
        remote.mc("admin", "policy", "attach", "minio", "readwrite", "--user", name)
        remote.configure(access_key_id=name)

    use_account("former")
    old = Original(context, [remote], 3)
    new = old.restored(context.node("new", settings=SETTINGS))
    remote.mc("admin", "user", "remove", "minio", "former")
    _wait_for_error(new.start())
    use_account("current")
    new.cli("backup", "start", remote.target, "--recovery-file", str(old.key))
    wait_for_files(new)
    old.check(new, old.files)


@pytest.mark.timeout(300)
def test_restore_that_waits_for_the_files_keeps_the_intact_ones_after_a_kill(context):
    remote = start_webdav(context)
    old, new = Original(context, [remote], 200), context.node("new", settings=SETTINGS)
    remote.proxy.delay = 0.5
    process = old.start_restore(new, "--wait-for-files")
    eventually(lambda: _stored(new), "the first files arrive")
    process.kill()
    process.communicate()
    kept = _stored(new)
    (new.data / kept[0]).write_bytes(b"damaged")
    remote.proxy.break_connections()
    remote.proxy.reset_counts()
    process = old.start_restore(new, "--wait-for-files")
    errors = process.communicate(timeout=120)[1]
    assert process.returncode == 0 and "Restoring uploaded files" in errors, errors
    assert len(_downloads(remote, "keys|base|merged|log|media")) == 200 - len(kept) + 1
    with remote.proxy.outage():
        old.check(new.start(), old.files)


@pytest.mark.timeout(400)
def test_nothing_is_deleted_from_the_source_until_the_download_has_ended(context):
    source, fallback = (start_webdav(context, name) for name in ("one", "two"))
    old = Original(context, [source, fallback], 2)
    awaited, purged = old.files
    without_parity(old.in_target(source, awaited)).write_bytes(b"damaged")
    earlier = [*source.directory.glob("base/*"), *source.directory.glob("keys/*"), old.in_target(source, purged)]
    new = old.restored(context.node("new", settings={**FEW, "testing": {"backup_day_seconds": 1, "backup_retry_seconds": 1}}))
    source.proxy.delay = 0
    with fallback.proxy.outage():
        new.start().cli("backup", "start", source.target, "--recovery-file", str(old.key))
        new.cli("media", "purge", f"mxc://{purged}", "--yes")
        # The window is 30 seconds here, and replaced keys and purged files are kept for 7.
        expired = (time.time() + 40) * 1_000
        with old.alice.clone(new.port) as alice:

            def is_past_the_window():
                alice.send(old.room, str(time.time()), "more")
                return (backup_status(new)["targets"][0]["restorable_until"] or 0) > expired

            eventually(is_past_the_window, "the backup passes the window", 120, interval=1)
        assert all(path.exists() for path in earlier)
        assert "files are restored" in backup_status(new)["content_removal"]["delayed_until"]
        new.cli("backup", "fetch-files", "--cancel")
        eventually(lambda: [path for path in earlier if path.exists()], "expiry resumes", 120, until=lambda left: not left)
    assert new.metric("warbler_media_lost_files") == 1


@pytest.mark.timeout(300)
def test_files_are_not_lost_if_a_gateway_responds_with_not_found_during_an_outage(context):
    remote, empty = (start_webdav(context, name) for name in ("one", "empty"))
    old, proxy = Original(context, [remote], 150), remote.proxy
    new = old.restored(context.node("new", settings=SETTINGS))
    proxy.delay = 1
    new.start()
    eventually(lambda: _stored(new), "the first files arrive", 60)
    proxy.server_port = empty.port
    proxy.break_connections()
    proxy.reset_counts()
    eventually(lambda: len(proxy.requests) > 40, "the node receives the responses", 120)
    proxy.server_port, proxy.delay = remote.port, 0
    proxy.break_connections()
    wait_for_files(new, 120)
    assert old.absent(new) == []


@pytest.mark.timeout(300)
def test_files_that_always_fail_do_not_block_the_others(context):
    source, fallback = (start_webdav(context, name) for name in ("one", "two"))
    old = Original(context, [source, fallback], 155)
    failing = list(old.files)[5:]
    for place in failing:
        path = without_parity(old.in_target(source, place))
        path.write_bytes(bytes(path.stat().st_size))
    new = old.restored(context.node("new", settings=SETTINGS))
    with fallback.proxy.outage():
        new.start()
        eventually(lambda: old.absent(new) == failing, "the intact files arrive", 120)
