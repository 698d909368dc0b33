"""`Tests/prepare` installs no system service, and `install_packages` starts or enables none."""

import os
import re
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.ci

ROOT = Path(__file__).resolve().parents[3]
SERVICE_FILE = re.compile(r"^(?:(?:/usr)?/lib/systemd/system|/etc/init\.d|/etc/cron\.\w+)/.+", re.MULTILINE)
SERVICE_TOOLS = ("invoke-rc.d", "update-rc.d", "deb-systemd-helper", "deb-systemd-invoke")


def _run(*command, **environment):
    done = subprocess.run(command, env={**os.environ, **environment}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def _packages_to_install(tier, empty_directory):
    """Returns the Debian packages that the plan lists for a system on which nothing is installed."""
    plan = _run(ROOT / "Tests/prepare", tier, "--list", DPKG_ADMINDIR=str(empty_directory))
    return re.match(r"Debian packages to install.*\n((?: .*\n)+)", plan)[1].split()


def _service_files(package):
    """Returns the units, init scripts and cron jobs of a package, or nothing if it is not installed."""
    return SERVICE_FILE.findall(subprocess.run(["dpkg-query", "-L", package], capture_output=True, text=True).stdout)


def test_no_package_to_install_contains_a_system_service(tmp_path):
    assert _service_files("dpkg"), "The check must detect the backup timer of dpkg."
    packages = {*_packages_to_install("ci", tmp_path), *_packages_to_install("full", tmp_path)}
    assert "python3-venv" in packages
    assert {package: files for package in packages if (files := _service_files(package))} == {}


def test_package_scripts_cannot_start_or_enable_services(tmp_path):
    """Installs a package into an empty root with the real apt and dpkg, and records which tools its script finds."""
    control, root, found = tmp_path / "package/DEBIAN", tmp_path / "root", tmp_path / "found"
    control.mkdir(parents=True)
    control.chmod(0o755)
    (control / "control").write_text(
        "Package: example\nVersion: 1\nArchitecture: all\nMaintainer: Warbler\nDescription: Example\n"
    )
    (control / "postinst").write_text(
        f'#!/bin/sh\nfor tool in {" ".join(SERVICE_TOOLS)}; do realpath "$(command -v $tool)"; done >{found}\n'
    )
    (control / "postinst").chmod(0o755)
    _run("dpkg-deb", "--build", control.parent, tmp_path / "example.deb")
    for directory in ("etc/apt", "var/lib/dpkg", "var/lib/apt/lists", "var/cache/apt/archives", "var/log/apt"):
        (root / directory).mkdir(parents=True)
    (root / "var/lib/dpkg/status").touch()
    (tmp_path / "apt.conf").write_text(f"""
        Dir "{root}";
        Dir::State::status "{root}/var/lib/dpkg/status";
        DPkg::Options {{ "--root={root}"; "--log=/dev/null"; "--force-not-root"; "--force-script-chrootless"; }};
    """)

    # The empty root needs no privileges, so `id` reports root to keep sudo out of the test.
    script = 'id() { echo 0; }; . "$0" && install_packages "$1"'
    command = ["bash", "-c", script, ROOT / "Deploy/shared.sh", tmp_path / "example.deb"]
    _run(*command, APT_CONFIG=str(tmp_path / "apt.conf"))

    assert found.read_text().split() == [os.path.realpath("/bin/true")] * len(SERVICE_TOOLS)
