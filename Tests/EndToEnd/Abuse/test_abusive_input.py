"""Tests of abusive client input: deep JSON, forged tokens and member events, and unbounded data.

None of this input may affect other users.
"""

import base64
import json
from urllib.parse import quote

import pytest

from harness.matrix import Client, Refused

pytestmark = pytest.mark.usefixtures("transport")

#: Depths around the default limit of 64, the configuration's limit and its maximum value.
DEPTHS = (60, 63, 64, 65, 66, 90, 99, 100, 101, 126, 127, 128, 129, 130)
JSON_DEPTH_DEFAULT = 100
JSON_DEPTH_MAX = 128


def _deep(depth, **members):
    """Returns an object with the given nesting depth, counting the object itself."""
    value = 1
    for _ in range(depth - 1):
        value = [value]
    return {**members, "x": value}


@pytest.mark.timeout(90)
def test_deeply_nested_json_is_rejected_or_stays_readable(context):
    for limit, settings in ((JSON_DEPTH_DEFAULT, {}), (JSON_DEPTH_MAX, {"json_depth": 128})):
        node = context.node(f"node{limit}", settings={"limits": settings}).start()
        anna = Client.register(node.port, "anna")
        ben = Client.register(node.port, "ben")
        room = anna.create_room(preset="public_chat")
        ben.join(room)
        ben.put(
            "/_matrix/client/v3/pushrules/global/content/tea",
            {"actions": ["notify"], "pattern": "tea"},
        )
        since = ben.sync()["next_batch"]
        for depth in DEPTHS:
            _write_everywhere(anna, room, depth, depth <= limit)
            since = ben.sync(since)["next_batch"]
            for client in (anna, ben):
                _read_everything(client)
        # A user who joins later and a restarted leader can read the same data.
        Client.register(node.port, "cleo").join(room)
        node.stop()
        node.start()
        again = Client.login(node.port, "ben")
        _read_everything(again)
        again.send(room, "after", "still here")
        assert node.is_running(), node.log_tail()
        node.stop()


def _write_everywhere(client, room, depth, accepted):
    user = f"/_matrix/client/v3/user/{quote(client.user)}"
    rules = "/_matrix/client/v3/pushrules/global"
    text = {"msgtype": "m.text", "body": "some tea"}
    levels = {"users": {"@other:warbler.test": 100}}
    own = quote(client.user)
    requests = [
        ("PUT", client.room_path(room, f"send/m.room.message/{depth}"), _deep(depth, **text)),
        ("PUT", client.room_path(room, "state/deep"), _deep(depth)),
        ("PUT", client.room_path(room, "state/m.room.name"), _deep(depth, name="Deep")),
        ("PUT", client.room_path(room, "state/m.room.topic"), _deep(depth, topic="Deep")),
        (
            "PUT",
            client.room_path(room, f"state/m.room.member/{own}"),
            _deep(depth, membership="join"),
        ),
        ("PUT", client.room_path(room, "state/m.room.power_levels"), _deep(depth, **levels)),
        (
            "PUT",
            client.room_path(room, "state/m.room.join_rules"),
            _deep(depth, join_rule="public"),
        ),
        (
            "PUT",
            client.room_path(room, "state/m.room.history_visibility"),
            _deep(depth, history_visibility="shared"),
        ),
        (
            "POST",
            "/_matrix/client/v3/createRoom",
            {"initial_state": [{"type": "deep", "content": _deep(depth - 3)}]},
        ),
        (
            "POST",
            "/_matrix/client/v3/createRoom",
            {"creation_content": _deep(depth - 1)},
        ),
        (
            "POST",
            "/_matrix/client/v3/createRoom",
            {"power_level_content_override": _deep(depth - 1)},
        ),
        ("PUT", f"{user}/account_data/org.warbler.deep", _deep(depth)),
        ("PUT", f"{user}/account_data/m.ignored_user_list", _deep(depth, ignored_users={})),
        ("PUT", f"{user}/rooms/{quote(room)}/account_data/org.warbler.deep", _deep(depth)),
        ("PUT", f"{user}/rooms/{quote(room)}/tags/deep", _deep(depth)),
        ("POST", f"{user}/filter", _deep(depth)),
        (
            "PUT",
            f"{rules}/override/deep",
            {"actions": ["notify"], "conditions": [_deep(depth - 2, kind="odd")]},
        ),
        (
            "PUT",
            f"{rules}/underride/deep",
            {"actions": [{"set_tweak": "odd", "value": _deep(depth - 3)}]},
        ),
    ]
    for method, path, body in requests:
        response = client.connection.request(method, path, body)
        expected = 200 if accepted else 400
        assert response.status == expected, f"{method} {path} at {depth}: {response.status}"


