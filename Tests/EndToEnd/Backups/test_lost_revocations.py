"""Tests of the revocations that a backup has missed, or that a corrupt log has lost."""

import os
import re
import secrets
import shlex
import time
from functools import partial

import pytest

from harness import write_ahead
from harness.admin_commands import cli_json
from harness.backups import backup_status, export_snapshot, restore, restore_point, wait_for_backup
from harness.browser import Browser
from harness.checkout import UNPROTECTED
from harness.cluster import Cluster, admit_clients
from harness.corruption import flip_bit_in_file
from harness.defaults import FEW, PASSWORD, REMOTE_ADMIN_SETTINGS, SELF_DEACTIVATION
from harness.eventually import eventually
from harness.groups import joined
from harness.installed import Machine
from harness.log_tools import run_log_command, verify_log
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import NotReady, Release
from harness.refusals import refusal, token_refusal
from harness.remote_cli import PREFIX, PUBLIC
from harness.scim import SCIM
from harness.webhooks import Receiver, add_outgoing, invite
from harness.wire import Transport


def _prepare(node):
    anna, _ = (Client.register(node.port, name) for name in ("anna", "bert"))
    room = anna.create_room()
    anna.send(room, "before", "before")
    return anna, room, read_messages(anna, room)


def _revoke(node):
    node.cli("user", "logout", "anna")
    node.cli("user", "lock", "bert")


def _lose_entries_since_start(data):
    """Truncates the write-ahead log of a stopped node, which holds only its header and those entries."""
    os.truncate(max((data / "log").glob("*.log")), 4096)


def _accept_loss(node, *options):
    loss_ids = [row["loss_id"] for row in verify_log(node, status=2)["corrupt"]]
    return run_log_command(node, "accept-loss", "--confirm-loss", *loss_ids, *options, status=0)


def _is_signed_in(browser):
    return b'name="password"' not in browser.open(f"{PUBLIC['public_base_url']}{PREFIX}account").body


def _open_my_account(node, name):
    browser = Browser([node.port])
    assert not _is_signed_in(browser)
    browser.fill(user=name, password=PASSWORD)
    assert _is_signed_in(browser)
    return browser


def _check_admission(node, anna, room, messages):
    """Follows "Admit the clients", and checks that neither revoked user has access at any time."""
    stolen = partial(anna.clone(node.port).get, "/_matrix/client/v3/account/whoami")
    assert refusal(stolen).status == refusal(Client.login, node.port, "bert").status == 403
    assert "warbler access remove" in node.cli("status", check=False).stdout
    assert not cli_json(node, "user", "show", "bert")["locked"], "the lock was not lost"
    node.cli("user", "lock", "bert")
    admit_clients(node)
    assert refusal(Client.login, node.port, "bert").errcode == "M_USER_LOCKED"
    assert token_refusal(stolen)["soft_logout"]
    anna = Client.login(node.port, "anna", device=anna.device)
    assert read_messages(anna, room) == messages
    # A further start neither refuses clients nor ends the new session.
    node.stop()
    assert read_messages(anna.clone(node.start().port), room) == messages


def _check_paused(node):
    assert cli_json(node, "retention", "status")["paused"]
    listed = cli_json(node, "integration", "list")["integrations"]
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
@pytest.mark.ci
def test_accepted_loss_does_not_undo_the_revocations_in_the_lost_entries(context):
    node = context.node(settings=FEW).start()
    anna, room, messages = _prepare(node)
    add_outgoing(node, "hook", Receiver(context), anna, anna.create_room())
    _revoke(node.restart_as(Release.CURRENT))
    node.stop()
    _lose_entries_since_start(node.data)
    assert "signs out all users" in _accept_loss(node).stderr
    _check_admission(node.start(), anna, room, messages)
    assert cli_json(node, "retention", "status")["paused"]
    _check_paused(node)


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_accepted_loss_revives_no_token_invitation_or_group_link(context):
    cluster = Cluster(context, 1, REMOTE_ADMIN_SETTINGS)
    node = cluster.nodes["a"]
    scim, join_token = SCIM.with_new_owner(node), cluster.token("b")
    invitation = cli_json(node, "user", "invite", "ben", "--role", "owner")["link"]
    room = cli_json(node, "room", "create", "Board")["room_id"]
    node.cli("group", "create", "Board")
    node.cli("group", "link", "Board", room)

    def statuses():
        return scim.request("GET", "/Users").status, Browser([node.port]).open(invitation).status

    node.stop()
    node.start()
    assert statuses() == (200, 200)
    node.cli("token", "revoke", scim.id)
    node.cli("invitation", "revoke", "ben")
    node.cli("cluster", "token", "revoke", "b")
    refused = statuses()
    assert 200 not in refused
    node.stop()
    _lose_entries_since_start(node.data)
    _accept_loss(node)

    admit_clients(node.start())
    assert statuses() == refused
    (ended,) = cli_json(node, "invitation", "list")["invitations"]
    assert ended["expires_at"] <= time.time() * 1_000
    assert not [user for user in cli_json(node, "user", "list")["users"] if user["deactivated"]]
    assert "warbler setup --join" in node.cli("cluster", "add", "c", "--address", "127.0.0.1").stdout
    assert "b" not in [token["name"] for token in cli_json(node, "cluster", "token", "list")["tokens"]]
    assert cluster.join(cluster.make("b"), join_token).returncode != 0
    assert [link["state"] for link in cli_json(node, "group", "show", "Board")["links"]] == ["paused"]


