"""A copy of the repository in which `Deploy/run` finds built programs and therefore needs no compiler."""

import os
import shutil
import subprocess
from pathlib import Path

from .node import binary
from .prerequisites import needs_root

ROOT = Path(__file__).resolve().parents[3]


class Checkout:
    """The copy belongs to an unprivileged user who has an empty home directory and no login session."""

    user = 65_534

    def __init__(self, context):
        if os.geteuid() != 0:
            raise needs_root("run programs as another user")
        self.root, self.home = context.scratch / "checkout", context.scratch / "home"
        built = self.root / ".build-server" / "release"
        for directory in (self.root / "Sources", built, self.home):
            directory.mkdir(parents=True)
        shutil.copytree(ROOT / "Deploy", self.root / "Deploy")
        (self.root / "Package.swift").touch()
        for name in ("warblerd", "warbler"):
            # The user may have no access to the real checkout, so a symbolic link would not work.
            shutil.copy(binary(name), built / name)
        for path in (context.scratch, *context.scratch.rglob("*")):
            os.chown(path, self.user, self.user)
        #: The prefix that runs a command as the user, with a minimal environment.
        self.as_user = [
            "setpriv", f"--reuid={self.user}", f"--regid={self.user}", "--clear-groups",
            "env", "-i", f"HOME={self.home}", "PATH=/usr/bin:/bin", "SHELL=/bin/sh",
        ]  # fmt: skip

    def run(self, *arguments):
        """Runs `Deploy/run` and returns the completed process."""
        command = [*self.as_user, str(self.root / "Deploy" / "run"), *arguments]
        return subprocess.run(command, capture_output=True, text=True, timeout=150, cwd="/")
