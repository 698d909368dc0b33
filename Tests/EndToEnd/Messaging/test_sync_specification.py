"""A walk through the specification's statements on filters, sliding sync, receipts and unread counts.

Specs/Reference/MatrixBehaviour.md#sync-parameters lists what is supported.
"""

import itertools
import json
from urllib.parse import quote, urlencode

import pytest

from harness.matrix import Client, Refused

API = "/_matrix/client/v3"
TEXT = "m.room.message"
_numbers = itertools.count()


@pytest.fixture(scope="module")
def node(module_context):
    node = module_context.node().start()
    yield node
    node.stop()


@pytest.fixture
def anna(node):
    with Client.register(node.port, f"anna{next(_numbers)}") as client:
        yield client


@pytest.fixture
def ben(node):
    with Client.register(node.port, f"ben{next(_numbers)}") as client:
        yield client


@pytest.fixture
def room(anna, ben):
    """A public room that Ben created and Anna joined."""
    return shared_room(anna, ben)


def shared_room(member, creator, **options):
    room = creator.create_room(preset="public_chat", **options)
    member.join(room)
    return room


def send(client, room, content, kind=TEXT):
    return client.put(client.room_path(room, f"send/{kind}/{next(_numbers)}"), content)["event_id"]


def say(client, room, body="x", **more):
    return send(client, room, {"msgtype": "m.text", "body": body, **more})


def reply(client, room, root, **more):
    return say(client, room, **{"m.relates_to": {"rel_type": "m.thread", "event_id": root}}, **more)


def react(client, room, target):
    relation = {"rel_type": "m.annotation", "event_id": target, "key": "a"}
    return send(client, room, {"m.relates_to": relation}, "m.reaction")


def redact(client, room, event):
    client.put(client.room_path(room, f"redact/{quote(event)}/{next(_numbers)}"), {})


def read(client, room, event, kind="m.read", **body):
    client.post(client.room_path(room, f"receipt/{kind}/{quote(event)}"), body)


def start_typing(client, room):
    client.put(client.room_path(room, f"typing/{quote(client.user)}"), {"typing": True, "timeout": 30_000})


def room_data(client, room, kind, content):
    client.put(f"{API}/user/{quote(client.user)}/rooms/{quote(room)}/account_data/{kind}", content)


def tag(client, room, name):
    client.put(f"{API}/user/{quote(client.user)}/rooms/{quote(room)}/tags/{name}", {})


def page(client, room, path, **query):
    query = {name: json.dumps(value) if isinstance(value, dict) else value for name, value in query.items()}
    return client.get(client.room_path(room, f"{path}?{urlencode(query)}"))


def section(client, room, since=None, **room_filter):
    return client.sync(since, filter={"room": room_filter}).get("rooms", {}).get("join", {}).get(room)


def types(events):
    return [event["type"] for event in events]


def bodies(events):
    return [event["content"]["body"] for event in events if "body" in event["content"]]


def status(call, *arguments, **options):
    with pytest.raises(Refused) as refused:
        call(*arguments, **options)
    return refused.value.status


# Filters