@pytest.mark.timeout(120)
def test_recovery_after_an_accepted_loss_discards_no_unconfirmed_entry(context):
    node = context.node(settings=FEW).start()
    prepared = _prepare(node)
    node.stop()
    _revoke(node.start())
    node.stop()
    _lose_entries_since_start(node.data)
    confirm = partial(run_log_command, node, "accept-loss", "--keep-sessions", "--confirm-loss", status=1)
    loss_ids = [row["loss_id"] for row in verify_log(node, status=2)["corrupt"]]
    assert f"Missing loss ID {loss_ids[1]}." in confirm(loss_ids[0]).stderr
    assert f"{loss_ids[-1]} --keep-sessions" in run_log_command(node, "accept-loss", "--keep-sessions", status=1).stderr
    # An interrupted acceptance leaves only the marker.
    (node.data / "loss-accepted").touch()
    with pytest.raises(NotReady, match="accept-loss"):
        node.start()
    assert "Cannot keep the sessions" in confirm(*loss_ids).stderr
    _accept_loss(node)
    _check_admission(node.start(), *prepared)


@pytest.mark.timeout(180)
@pytest.mark.parametrize("remedy", ["accept-loss", pytest.param("accept-loss --keep-sessions", marks=pytest.mark.ci), "recover"])
def test_name_of_a_lost_account_passes_no_access_to_another_user(context, remedy):
    cluster = Cluster(context, 3 if remedy == "recover" else 1, REMOTE_ADMIN_SETTINGS)
    node = cluster.nodes["a"]
    anna, room, _ = _prepare(node)
    filler, hall = anna.create_room(), anna.create_room(preset="public_chat")
    node.stop()
    anna = anna.clone(node.start().port)
    scim = SCIM.with_new_owner(node)

    def separate_writes():
        """Keeps the writes before and after the call in different blocks of the write-ahead log."""
        for _ in range(20):
            anna.send(filler, secrets.token_hex(8), secrets.token_hex(1_500))

    separate_writes()
    begin = write_ahead.largest(node)[1]
    for name in ("eve", "fred", "gina", "hugo", "ida", "jane"):
        node.cli("user", "create", name, input=PASSWORD + "\n")
    lena, max_ = (Client.register(node.port, name) for name in ("lena", "max"))
    for client in (lena, max_):
        client.join(hall)
        # The account has stored the membership when a sync returns the room.
        eventually(lambda client=client: hall in client.sync().get("rooms", {}).get("join", {}), "the user has joined")
    created = scim.request("POST", "/Users", {"userName": "karl"}).json()
    end = write_ahead.largest(node)[1]
    separate_writes()
    node.cli("role", "assign", "fred", "administrator")
    node.cli("user", "edit", "gina", "--email", "gina@corp.example")
    invite(anna, room, anna.user.replace("anna", "hugo"))
    eve = Client.login(node.port, "eve", PASSWORD)
    invite(anna, room, eve.user)
    eve.join(room)
    lena.send(hall, "lena", "from a lost account")
    levels = anna.state(hall, "m.room.power_levels")
    anna.set_state(hall, "m.room.power_levels", {**levels, "users": {**levels.get("users", {}), max_.user: 100}})
    jane = _open_my_account(node, "jane")
    assert scim.request("PUT", f"/Users/{created['id']}", {"userName": "karl", "externalId": "k"}).status == 200
    separate_writes()
    for one in cluster.running():
        one.kill()
    wal, _ = write_ahead.largest(node)
    for write in write_ahead.writes(node, wal):
        if begin < write.end <= end and write.records:
            flip_bit_in_file(wal, write.end - 1)
    if remedy == "recover":
        node.launch()
        cluster.wait_until(lambda status: status["nodes_up"] == "1 of 3", node)
        node.cli("cluster", "recover", "--yes", "--not-compromised", "--keep-sessions", timeout=120)
    else:
        _accept_loss(node, *remedy.split()[1:])
        node.start()

    if remedy == "accept-loss":
        admit_clients(node)
    else:
        anna.clone(node.port).send(room, "after", "after")
    users = {user["user_id"][1:].partition(":")[0]: user["deactivated"] for user in cli_json(node, "user", "list")["users"]}
    assert {name for name in users if users[name]} == {"eve", "fred", "gina", "hugo", "jane", "karl", "lena", "max"}
    assert {"anna", "bert"} <= set(users) and "ida" not in users
    assert refusal(Client.register, node.port, "eve").errcode == "M_USER_IN_USE"
    eventually(lambda: joined(node, room) == {"anna"}, "the lost user has left the room")
    for name in ("eve", "fred", "jane"):
        node.cli("user", "reactivate", name)
    assert not _is_signed_in(jane)
    token_refusal(partial(eve.clone(node.port).get, "/_matrix/client/v3/account/whoami"))
    node.cli("rebuild")


