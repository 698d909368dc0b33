"""Backups, snapshots, restores and quorum loss recovery of a cluster whose files are in a media store."""

import json
import shutil
import subprocess
from contextlib import contextmanager

import pytest

from harness.backups import (
    FAST_RETRY,
    PARITY,
    backup_status,
    export_snapshot,
    restore,
    stored_files,
    verify_backup,
    wait_for_files,
    without_parity,
)
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.full_disk import CRITICAL_MEGABYTES, DISK_MEGABYTES, LOW_MEGABYTES
from harness.loop_disk import LoopDisk, require
from harness.matrix import Client
from harness.media import MANY_TRANSFERS, content, digest
from harness.media_store import Bucket, add_store, local_bytes, store_status, wait_for_eviction, wait_for_offload
from harness.node import binary
from harness.remotes import PASSWORD, USER, destroy_rclone_configuration, start_minio
from harness.wire import Transport

CACHE = 1 << 20
SETTINGS = {**FAST_RETRY, **MANY_TRANSFERS}
RESERVES = {"reserve_low_bytes": LOW_MEGABYTES << 20, "reserve_critical_bytes": CRITICAL_MEGABYTES << 20}


class Original:
    """A cluster that has evicted its files and has no backup yet."""

    def __init__(self, context, nodes=3, count=12, size=CACHE, settings=SETTINGS):
        context.transport = Transport.TLS
        self.minio, self.key = start_minio(context, delay=0), context.scratch / "recovery"
        self.bucket, self.cluster = Bucket(self.minio), Cluster(context, nodes, settings)
        self.nodes = list(self.cluster.nodes.values())
        self.node, self.files = self.nodes[0], {}
        self.alice = Client.register(self.node.port, "alice")
        add_store(self.node, self.bucket.target, CACHE)
        for _ in range(count):
            self.upload(self.node, size)
        wait_for_offload(self.node, 300)
        wait_for_eviction(self.nodes, 0)

    def upload(self, node, size=CACHE):
        data = content(size, len(self.files))
        with self.alice.clone(node.port) as client:
            self.files[client.post("/_matrix/media/v3/upload", data)["content_uri"]] = digest(data)

    def back_up(self, target):
        self.node.cli("backup", "start", str(target), "--recovery-file", str(self.key), timeout=300)

    def unreadable(self, node):
        """Returns the files that `node` does not serve exactly."""
        with self.alice.clone(node.port) as client:

            def read(uri):
                return client.connection.request("GET", uri.replace("mxc:/", "/_matrix/client/v1/media/download")).body

            return [uri for uri, expected in self.files.items() if digest(read(uri)) != expected]

    def destroy_bucket(self):
        self.minio.mc("rb", "--force", f"minio/{self.bucket.name}")


def _wait_for_pending(node, count):
    eventually(
        lambda: backup_status(node)["targets"][0], f"the backup lacks {count} files", 300, interval=0.5,
        until=lambda row: (row["pending_entries"], row["pending_files"]) == (0, count),
    )  # fmt: skip


def _restore(node, key, *options):
    done = restore(node, key, options=options)
    assert done.returncode == 0, done.stderr
    return node.start()


@contextmanager
def _small_node(context, name):
    disk = LoopDisk(context.scratch / f"{name}.img", context.scratch / f"{name}-disk").make(DISK_MEGABYTES)
    settings = {**SETTINGS, "storage": RESERVES}
    with disk.mount(), context.node(name, data=disk.mount_point / "data", settings=settings) as node:
        yield node


