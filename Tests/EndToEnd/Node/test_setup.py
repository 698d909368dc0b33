"""`Deploy/run` and `warbler setup` for an ordinary user. Tests/EndToEnd/Deployment covers root and systemd."""

import fcntl
import os
import pty
import re
import shutil
import socket
import subprocess

import pytest

from harness.browser import Browser
from harness.checkout import UNPROTECTED, Checkout, printed_link
from harness.node import free_port
from harness.remote_cli import recovery_codes_on, totp_code

pytestmark = [pytest.mark.ci, pytest.mark.timeout(120)]


@pytest.fixture
def checkout(context):
    checkout = Checkout(context)
    yield checkout
    checkout.run("--stop")


def _succeeds(done):
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def _fails(done, *messages):
    assert done.returncode == 1 and all(message in done.stderr for message in messages), done.stdout + done.stderr


def test_owner_link_is_printed_until_the_server_has_an_owner(checkout):
    port = free_port()
    output = _succeeds(checkout.run("--listen", f"127.0.0.1:{port}", "--owner", "olga"))
    assert f'export PATH="{checkout.home}/.local/bin:' in output, output
    link = printed_link(_succeeds(checkout.run("--owner", "olga")))
    assert link.startswith(f"http://localhost:{port}/") and link != printed_link(output)
    browser = Browser([port])
    assert browser.open(link).status == 200, browser.page.body
    browser.fill(password="correct horse battery")
    browser.fill(code=totp_code(recovery_codes_on(browser.page)[-1]))
    assert browser.fill().headers["location"] == "/console"
    browser.follow("")
    assert b"<h1>Overview</h1>" in browser.follow("").body
    assert "@olga:localhost" in checkout.cli("role", "list")
    assert printed_link(_succeeds(checkout.run())) == f"http://localhost:{port}/console"
    # The default public URL follows the listener.
    port = free_port()
    assert printed_link(_succeeds(checkout.run("--listen", f"127.0.0.1:{port}"))) == f"http://localhost:{port}/console"
    assert "ready" in _succeeds(checkout.run("--logs"))


def test_logs_option_follows_no_link(checkout):
    _succeeds(checkout.run("--listen", f"127.0.0.1:{free_port()}"))
    assert "warbler backup start" in checkout.cli("guide", "BackUp")
    (log,) = checkout.home.rglob("warbler*.log")
    (checkout.home / "private").write_text("a private file\n")
    log.unlink()
    log.symlink_to(checkout.home / "private")
    result = checkout.run("--logs")
    assert "a private file" not in result.stdout and result.returncode != 0


def test_rerun_replaces_neither_lost_data_nor_a_lost_root_key(checkout):
    _succeeds(checkout.run("--listen", f"127.0.0.1:{free_port()}"))
    _fails(checkout.run("--server-name", "example.org"), "Cannot change the server name")
    _succeeds(checkout.run("--stop"))
    key, data = checkout.home / ".config/warbler/root.key", checkout.home / ".local/share/warbler"
    moved = key.rename(key.with_name("away"))
    _fails(checkout.run(), f"its root key {key} is missing")
    assert not key.exists()
    moved.rename(key)
    shutil.rmtree(data)
    _fails(checkout.run(), "E-NODE-EMPTY")
    assert not data.exists()
    # The data could be on an unmounted disk, so even a purge keeps a copy of the key.
    secret = key.read_text()
    assert "the root key is kept" in _succeeds(checkout.run("--uninstall", "--purge"))
    (copy,) = key.parent.glob("root.key*")
    assert copy != key and copy.read_text() == secret
    copy.unlink()
    _succeeds(checkout.run("--uninstall"))
    assert [path for path in checkout.home.rglob("*") if not path.is_dir()] == []


def test_all_unmet_requirements_are_reported_before_any_change(checkout):
    with socket.create_server(("127.0.0.1", 0)) as other:
        done = checkout.run(
            "--listen", f"127.0.0.1:{other.getsockname()[1]}", "--data", "/usr",
            "--tls-cert", "/missing.pem", "--tls-key", "/missing.key",
        )  # fmt: skip
    _fails(done, "another process uses the port", "/usr contains other files", "write permission", "/missing.key")
    assert list(checkout.home.iterdir()) == []


def test_terminal_is_asked_for_the_name_the_url_tls_the_backup_the_key_and_encryption(checkout):
    port = free_port()
    keyboard, terminal = pty.openpty()
    with open(keyboard, "wb", buffering=0) as keyboard, open(terminal) as terminal:
        keyboard.write(b"example.org\nhttps://chat.example.org\n3\nnone\nyes\ndata-disk\nmaybe\nnever\n")
        output = _succeeds(checkout.run("--listen", f"127.0.0.1:{port}", stdin=terminal))
    assert "@admin:example.org" in output and f"to http://127.0.0.1:{port}" in output, output
    assert printed_link(output).startswith("https://chat.example.org/")
    assert "behind_proxy: true" in checkout.cli("config", "show")
    written = (checkout.home / ".config/warbler/warbler.yaml").read_text()
    assert "count: 64" in written and "mfa_required_for:" not in written and "\nlimits:" not in written
    assert re.search(r"encrypt_new_rooms +policy +never", checkout.cli("policy", "list"))
    _succeeds(checkout.run("--encryption", "always"))
    assert re.search(r"encrypt_new_rooms +policy +private", checkout.cli("policy", "list"))