def test_event_filter_fields_apply_to_timelines_pages_and_contexts(anna, ben, room):
    anchor = say(ben, room, "anchor")
    say(anna, room, "own")
    say(ben, room, "file", url="mxc://a/b")
    send(ben, room, {"body": "custom"}, "org.example.note")
    for event_filter, expected in [
        ({"unknown": 1}, ["own", "file", "custom"]),
        ({"types": [TEXT]}, ["own", "file"]),
        ({"types": ["org.*.note"]}, ["custom"]),
        ({"types": []}, []),
        ({"types": ["*"], "not_types": ["m.*"]}, ["custom"]),
        ({"senders": [anna.user]}, ["own"]),
        ({"senders": [anna.user, ben.user], "not_senders": [anna.user]}, ["file", "custom"]),
        ({"contains_url": True}, ["file"]),
        ({"contains_url": False}, ["own", "custom"]),
        ({"rooms": [room]}, ["own", "file", "custom"]),
        ({"rooms": ["!other:example.org"]}, []),
        ({"rooms": [room], "not_rooms": [room]}, []),
    ]:
        for events in (
            section(anna, room, timeline=event_filter)["timeline"]["events"],
            page(anna, room, "messages", dir="f", limit=50, filter=event_filter)["chunk"],
            page(anna, room, f"context/{quote(anchor)}", limit=50, filter=event_filter)["events_after"],
        ):
            assert [body for body in bodies(events) if body != "anchor"] == expected, event_filter
    timeline = section(anna, room, timeline={"limit": 2})["timeline"]
    assert (bodies(timeline["events"]), timeline["limited"]) == (["file", "custom"], True)
    assert bodies(page(anna, room, "messages", dir="b", filter={"limit": 1})["chunk"]) == ["custom"]
    context = page(anna, room, f"context/{quote(anchor)}", filter={"types": ["m.room.create"], "limit": 1})
    assert context["event"]["event_id"] == anchor, "the filter must not apply to the event itself"
    assert types(context["state"]) == ["m.room.create"]
    assert context["events_before"] == []


def test_state_filter_fields_select_state_and_members(node, anna, ben, room):
    Client.register(node.port, f"silent{next(_numbers)}").join(room)
    ben.set_state(room, "m.room.name", {"name": "Named"})
    ben.set_state(room, "m.room.avatar", {"url": "mxc://a/b"})
    say(ben, room)

    def state(**state_filter):
        return section(anna, room, timeline={"limit": 1}, state=state_filter)["state"]["events"]

    assert types(state(types=["m.room.n*"])) == ["m.room.name"]
    assert types(state(types=["m.room.name"], not_types=["m.room.name"])) == []
    assert types(state(senders=[anna.user])) == ["m.room.member"]
    assert ben.user not in {event["sender"] for event in state(not_senders=[ben.user])}
    assert types(state(contains_url=True)) == ["m.room.avatar"]
    assert "m.room.avatar" not in types(state(contains_url=False))
    assert state(not_rooms=[room]) == state(rooms=["!other:example.org"]) == []
    assert len(state(types=["m.room.member"])) == 3
    lazy = state(types=["m.room.member"], lazy_load_members=True, include_redundant_members=True)
    assert {event["state_key"] for event in lazy} == {anna.user, ben.user}
    members = page(anna, room, "messages", dir="b", limit=1, filter={"lazy_load_members": True})["state"]
    assert [event["state_key"] for event in members] == [ben.user]


def test_filter_fields_apply_to_account_data(anna, room):
    for kind, content in [("org.a", {}), ("org.b", {"url": "mxc://a/b"})]:
        anna.set_account_data(kind, content)
        room_data(anna, room, kind, content)
    for data_filter, expected in [
        ({"types": ["org.*"]}, ["org.a", "org.b"]),
        ({"types": ["org.*"], "not_types": ["org.a"]}, ["org.b"]),
        ({"types": ["org.*"], "limit": 1}, ["org.b"]),
        ({"senders": []}, []),
    ]:
        response = anna.sync(filter={"account_data": data_filter, "room": {"account_data": data_filter}})
        assert types(response.get("account_data", {}).get("events", [])) == expected
        assert types(response["rooms"]["join"][room]["account_data"]["events"]) == expected
    assert types(section(anna, room, account_data={"contains_url": True})["account_data"]["events"]) == ["org.b"]
    assert section(anna, room, account_data={"not_rooms": [room]})["account_data"]["events"] == []


def test_filter_fields_apply_to_ephemeral_events(anna, ben, room):
    read(ben, room, say(ben, room))
    start_typing(ben, room)

    def users(**ephemeral):
        """Returns the types of the ephemeral events that name Ben."""
        events = section(anna, room, ephemeral=ephemeral)["ephemeral"]["events"]
        return [event["type"] for event in events if ben.user in json.dumps(event)]

    assert users() == users(senders=[ben.user]) == users(rooms=[room]) == ["m.receipt", "m.typing"]
    assert users(types=["m.receipt"]) == users(not_types=["m.typing"]) == ["m.receipt"]
    assert len(users(limit=1)) == 1
    assert users(senders=[anna.user]) == users(not_senders=[ben.user]) == []
    assert users(not_rooms=[room]) == users(contains_url=True) == []


