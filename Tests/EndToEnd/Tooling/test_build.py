"""Deploy/build keeps the commit in the programs current without compiling them again."""

import fcntl
import os
import shutil
import subprocess
from pathlib import Path

import pytest

pytestmark = [pytest.mark.ci, pytest.mark.timeout(60)]

ROOT = Path(__file__).resolve().parents[3]
# Replaces the Swift toolchain. It links the real CBuildInfo into a program that prints the commit.
SWIFT = """#!/bin/sh
[ "$1" = build ] || exit 0
echo >>.build/compilations
mkdir -p .build/release
cc -O2 -I Sources/include -o .build/release/warblerd Sources/*.c
"""
MAIN = '#include <stdio.h>\n#include "CBuildInfo.h"\nint main(void) { puts(warbler_build_commit()); }\n'


def test_build_writes_the_commit_and_compiles_only_changed_sources(tmp_path):
    shutil.copytree(ROOT / "Deploy", tmp_path / "Deploy")
    shutil.copytree(ROOT / "Sources/CLibraries/CBuildInfo", tmp_path / "Sources")
    (tmp_path / "Sources/main.c").write_text(MAIN)
    (tmp_path / "Package.swift").touch()
    (tmp_path / "Tests").mkdir()
    (tmp_path / "swift").write_text(SWIFT)
    (tmp_path / "swift").chmod(0o755)
    environment = {"PATH": f"{tmp_path}:{os.environ['PATH']}"}

    def run(*command):
        return subprocess.check_output(command, cwd=tmp_path, env=environment, text=True, timeout=30).strip()

    def commit():
        run("git", "add", "Package.swift", "Sources")
        run("git", "-c", "user.name=Test", "-c", "user.email=test@example.org", "commit", "-m", "Change")
        return run("git", "rev-parse", "--short=8", "HEAD")

    def build():
        """Returns the commit that the program prints, and the number of compilations so far."""
        run("Deploy/build", "server", "warblerd")
        return run(".build-server/warblerd"), len((tmp_path / ".build/compilations").read_text())

    assert build() == ("unknown", 1)
    run("git", "init", "--quiet")
    first = commit()
    assert build() == (first, 1)
    (tmp_path / "Sources/main.c").write_text(MAIN + "\n")
    assert build() == (f"{first}-dirty", 2)
    second = commit()
    assert build() == (second, 2)

    # An up-to-date variant does not wait for the build of another variant.
    with open(tmp_path / ".build/variant.lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert build() == (second, 2)
