"""Notifications and syncs as clients expect them, on three nodes with TLS and the default limits."""

import itertools
from urllib.parse import quote

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.push_gateway import PushGateway
from harness.wire import Transport

API = "/_matrix/client/v3"
RULES = f"{API}/pushrules/global"
MEGOLM = {"algorithm": "m.megolm.v1.aes-sha2"}
ALL_ROOMS = {"lists": {"all": {"ranges": [[0, 99]], "timeline_limit": 5, "required_state": []}}}
_numbers = itertools.count()

pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def cluster(context):
    context.transport = Transport.TLS
    push = {"allowed_private_networks": ["127.0.0.1"], "include_content": True}
    defaults = {"limits": None, "rate_limits": None, "detection": None}
    return Cluster(context, 3, {"partitions": {"count": 4}, "push": push} | defaults)


@pytest.fixture
def users(context, cluster):
    """Three users, each on another node."""
    pairs = zip(cluster.nodes.values(), ("anna", "ben", "cleo"))
    return [context.cleanup.enter_context(Client.register(node.port, name)) for node, name in pairs]


def _room(creator, *members, **options):
    room = creator.create_room(preset="public_chat", **options)
    for member in members:
        member.join(room)
    return room


def _send(client, room, kind, content):
    return client.put(client.room_path(room, f"send/{kind}/{next(_numbers)}"), content)["event_id"]


def _counts(client, room):
    counts = client.sync()["rooms"]["join"][room]["unread_notifications"]
    return counts["notification_count"], counts["highlight_count"]


def test_plain_text_mentions_and_polls_are_pushed(context, users):
    anna, ben, _ = users
    gateway = context.cleanup.enter_context(PushGateway())
    ben.put(f"{API}/profile/{quote(ben.user)}/displayname", {"displayname": "Dr. Müller"})
    room = _room(anna, ben, room_alias_name="ops")
    ben.post(f"{API}/pushers/set", gateway.pusher("phone") | {"data": {"url": gateway.url}})
    poll = _send(anna, room, "org.matrix.msc3381.poll.start", {"org.matrix.msc1767.text": "Lunch?"})
    gateway.wait_until(lambda _: gateway.events() == [poll])
    assert gateway.notifications[-1]["room_alias"] == anna.state(room, "m.room.canonical_alias")["alias"]
    assert _counts(ben, room) == (1, 0)

    ben.put(f"{RULES}/room/{quote(room)}", {"actions": []})
    bodies = ["Benchmark benötigt", "@room look", f"cc {ben.user}", "DR. MÜLLER: hello"]
    _, *mentions = (anna.send(room, f"t{number}", body) for number, body in enumerate(bodies))
    gateway.wait_until(lambda _: gateway.events() == [poll, *mentions])
    assert _counts(ben, room) == (3, 3)
    ben.put(f"{RULES}/override/.m.rule.contains_display_name/enabled", {"enabled": False})
    assert _counts(ben, room) == (2, 2)


def test_encrypted_event_wakes_a_phone_unless_the_room_is_muted(context, cluster, users):
    anna, ben, cleo = users
    assert ben.get("/_matrix/client/versions")["unstable_features"]["org.matrix.msc4028"]
    assert ben.get(f"{RULES}/override/.org.matrix.msc4028.encrypted_event/enabled")["enabled"]
    status = [200]
    gateway = context.cleanup.enter_context(PushGateway(lambda _: status[0]))
    room = _room(anna, ben, cleo, initial_state=[{"type": "m.room.encryption", "content": MEGOLM}])
    # Element creates these rules for "mentions only" and for "mute".
    ben.put(f"{RULES}/room/{quote(room)}", {"actions": []})
    in_room = {"kind": "event_match", "key": "room_id", "pattern": room}
    cleo.put(f"{RULES}/override/{quote(room)}", {"conditions": [in_room], "actions": []})
    for user in (ben, cleo):
        user.post(f"{API}/pushers/set", gateway.pusher(user.user))

    def pushed(user):
        own = [push for push in gateway.notifications if push["devices"][0]["pushkey"] == user.user]
        return {push["event_id"]: (push["prio"], push["counts"]["unread"]) for push in own if "event_id" in push}

    first = _send(anna, room, "m.room.encrypted", MEGOLM | {"ciphertext": "AwgA"})
    gateway.wait_until(lambda _: pushed(ben) == {first: ("high", 0)})
    assert _counts(ben, room) == (0, 0)
    assert ben.get(f"{API}/notifications")["notifications"] == []

    # A new leader must find the pending push, although the room has no unread event.
    status[0] = 503
    second = _send(anna, room, "m.room.encrypted", MEGOLM | {"ciphertext": "AwgB"})
    anna.create_room(invite=[cleo.user])
    for node in cluster.nodes.values():
        node.stop()
        node.start()
    status[0] = 200
    gateway.wait_until(lambda _: second in pushed(ben) and pushed(cleo))
    assert not {first, second} & set(pushed(cleo))


