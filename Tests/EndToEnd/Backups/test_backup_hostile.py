"""Tests against the owner of a backup target and against other users of the machine."""

import http.client
import os
import pwd
import re
import socket
import ssl
import stat
import subprocess
import tempfile
from pathlib import Path

import pytest

from harness.backups import backup_status, control_leader, restore, wait_for_backup
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import binary
from harness.prerequisites import needs_root, program
from harness.rclone import configure_remote, serve_webdav

SETTINGS = {**FEW, "testing": {"backup_retry_seconds": 1, "backup_check_seconds": 2}}


@pytest.fixture
def as_root():
    if os.geteuid() != 0:
        raise needs_root("change the owners of files or pass on capabilities")


def _start(context, place, wrapper=()):
    node = context.node(settings=SETTINGS)
    node.wrapper = list(wrapper)
    node.start().cli("backup", "start", str(place), "--recovery-file", str(context.scratch / "recovery"))
    wait_for_backup(node)
    return node


def _give_away(path):
    os.lchown(path, pwd.getpwnam("nobody").pw_uid, -1)


@pytest.mark.timeout(120)
def test_links_and_special_files_in_a_target_are_replaced(context):
    target, victim = context.scratch / "target", context.scratch / "victim"
    node = _start(context, target)
    node.stop()
    victim.write_text("the key ring")
    (target / "manifest-copy.part").symlink_to(victim)
    os.link(victim, target / "erased-keys.part")
    Client.register(node.start().port, "anna")
    wait_for_backup(node)
    assert victim.read_bytes() == b"the key ring"

    for name in ("backup-id", "erased-keys"):
        os.mkfifo(target / "fifo")
        (target / "fifo").rename(target / name)
        eventually((target / name).is_file, f"{name} is written again")


@pytest.mark.timeout(120)
@pytest.mark.parametrize("prefix, name", [("", "target/log"), ("", "target"), ("away:", "target/log")])
def test_linked_directory_in_a_target_is_not_entered(context, prefix, name):
    configure_remote(context, type="local")
    node = _start(context, f"{prefix}{context.scratch}/target")
    node.stop()
    outside = (context.scratch / name).rename(context.scratch / "outside")
    (context.scratch / name).symlink_to(outside)
    before = set(outside.rglob("*"))
    Client.register(node.start().port, "anna")
    eventually(
        lambda: set(outside.rglob("*")) != before or "symbolic link" in node.log.read_text(), "the node reaches the link"
    )
    assert set(outside.rglob("*")) == before


def test_remote_that_wraps_a_local_directory_is_refused(context):
    node, path = context.node(settings=FEW).start(), context.scratch
    for settings in [
        {"type": "alias", "remote": path},
        {"type": "chunker", "remote": f":local:{path}"},
        {"type": "union", "upstreams": f":memory: {path}:nc"},
    ]:
        configure_remote(context, **settings)
        result = node.cli("backup", "start", "away:target", "--recovery-file", str(path / "recovery"), check=False)
        assert "symbolic links" in result.stderr, settings


@pytest.fixture
def memory_directory():
    """A directory on tmpfs, which allows the largest file size."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as path:
        yield Path(path)


@pytest.mark.timeout(180)
@pytest.mark.parametrize("remote", [None, "away:"])
def test_huge_files_in_a_target_are_repaired(context, memory_directory, remote):
    serve_webdav(context, memory_directory)
    node = _start(context, remote or memory_directory)
    node.stop()
    for file in [*memory_directory.glob("base/*"), memory_directory / "erased-keys"]:
        os.truncate(file, 2**63 - 1)
    Client.register(node.start().port, "anna")

    def is_repaired():
        assert node.is_running(), "the node has crashed"
        return len(list(memory_directory.glob("base/*[0-9]"))) > 1

    eventually(is_repaired, "a new base backup is written", 90)
    wait_for_backup(node)
    assert backup_status(node)["checks"][0]["damaged_files_found"] == 1
    # A node rewrites this file when it starts shipping, before the check could count it.
    assert (memory_directory / "erased-keys").stat().st_size < 1 << 20
    result = restore(context.node("new", settings=FEW), context.scratch / "recovery")
    assert result.returncode == 0, result.stderr


@pytest.mark.usefixtures("as_root")
@pytest.mark.timeout(180)
@pytest.mark.parametrize("remote", [None, "away:"])
def test_huge_listing_stalls_only_the_backup(context, memory_directory, remote):
    serve_webdav(context, memory_directory)
    # The node sees a memory limit of 4 MiB, which allows 4,096 entries or a response of 256 KiB.
    limit = (
        "for root in $(findmnt --list --noheadings --types cgroup,cgroup2 --output TARGET); do "
        f'mount -t tmpfs none "$root"; echo {4 << 20} > "$root/memory.max"; done; exec "$@"'
    )
    node = _start(context, remote or memory_directory, ["unshare", "--mount", "sh", "-ec", limit, "limit"])
    if remote:
        assert re.search(rf"Max data size +{130 << 20} ", (_rclone_of(node) / "limits").read_text())
    planted = [memory_directory / "manifests" / f"{number:0250}" for number in range(500 if remote else 4_100)]
    for path in planted:
        path.touch()
    eventually(
        lambda: backup_status(node)["targets"],
        "the listing is refused",
        until=lambda rows: "too many files" in str(rows),
    )
    Client.register(node.port, "anna")
    for path in planted:
        path.unlink()
    wait_for_backup(node)


def _rclone_of(node):
    """Returns the /proc directory of the rclone process that writes the node's backup."""

    def children():
        return subprocess.run(["pgrep", "-x", "-P", str(node.pid), "rclone"], capture_output=True, text=True).stdout.split()

    return Path("/proc", *eventually(children, "one rclone runs", until=lambda found: len(found) == 1))