def test_production_server_needs_a_backup_and_an_answer_about_the_root_key(checkout):
    options = ("--server-name", "example.org", "--listen", f"127.0.0.1:{free_port()}")
    _fails(checkout.run(*options), "--no-backup", "--root-key data-disk", "Nothing was changed")
    _fails(checkout.run(*options, "--no-backup", "--root-key", checkout.home / "key"), "would be on the data disk")
    _fails(checkout.run(*options, "--no-backup", "--root-key", "/dev/shm/warbler/key"), "lost at the next reboot")
    assert list(checkout.home.iterdir()) == []

    _fails(checkout.run(*options, "--root-key", "data-disk", "--backup", "/usr"), "its backup did not start")
    _fails(checkout.run(), "The server has no backup")
    target, recovery = checkout.home / "backups/chat", checkout.home / ".config/warbler/warbler-recovery.txt"
    output = _succeeds(checkout.run("--backup", target))
    assert f"Move the recovery file {recovery}" in output and printed_link(output).startswith("https://example.org/")
    assert str(target) in recovery.read_text()
    recovery.unlink()
    for again in ((), (*options, "--root-key", "data-disk", "--backup", target)):
        assert "recovery file" not in _succeeds(checkout.run(*again))
    status = checkout.run("--status").stdout
    assert str(target) in status and "The disk is not protected" in status, status


def test_purge_asks_a_terminal_before_it_stops_the_node(checkout):
    _succeeds(checkout.run("--server-name", "example.org", "--listen", f"127.0.0.1:{free_port()}", *UNPROTECTED))
    keyboard, terminal = pty.openpty()
    with open(keyboard, "wb", buffering=0) as keyboard, open(terminal) as terminal:
        keyboard.write(b"no\nyes\n")
        _fails(checkout.run("--uninstall", "--purge", stdin=terminal), "Nothing was deleted")
        checkout.cli("health")
        _succeeds(checkout.run("--uninstall", "--purge", stdin=terminal))
    assert not (checkout.home / ".local/share/warbler").exists()


def test_configuration_is_written_only_after_a_join_has_succeeded(context, checkout):
    # These nodes choose their own peer ports, which `free_port` cannot reserve. Simultaneous runs take turns.
    fcntl.flock(context.cleanup.enter_context(open("/tmp/warbler-test-peer-ports.lock", "a")), fcntl.LOCK_EX)
    _succeeds(checkout.run("--server-name", "example.org", "--listen", f"127.0.0.1:{free_port()}", *UNPROTECTED))
    directory = checkout.home / "second"
    second = ("--config-dir", directory, "--listen", f"127.0.0.1:{free_port()}")
    _fails(checkout.run(*second, "--join", "malformed"), "--root-key data-disk")
    second += ("--root-key", "data-disk")
    try:
        _fails(checkout.run(*second, "--join", "malformed"), "E-JOIN-TOKEN")
        assert not (directory / "warbler.yaml").exists()
        key = (directory / "root.key").read_bytes()
        invitation = checkout.cli("cluster", "add", "second", "--address", "127.0.0.1")
        token = next(word for word in invitation.split() if word.startswith("wjt"))
        assert "joined the cluster of example.org" in _succeeds(checkout.run(*second, f"--join={token}"))
        assert "already a cluster node" in _succeeds(checkout.run(*second, "--join", token))
        assert (directory / "root.key").read_bytes() == key
        assert "2 of 2" in checkout.cli("cluster", "status", "--config", directory / "warbler.yaml")
    finally:
        checkout.run("--config-dir", directory, "--stop")


def test_warblerd_started_by_root_creates_no_file_that_root_owns(context, checkout):
    _succeeds(checkout.run("--listen", f"127.0.0.1:{free_port()}"))
    recovery, snapshot = checkout.home / "recovery.txt", checkout.home / "snapshot"
    checkout.cli("snapshot", "export", snapshot, "--recovery-file", recovery)
    _succeeds(checkout.run("--stop"))
    private = context.scratch / "private"
    private.mkdir(mode=0o700)
    for file in (recovery, snapshot):
        shutil.copy(file, private)
    configuration = checkout.home / ".config/warbler/warbler.yaml"

    def as_root(name, *arguments):
        data = checkout.home / name
        if not data.exists():
            data.mkdir(mode=0o700)
            os.chown(data, checkout.user, checkout.user)
        command = [checkout.root / ".build-server/warblerd", "--config", configuration, "--set", f"data.directory={data}"]
        _succeeds(subprocess.run([*command, *arguments], capture_output=True, text=True))
        assert {path.lstat().st_uid for path in data.rglob("*")} == {checkout.user}

    as_root("new", "--init")
    as_root("restored", "--restore", private / recovery.name, "--from", private / snapshot.name)
    as_root("restored", "--offline", "log.verify")
    _succeeds(checkout.run("--data", checkout.home / "restored"))
