"""Tests of the revocations that a backup has missed, or that a corrupt log has lost."""

import json
import os
from functools import partial

import pytest

from harness.backups import export_snapshot, restore, restore_point, wait_for_backup
from harness.cluster import Cluster, admit_clients
from harness.defaults import FEW
from harness.log_tools import run_log_command, verify_log
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import Release
from harness.refusals import refusal, token_refusal
from harness.webhooks import Receiver, add_outgoing
from harness.wire import Transport


def _prepare(node):
    anna, _ = (Client.register(node.port, name) for name in ("anna", "bert"))
    room = anna.create_room()
    anna.send(room, "before", "before")
    return anna, room, read_messages(anna, room)


def _revoke(node):
    node.cli("user", "logout", "anna")
    node.cli("user", "lock", "bert")


def _check_admission(node, anna, room, messages, is_soft=True):
    """Follows "Admit the clients", and checks that neither revoked user has access at any time."""
    stolen = partial(anna.clone(node.port).get, "/_matrix/client/v3/account/whoami")
    assert refusal(stolen).status == refusal(Client.login, node.port, "bert").status == 403
    assert "refuse all clients" in node.cli("status", check=False).stdout
    assert not json.loads(node.cli("user", "show", "bert", "--json").stdout)["locked"], "the lock was not lost"
    node.cli("user", "lock", "bert")
    admit_clients(node)
    assert refusal(Client.login, node.port, "bert").errcode == "M_USER_LOCKED"
    assert token_refusal(stolen).get("soft_logout", False) == is_soft
    anna = Client.login(node.port, "anna", device=anna.device)
    assert read_messages(anna, room) == messages
    # A further start neither refuses clients nor ends the new session.
    node.stop()
    assert read_messages(anna.clone(node.start().port), room) == messages


def _check_paused(node):
    assert json.loads(node.cli("retention", "status", "--json").stdout)["paused"]
    listed = json.loads(node.cli("integration", "list", "--json").stdout)["integrations"]
    assert [one["state"] for one in listed] == ["paused"]


@pytest.mark.timeout(300)
@pytest.mark.parametrize("source", [pytest.param("stalled backup", marks=pytest.mark.ci), "earlier time", "snapshot"])
def test_restore_does_not_undo_the_revocations_that_its_source_missed(context, source):
    context.transport = Transport.TLS
    settings = {**FEW, "limits": None}
    cluster = Cluster(context, 3, settings)
    node, key, copy = cluster.nodes["a"], context.scratch / "recovery", context.scratch / "copy"
    anna, room, messages = _prepare(node)
    add_outgoing(node, "hook", Receiver(context), anna, anna.create_room())
    moment = None
    if source == "snapshot":
        export_snapshot(node, copy, key)
    else:
        node.cli("backup", "start", str(copy), "--recovery-file", str(key))
        wait_for_backup(node)
        moment = restore_point() if source == "earlier time" else None
        Client.register(node.port, "carl")
        wait_for_backup(node)
        node.cli("backup", "stop", str(copy))
    _revoke(node)
    for one in cluster.running():
        one.kill()

    new = context.node("new", settings=settings)
    done = restore(new, key, copy, moment, keep_sessions=False)
    assert done.returncode == 0 and "refuses all clients" in done.stderr, done.stderr
    _check_admission(new.start(), anna, room, messages)
    _check_paused(new)


@pytest.mark.timeout(120)
def test_restore_at_the_first_feature_level_warns_that_it_removes_the_devices(context):
    node = context.node(settings=FEW, release=Release.PREVIOUS).start()
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    prepared = _prepare(node)
    export_snapshot(node, file, key)
    new = context.node("new", settings=FEW)
    assert "cannot be used" in restore(new, key, file, options=["--as-of", restore_point(), "--keep-sessions"]).stderr
    for options in (["--dry-run"], []):
        done = restore(new, key, file, options=options, keep_sessions=False)
        assert done.returncode == 0 and "removes all devices" in done.stderr, done.stderr
    _check_admission(new.start(), *prepared, is_soft=False)


@pytest.mark.timeout(120)
@pytest.mark.parametrize("release", [pytest.param(Release.CURRENT, marks=pytest.mark.ci), Release.PREVIOUS])
def test_accepted_loss_does_not_undo_the_revocations_in_the_lost_entries(context, release):
    is_finalized = release is Release.CURRENT
    node = context.node(settings=FEW, release=release).start()
    anna, room, messages = _prepare(node)
    if is_finalized:
        add_outgoing(node, "hook", Receiver(context), anna, anna.create_room())
    # After a restart, the write-ahead log contains only its header and the later entries.
    _revoke(node.restart_as(Release.CURRENT))
    node.stop()
    os.truncate(max((node.data / "log").glob("*.log")), 4096)
    loss_ids = [row["loss_id"] for row in verify_log(node, status=2)["corrupt"]]
    assert "signs out all users" in run_log_command(node, "accept-loss", "--confirm-loss", *loss_ids, status=0).stderr
    _check_admission(node.start(), anna, room, messages, is_soft=is_finalized)
    if is_finalized:
        _check_paused(node)
