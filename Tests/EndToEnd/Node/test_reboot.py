"""Startup after a reboot: a minimal environment, an unmounted disk, and several local nodes."""

import fcntl
import os
import re
import select
import shutil
import signal

import pytest

from harness.checkout import Checkout
from harness.node import free_port


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_unmounted_data_directory_does_not_start_a_new_server(context):
    node = context.node().start()
    node.create_account("anna", "a long password")
    node.stop()
    moved = node.data.with_name("away")
    node.data.rename(moved)
    node.data.mkdir(mode=0o700)
    node.initialises = False
    node.launch()
    assert node.wait_exit() == 78, node.log_tail()
    assert "E-NODE-EMPTY" in node.log_tail(3), node.log_tail()
    assert not (node.data / "identity").exists(), "the node initialised a new server"
    shutil.rmtree(node.data)
    moved.rename(node.data)
    node.start()
    assert "@anna:" in node.cli("user", "list").stdout
    # An administrator can still create a new server deliberately.
    node.stop()
    shutil.rmtree(node.data)
    node.initialises = True
    node.start()


@pytest.mark.ci
@pytest.mark.timeout(90)
def test_deploy_run_starts_from_cron_without_swift_or_a_login_session(context):
    checkout = Checkout(context)
    run, user, home = checkout.run, checkout.user, checkout.home
    config = home / ".config" / "warbler" / "warbler.yaml"
    try:
        done = run("--listen", f"127.0.0.1:{free_port()}")
        assert done.returncode == 0 and "Warbler is running" in done.stdout, done.stdout + done.stderr
        assert run("--stop").returncode == 0
        # Simulate a first start in a login session whose runtime directory no longer exists.
        text = config.read_text()
        socket_line = next(line for line in text.splitlines() if "socket_path:" in line)
        gone = f"/run/user/{user}/warbler/admin.sock"
        config.write_text(text.replace(socket_line, f'{socket_line.partition(":")[0]}: "{gone}"'))
        done = run()
        assert done.returncode == 0 and "Warbler is running" in done.stdout, done.stdout + done.stderr
        # An edited configuration causes a restart, unless it is invalid.
        text, before = config.read_text(), run("--status").stdout.splitlines()[0]
        assert "no restart is needed" in run().stdout
        config.write_text(text + "unknown_section: 1\n")
        assert run().returncode == 78
        config.write_text(text)
        assert run("--status").stdout.splitlines()[0] == before
        assert run().returncode == 0
        assert run("--status").stdout.splitlines()[0] != before
        # A failed restore does not leave the configuration pointing to an empty data directory.
        assert run("--stop").returncode == 0
        (home / "recovery").write_text("not a recovery key\n")
        done = run("--restore", str(home / "recovery"), "--data", str(home / "restored"))
        assert done.returncode == 1 and "E-SNAPSHOT-KEY" in done.stderr, done.stdout + done.stderr
        assert config.read_text() == text
    finally:
        run("--stop")


@pytest.mark.timeout(180)
def test_deploy_run_manages_all_local_nodes_when_the_first_is_dead(context):
    run = Checkout(context).run
    # These nodes choose their own peer ports, which `free_port` cannot reserve. Simultaneous runs take turns.
    fcntl.flock(context.cleanup.enter_context(open("/tmp/warbler-test-peer-ports.lock", "a")), fcntl.LOCK_EX)

    def running(status):
        done = run("--status")
        assert done.returncode == status, done.stdout + done.stderr
        return [int(pid) for pid in re.findall(r"is running: PID (\d+)", done.stdout)], done.stdout

    try:
        done = run("--nodes", "3", "--listen", f"127.0.0.1:{free_port(3)}")
        assert done.returncode == 0 and "A cluster of 3 nodes" in done.stdout, done.stdout + done.stderr
        pids, output = running(0)
        assert len(pids) == 3 and "nodes up" in output, output
        first = os.pidfd_open(pids[0])
        signal.pidfd_send_signal(first, signal.SIGKILL)
        select.select([first], [], [])
        os.close(first)
        remaining, output = running(3)
        assert remaining == pids[1:] and "is not running" in output and "nodes up" in output, output
        done = run()
        assert done.returncode == 0, done.stdout + done.stderr
        assert running(0)[0][1:] == remaining, "running nodes were restarted"
    finally:
        run("--stop")
    assert running(3)[0] == []
