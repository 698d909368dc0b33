"""Tests the JSON admin API, its OpenAPI description, and the commands for rooms and users."""

import json
import time

import pytest
from openapi_spec_validator import validate

from harness.admin_api import PREFIX, AdminAPI
from harness.bulk_rooms import add_members, import_users
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import SERVER_NAME
from harness.remote_cli import PASSWORD, PUBLIC, RemoteUser
from harness.wire import Connection

SETTINGS = {"partitions": {"count": 4}, "server": PUBLIC}


def _owner_token(nodes):
    nodes[0].create_account("olga", PASSWORD)
    nodes[0].cli("role", "assign", "olga", "owner")
    return AdminAPI.with_new_token(nodes, "olga", "owner")


def _is_logged_in(node, client):
    with Connection(node.port, token=client.token) as connection:
        return connection.request("GET", "/_matrix/client/v3/account/whoami").status == 200


@pytest.mark.ci
def test_service_token_runs_commands_as_described_until_it_is_revoked(context):
    node = context.node(settings=SETTINGS).start()
    api = _owner_token([node])
    validate(api.description)
    assert api.ok("user.create", name="anna", generate_password=True)["user_id"] == f"@anna:{SERVER_NAME}"
    assert [one["role"] for one in api.ok("user.list", search="ANN")["users"]] == ["user"]
    support = AdminAPI.with_new_token([node], "olga", "support")
    assert (support.status("user.show", name="anna"), support.status("user.lock", name="anna")) == (200, 403)
    node.cli("token", "revoke", api.id)
    assert api.statuses() == {401}


@pytest.mark.timeout(400)
def test_every_remote_command_is_served_as_its_description_says(context):
    cluster = Cluster(context, 3, SETTINGS)
    nodes = list(cluster.nodes.values())
    api = _owner_token(nodes)
    validate(api.description)
    operations = {path.removeprefix(PREFIX): item["post"] for path, item in api.description["paths"].items()}
    assert len(operations) > 70 and not {"cluster.add", "snapshot.export"} & set(operations)
    Client.register(nodes[1].port, "anna").create_room(name="Plans")

    # Without arguments, a command either succeeds or reports what is missing.
    succeeded = set()
    for command, operation in operations.items():
        status, body = api.post(command)
        if operation["requestBody"]["content"]["application/json"]["schema"]["required"]:
            assert status in (400, 403), (command, status, body)
        assert status < 500 and body.get("errcode") != "E-ADMIN-COMMAND", (command, status, body)
        if status == 200:
            succeeded.add(command)
    assert {"status", "cluster.status", "audit.list", "room.list", "keys.status", "backup.status"} <= succeeded
    context.note(f"{len(operations)} operations, {len(succeeded)} results without arguments")

    for command, body, expected in [
        ("user.fly", {}, (404, "E-ADMIN-COMMAND")),
        ("cluster.add", {"name": "d"}, (403, "E-ACCESS-DENIED")),
        ("user.show", b"{", (400, "E-ADMIN-ARGUMENT")),
        ("user.show", [], (400, "E-ADMIN-ARGUMENT")),
        ("user.show", {"name": 1}, (400, "E-ADMIN-ARGUMENT")),
        ("user.logout", {"name": "anna", "devices": "A"}, (400, "E-ADMIN-ARGUMENT")),
        ("user.list", {"limit": 0}, (400, "E-ADMIN-ARGUMENT")),
        ("user.show", {"name": "nobody"}, (404, "M_NOT_FOUND")),
        ("user.create", {"name": "anna", "generate_password": True}, (409, "M_USER_IN_USE")),
        ("user.show", {"name": "a" * (1 << 20)}, (413, "M_TOO_LARGE")),
    ]:
        status, response = api.post(command, body)
        assert (status, response["errcode"]) == expected, (command, response)

    status, pending = api.post("user.deactivate", {"name": "anna", "erase": True})
    assert (status, pending["state"]) == (202, "pending")
    assert api.ok("approval.show", id=pending["id"])["requested_by"] == f"@olga:{SERVER_NAME}"
    assert not api.ok("user.show", name="anna")["deactivated"]

    for node in nodes[1:]:
        node.kill()
    alone = AdminAPI(nodes[:1], api.token)
    eventually(lambda: alone.status("user.list") == 503, "a node without a quorum refuses commands", 60)


