"""Tests of backups to distant storage, with remotes as `rclone config` writes them."""

import base64
import shutil
import subprocess
import time
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime, timedelta, timezone

import pytest

from harness import loop_disk, media
from harness.backups import FAST_RETRY, backup_status, control_leader, restore, verify_backup, wait_for_backup
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import binary
from harness.prerequisites import program
from harness.remotes import (
    PASSWORD,
    USER,
    create_remote,
    destroy_rclone_configuration,
    rclone,
    start_minio,
    start_sftp,
    start_webdav,
)
from harness.wire import Transport

pytestmark = pytest.mark.timeout(300)


def _start_backup(context, node, target):
    key = context.scratch / "recovery"
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    return key


def _restored(context, key, name="new", **options):
    node = context.node(name, settings=FEW)
    result = restore(node, key, **options)
    assert result.returncode == 0, result.stderr
    return node.start()


def _layers(context):
    start_webdav(context, "my dav")
    sftp = start_sftp(context).configure(key_file=None, key_file_pass=None, **{"pass": PASSWORD})
    create_remote(context, "secret", "crypt", remote="sftp:local", password="another password")
    create_remote(context, "both", "union", upstreams='secret: "my dav::ro"', create_policy="ff")
    create_remote(context, "far away", "alias", remote="both:")
    sftp.proxy.delay, sftp.target = 0, "far away:chat"
    return sftp


@pytest.mark.parametrize("start", [start_minio, start_sftp, start_webdav, _layers])
def test_recovery_file_alone_restores_a_destroyed_cluster(context, start):
    remote = start(context)
    secrets = [PASSWORD.encode()]
    if key_file := remote.settings.get("key_file"):
        secrets += [key_file.read_bytes()[100:160], base64.b64encode(key_file.read_bytes())[200:260]]
    context.transport = Transport.TLS
    cluster = Cluster(context, 3, {**FEW, "rate_limits": None, "limits": None})
    leader = control_leader(cluster)
    anna = Client.register(leader.port, "anna")
    room = anna.create_room()
    key = _start_backup(context, leader, remote.target)

    # Another node continues the backup without the configuration and the key files.
    destroy_rclone_configuration(context)
    other = next(number for number, node in enumerate(cluster.running(), 1) if node is not leader)
    leader.cli("cluster", "transfer-leadership", str(other))
    files = {media.upload(anna, content): content for content in map(media.content, (1, 70_000, 3 << 20))}
    for number in range(5):
        anna.send(room, f"t{number}", f"word {number}")
    messages = read_messages(anna, room)
    wait_for_backup(leader)
    nodes = cluster.running()
    for node in nodes:
        node.kill()
    for node in nodes:
        for path in [node.log, *node.data.rglob("*")]:
            assert not path.is_file() or not any(secret in path.read_bytes() for secret in secrets), path
        shutil.rmtree(node.data)

    anna = anna.clone(_restored(context, key).port)
    assert read_messages(anna, room) == messages
    assert {place: media.download(anna, place) for place in files} == files


def test_replaced_credentials_continue_the_backup_and_rescue_an_old_recovery_file(context):
    remote = start_minio(context)
    remote.mc("admin", "user", "add", "minio", "first", PASSWORD)
    remote.mc("admin", "policy", "attach", "minio", "readwrite", "--user", "first")
    remote.configure(access_key_id="first")
    node = context.node(settings=FAST_RETRY).start()
    key = _start_backup(context, node, remote.target)
    old_key = shutil.copy(key, context.scratch / "old-recovery")
    bases = rclone("lsl", "--use-server-modtime", f"{remote.target}/base")

    remote.mc("admin", "user", "remove", "minio", "first")
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    eventually(lambda: "rclone config" in str(backup_status(node)["targets"]), "the status names the remedy")
    refused = restore(context.node("refused", settings=FEW), old_key)
    assert refused.returncode and "rclone config" in refused.stderr and "Retrying" not in refused.stderr, refused

    remote.configure(access_key_id=USER)
    _start_backup(context, node, remote.target)
    assert rclone("lsl", "--use-server-modtime", f"{remote.target}/base") == bases
    messages = read_messages(anna, room)
    node.stop()
    assert read_messages(anna.clone(_restored(context, old_key).port), room) == messages
    destroy_rclone_configuration(context)
    assert (result := verify_backup(key)).returncode == 0, result.stderr
    # No transfer needs a second request.
    assert [path for method, path in remote.proxy.requests if method == "HEAD" and not path.endswith("/base")] == []