@pytest.mark.timeout(1_200)
def test_restore_onto_a_small_disk_brings_every_file_back_after_a_total_loss(context):
    require()
    old, snapshot = Original(context, count=DISK_MEGABYTES // 4 + 4, size=4 << 20), context.scratch / "snapshot"
    old.back_up(old.minio.target)
    _wait_for_pending(old.node, 0)
    assert not export_snapshot(old.nodes[1], snapshot, old.key).get("missing_files")
    wait_for_eviction(old.nodes, CACHE)
    with _small_node(context, "drill") as node:
        words = ["--recovery-file", str(old.key), "--work-dir", str(node.data.parent), "--json"]
        assert json.loads(old.node.cli("backup", "drill", *words, timeout=300).stdout)["missing_files"] == 0
    for node in old.nodes:
        node.kill()
        shutil.rmtree(node.data)
    old.destroy_bucket()
    destroy_rclone_configuration(context)

    for name, options in {"background": [], "waiting": ["--wait-for-files"], "file": ["--from", snapshot]}.items():
        bucket = Bucket(old.minio, name)
        with _small_node(context, name) as node:
            refused = restore(node, old.key, options=options)
            assert "E-DISK-LOW" in refused.stderr and "--media-store" in refused.stderr, refused.stderr
            _restore(node, old.key, *options, "--media-store", bucket.target)
            assert name == "background" or store_status(node)["pending_files"] == 0
            wait_for_files(node, 300)
            assert len(bucket.objects()) == len(old.files)
            assert not old.unreadable(node)


@pytest.mark.timeout(600)
def test_backup_stays_complete_through_an_outage_and_repairs_a_lost_bucket(context):
    old, target, snapshot = Original(context), context.scratch / "backup", context.scratch / "snapshot"
    evicted = len(old.files)
    with old.bucket.proxy.outage():
        old.back_up(target)
        old.upload(old.node)
        eventually(lambda: list(target.glob("media/*")), "the new file does not wait for the evicted ones", 120)
        _wait_for_pending(old.node, evicted)
        failed = old.node.cli("snapshot", "export", str(snapshot), "--recovery-file", str(old.key), check=False)
        assert failed.returncode and "media store status" in failed.stderr and not snapshot.exists(), failed.stderr
    _wait_for_pending(old.node, 0)
    wait_for_offload(old.node)
    wait_for_eviction(old.nodes, 0)

    victim = without_parity(stored_files(target / "media")[0])
    victim.write_bytes(victim.read_bytes()[::-1])
    assert "1 copied to the backup again" in old.node.cli("backup", "drill", check=False, timeout=120).stderr
    assert verify_backup(old.key).returncode == 0
    wait_for_eviction(old.nodes, 0)

    old.destroy_bucket()
    Bucket(old.minio)
    result = json.loads(old.nodes[1].cli("media", "store", "repair", "--json", timeout=120).stdout)
    assert result == {"repaired_files": len(old.files), "lost_files": 0}
    assert not old.unreadable(old.nodes[2])


@pytest.mark.timeout(300)
def test_check_of_a_target_replaces_an_evicted_file(context):
    old = Original(context, nodes=1, count=2, settings={**SETTINGS, "testing": {"backup_check_seconds": 2}})
    old.back_up(context.scratch / "backup")
    _wait_for_pending(old.node, 0)
    wait_for_eviction(old.nodes, 0)
    victim = without_parity(stored_files(context.scratch / "backup/media")[0])
    victim.unlink()
    eventually(victim.exists, "the file is in the backup again", 120)
    assert verify_backup(old.key).returncode == 0


@pytest.mark.timeout(600)
def test_restored_servers_leave_the_original_bucket_unchanged(context):
    old = Original(context, nodes=1)
    old.back_up(old.minio.target)
    _wait_for_pending(old.node, 0)
    before = old.bucket.listing()
    old.node.cli("backup", "drill", "--recovery-file", str(old.key), "--work-dir", str(context.scratch), timeout=120)
    old.node.stop()

    local = context.node("local", settings=SETTINGS)
    for taken in (old.bucket.target, old.minio.target):
        assert "choose an empty one" in restore(local, old.key, options=["--media-store", taken]).stderr
    wait_for_files(_restore(local, old.key))
    assert not old.unreadable(local)
    assert "choose an empty one" in local.cli("media", "store", "add", old.bucket.target, check=False).stderr
    local.cli("media", "purge", "--user", "alice", "--yes")
    wait_for_eviction([local], 0)
    local.stop()

    # As in a container, only the recovery file defines the remote.
    remote = {"type": "s3", "provider": "Minio", "endpoint": f"http://127.0.0.1:{old.minio.proxy.port}"}
    remote |= {"access_key_id": USER, "secret_access_key": PASSWORD}
    key = context.scratch / "edited"
    key.write_text(old.key.read_text() + "".join(f"remote media {name} = {value}\n" for name, value in remote.items()))
    lost = next(iter(old.bucket.objects()))
    for name in (lost, lost + PARITY):
        old.minio.mc("rm", f"minio/{old.minio.target.partition(':')[2]}/media/{name}")
    new, bucket = context.node("new", settings=SETTINGS), Bucket(old.minio, "second")
    options = ["--media-store", "media:second/files"]
    old.minio.proxy.delay = 0.2
    command = [binary("warblerd"), "--config", new.config, "--restore", key, "--wait-for-files", *options]
    command.append("--keep-sessions")
    with subprocess.Popen(command) as interrupted:
        eventually(bucket.listing, "the restore writes to the bucket", 120, until=lambda keys: len(keys) > 1)
        interrupted.kill()
    old.minio.proxy.delay = 0
    # A file that the backup lacks does not stall the others.
    wait_for_files(_restore(new, key, *options), 120)
    wait_for_offload(new)
    assert set(bucket.objects()) == set(old.bucket.objects()) - {lost}
    assert len(old.unreadable(new)) == 1
    assert old.bucket.listing() == before


@pytest.mark.timeout(600)
def test_quorum_loss_recovery_keeps_the_store_and_excludes_the_former_nodes(context):
    old = Original(context)
    survivor, *others = old.nodes
    for node in others:
        node.kill()
    with old.bucket.proxy.outage():
        eventually(lambda: survivor.cli("cluster", "recover", check=False).returncode == 0, "the quorum is lost", 60)
        survivor.cli("cluster", "recover", "--yes", "--not-compromised", "--keep-sessions")
        eventually(
            lambda: survivor.cli("status", check=False).stdout, "the node has recovered", 120,
            until=lambda text: "single node" in text,
        )  # fmt: skip
        assert (store_status(survivor)["pending_files"], local_bytes(survivor)) == (0, 0)
    old.upload(survivor)
    wait_for_offload(survivor)
    wait_for_eviction([survivor], 0)

    # To the former nodes, the new object would be an orphan.
    for node in others:
        node.launch()
    others[0].wait_ready()
    eventually(lambda: "another cluster" in str(store_status(others[0])), "the former nodes are excluded", 60)
    assert not old.unreadable(survivor)