@pytest.mark.timeout(120)
def test_browser_session_of_a_discarded_account_does_not_open_the_next_account_of_that_name(context):
    node = context.node(settings=REMOTE_ADMIN_SETTINGS).start()
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    node.cli("user", "create", "anna", input=PASSWORD + "\n")
    anna = _open_my_account(node, "anna")
    export_snapshot(node, file, key)
    node.cli("user", "create", "eve", input=PASSWORD + "\n")
    eve = _open_my_account(node, "eve")
    new = context.node("new", settings=REMOTE_ADMIN_SETTINGS)
    restore(new, key, file).check_returncode()
    new.start().cli("user", "create", "eve", input=PASSWORD + "\n")
    anna.ports = eve.ports = [new.port]
    expected = [True, False]
    assert [_is_signed_in(anna), _is_signed_in(eve)] == expected
    _open_my_account(new, "eve")
    # The new account is older than a second recovery.
    new.stop()
    (new.data / "mark").unlink()
    _accept_loss(new, "--keep-sessions")
    new.start()
    assert [_is_signed_in(anna), _is_signed_in(eve)] == expected


@pytest.mark.timeout(120)
def test_pending_erasure_of_a_discarded_account_does_not_erase_the_next_account_of_that_name(context):
    node, key = context.node(settings={**FEW, **SELF_DEACTIVATION}).start(), context.scratch / "recovery"
    anna, room, _ = _prepare(node)
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    wait_for_backup(node)
    moment = restore_point()
    eve, fred = (Client.register(node.port, name, PASSWORD) for name in ("eve", "fred"))
    auth = {"type": "m.login.password", "user": "fred", "password": PASSWORD}
    fred.post("/_matrix/client/v3/account/deactivate", {"erase": True, "auth": auth})
    assert fred.user in node.cli("approval", "list").stdout
    invite(anna, room, eve.user)
    eve.join(room)
    node.cli("hold", "place", room)
    for name in ("anna", "eve"):
        node.cli("user", "deactivate", name, "--erase", "--yes")
    wait_for_backup(node)
    new = context.node("new", settings=FEW)
    restore(new, key, moment=moment).check_returncode()
    pending = new.start().cli("approval", "list").stdout
    assert anna.user in pending and eve.user not in pending and fred.user not in pending


@pytest.mark.timeout(300)
def test_setup_starts_a_node_after_an_accepted_loss_and_the_backups_resume(context):
    machine, key = Machine(context, "machine"), context.scratch / "recovery"

    def set_up(*words):
        done = machine.run(*machine.setup, *words)
        assert done.returncode == 0, done
        return done.stdout

    options = ("--server-name", "warbler.test", "--listen", f"127.0.0.1:{machine.port}", *UNPROTECTED)
    assert "refuse all clients" not in set_up(*options)
    machine.cli("user", "create", "anna", "--generate-password")
    machine.cli("backup", "start", context.scratch / "target", "--recovery-file", key)
    set_up("--stop")
    set_up()
    machine.cli("user", "create", "bert", "--generate-password")
    moment = restore_point()
    wait_for_backup(machine)
    set_up("--stop")
    _lose_entries_since_start(machine.directory / "data")
    proposal = machine.cli("log", "accept-loss", check=False).stderr
    machine.cli(*shlex.split(re.search("warbler (log accept-loss .*)", proposal)[1]))

    admitted = machine.run(*shlex.split(re.search("`warbler (access remove .*?)`", set_up())[1]))
    assert admitted.returncode == 0, admitted
    assert not backup_status(machine)["targets"]
    machine.cli("backup", "resume", "--recovery-file", key)
    machine.cli("user", "create", "carl", "--generate-password")
    wait_for_backup(machine)
    # The backup still has the lost entries, on the old timeline.
    for name, point in (("carl", None), ("bert", moment)):
        new = context.node(name)
        assert restore(new, key, moment=point).returncode == 0
        users = [user["user_id"] for user in cli_json(new.start(), "user", "list")["users"]]
        assert users == ["@anna:warbler.test", f"@{name}:warbler.test"]
