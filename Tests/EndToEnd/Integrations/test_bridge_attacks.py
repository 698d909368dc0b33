"""An application service gains no access beyond its namespaces, and users cannot take over its accounts."""

import json
import signal
import time
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import pytest

from harness import audit_log
from harness.appservices import add_file, add_service, as_user, registration, write_registration
from harness.backups import control_leader
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.node import SERVER_NAME

V3 = "/_matrix/client/v3"


def _start(context, settings=None):
    """Returns a node, a user and a service with the namespace `irc_`."""
    node, service = context.node(settings=settings).start(), registration("irc")
    add_service(context, node, service)
    return node, Client.register(node.port, "anna"), service


def _refused(action, *arguments):
    with pytest.raises(Refused) as refusal:
        action(*arguments)
    return refusal.value.status, refusal.value.errcode


def _log_in(client, user):
    body = {"type": "m.login.application_service", "identifier": {"type": "m.id.user", "user": user}}
    return client.post(f"{V3}/login", body)


def test_service_acts_only_as_registered_users_of_its_namespace(context):
    node, anna, service = _start(context)
    other = registration("slack")
    add_service(context, node, other)
    foreign = as_user(node, other).register_user("slack_dan").user
    bot = as_user(node, service)
    assert bot.register_user("irc_carol").get(f"{V3}/account/whoami")["user_id"] == f"@irc_carol:{SERVER_NAME}"
    lookalike = Client.register(node.port, "not_irc_carol").user

    for user in (anna.user, lookalike, foreign, f"@slack:{SERVER_NAME}", f"@irc_none:{SERVER_NAME}", "@irc_carol:example.org"):
        assert _refused(as_user(node, service, user).get, f"{V3}/account/whoami")[0] == 403, user
        assert _refused(_log_in, bot, user)[0] in (400, 403), user
    for name in ("ben", "slack_eve"):
        assert _refused(bot.register_user, name) == (400, "M_EXCLUSIVE")
    assert _refused(Client(node.port, token=service["hs_token"]).get, f"{V3}/account/whoami") == (401, "M_UNKNOWN_TOKEN")

    room = anna.create_room()
    anna.send(room, "1", "private")
    assert _refused(bot.get, bot.room_path(room, "messages?dir=b"))[0] == 403
    assert _refused(bot.join, room)[0] == 403
    assert _refused(bot.post, "/_warbler/admin/v1/user.list", {})[0] == 401
    assert _refused(bot.post, "/_matrix/client/v1/appservice/slack/ping", {})[0] == 403


def test_user_cannot_use_the_namespaces_or_privileges_of_a_service(context):
    node, anna, service = _start(context)
    ghost = as_user(node, service).register_user("irc_carol")
    room = anna.create_room()

    assert _refused(Client.register, node.port, "irc_dan") == (400, "M_EXCLUSIVE")
    assert node.cli("user", "create", "irc_dan", input="a long password\n", check=False).returncode == 1
    alias = f"{V3}/directory/room/{quote(f'#irc_lobby:{SERVER_NAME}')}"
    assert _refused(anna.put, alias, {"room_id": room}) == (400, "M_EXCLUSIVE")
    assert _refused(lambda: anna.create_room(room_alias_name="irc_lobby")) == (400, "M_EXCLUSIVE")

    for client in (anna, Client(node.port)):
        assert _refused(_log_in, client, ghost.user)[0] in (401, 403)
        body = {"type": "m.login.application_service", "username": "irc_eve"}
        assert _refused(client.post, f"{V3}/register", body)[0] in (401, 403)
    assert _refused(anna.post, "/_matrix/client/v1/appservice/irc/ping", {})[0] == 403
    assert anna.get(f"{V3}/account/whoami?user_id={quote(ghost.user)}")["user_id"] == anna.user
    sent = anna.put(anna.room_path(room, "send/m.room.message/1?ts=1000"), {"msgtype": "m.text", "body": "a"})["event_id"]
    assert anna.get(anna.room_path(room, f"event/{quote(sent)}"))["origin_server_ts"] > 1_000

    for name in ("irc", "irc_carol"):
        node.cli("user", "reset-password", name, input="a long password\n", check=False)
        assert _refused(Client.login, node.port, name)[0] in (401, 403), name


@pytest.mark.timeout(120)
def test_node_that_has_not_applied_a_registration_still_reserves_its_namespaces(context):
    cluster = Cluster(context, 3, FEW)
    leader = control_leader(cluster)
    late = next(node for node in cluster.running() if node is not leader)
    anna = Client.register(late.port, "anna")
    late.process.send_signal(signal.SIGSTOP)
    with ThreadPoolExecutor() as pool:
        try:
            add_service(context, leader, registration("irc"))
            attempts = [
                pool.submit(_refused, Client.register, late.port, "irc_dan"),
                pool.submit(_refused, lambda: anna.create_room(room_alias_name="irc_lobby")),
            ]
        finally:
            late.process.send_signal(signal.SIGCONT)
        assert [attempt.result(60) for attempt in attempts] == [(400, "M_EXCLUSIVE")] * 2


def test_registration_cannot_take_over_accounts_or_another_service(context):
    node, anna, service = _start(context)
    for taking in (
        registration("wide", users="@an.*"),
        registration("sender", sender_localpart="anna"),
        registration("token", as_token=service["as_token"]),
        registration("twin", users="@irc_.*"),
        registration("alias", aliases="#irc_.*"),
        registration("invalid", users="@(?<=a)b"),
    ):
        assert add_file(node, write_registration(context, taking), check=False).returncode != 0, taking["id"]
    assert [one["name"] for one in json.loads(node.cli("integration", "list", "--json").stdout)["integrations"]] == ["irc"]


@pytest.mark.parametrize("command", [("pause",), ("remove", "--yes")], ids=["pause", "remove"])
def test_token_and_logins_of_a_service_end_within_a_second(context, command):
    node, anna, service = _start(context, {"logging": {"access_log": True, "level": "debug"}})
    bot = as_user(node, service)
    ghost = bot.register_user("irc_carol")
    session = Client(node.port, token=_log_in(bot, ghost.user)["access_token"])
    for client in (bot, ghost, session):
        client.get(f"{V3}/account/whoami")

    node.cli("integration", command[0], "irc", *command[1:])
    # One second is the documented bound.
    time.sleep(1)
    for client in (bot, ghost, session):
        assert _refused(client.get, f"{V3}/account/whoami")[0] in (401, 403)
    assert _refused(bot.register_user, "irc_dan")[0] in (401, 403)
    anna.get(f"{V3}/account/whoami")

    records = node.log_text() + node.metrics_text() + json.dumps(audit_log.audit(node, "list", "--count", 1000))
    assert service["as_token"] not in records and service["hs_token"] not in records


def test_waiting_sync_of_a_paused_service_returns_no_later_event(context):
    node, anna, service = _start(context)
    bot, room = as_user(node, service), anna.create_room(preset="public_chat")
    ghost = bot.register_user("irc_carol")
    ghost.join(room)
    clients = [ghost, Client(node.port, token=_log_in(bot, ghost.user)["access_token"])]
    with ThreadPoolExecutor() as pool:
        syncs = [pool.submit(client.sync, client.sync()["next_batch"], 20_000) for client in clients]
        eventually(lambda: node.metric("warbler_sync_requests_waiting") == len(clients), "both syncs are waiting")
        node.cli("integration", "pause", "irc")
        anna.send(room, "1", "after the pause")
        assert [getattr(sync.exception(), "status", None) for sync in syncs] == [403, 403]
