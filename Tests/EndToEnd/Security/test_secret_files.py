"""The permissions of the root key and other secret files, including those that Kubernetes and systemd set."""

import os
import secrets
import struct
import subprocess

import pytest

from harness.node import binary
from harness.prerequisites import needs_root

SERVER, OTHER_ID, EXTRA_GROUP = 64_991, 64_992, 64_993

#: A description, then the owner, group, mode and users with a read entry in the ACL, and whether the file is valid.
CASES = [
    ("the server's own file", SERVER, SERVER, 0o600, [], True),
    ("the Debian package", 0, SERVER, 0o640, [], True),
    ("a Kubernetes Secret with fsGroup", 0, EXTRA_GROUP, 0o440, [], True),
    ("a systemd credential", 0, 0, 0o400, [SERVER], True),
    ("a Kubernetes Secret with the default mode", 0, EXTRA_GROUP, 0o644, [], False),
    ("a group that may write", 0, SERVER, 0o660, [], False),
    ("group access to a file that root does not own", SERVER, SERVER, 0o640, [], False),
    ("an ACL with another user", 0, SERVER, 0o640, [OTHER_ID], False),
    ("an ACL beside another group", 0, OTHER_ID, 0o440, [SERVER], False),
]


def _set_permissions(path, owner, group, mode, readers):
    # The entries are the owner, named users, the owning group, the mask and others. An ACL without named users and
    # a mask only sets the mode.
    entries = [(1, mode >> 6, -1), *((2, 4, user) for user in readers), (4, mode >> 3 & 7, -1)]
    entries += [(16, 4, -1)] * bool(readers) + [(32, mode & 7, -1)]
    os.chown(path, owner, group)
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    os.setxattr(path, "system.posix_acl_access", acl)


@pytest.mark.ci
@pytest.mark.timeout(90)
def test_secret_files_may_be_readable_only_by_the_server_and_root(context):
    if os.geteuid() != 0:
        raise needs_root("run the server as another user")
    node = context.node(settings={"partitions": {"count": 1}, "calls": {"turn_shared_secret_file": "turn.secret"}})
    for directory in (context.scratch, node.root, node.config_folder):
        directory.chmod(0o755)
    node.config.chmod(0o644)
    # The layout of a Secret volume: each name is a link through `..data` to a directory with the files.
    files = node.config_folder / "..2026_01_01"
    files.mkdir()
    files.chmod(0o755)
    (node.config_folder / "..data").symlink_to(files.name)
    node.key.unlink()
    for name in ("root.key", "turn.secret"):
        (files / name).write_text(secrets.token_hex(32))
        (node.config_folder / name).symlink_to(f"..data/{name}")
        _set_permissions(files / name, SERVER, SERVER, 0o600, [])

    def run(data, user=SERVER):
        """Starts a new server as `user` and stops it once it is ready. Returns its exit status and log."""
        data.mkdir(0o700)
        os.chown(data, user, user)
        # A descriptor names the program, because its directory may be closed to the user.
        with open(binary("warblerd"), "rb") as program:
            command = [f"/proc/self/fd/{program.fileno()}", "--config", node.config, f"--set=data.directory={data}"]
            options = dict(user=user, group=user, extra_groups=[EXTRA_GROUP], pass_fds=[program.fileno()], cwd="/")
            subprocess.run([*command, "--init"], capture_output=True, **options)
            node.process = subprocess.Popen(command, stderr=subprocess.PIPE, text=True, **options)
        log = ""
        with node.process:
            for line in node.process.stderr:
                log += line
                if "] ready " in line:
                    node.process.terminate()
        return node.process.returncode, log

    for number, (description, *permissions, is_valid) in enumerate(CASES):
        for name in ("root.key", "turn.secret"):
            _set_permissions(files / name, *permissions)
            status, log = run(node.root / f"{name}-{number}")
            assert status == (0 if is_valid else 78), f"{name}, {description}: {log}"
            assert is_valid or f"{name} is accessible to other users" in log, log
            _set_permissions(files / name, SERVER, SERVER, 0o600, [])

    # Root administers the server of the Debian package without being in its group.
    for mode, expected in ((0o640, 0), (0o644, 78)):
        for name in ("root.key", "turn.secret"):
            _set_permissions(files / name, 0, SERVER, mode, [])
        status, log = run(node.root / f"as-root-{mode:o}", user=0)
        assert status == expected, log
