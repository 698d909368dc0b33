"""`Deploy/run` upgrades running nodes behind the health gate, and rolls a broken release back."""

import fcntl
import filecmp
import json
import re
import subprocess

import pytest

from harness.checkout import Checkout
from harness.eventually import eventually
from harness.later_releases import build_in_checkout
from harness.matrix import Client
from harness.node import Release, binary, free_port

pytestmark = pytest.mark.timeout(400)


@pytest.mark.parametrize("size", [1, 3])
def test_broken_build_is_rolled_back_at_the_first_node_and_a_good_build_replaces_all(context, size):
    # These nodes choose their own peer ports, which `free_port` cannot reserve. Simultaneous runs take turns.
    fcntl.flock(context.cleanup.enter_context(open("/tmp/warbler-test-peer-ports.lock", "a")), fcntl.LOCK_EX)
    checkout, port = Checkout(context), free_port(size)
    context.cleanup.callback(checkout.run, "--stop")
    checkout.as_user.extend(["WARBLER_ALLOW_TESTING_SETTINGS=1", "WARBLER_TESTING__BALANCE_SECONDS=2"])
    installed = checkout.home / ".local/bin/warblerd"

    def run(*arguments, status=0):
        done = checkout.run(*arguments)
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout + done.stderr

    def processes():
        return re.findall(r"is running: PID (\d+)", run("--status"))

    def await_version(version):
        eventually(
            lambda: [node.get("version") for node in json.loads(checkout.cli("cluster", "status", "--json"))["nodes"]],
            f"all nodes run {version}",
            until=lambda found: found == [version] * size,
        )

    run("--nodes", str(size), "--listen", f"127.0.0.1:{port}")
    before, version = processes(), checkout.cli("--version").split()[1]

    build_in_checkout(checkout, Release.BROKEN)
    assert "The upgrade failed and was rolled back" in run(status=1)
    after = processes()
    assert after[0] != before[0] and after[1:] == before[1:]
    assert filecmp.cmp(installed, binary("warblerd"), shallow=False)
    await_version(version)
    assert "no restart is needed" in checkout.cli("setup") and processes() == after
    with Client(port) as client:
        for _ in range(20):
            client.get("/_matrix/client/versions")

    # The next run must not take the node of an interrupted upgrade for a healthy one.
    (checkout.root / "Specs/README.md").write_text("The next index")
    command = [*checkout.as_user, checkout.root / "Deploy/run"]
    with subprocess.Popen(command, stdin=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as interrupted:
        assert any("has just become ready" in line for line in interrupted.stderr)
        interrupted.kill()
    assert "The upgrade failed and was rolled back" in run(status=1)
    assert processes()[1:] == before[1:]
    await_version(version)

    assert checkout.cli("guide").startswith("# Warbler documentation")

    build_in_checkout(checkout, Release.NEXT)
    assert run("--observe", "2").count("Upgrading the node") == size
    assert checkout.cli("guide") == "The next index\n"
    await_version("0.11.1-test")
    assert filecmp.cmp(installed.with_suffix(".previous"), binary("warblerd"), shallow=False)
    run("--uninstall")
    assert list(installed.parent.iterdir()) == []


def test_rewritten_configuration_gains_no_default_that_the_previous_release_could_reject(context):
    file = context.scratch / "warbler.yaml"
    file.write_text("server:\n  name: example.org\n  presence: true\nlisten:\n  - address: 127.0.0.1\n    port: 9000\n")
    subprocess.run([binary("warbler"), "config", "set", file, "keys.rotation_days=30"], check=True)
    names = re.findall(r"^[ -]*(\w+):", file.read_text(), re.MULTILINE)
    # Relative default paths become absolute, so they differ from the default.
    paths = ["data", "directory", "path"]
    assert sorted(names) == sorted(
        ["server", "name", "presence", "listen", "address", "port", "keys", "rotation_days", *paths]
    )
    subprocess.run([binary("warbler"), "config", "check", file], check=True)


def test_converter_is_installed_once_it_has_been_built_and_is_uninstalled(context):
    checkout = Checkout(context)
    context.cleanup.callback(checkout.run, "--stop")

    def has_converter_after(*arguments):
        done = checkout.run(*arguments)
        assert done.returncode == 0, done.stdout + done.stderr
        return (checkout.home / ".local/bin/warbler-convert").exists()

    assert not has_converter_after("--listen", f"127.0.0.1:{free_port()}")
    (checkout.root / ".build-server/warbler-convert").touch()
    assert has_converter_after()
    assert not has_converter_after("--uninstall")
