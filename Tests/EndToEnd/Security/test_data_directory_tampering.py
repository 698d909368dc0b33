"""An attacker who can write to the data volume, but has no key, gains no access and cannot switch the checks off."""

import json
import shutil

import pytest

from harness import write_ahead
from harness.audit_log import line, lines
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.file_encryption import HEADER_BYTES
from harness.fixtures import migrate, saved_node
from harness.matrix import Client
from harness.node import NotReady, free_port

#: The generator polynomial of CRC-32C. Adding it to any five bytes leaves their checksum valid.
INVISIBLE_CHANGE = bytes.fromhex("f176ec0501")


def _assert_refused(node, code):
    node.log.write_text("")
    with pytest.raises(NotReady):
        node.start()
    assert code in node.log_text(), node.log_tail()


def _plant_peers(node):
    port = free_port()
    (node.data / "peers").write_text(
        f"warbler peers 1\nself 1 {port}\nnode 1 a 127.0.0.1:{port} {'11' * 32} member\n"
        f"node 2 thief 127.0.0.1:{free_port()} {'22' * 32} member\n"
    )


def _change_invisibly(path, *offsets):
    content = bytearray(path.read_bytes())
    for offset in offsets:
        for at, byte in enumerate(INVISIBLE_CHANGE, offset):
            content[at] ^= byte
    path.write_bytes(content)


def _versions(node):
    """Returns the format versions of the database files."""
    files = [path for name in ("log", "state") for path in (node.data / name).iterdir() if path.is_file()]
    return {path.read_bytes()[9] for path in files if path.stat().st_size >= HEADER_BYTES}


@pytest.mark.ci
def test_planted_peers_file_is_refused_even_without_the_seal(context):
    node = context.node(settings=FEW).start()
    node.stop()
    _plant_peers(node)
    _assert_refused(node, "E-NODE-TAMPERED")
    for name in ("seal", "keys/SEAL"):
        (node.data / name).unlink()
    identity = node.data / "identity"
    identity.write_text(identity.read_text().replace("level 3", "level 1"))
    assert "E-NODE-TAMPERED" in migrate(node, "--ignore-peers", check=False).stderr
    identity.write_text(identity.read_text().replace("level 1", "level 2"))
    _assert_refused(node, "E-NODE-TAMPERED")


def test_older_or_deleted_peers_file_is_refused(context):
    cluster = Cluster(context, 3, FEW)
    node = cluster.nodes["b"]
    peers = node.data / "peers"
    older = peers.read_text()
    cluster.nodes["a"].cli("cluster", "remove", "c", "--yes")
    eventually(lambda: peers.read_text() != older, "the node learns of the removal")
    node.stop()
    current = peers.read_text()
    peers.write_text(older)
    _assert_refused(node, "E-NODE-TAMPERED")
    peers.unlink()
    _assert_refused(node, "E-NODE-TAMPERED")
    peers.write_text(current)
    node.start()


def test_neither_a_start_nor_an_offline_command_follows_a_planted_link(context):
    node = context.node(settings=FEW).start()
    node.stop()
    outside, aside = context.scratch / "outside", context.scratch / "aside"
    outside.mkdir()
    victim = outside / "victim"
    victim.write_text("a private file")
    files = ["identity", "lock", "log/LOCK", "state/999999.sst", "keys/KEYRING"]
    for name in [*files, "state", "log-undamaged", "log/quarantine", "media/incoming"]:
        path = node.data / name
        if path.exists():
            path.rename(aside)
        path.symlink_to(victim if name in files else outside)
        _assert_refused(node, f"symbolic link {path}")
        done = node.cli("log", "verify", "--config", str(node.config), check=False)
        assert f"symbolic link {path}" in done.stdout + done.stderr
        assert list(outside.iterdir()) == [victim] and victim.read_text() == "a private file"
        path.unlink()
        if aside.exists():
            aside.rename(path)
    (node.data / "certificate.pem").symlink_to(victim)
    node.start()
    (node.data / "keys").rename(aside)
    (node.data / "keys").symlink_to(aside)
    assert "Cannot access the key ring" in node.cli("keys", "rotate", check=False).stderr


def test_emptied_directory_with_a_forged_level_gets_no_key_ring_without_checks(context):
    """With such a key ring, the node would share the remaining cluster key ring with a planted peer."""
    node = context.node(settings=FEW).start()
    node.stop()
    for name in ("log", "state", "keys"):
        shutil.rmtree(node.data / name)
    shutil.rmtree(node.data / "search-index", ignore_errors=True)
    for name in ("mark", "seal"):
        (node.data / name).unlink()
    identity = node.data / "identity"
    identity.write_text(identity.read_text().replace("level 3", "level 1"))
    migrate(node)
    node.start()
    node.stop()
    assert _versions(node) == {2}


def test_older_key_ring_is_refused(context):
    node = context.node(settings=FEW).start()
    older = shutil.copytree(node.data / "keys", context.scratch / "older")
    node.cli("keys", "rotate")
    node.kill()
    shutil.copytree(older, node.data / "keys", dirs_exist_ok=True)
    _assert_refused(node, "E-KEYRING-ROLLBACK")
    for name in ("seal", "keys/SEAL"):
        shutil.copy(older / "SEAL", node.data / name)
    _assert_refused(node, "E-NODE-TAMPERED")


def test_change_with_a_valid_checksum_in_the_write_ahead_log_is_refused(context):
    node = context.node(settings=FEW).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(20):
        anna.send(room, f"t{number}", "long " * 4_000)
    node.stop()
    wal, size = write_ahead.largest(node)
    _change_invisibly(wal, size // 2)
    _assert_refused(node, f"{wal.name} is corrupt")


def test_watermark_with_a_valid_checksum_is_refused(context):
    node = context.node(settings=FEW).start()
    node.stop()
    mark, boot_epoch = node.data / "mark", 19
    _change_invisibly(mark, boot_epoch, mark.stat().st_size // 2 + boot_epoch)
    _assert_refused(node, "E-NODE-WATERMARK")


@pytest.mark.parametrize("attack", ["forge", "delete"])
def test_changed_audit_spool_is_reported_and_not_recorded(context, attack):
    node = context.node(settings=FEW).start()
    node.stop()
    (node.data / "mark").unlink()
    offline = ["--config", str(node.config)]
    losses = json.loads(node.cli("log", "verify", "--json", *offline, check=False).stdout)["corrupt"]
    node.offline("log.accept-loss", {"loss_ids": [row["loss_id"] for row in losses]}).check_returncode()
    spool = node.data / "unrecorded"
    if attack == "forge":
        spool.write_bytes(spool.read_bytes().replace(b"log.accept-loss", b"user.deactivate"))
    else:
        spool.unlink()
    node.start()
    line(node, "audit.unreadable")
    assert not lines(node, "user.deactivate")


def test_migrated_directory_accepts_no_file_of_the_old_format(context):
    node, _ = saved_node(context, "0.9.0")
    assert _versions(node) == {1}
    unauthenticated = write_ahead.largest(node)[0].read_bytes()
    migrate(node)
    assert _versions(node) == {2}
    _plant_peers(node)
    _assert_refused(node, "E-NODE-TAMPERED")
    (node.data / "peers").unlink()
    node.start().stop()
    (node.data / "log" / "999999.log").write_bytes(unauthenticated)
    _assert_refused(node, "replaced by an older copy")
