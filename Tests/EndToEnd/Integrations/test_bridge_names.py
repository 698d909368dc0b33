"""Tests of the names that bridges choose for themselves and for their users."""

import json
import re
import secrets
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import quote

import pytest

from harness import audit_log
from harness.appservices import add_service, as_user, registration
from harness.cluster import Cluster
from harness.console import ConsoleCluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.node import SERVER_NAME
from harness.refusals import refusal

V3 = "/_matrix/client/v3"


def test_ids_senders_and_patterns_in_the_style_of_other_bridges_are_accepted(context):
    node, token = context.node(settings=FEW).start(), secrets.token_hex(32)
    for service_id, name, sender, pattern, user in [
        ("whatsapp", "whatsapp", "Zk3VbQ9xLm0TqA7c", f"^@whatsapp_.+:{re.escape(SERVER_NAME)}$", "whatsapp_lid-49"),
        (token, token, "appservice-irc", f"@irc_.*:{SERVER_NAME}", "irc_Nick[m]|away"),
        ("matrix-hookshot", "matrix-hookshot", "hookshot", f"@_github_.*:{SERVER_NAME}", "_github_OctoCat"),
        ("Blog Comments", "blog-comments", "-_Blog", "@blog_.*", "blog_a@example.org"),
        ("S" * 100, "s" * 64, "slackbot", "@slack_.*", "slack_U01ABC"),
    ]:
        service = registration(service_id, users=pattern, sender_localpart=sender)
        added = add_service(context, node, service)
        assert (added["name"], added["account"]) == (name, f"@{sender}:{SERVER_NAME}")
        assert as_user(node, service).register_user(user).get(f"{V3}/account/whoami")["user_id"] == f"@{user}:{SERVER_NAME}"


def test_historical_names_work_in_rooms_the_directory_commands_and_the_console(context):
    cluster = ConsoleCluster(context, 1)
    node, console, service = cluster.node, cluster.sign_in("owner"), registration("irc")
    add_service(context, node, service)
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for name in ("irc_U01ABC", r"""irc_Z[\]^`{|}~!"#$%&'()*,;<>?@"""):
        ghost = as_user(node, service).register_user(name)
        anna.post(anna.room_path(room, "invite"), {"user_id": ghost.user})
        ghost.join(room)
        ghost.send(room, "1", "hello")
        assert ghost.user in anna.get(anna.room_path(room, "joined_members"))["joined"]
        assert anna.get(f"{V3}/profile/{quote(ghost.user)}")["displayname"] == name
        eventually(
            lambda name=name: anna.post(f"{V3}/user_directory/search", {"search_term": name})["results"],
            "the directory lists the user",
            until=lambda results, ghost=ghost: ghost.user in [one["user_id"] for one in results],
        )
        login = as_user(node, service).post(f"{V3}/login", {"type": "m.login.application_service", "user": ghost.user})
        assert room in Client(node.port, ghost.user, login["access_token"]).sync()["rooms"]["join"]

        for text in (name, name.lower(), ghost.user):
            assert json.dumps(ghost.user) in node.cli("user", "show", text, "--json").stdout
        node.cli("user", "lock", name)
        assert refusal(ghost.send, room, "2", "locked").status == 401
        audit_log.line(node, "user.lock", outcome="succeeded", subject=ghost.user)
        node.cli("user", "unlock", name)
        (link,) = {link for link in console.get(f"users?q={quote(name)}").links if "users/show" in link}
        assert ghost.user in console.get(link[link.index("users/show") :]).text

        ghost.post(f"{V3}/account/deactivate", {})
        assert refusal(ghost.get, f"{V3}/account/whoami").status == 403
        node.cli("user", "deactivate", name, "--erase", "--yes")
        with pytest.raises(Refused, match="M_USER_IN_USE"):
            as_user(node, service).register_user(name.lower())
    for name in ("a[b]", f"@Anna:{SERVER_NAME}"):
        for command in ("create", "invite"):
            assert "not a valid user name" in node.cli("user", command, name, input="a long password\n", check=False).stderr


def test_only_one_spelling_of_a_name_gets_an_account_on_three_nodes(context):
    nodes = list(Cluster(context, 3, FEW).nodes.values())
    service = registration("puppet", namespaces={"users": [{"regex": "@.*", "exclusive": False}]})
    add_service(context, nodes[0], service)

    def creates(node, name, is_bridged=True):
        try:
            return bool(as_user(node, service).register_user(name) if is_bridged else Client.register(node.port, name))
        except Refused as error:
            if "M_USER_IN_USE" not in str(error):
                raise
            return False

    assert [creates(nodes[0], "anna", False), creates(nodes[1], "Anna")] == [True, False]
    assert [creates(nodes[0], "Bob"), creates(nodes[1], "bob", False)] == [True, False]
    assert refusal(Client(nodes[2].port).get, f"{V3}/register/available?username=bob").status == 400
    assert "M_USER_IN_USE" in nodes[2].cli("user", "create", f"@bob:{SERVER_NAME}", input="a long password\n", check=False).stderr
    with ThreadPoolExecutor(3) as pool:
        for number in range(20):
            names = [f"{name}{number}" for name in ("carol", "Carol", "CAROL")]
            assert sum(pool.map(creates, nodes, names)) == 1