@pytest.mark.timeout(300)
def test_rooms_are_listed_searched_and_shown_without_their_messages(context):
    nodes = list(Cluster(context, 3, SETTINGS).nodes.values())
    api = _owner_token(nodes)
    anna, ben, cleo, dora = (Client.register(nodes[0].port, name) for name in ("anna", "ben", "cleo", "dora"))
    others = [anna.create_room(name=f"Team {number}") for number in range(6)]
    room = anna.create_room(
        name="Café Zürich", topic="private topic", room_alias_name="lunch", invite=[ben.user, cleo.user, dora.user]
    )
    ben.join(room)
    cleo.post(cleo.room_path(room, "leave"), {})
    anna.send(room, "t1", "private words")
    anna.set_state(room, "m.room.retention", {"max_lifetime": 40 * 86_400_000})
    nodes[0].cli("retention", "set", "--room-min", "1d", "--yes")
    api.ok("hold.place", room_id=room)

    pages = api.pages("room.list", "rooms", search="team", limit=4)
    assert [one["room_id"] for page in pages for one in page] == sorted(others) and len(pages[0]) == 4
    everything = [one["room_id"] for page in api.pages("room.list", "rooms", limit=2) for one in page]
    assert everything == sorted(set(everything)) and {room, *others} <= set(everything)
    alias = f"#lunch:{SERVER_NAME}"
    for search in ("zurich", "lunc", alias, room):
        assert [one["room_id"] for one in api.ok("room.list", search=search)["rooms"]] == [room], search
    assert api.ok("room.list", search="private")["rooms"] == []

    shown = api.ok("room.show", room_id=alias)
    events = len(anna.get(anna.room_path(room, "messages?dir=b&limit=100"))["chunk"])
    expected = {
        "room_id": room, "name": "Café Zürich", "alias": alias, "aliases": [alias], "joined_members": 2, "events": events,
        "retention": "40d", "held": True, "erased": False, "creator": anna.user,
    }  # fmt: skip
    assert {name: shown[name] for name in expected} == expected and "private " not in json.dumps(shown)
    members = [one for page in api.pages("room.show", "members", room_id=room, limit=1) for one in page]
    assert [tuple(one.values())[:2] for one in members] == [(anna.user, "join"), (ben.user, "join"), (dora.user, "invite")]
    assert api.status("room.show", room_id=f"#none:{SERVER_NAME}") == 404

    nodes[1].cli("keys", "shred-room", others[0], "--yes")
    erased = eventually(lambda: api.ok("room.show", room_id=others[0]), "the room is erased", until=lambda one: one["erased"])
    assert (erased["name"], erased["retention"], erased["held"]) == (None, "forever", False)
    assert "Café Zürich" in nodes[2].cli("room", "list", "--search", "cafe").stdout
    assert dora.user in nodes[2].cli("room", "show", alias).stdout


@pytest.mark.timeout(300)
def test_logout_ends_one_device_or_all_sessions_of_a_manageable_account(context):
    nodes = list(Cluster(context, 3, SETTINGS).nodes.values())
    api = _owner_token(nodes)
    sam = RemoteUser(context, nodes[0], "sam").create_with_role("support").log_in()
    laptop = Client.register(nodes[1].port, "anna")
    phone = Client.login(nodes[2].port, "anna", device_name="Phone")
    shown = api.ok("user.show", name="anna")
    assert {one["id"]: one["name"] for one in shown["devices"]} == {laptop.device: None, phone.device: "Phone"}
    assert not shown["mfa_enabled"] and api.ok("user.show", name="sam")["authenticator_app"]

    assert api.status("user.logout", name="anna", device="unknown") == 404
    assert sam.json("user", "logout", "anna", "--device", phone.device)["devices_removed"] == 1
    eventually(lambda: not _is_logged_in(nodes[2], phone), "the phone is logged out")
    assert _is_logged_in(nodes[1], laptop)
    sam.cli("user", "logout", "anna")
    eventually(lambda: not _is_logged_in(nodes[1], laptop), "the laptop is logged out")
    Client.login(nodes[0].port, "anna")

    assert "E-ACCESS-DENIED" in sam.cli("user", "logout", "olga", check=False).stderr
    terminal = AdminAPI(nodes, sam.token)
    assert terminal.statuses() == {200}
    api.ok("user.logout", name="sam")
    assert terminal.statuses() == {401}


@pytest.mark.timeout(1500)
def test_ten_thousand_users_are_paged_and_searched(context):
    node = context.node(settings=SETTINGS, flags=["--bench"]).start()
    api = _owner_token([node])
    anna = Client.register(node.port, "anna")
    anna.put(f"/_matrix/client/v3/profile/{anna.user}/displayname", {"displayname": "Änne Müller"})
    names = [f"user{number:05}" for number in range(10_000)]
    rooms = [anna.create_room(preset="public_chat") for _ in range(8)]
    import_users(node, names)
    for number, room in enumerate(rooms):
        add_members(node, room, names[number::8])
    pages = api.pages("user.list", "users", limit=1_000)
    listed = [one["user_id"] for page in pages for one in page if "note" not in one]
    assert listed == [f"@{name}:{SERVER_NAME}" for name in ["anna", "olga", *names]] and len(pages) == 11
    began = time.monotonic()
    assert [one["user_id"] for one in api.ok("user.list", search="user09999")["users"]] == listed[-1:]
    searched = time.monotonic()
    assert len(api.ok("user.list", after=listed[5_000])["users"]) == 100
    context.note(f"search {searched - began:.2f} s, page {time.monotonic() - searched:.2f} s")
    assert [one["display_name"] for one in api.ok("user.list", search="muller")["users"]] == ["Änne Müller"]
    assert len(json.loads(node.cli("user", "list", "--search", "user0", "--json").stdout)["users"]) == 10_000
    assert len(json.loads(node.cli("room", "show", rooms[0], "--json").stdout)["members"]) == 1 + 1_250
