"""Deploy/build compiles only what has changed, keeps the variants apart, and checks the libraries first."""

import fcntl
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from harness.node import Missing

ROOT = Path(__file__).resolve().parents[3]
# Replaces `swift build`, which takes minutes. Like SwiftPM, it keeps the object files that exist. It links the real
# CBuildInfo into a program that prints the commit.
SWIFT = """#!/bin/sh
case $1 in -print-target-info | --version) exec {swift} "$1" ;; esac
[ "$1" = build ] || exit 0
echo >>.build/compilations
products=.build/variants/active/$(uname -m)-unknown-linux-gnu/release
for object in NIOCore.build/a.swift.o Main.build/a.swift.o; do
    mkdir -p "$products/${{object%/*}}"
    [ -e "$products/$object" ] || echo "$WARBLER_BUILD" | tee "$products/$object" >>.build/objects
done
cc -O2 -I Sources/CLibraries/CBuildInfo/include -o "$products/warblerd" Sources/*/*/*.c
cp "$products/warblerd" "$products/warbler"
"""
MAIN = '#include <stdio.h>\n#include "CBuildInfo.h"\nint main(void) { puts(warbler_build_commit()); }\n'


class Checkout:
    def __init__(self, root):
        self.root, self.main = root, root / "Sources/Programs/Main/main.c"
        shutil.copytree(ROOT / "Deploy", root / "Deploy")
        shutil.copytree(ROOT / "Sources/CLibraries/CBuildInfo", root / "Sources/CLibraries/CBuildInfo")
        self.main.parent.mkdir(parents=True)
        self.main.write_text(MAIN)
        (root / "Package.swift").touch()
        (root / "Tests").mkdir()
        (root / "swift").write_text(SWIFT.format(swift=shutil.which("swift")))
        (root / "swift").chmod(0o755)

    def run(self, *command):
        environment = {"PATH": f"{self.root}:{os.environ['PATH']}"}
        return subprocess.check_output(command, cwd=self.root, env=environment, text=True, timeout=50).strip()

    def commit(self):
        self.run("git", "add", "Package.swift", "Sources")
        self.run("git", "-c", "user.name=Test", "-c", "user.email=test@example.org", "commit", "-m", "Change")
        return self.run("git", "rev-parse", "--short=8", "HEAD")

    def build(self, variant="server"):
        """Returns the commit that the program prints, and the number of compilations so far."""
        self.run("Deploy/build", variant, "warblerd")
        return self.run(f".build-{variant}/warblerd"), len((self.root / ".build/compilations").read_text())


@pytest.mark.ci
def test_build_writes_the_commit_and_compiles_only_changed_sources(tmp_path):
    checkout = Checkout(tmp_path)
    assert checkout.build() == ("unknown", 1)
    checkout.run("git", "init", "--quiet")
    first = checkout.commit()
    assert checkout.build() == (first, 1)
    checkout.main.write_text(MAIN + "\n")
    assert checkout.build() == (f"{first}-dirty", 2)
    second = checkout.commit()
    assert checkout.build() == (second, 2)

    # An up-to-date variant does not wait for the build of another variant.
    with open(tmp_path / ".build/variant.lock") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        assert checkout.build() == (second, 2)


@pytest.mark.ci
def test_variants_share_the_packages_and_keep_their_own_objects(tmp_path):
    checkout = Checkout(tmp_path)
    for edits, variant in enumerate(["test", "server", "test", "server"]):
        checkout.main.write_text(MAIN + "\n" * edits)
        checkout.build(variant)
        (own,) = tmp_path.glob(".build/variants/active/*/release/Main.build/a.swift.o")
        assert own.read_text().strip() == variant
    assert (tmp_path / ".build/objects").read_text().split() == ["test", "test", "server"]


@pytest.mark.ci
def test_first_build_names_an_unsuitable_library_and_compiles_nothing(tmp_path):
    checkout = Checkout(tmp_path)
    (tmp_path / "Sources/CLibraries/CAbsent").mkdir()
    (tmp_path / "Sources/CLibraries/CAbsent/CAbsent.c").write_text("#include <absent.h>\n")
    with pytest.raises(subprocess.CalledProcessError) as failure:
        checkout.build()
    assert "Cannot compile CAbsent" in failure.value.output and "absent.h" in failure.value.output
    assert not (tmp_path / ".build/compilations").exists()


def _upgrade_rocksdb(checkout):
    """Makes dpkg-query report a new version of the library, as after an upgrade of the distribution."""
    query = checkout.root / "dpkg-query"
    query.write_text(f'#!/bin/sh\n{shutil.which("dpkg-query")} "$@" | sed "s/^librocksdb-dev /&1/"\n')
    query.chmod(0o755)


def _resolve_packages(checkout):
    (checkout.root / "Package.resolved").write_text('"revision" : "1"\n')


def _edit_with_an_old_time(checkout):
    checkout.main.write_text(MAIN + "\n")
    os.utime(checkout.main, (0, 0))


@pytest.mark.ci
@pytest.mark.parametrize("change", [_upgrade_rocksdb, _resolve_packages, _edit_with_an_old_time])
def test_run_builds_again_only_after_a_change(tmp_path, change):
    checkout = Checkout(tmp_path)
    assert "Building" in checkout.run("Deploy/run")
    checkout.main.touch()
    (tmp_path / "Tests/NewTests.swift").touch()
    assert "Building" not in checkout.run("Deploy/run")
    change(checkout)
    assert "Building" in checkout.run("Deploy/run")
    assert checkout.build() == ("unknown", 2)


@pytest.mark.ci
def test_run_without_swift_uses_the_previous_build_only_if_it_starts(tmp_path):
    checkout = Checkout(tmp_path)
    checkout.run("Deploy/run")
    _resolve_packages(checkout)
    tools = tmp_path / "tools"
    tools.mkdir()
    for tool in Path("/usr/bin").iterdir():
        if tool.name != "swift":
            (tools / tool.name).symlink_to(tool)

    def run():
        return subprocess.run([tmp_path / "Deploy/run"], env={"PATH": tools}, capture_output=True, text=True)

    assert "Using the previous build" in run().stdout
    # The loader exits with this status if a library is missing.
    (tmp_path / ".build-server/warblerd").write_text("#!/bin/sh\nexit 127\n")
    refused = run()
    assert refused.returncode == 1 and "Swift 6.2 or later is not in PATH" in refused.stderr


@pytest.mark.ci
def test_libraries_are_checked_again_after_an_upgrade(tmp_path):
    checkout = Checkout(tmp_path)
    checkout.build()
    (tmp_path / "Sources/CLibraries/CBuildInfo/Absent.c").write_text("#include <absent.h>\n")
    _upgrade_rocksdb(checkout)
    with pytest.raises(subprocess.CalledProcessError) as failure:
        checkout.build()
    assert "Cannot compile CBuildInfo" in failure.value.output


@pytest.mark.timeout(300)
@pytest.mark.parametrize("release", ["8", "newest"])
def test_c_modules_compile_with_other_releases_of_rocksdb(context, release):
    headers = ROOT / f".build-cache/rocksdb-{release}/include"
    if not headers.exists():
        raise Missing("The headers of RocksDB are not installed. Run `Tests/prepare full`.")
    done = subprocess.run([ROOT / "Deploy/check-libraries", "-isystem", headers], capture_output=True, text=True)
    assert done.returncode == 0, done.stdout
    version = (headers / "rocksdb/version.h").read_text()
    context.note("RocksDB " + version.partition("#define ROCKSDB_MAJOR ")[2].split()[0])