def test_room_filter_fields_select_rooms_and_the_event_format(anna, ben, room):
    left = shared_room(anna, ben)
    anna.post(anna.room_path(left, "leave"), {})
    invited = ben.create_room(invite=[anna.user])

    def rooms(**room_filter):
        response = anna.sync(filter={"room": room_filter, "unknown": {}, "event_fields": ["type"]})
        return {room for part in response.get("rooms", {}).values() for room in part}

    assert rooms() == {room, invited}
    assert rooms(include_leave=True) == {room, invited, left}
    assert rooms(include_leave=True, rooms=[left, room], not_rooms=[room]) == {left}
    assert rooms(rooms=[]) == set()
    raw = anna.sync(filter={"event_format": "federation"})["rooms"]["join"][room]["timeline"]["events"]
    assert all("auth_events" in event for event in raw)
    for invalid in ({"event_format": "x"}, {"room": {"timeline": {"limit": "1"}}}, {"presence": {"types": "x"}}):
        assert status(anna.post, f"{API}/user/{quote(anna.user)}/filter", invalid) == 400


def test_a_sync_token_divides_the_history_of_a_room_that_it_does_not_contain(anna, ben):
    room = ben.create_room(preset="public_chat")
    say(ben, room, "old")
    # Tokens are located by time, so another write separates the message from the token.
    anna.set_account_data("org.a", {})
    early = anna.sync()["next_batch"]
    say(ben, room, "new")
    anna.join(room)
    assert bodies(page(anna, room, "messages", dir="f", **{"from": early})["chunk"]) == ["new"]
    assert bodies(page(anna, room, "messages", dir="b", **{"from": early})["chunk"]) == ["old"]
    assert [event["state_key"] for event in page(anna, room, "members", at=early)["chunk"]] == [ben.user]
    anna.post(anna.room_path(room, "leave"), {})
    late = anna.sync()["next_batch"]
    say(ben, room, "after")
    assert page(anna, room, "messages", dir="f", **{"from": late})["chunk"] == []


def test_relations_omit_the_edits_of_a_redacted_event(anna, ben, room):
    original = say(ben, room)
    edit = {"m.relates_to": {"rel_type": "m.replace", "event_id": original}}
    say(ben, room, **edit, **{"m.new_content": {"msgtype": "m.text", "body": "secret"}})
    reaction = react(anna, room, original)
    redact(ben, room, original)
    path = f"/_matrix/client/v1/rooms/{quote(room)}/relations/{quote(original)}"
    for rest, expected in [("", [reaction]), ("?recurse=true", [reaction]), ("/m.replace", [])]:
        assert [event["event_id"] for event in anna.get(path + rest)["chunk"]] == expected


# Sliding sync


def listing(extensions=None, **fields):
    fields = {"ranges": [[0, 99]], "timeline_limit": 1, "required_state": [], **fields}
    return {"lists": {"all": fields}, "extensions": extensions or {}}


def listed(client, **filters):
    response = client.slide(listing(filters=filters))
    assert response["lists"]["all"]["count"] == len(response["rooms"])
    return set(response["rooms"])


