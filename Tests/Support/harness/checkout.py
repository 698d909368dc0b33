"""A copy of the repository in which `Deploy/run` finds built programs and therefore needs no compiler."""

import os
import shutil
import subprocess
from pathlib import Path

from .node import binary
from .prerequisites import needs_root

ROOT = Path(__file__).resolve().parents[3]
#: The options of `warbler setup` for a server that has neither a backup nor a protected disk.
UNPROTECTED = ("--no-backup", "--root-key", "data-disk")


def create_checkout(root):
    """Creates the copy in the new directory `root`, which only its owner can enter."""
    root.mkdir(mode=0o700)
    for name in ("Sources", ".build-server"):
        (root / name).mkdir()
    for name in ("Deploy", "Specs"):
        shutil.copytree(ROOT / name, root / name)
    (root / "Package.swift").touch()
    for name in ("warblerd", "warbler"):
        # The user may have no access to the real checkout, so a symbolic link would not work.
        shutil.copy(binary(name), root / ".build-server" / name)
        subprocess.run(["bash", "-c", f". Deploy/shared.sh; record_inputs .build-server/{name}"], cwd=root, check=True)


def printed_link(output):
    """Returns the link on the last line of the output of `warbler setup`."""
    link = output.split()[-1]
    assert link.startswith("http"), output
    return link


class Checkout:
    """The copy belongs to an unprivileged user who has an empty home directory and no login session."""

    user = 65_534

    def __init__(self, context):
        if os.geteuid() != 0:
            raise needs_root("run programs as another user")
        self.root, self.home = context.scratch / "checkout", context.scratch / "home"
        create_checkout(self.root)
        self.home.mkdir()
        for path in (context.scratch, *context.scratch.rglob("*")):
            os.chown(path, self.user, self.user)
        #: The prefix that runs a command as the user, with a minimal environment.
        self.as_user = [
            "setpriv", f"--reuid={self.user}", f"--regid={self.user}", "--clear-groups",
            "env", "-i", f"HOME={self.home}", "PATH=/usr/bin:/bin", "SHELL=/bin/sh",
        ]  # fmt: skip

    def run(self, *arguments, stdin=subprocess.DEVNULL):
        """Runs `Deploy/run` and returns the completed process."""
        command = [*self.as_user, self.root / "Deploy" / "run", *arguments]
        return subprocess.run(command, stdin=stdin, capture_output=True, text=True, timeout=150, cwd="/")

    def cli(self, *arguments):
        """Runs the installed `warbler`, which must succeed, and returns its output."""
        command = [*self.as_user, self.home / ".local/bin/warbler", *arguments]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=150, cwd="/")
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout
