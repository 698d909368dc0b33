"""Tests of commands that involve files, on a node that is confined as a hardened systemd service is."""

import json
import os
import subprocess

import pytest

from harness.defaults import FEW
from harness.matrix import Client
from harness.node import binary
from harness.prerequisites import needs_root, program

NOBODY = 65534
# The program is opened before the user changes, because that user may have no access to the checkout.
_CONFINE = f"""
mount -t tmpfs -o mode=1777 private "$1"
mount -t tmpfs -o mode=1777,ro read-only "$2"
exec 3<"$3"
shift 3
exec setpriv --reuid={NOBODY} --regid={NOBODY} --clear-groups /proc/self/fd/3 "$@"
"""


@pytest.fixture
def node(context):
    """An unprivileged node. It sees its own directory at `private`, and cannot write to `read-only`."""
    program("setpriv", "util-linux")
    trial = subprocess.run([program("unshare", "util-linux"), "--mount", "true"], capture_output=True, text=True)
    if trial.returncode != 0:
        raise needs_root("create a mount namespace", trial.stderr)
    context.scratch.chmod(0o755)
    node = context.node(settings=FEW)
    for path in [node.root, *node.root.rglob("*")]:
        os.chown(path, NOBODY, NOBODY)
    directories = [context.scratch / name for name in ("private", "read-only")]
    for directory in directories:
        directory.mkdir()
    node.wrapper = ["unshare", "--mount", "sh", "-ec", _CONFINE, "confine", *map(str, directories)]
    return node


@pytest.mark.ci
def test_snapshot_is_written_where_the_administrator_sees_it(context, node):
    Client.register(node.start().port, "anna").create_room()
    key = ["--recovery-file", str(context.scratch / "recovery")]
    closed = context.scratch / "closed"
    closed.mkdir(mode=0o700)
    for directory in (context.scratch / "private", context.scratch / "read-only", closed):
        file = directory / "snapshot"
        exported = json.loads(node.cli("snapshot", "export", str(file), *key, "--json").stdout)
        assert list(directory.iterdir()) == [file]
        assert (file.stat().st_uid, file.stat().st_mode & 0o777) == (0, 0o600)
        check = [binary("warbler"), "snapshot", "check", str(file), *key, "--json"]
        assert json.loads(subprocess.check_output(check))["entries"] == exported["entries"]

    refused = node.cli("snapshot", "export", str(closed / "early"), *key, "--to", "2001-01-01 00:00", check=False)
    assert "E-RESTORE-TIME" in refused.stderr and list(closed.iterdir()) == [file], refused
    # In a shared directory, another user could direct the output to one of root's files.
    before = file.read_bytes()
    (closed / "trap.part").symlink_to(file)
    refused = node.cli("snapshot", "export", str(closed / "trap"), *key, check=False)
    assert "E-SNAPSHOT-WRITE" in refused.stderr and file.read_bytes() == before, refused


def test_offline_commands_of_root_leave_no_files_that_the_node_cannot_open(node):
    anna = Client.register(node.start().port, "anna")
    node.stop()
    for words in (["log", "verify"], ["rebuild"]):
        node.cli(*words, "--config", str(node.config))
    assert [path for path in node.data.rglob("*") if path.stat().st_uid != NOBODY] == []
    anna.clone(node.start().port).create_room()


def test_backup_errors_name_their_cause_and_remedy(context, node):
    rclone = program("rclone")
    # The node's rclone finds an invalid option in its environment.
    programs = context.scratch / "programs"
    programs.mkdir()
    (programs / "rclone").write_text(f'#!/bin/sh\nRCLONE_CHECKERS=many exec {rclone} "$@"\n')
    (programs / "rclone").chmod(0o755)
    node.wrapper = ["env", f"PATH={programs}:{os.environ['PATH']}", *node.wrapper]
    node.start()
    key = ["--recovery-file", str(context.scratch / "recovery")]

    target = context.scratch / "read-only" / "backup"
    for command in (["backup", "start", *key], ["media", "store", "add"]):
        refused = node.cli(*command, str(target), check=False)
        assert refused.returncode == 1 and f"ReadWritePaths={target}" in refused.stderr, refused

    settings = context.scratch / "rclone.conf"
    settings.write_text("[away]\ntype = webdav\n")
    os.environ["RCLONE_CONFIG"] = str(settings)
    refused = node.cli("backup", "start", "away:backup", *key, check=False)
    assert refused.returncode == 1 and "during startup" in refused.stderr and '"many"' in refused.stderr, refused