def test_sliding_lists_honour_every_filter(anna, ben, room):
    encryption = {"type": "m.room.encryption", "content": {"algorithm": "m.megolm.v1.aes-sha2"}}
    encrypted = anna.create_room(initial_state=[encryption])
    space = anna.create_room(creation_content={"type": "m.space"})
    foreign_space = ben.create_room(preset="public_chat", creation_content={"type": "m.space"})
    invited = ben.create_room(invite=[anna.user])
    knocked = ben.create_room(initial_state=[{"type": "m.room.join_rules", "content": {"join_rule": "knock"}}])
    anna.post(f"{API}/knock/{quote(knocked)}", {})
    everything = {room, encrypted, space, invited, knocked}
    anna.set_account_data("m.direct", {ben.user: [room]})
    for tagged, name in [(room, "m.favourite"), (encrypted, "m.favourite"), (encrypted, "u.work")]:
        tag(anna, tagged, name)
    anna.set_state(space, "m.space.child", {"via": ["warbler.test"]}, room)
    anna.set_state(space, "m.space.child", {}, encrypted)
    ben.set_state(foreign_space, "m.space.child", {"via": ["warbler.test"]}, encrypted)

    assert listed(anna) == listed(anna, unknown=True) == everything
    for flag, matching in [("is_dm", room), ("is_invite", invited), ("is_invited", invited)]:
        assert listed(anna, **{flag: True}) == {matching}
        assert listed(anna, **{flag: False}) == everything - {matching}
    assert encrypted in listed(anna, is_encrypted=True) and room in listed(anna, is_encrypted=False)
    assert listed(anna, is_encrypted=True).isdisjoint(listed(anna, is_encrypted=False))
    assert listed(anna, room_types=["m.space"]) == listed(anna, not_room_types=[None]) == {space}
    assert listed(anna, room_types=["m.space", None], not_room_types=["m.space"]) == everything - {space}
    assert listed(anna, tags=["m.favourite", "u.none"]) == {room, encrypted}
    assert listed(anna, not_tags=["m.favourite"]) == everything - {room, encrypted}
    assert listed(anna, tags=["m.favourite"], not_tags=["u.work"]) == {room}
    assert listed(anna, spaces=[space, foreign_space, "!unknown:example.org"]) == {room}
    assert listed(anna, tags=[]) == listed(anna, spaces=[]) == listed(anna, room_types=[]) == set()


def test_sliding_lists_are_ordered_by_their_last_event(anna, ben, room):
    message = say(ben, room)
    newer = shared_room(anna, ben)
    top = listing(ranges=[[0, 0]])
    first = anna.slide(top)
    assert list(first["rooms"]) == [newer]
    for _ in range(60):
        ben.set_state(room, "org.call", {"n": next(_numbers)})
    entered = anna.slide(top, first["pos"])["rooms"][room]
    assert (entered["initial"], entered["limited"], entered["num_live"]) == (True, True, 1)
    assert entered["bump_stamp"] == page(anna, room, f"event/{quote(message)}")["origin_server_ts"]
    assert list(anna.slide({"lists": {"all": {"range": [1, 1]}}})["rooms"]) == [newer]
    assert set(anna.slide({"lists": {"all": {}}})["rooms"]) == {room, newer}


def test_sliding_lists_contain_removals_but_no_left_rooms_or_ignored_invitations(anna, ben):
    left, kicked, banned = (shared_room(anna, ben) for _ in range(3))
    never_joined, invited = ben.create_room(), ben.create_room(invite=[anna.user])
    anna.post(anna.room_path(left, "leave"), {})
    for room, action in [(kicked, "kick"), (banned, "ban"), (never_joined, "ban")]:
        ben.post(ben.room_path(room, action), {"user_id": anna.user})
    say(ben, kicked, "hidden")
    anna.set_account_data("m.ignored_user_list", {"ignored_users": {ben.user: {}}})
    assert listed(anna) == {kicked, banned}
    first = anna.slide(listing())
    assert first["rooms"][kicked]["timeline"][-1]["content"]["membership"] == "leave"
    assert anna.slide(listing(), first["pos"])["rooms"] == {}
    anna.set_account_data("m.ignored_user_list", {"ignored_users": {}})
    assert list(anna.slide(listing(), first["pos"])["rooms"]) == [invited]
    anna.post(anna.room_path(kicked, "forget"), {})
    assert listed(anna) == {banned, invited}