def test_reset_reports_all_left_rooms_and_a_new_session_only_removals(users):
    anna, ben, _ = users
    kicked, banned, left, forgotten = (_room(anna, ben) for _ in range(4))
    declined = anna.create_room(invite=[ben.user])
    anna.send(forgotten, "1", "old news")
    anna.post(anna.room_path(kicked, "kick"), {"user_id": ben.user})
    anna.post(anna.room_path(banned, "ban"), {"user_id": ben.user, "reason": "spam"})
    for room in (left, forgotten, declined):
        ben.post(ben.room_path(room, "leave"), {})
    ben.post(ben.room_path(forgotten, "forget"), {})
    eventually(lambda: {name for name, rooms in ben.sync()["rooms"].items() if rooms} == {"leave"}, "Ben has left")

    initial = ben.sync()["rooms"]["leave"]
    assert set(initial) == set(ben.slide(ALL_ROOMS)["rooms"]) == {kicked, banned}
    assert initial[banned]["timeline"]["events"][-1]["content"]["reason"] == "spam"

    expected = dict.fromkeys((kicked, left, forgotten, declined), "leave") | {banned: "ban"}
    classic, sliding = ben.sync("sYwAAAAAAAETXm_I"), ben.slide(ALL_ROOMS, "1/s43_1_0_1_1_1_1_4_0_1")
    for rooms in (
        {room: section["timeline"]["events"] for room, section in classic["rooms"]["leave"].items()},
        {room: section["required_state"] for room, section in sliding["rooms"].items()},
    ):
        assert {room: events[-1]["content"]["membership"] for room, events in rooms.items()} == expected
    assert "old news" not in f"{classic} {sliding}"
    assert not ben.sync(classic["next_batch"]).get("rooms") and not ben.slide(ALL_ROOMS, sliding["pos"])["rooms"]


def test_sync_and_key_changes_agree_about_a_new_unencrypted_room(users):
    anna, ben, _ = users
    since, extensions = ben.sync()["next_batch"], {"extensions": {"e2ee": {"enabled": True}}}
    position = ben.slide(extensions)["pos"]
    _room(anna, ben)
    keys = {"user_id": anna.user, "device_id": anna.device, "algorithms": [], "keys": {}, "signatures": {}}
    anna.post(f"{API}/keys/upload", {"device_keys": keys})
    response = eventually(lambda: ben.sync(since), "a key change arrives", until=lambda sync: "device_lists" in sync)
    assert response["device_lists"]["changed"] == [anna.user]
    assert ben.get(f"{API}/keys/changes?from={since}&to={response['next_batch']}")["changed"] == [anna.user]
    assert ben.slide(extensions, position)["extensions"]["e2ee"]["device_lists"]["changed"] == [anna.user]


def test_token_of_another_user_is_not_a_temporary_failure(users):
    anna, *others = users
    for number in range(10):
        anna.set_account_data("org.example.counter", {"number": number})
    token = anna.sync()["next_batch"]
    # At least one of the other accounts is in a partition with a shorter log.
    with pytest.raises(Refused) as refusal:
        for other in others:
            other.sync(token, full_state=True)
    assert (refusal.value.status, refusal.value.errcode) == (400, "M_INVALID_PARAM")


def test_manual_upgrade_copies_settings_in_either_order_of_join_and_tombstone(users):
    anna, ben, cleo = users
    old = _room(*users)
    for user in users:
        user.put(f"{RULES}/room/{quote(old)}", {"actions": []})
        user.put(f"{API}/user/{quote(user.user)}/rooms/{quote(old)}/tags/u.{user.device}", {})
    unrelated, new = _room(anna, ben), _room(anna, ben, creation_content={"predecessor": {"room_id": old}})
    for room in (unrelated, new):
        anna.set_state(old, "m.room.tombstone", {"body": "Moved", "replacement_room": room})
    cleo.join(new)
    for user in users:
        assert [rule["rule_id"] for rule in user.get(f"{RULES}/")["room"]] == [old, new]
        assert list(user.get(f"{API}/user/{quote(user.user)}/rooms/{quote(new)}/tags")["tags"]) == [f"u.{user.device}"]


def test_copied_settings_count_against_the_write_limit_of_their_owner(context):
    node = context.node(settings={"limits": {"written_mebibytes_per_user_per_day": 1}}).start()
    names = ("anna", "ben", "cleo", "dora")
    anna, *members = (context.cleanup.enter_context(Client.register(node.port, name)) for name in names)
    old = _room(anna, *members)
    new = _room(anna, *members, creation_content={"predecessor": {"room_id": old}})
    items, content = list(itertools.product(members, range(7))), {"text": "x" * 60_000}
    for user, number in items:
        user.put(f"{API}/user/{quote(user.user)}/rooms/{quote(old)}/account_data/a.{number}", content)
    anna.set_state(old, "m.room.tombstone", {"body": "Moved", "replacement_room": new})
    anna.send(new, "1", content["text"])
    for user, number in items:
        assert user.get(f"{API}/user/{quote(user.user)}/rooms/{quote(new)}/account_data/a.{number}") == content


def test_removed_state_is_absent_from_typed_fields(users):
    anna, ben, _ = users
    room = _room(anna, ben, visibility="public", creation_content={"type": ""})
    for kind, key in {"canonical_alias": "alias", "avatar": "url", "name": "name", "topic": "topic"}.items():
        anna.set_state(room, f"m.room.{kind}", {key: ""})
    anna.set_state(room, "m.room.member", {"membership": "join", "displayname": "", "avatar_url": ""}, anna.user)
    sliding = ben.slide(ALL_ROOMS)["rooms"][room]
    for entry in (
        ben.get(f"{API}/publicRooms")["chunk"][0],
        ben.get(f"/_matrix/client/v1/rooms/{quote(room)}/hierarchy")["rooms"][0],
        ben.get(f"/_matrix/client/v1/room_summary/{quote(room)}"),
        ben.get(ben.room_path(room, "joined_members"))["joined"][anna.user],
        sliding,
        sliding["heroes"][0],
    ):
        assert "" not in entry.values(), entry