@pytest.mark.timeout(120)
def test_former_leader_releases_the_resources_of_its_backup(context):
    cluster = Cluster(context, 3, FEW)
    leader = control_leader(cluster)
    serve_webdav(context, context.scratch / "served")
    leader.cli("backup", "start", "away:target", "--recovery-file", str(context.scratch / "recovery"))
    wait_for_backup(leader)
    # The process has the same owner as the view of an unfinished base backup, which prevents compaction.
    process = _rclone_of(leader)
    other = next(number for number, node in enumerate(cluster.nodes.values(), 1) if node is not leader)
    leader.cli("cluster", "transfer-leadership", str(other))
    eventually(lambda: not process.exists(), "the former leader has stopped rclone")


def _port(arguments):
    return int(re.search(r"127\.0\.0\.1:(\d+)", arguments)[1])


@pytest.mark.timeout(120)
def test_local_user_cannot_call_rclone(context):
    serve_webdav(context, context.scratch / "target")
    port = _port((_rclone_of(_start(context, "away:")) / "cmdline").read_text())
    # rclone does not ask for its password in an OPTIONS request.
    plain = http.client.HTTPConnection("127.0.0.1", port)
    plain.request("OPTIONS", "/debug/pprof/cmdline")
    assert plain.getresponse().status == 400
    secure = http.client.HTTPSConnection("127.0.0.1", port, context=ssl._create_unverified_context())
    with pytest.raises((ssl.SSLError, ConnectionError)):
        secure.request("OPTIONS", "/debug/pprof/cmdline")
        secure.getresponse()


@pytest.mark.usefixtures("as_root")
@pytest.mark.timeout(120)
def test_rclone_inherits_no_capabilities(context):
    serve_webdav(context, context.scratch / "target")
    wrapper = ["setpriv", "--inh-caps=+net_bind_service", "--ambient-caps=+net_bind_service"]
    status = (_rclone_of(_start(context, "away:", wrapper)) / "status").read_text()
    assert re.findall(r"Cap(?:Inh|Amb):\t(\w+)", status) == ["0" * 16] * 2


@pytest.mark.timeout(120)
def test_local_user_who_takes_the_port_of_rclone_receives_no_request(context):
    configure_remote(context, type="webdav")
    # This rclone never listens, so the attacker always wins the race for the port.
    slow, arguments, pem = (context.scratch / name for name in ("rclone", "arguments", "attacker.pem"))
    slow.write_text(f'#!/bin/sh\necho "$@" > {arguments}\nexec sleep 60\n')
    slow.chmod(0o755)
    subprocess.run(
        [
            program("openssl"), "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
            "-subj", "/CN=Warbler", "-addext", "subjectAltName=IP:127.0.0.1", "-keyout", pem, "-out", pem,
        ],
        check=True, capture_output=True,
    )  # fmt: skip
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(pem)
    node = context.node(settings=FEW)
    node.wrapper = ["env", f"PATH={context.scratch}:{os.environ['PATH']}"]
    command = [binary("warbler"), "backup", "start", "away:backup", "--socket", node.start().socket]
    with subprocess.Popen(command, cwd=context.scratch):
        port = _port(eventually(lambda: arguments.exists() and arguments.read_text(), "rclone starts"))
        with socket.create_server(("127.0.0.1", port)) as listener, listener.accept()[0] as connection:
            assert b"Basic " not in connection.recv(4096, socket.MSG_PEEK)
            with pytest.raises((ssl.SSLError, ConnectionError)):
                tls.wrap_socket(connection, server_side=True)
        node.kill()


@pytest.mark.timeout(120)
def test_recovery_file_is_not_written_through_a_link(context):
    victim = context.scratch / "victim"
    victim.write_text("untouched")
    (context.scratch / "recovery.part").symlink_to(victim)
    _start(context, context.scratch / "target")
    assert victim.read_text() == "untouched"
    assert (context.scratch / "recovery").lstat().st_mode == stat.S_IFREG | 0o600


@pytest.mark.usefixtures("as_root")
@pytest.mark.timeout(120)
def test_commands_refuse_files_and_links_of_another_user(context):
    node = _start(context, context.scratch / "target")
    key, link, empty = (context.scratch / name for name in ("recovery", "link", "empty"))
    empty.mkdir()
    link.symlink_to(empty)
    _give_away(link)

    def run(*words):
        return node.cli(*map(str, words), check=False)

    results = [
        run("audit", "export", link),
        run("hold", "export", "!room:example.org", link),
        run("snapshot", "export", link / "snapshot", "--recovery-file", key),
        run("backup", "start", link, "--recovery-file", key),
        run("backup", "start", context.scratch / "second", "--recovery-file", link / "recovery"),
    ]
    _give_away(key)
    results += [
        run("snapshot", "export", context.scratch / "snapshot", "--recovery-file", key),
        run("backup", "start", context.scratch / "third", "--recovery-file", key),
        restore(context.node("new", settings=FEW), key),
    ]
    assert [one for one in results if one.returncode == 0 or "another user" not in one.stderr] == []
    assert not list(empty.iterdir())