def test_sliding_sync_reports_a_removed_name_and_avatar_as_null(anna, ben, room):
    name = ben.set_state(room, "m.room.name", {"name": "Named"})
    ben.set_state(room, "m.room.avatar", {"url": "mxc://a/b"})
    first = anna.slide(listing())
    assert (first["rooms"][room]["name"], first["rooms"][room]["avatar"]) == ("Named", "mxc://a/b")
    ben.set_state(room, "m.room.avatar", {})
    second = anna.slide(listing(), first["pos"])
    assert second["rooms"][room]["avatar"] is None
    redact(ben, room, name)
    renamed = anna.slide(listing(), second["pos"])["rooms"][room]
    assert renamed["name"] is None and [hero["user_id"] for hero in renamed["heroes"]] == [ben.user]
    assert not {"name", "avatar"} & set(anna.slide(listing())["rooms"][room])


def test_sliding_sync_ignores_unknown_fields_and_its_position_paginates(anna, ben, room):
    body = listing({"org.unknown": {"enabled": True}, "org.odd": 5}, unknown=[]) | {"unknown": 1}
    body["room_subscriptions"] = {"!unknown:example.org": {}, ben.create_room(): {"timeline_limit": 1}}
    response = anna.slide(body)
    assert (list(response["rooms"]), response["extensions"]) == ([room], {})
    say(ben, room, "later")
    assert bodies(page(anna, room, "messages", dir="f", **{"from": response["pos"]})["chunk"]) == ["later"]
    assert status(ben.slide, body, response["pos"]) == 400


@pytest.mark.parametrize("change", ["enable", "subscribe", "subscribe_to_listed_room"])
def test_sliding_extensions_send_existing_data_when_their_scope_grows(anna, ben, room, change):
    read(ben, room, say(ben, room))
    tag(anna, room, "u.work")
    start_typing(ben, room)
    scope = {"enabled": True} if change == "enable" else {"enabled": True, "lists": []}
    extensions = dict.fromkeys(["account_data", "receipts", "typing"], scope)
    before = {"enable": listing(), "subscribe": {"extensions": extensions}}.get(change, listing(extensions))
    after = before | {"extensions": extensions, "room_subscriptions": {room: {"timeline_limit": 1}}}
    response = anna.slide(after, anna.slide(before)["pos"])
    received = response["extensions"]
    assert types(received["account_data"]["rooms"][room]) == ["m.tag"]
    assert ("m.push_rules" in types(received["account_data"]["global"])) == (change == "enable")
    assert received["typing"]["rooms"][room]["content"]["user_ids"] == [ben.user]
    assert ben.user in json.dumps(received["receipts"]["rooms"][room])
    assert all(part["rooms"] == {} for part in anna.slide(after, response["pos"])["extensions"].values())


# Receipts


def receipts(client, room):
    events = section(client, room, ephemeral={"types": ["m.receipt"]})["ephemeral"]["events"]
    return {
        (event_id, kind, user, receipt.get("thread_id"))
        for event in events
        for event_id, kinds in event["content"].items()
        for kind, users in kinds.items()
        for user, receipt in users.items()
        if receipt["ts"] > 0
    }


def test_receipts_replace_their_own_kind_and_private_ones_stay_private(anna, ben, room):
    first, second, third = (say(ben, room) for _ in range(3))
    read(anna, room, first, unknown=1)
    read(anna, room, second)
    read(anna, room, first)
    read(anna, room, third, "m.read.private")
    read(anna, room, third, thread_id="main")
    read(anna, room, third, "m.fully_read")
    public = {(second, "m.read", anna.user, None), (third, "m.read", anna.user, "main")}
    assert receipts(ben, room) == public
    assert receipts(anna, room) == public | {(third, "m.read.private", anna.user, None)}
    marker = {"type": "m.fully_read", "content": {"event_id": third}}
    assert section(anna, room, include_leave=False)["account_data"]["events"] == [marker]
    assert "m.read.private" not in json.dumps(ben.slide(listing({"receipts": {"enabled": True}})))
    last = say(ben, room)
    anna.post(anna.room_path(room, "read_markers"), dict.fromkeys(["m.read", "m.read.private", "m.fully_read"], last))
    assert receipts(anna, room) == {(last, kind, anna.user, None) for kind in ("m.read", "m.read.private")}