@pytest.mark.parametrize("start", [start_minio, start_sftp, start_webdav])
def test_command_waits_for_an_outage_but_not_for_wrong_credentials(context, start):
    remote = start(context)
    node = context.node(settings=FEW).start()
    key = _start_backup(context, node, remote.target)
    node.stop()
    with remote.proxy.outage():
        command = [binary("warbler"), "backup", "verify", "--recovery-file", key]
        verify = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
        assert any("Retrying" in line for line in verify.stderr)
    errors = verify.communicate()[1]
    assert verify.returncode == 0, errors

    destroy_rclone_configuration(context)
    key.write_text(key.read_text().replace(USER, "unknown"))
    refused = verify_backup(key)
    assert refused.returncode and "rclone config" in refused.stderr and "Retrying" not in refused.stderr, refused


def test_silent_remote_is_reported_but_a_slow_transfer_completes(context):
    remote = start_minio(context)
    node = context.node(settings=FAST_RETRY).start()
    anna = Client.register(node.port, "anna")
    key = _start_backup(context, node, remote.target)
    with remote.proxy.outage(silent=True):
        anna.create_room()
        eventually(lambda: "E-BACKUP-TARGET" in node.log.read_text(), "the node reports the target", 60)
    media.upload(anna, media.content(4_500_000))
    wait_for_backup(node)
    node.stop()
    remote.proxy.bytes_per_second = 100_000
    begun = time.monotonic()
    result = verify_backup(key)
    assert result.returncode == 0 and "Retrying" not in result.stderr, result.stderr
    assert time.monotonic() - begun > 40


def test_hanging_directory_is_reported_and_the_backup_resumes(context):
    loop_disk.require()
    disk = context.cleanup.enter_context(loop_disk.LoopDisk(context.scratch / "image", context.scratch / "disk"))
    disk.make(64).mount()
    node = context.node(settings=FAST_RETRY).start()
    key = _start_backup(context, node, disk.mount_point / "backup")
    fsfreeze = program("fsfreeze", "util-linux")
    subprocess.run([fsfreeze, "--freeze", disk.mount_point], check=True)
    try:
        Client.register(node.port, "anna")
        eventually(lambda: "E-BACKUP-TARGET" in node.log.read_text(), "the node reports the target", 60)
        assert "the file system is not responding" in backup_status(node)["targets"][0]["error"]
        eventually(lambda: node.metric("warbler_backup_healthy") == 0, "the metric shows the failure")
    finally:
        subprocess.run([fsfreeze, "--unfreeze", disk.mount_point], check=True)
    wait_for_backup(node)
    assert (result := verify_backup(key)).returncode == 0, result.stderr


def test_restore_accepts_a_time_with_an_offset_and_a_file_from_an_editor(context):
    node = context.node(settings=FEW).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key = _start_backup(context, node, context.scratch / "target")
    anna.send(room, "1", "before")
    wait_for_backup(node)
    moment = datetime.now(timezone(timedelta(hours=-5)))
    messages = read_messages(anna, room)
    wait_for_backup(node)
    anna.send(room, "2", "after")
    wait_for_backup(node)
    node.stop()

    text = key.read_text()
    refusing = context.node("refusing", settings=FEW)
    assert "Invalid time" in restore(refusing, key, moment=f"{moment:%Y-%m-%d %H:%M}-05").stderr
    key.write_text(text.replace("\nsigner ", "\nsigner x"))
    assert "line 9" in restore(refusing, key).stderr
    for encoding in ("utf-8-sig", "utf-16", "cp1252"):
        key.write_bytes(text.replace(" ", "\N{NO-BREAK SPACE}").replace("\n", " \r\n").encode(encoding))
        restored = _restored(context, key, encoding, moment=moment.isoformat())
        assert read_messages(anna.clone(restored.port), room) == messages
        restored.stop()


def test_restore_refuses_another_number_of_partitions_before_it_writes(context):
    key = _start_backup(context, context.node(settings=FEW).start(), context.scratch / "target")
    node = context.node("new", settings={"partitions": {"count": 3}})
    result = restore(node, key)
    assert result.returncode == 78 and "`partitions.count` must be 8" in result.stderr, result
    assert not (node.data / "log").exists()


def test_only_one_of_two_simultaneous_starts_gets_the_target(context):
    node, target = context.node(settings=FEW).start(), context.scratch / "target"
    keys = [context.scratch / name for name in ("first", "second")]
    with ThreadPoolExecutor(2) as pool:
        results = list(pool.map(lambda key: node.cli("backup", "start", target, "--recovery-file", key, check=False), keys))
    (key,) = (key for key, result in zip(keys, results) if result.returncode == 0)
    wait_for_backup(node)
    _restored(context, key)
