"""Tests of SFTP and WebDAV targets, which show a file under its final name while it is being written."""

import pytest

from harness import media
from harness.backups import backup_status, restore, verify_backup, wait_for_backup
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.messages import read_messages
from harness.remotes import start_sftp

pytestmark = pytest.mark.timeout(240)


def _start(context):
    node, remote = context.node(settings=FEW).start(), start_sftp(context, delay=0)
    anna, key = Client.register(node.port, "anna"), context.scratch / "recovery"
    room = anna.create_room()
    node.cli("backup", "start", remote.target, "--recovery-file", str(key))
    wait_for_backup(node)
    return node, remote, key, anna, room


@pytest.mark.parametrize("pattern", ["manifests/*", "manifest-copy"])
def test_crash_during_the_upload_of_a_manifest_is_no_damage(context, pattern):
    node, remote, key, anna, room = _start(context)
    messages = read_messages(anna, room)

    def is_empty():
        return any(file.stat().st_size == 0 for file in remote.directory.glob(pattern))

    remote.proxy.delay = 0.5
    anna.create_room()
    eventually(is_empty, "the upload has begun", 90, interval=0.01)
    with remote.proxy.outage():
        node.kill()
    assert is_empty()
    remote.proxy.delay = 0
    new = context.node("new", settings=FEW)
    assert (result := restore(new, key)).returncode == 0, result.stderr
    assert read_messages(anna.clone(new.start().port), room) == messages
    assert (result := verify_backup(key)).returncode == 0, result.stderr


def test_partly_uploaded_file_is_pending_and_not_corrupt(context):
    node, remote, key, anna, _ = _start(context)
    remote.proxy.bytes_per_second = 100_000
    media.upload(anna, media.content(9_000_000))
    eventually(lambda: list(remote.directory.glob("media/*")), "the upload has begun")
    # New log entries must not wait for the upload.
    anna.create_room()
    eventually(lambda: backup_status(node)["targets"][0]["pending_entries"] == 0, "the backup refers to the file")
    node.stop()
    remote.proxy.break_connections()
    remote.proxy.bytes_per_second = None
    assert (result := verify_backup(key)).returncode == 0, result.stderr