def test_a_threaded_receipt_must_name_the_thread_of_its_event(anna, ben, room):
    root, other = say(ben, room), say(ben, room)
    in_thread = reply(ben, room, root)
    to_root, to_reply = react(ben, room, root), react(ben, room, in_thread)
    for event, thread in [(root, root), (root, "main"), (other, "main"), (in_thread, root), (to_reply, root)]:
        read(ben, room, event, thread_id=thread)
    for event, thread in [
        (other, root), (in_thread, "main"), (in_thread, other), (to_reply, "main"), (to_root, other),
        (root, ""), (root, 5),
    ]:  # fmt: skip
        assert status(read, anna, room, event, thread_id=thread) == 400, (event, thread)
    assert status(read, anna, room, root, "m.fully_read", thread_id="main") == 400
    assert status(read, anna, room, root, "m.unknown") == 400
    for thread in (root, "main"):
        read(anna, room, to_root, thread_id=thread)
    extension = anna.slide(listing({"receipts": {"enabled": True}}))["extensions"]["receipts"]
    assert extension["rooms"][room]["content"][to_root]["m.read"][anna.user]["thread_id"] == "main"


# Unread counts


def counts(client, room, by_thread=True):
    """Returns (notifications, highlights) for the room, and for each thread."""
    joined = section(client, room, timeline={"unread_thread_notifications": by_thread})
    found = {"room": joined["unread_notifications"], **joined.get("unread_thread_notifications", {})}
    return {name: (count["notification_count"], count["highlight_count"]) for name, count in found.items()}


def test_unread_counts_follow_threads_receipts_and_own_events(anna, ben, room):
    mention = {"m.mentions": {"user_ids": [anna.user]}}
    root = say(ben, room)
    first = reply(ben, room, root, **mention)
    second = reply(ben, room, root)
    last = say(ben, room, **mention)
    react(ben, room, last)
    send(ben, room, {"msgtype": "m.notice", "body": "x"})
    assert counts(anna, room, by_thread=False) == {"room": (4, 2)}
    assert counts(anna, room) == {"room": (2, 1), root: (2, 1)}
    read(anna, room, first, thread_id=root)
    assert counts(anna, room) == {"room": (2, 1), root: (1, 0)}
    read(anna, room, last, thread_id="main")
    assert counts(anna, room) == {"room": (0, 0), root: (1, 0)}
    # The further of the public and the private receipt applies.
    read(anna, room, second, "m.read.private")
    read(anna, room, root)
    assert counts(anna, room) == {"room": (0, 0)}
    redacted = say(ben, room, **mention)
    read(anna, room, say(ben, room), "m.fully_read")
    reply(ben, room, root)
    redact(ben, room, redacted)
    assert counts(anna, room) == {"room": (1, 0), root: (1, 0)}
    say(anna, room)
    assert counts(anna, room) == {"room": (0, 0), root: (1, 0)}


def test_a_receipt_updates_the_counts_of_clients_that_request_no_receipts(anna, ben, room):
    message = say(ben, room)
    since, slid = anna.sync()["next_batch"], anna.slide(listing())
    assert slid["rooms"][room]["notification_count"] == 1
    read(anna, room, message)
    assert section(anna, room, since, ephemeral={"types": []})["unread_notifications"]["notification_count"] == 0
    assert anna.slide(listing(), slid["pos"])["rooms"][room]["notification_count"] == 0


@pytest.mark.ci
@pytest.mark.parametrize("timeout", [1, 3_600_000], ids=["at the timeout", "after the delay"])
def test_a_long_poll_receives_the_end_of_typing(anna, ben, room, timeout):
    start_typing(ben, room)
    no_presence = {"presence": {"types": []}}
    since = anna.sync(filter=no_presence)["next_batch"]
    ben.put(ben.room_path(room, f"typing/{quote(ben.user)}"), {"typing": False})
    events = anna.sync(since, timeout, filter=no_presence)["rooms"]["join"][room]["ephemeral"]["events"]
    assert events == [{"type": "m.typing", "content": {"user_ids": []}}]
