"""Data directories, backups and snapshots of an older format version are refused and left unchanged."""

import subprocess

import pytest

from harness.backups import restore, wait_for_backup
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.directories import directory_contents
from harness.node import binary


def _set_version(file, current, older):
    """Replaces the two-byte version that follows the magic of a snapshot or backup manifest."""
    data = file.read_bytes()
    assert data[8:10] == current.to_bytes(2, "big"), file
    file.write_bytes(data[:8] + older.to_bytes(2, "big") + data[10:])


def _run(program, *arguments):
    return subprocess.run([binary(program), *map(str, arguments)], capture_output=True, text=True, timeout=60)


@pytest.mark.timeout(120)
def test_older_data_is_refused_and_left_unchanged(context):
    saved = context.scratch / "saved"
    saved.mkdir()
    key, target, snapshot = context.scratch / "recovery", saved / "target", saved / "snapshot"
    with_key = ["--recovery-file", str(key)]
    old = context.node("old", settings=FEW).start()
    old.cli("backup", "start", str(target), *with_key)
    old.cli("snapshot", "export", str(snapshot), *with_key)
    wait_for_backup(old)
    old.stop()
    current = context.scratch / "current"
    current.write_bytes(snapshot.read_bytes())

    identity = old.data / "identity"
    title, rest = identity.read_text().split("\n", 1)
    assert title == "warbler 9"
    identity.write_text("warbler 8\n" + rest)
    _set_version(snapshot, 7, 6)
    for manifest in target.glob("manifests/*"):
        _set_version(manifest, 10, 9)
    (old.data / "lock").unlink()
    before = directory_contents(old.data, saved)

    cluster = Cluster(context, 1, FEW)
    member, token = cluster.nodes["a"], cluster.token("b")
    for done in (
        _run("warblerd", "--config", old.config),
        old.offline("log.verify"),
        old.offline("log.accept-loss"),
        cluster.join(old, token),
        restore(old, key, current),
    ):
        assert done.returncode == 78 and "E-NODE-VERSION" in done.stderr, done

    new = cluster.make("b")
    with_new_key = ["--recovery-file", str(context.scratch / "new-recovery")]
    for status, done in (
        (78, restore(new, key)),
        (78, restore(new, key, target)),
        (78, restore(new, key, snapshot)),
        (78, cluster.join(new, token, "--from", str(snapshot), *with_key)),
        (2, _run("warbler", "backup", "verify", *with_key)),
        (2, _run("warbler", "snapshot", "check", snapshot, *with_key)),
        (2, member.cli("backup", "drill", *with_key, "--work-dir", str(context.scratch), check=False)),
        (1, member.cli("backup", "start", str(target), *with_new_key, check=False)),
    ):
        assert done.returncode == status and "E-BACKUP-VERSION" in done.stderr, done
        assert "older version" in done.stderr and "corrupt" not in done.stderr, done
    assert directory_contents(old.data, saved) == before