def _read_everything(client):
    user = f"/_matrix/client/v3/user/{quote(client.user)}"
    client.sync()
    client.sync(full_state=True)
    client.get("/_matrix/client/v3/pushrules/")
    for room in client.get("/_matrix/client/v3/joined_rooms")["joined_rooms"]:
        for path in ("state", "members", "joined_members", "messages?limit=100"):
            client.get(client.room_path(room, path))
        client.get(f"{user}/rooms/{quote(room)}/tags")


@pytest.mark.timeout(60)
def test_forged_sync_tokens_and_member_events_grant_no_access(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    ben = Client.register(node.port, "ben")

    # A token that starts at zero reveals nothing from before the user joined.
    room = anna.create_room(
        preset="public_chat",
        initial_state=[
            {
                "type": "m.room.history_visibility",
                "content": {"history_visibility": "joined"},
            }
        ],
    )
    anna.send(room, "t1", "a secret")
    ben.join(room)
    token = ben.sync()["next_batch"]
    for index in (0, 1, 2):
        assert "a secret" not in json.dumps(ben.sync(_forged(token, index)))
    assert "a secret" in json.dumps(anna.sync(_forged(anna.sync()["next_batch"], 0)))

    # A user cannot claim that another user authorised their join.
    hall = anna.create_room()
    closed = anna.create_room()
    anna.set_state(
        closed,
        "m.room.join_rules",
        {
            "join_rule": "restricted",
            "allow": [{"type": "m.room_membership", "room_id": hall}],
        },
    )
    forged = {"membership": "join", "join_authorised_via_users_server": anna.user}
    _assert_refused(403, ben.set_state, closed, "m.room.member", forged, ben.user)
    for entry in (
        {"type": "m.room.member", "state_key": ben.user, "content": {"membership": "invite"}},
        {"type": "m.room.canonical_alias", "content": {"alias": "#none:warbler.test"}},
    ):
        _assert_refused(400, anna.create_room, initial_state=[entry])
    assert ben.sync()["rooms"].keys() == {"join"}
    node.stop()


def _forged(token, index):
    """Returns `token` with `index` for every partition (Specs/Formats/StreamToken.md)."""
    raw = base64.urlsafe_b64decode(token[1:] + "=" * (-len(token[1:]) % 4))
    offset = 1

    def varint():
        nonlocal offset
        start = offset
        while raw[offset] & 0x80:
            offset += 1
        offset += 1
        return raw[start:offset]

    out = raw[:1] + varint() + varint()
    count = varint()
    out += count
    for _ in range(int.from_bytes(count, "little") if len(count) == 1 else 0):
        out += raw[offset : offset + 2] + bytes([index])
        offset += 2
        varint()
    out += raw[offset:-4]
    out += _crc32c(out).to_bytes(4, "big")
    return "s" + base64.urlsafe_b64encode(out).decode().rstrip("=")


def _crc32c(data):
    value = 0xFFFFFFFF
    for byte in data:
        value ^= byte
        for _ in range(8):
            value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value ^ 0xFFFFFFFF


def _assert_refused(status, body, *arguments, **options):
    try:
        body(*arguments, **options)
    except Refused as refused:
        assert refused.status == status, refused
        return
    raise AssertionError(f"{body.__name__} {arguments} {options}"[:200] + " was accepted")


@pytest.mark.timeout(90)
def test_data_stored_per_user_is_capped(context):
    node = context.node(
        settings={"limits": {"rooms_per_user_per_day": 0, "invites_per_user_per_day": 0}}
    ).start()
    anna = Client.register(node.port, "anna")
    for _ in range(3):
        _assert_refused(403, anna.create_room)
    assert 100 < _fill(anna, "first") < 200
    anna.set_account_data("org.warbler.first0", {})
    # The quota counts the data that is currently stored, also after a restart.
    node.stop()
    node.start()
    anna = Client.login(node.port, "anna")
    assert _fill(anna, "second") == 1
    anna.sync()
    node.stop()


def _fill(client, name):
    """Stores account data items until the server rejects one, and returns the number stored."""
    for count in range(300):
        try:
            client.set_account_data(f"org.warbler.{name}{count}", {"x": "a" * 65_000})
        except Refused as refused:
            assert refused.errcode == "M_USER_LIMIT_EXCEEDED", refused
            return count
    raise AssertionError("account data is not limited")
