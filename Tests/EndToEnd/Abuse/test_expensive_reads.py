"""Data that is cheap to write but could be expensive to read. The cost of every read must be bounded."""

import threading
from urllib.parse import quote

import pytest

from harness.matrix import Client, now
from harness.push_gateway import PushGateway

API = "/_matrix/client/v3"
LARGE = "a" * 60_000
ACCENTS = "é" * 30_000
PUSH_SETTINGS = {"push": {"allowed_private_networks": ["127.0.0.1"]}}


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_search_is_fast_for_worst_case_terms(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    topic = "Tea for all " + LARGE[:30_000]
    room = anna.create_room(visibility="public", preset="public_chat", topic=topic)

    def found(term):
        begun = now()
        page = anna.post(f"{API}/publicRooms", {"filter": {"generic_search_term": term}})
        assert now() - begun < 1, f"{len(term)} characters took {now() - begun:.1f} s"
        return [each["room_id"] for each in page["chunk"]]

    assert found("FOR all") == [room]
    assert found("a" * 100 + "b" + "a" * 100) == []
    assert found("a" * 5_000 + "b" + "a" * 5_000) == [room], "only the start of a search term should be used"
    node.stop()


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_space_hierarchy_pages_have_a_bounded_size(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    top, *spaces = (anna.create_room(creation_content={"type": "m.space"}) for _ in range(4))
    via = {"via": ["warbler.test"]}
    for space in spaces:
        anna.set_state(top, "m.space.child", via, space)
        for number in range(40):
            anna.set_state(space, "m.space.child", via | {"x": LARGE}, f"!{number}:warbler.test")
    returned, pagination = [], ""
    while pagination is not None:
        response = anna.connection.request("GET", f"/_matrix/client/v1/rooms/{quote(top)}/hierarchy{pagination}")
        assert len(response.body) < 5 << 20, len(response.body)
        page = response.json()
        returned += [each["room_id"] for each in page["rooms"]]
        pagination = f"?from={page['next_batch']}" if "next_batch" in page else None
    assert sorted(returned) == sorted([top, *spaces])
    node.stop()


def _pair(node, gateway, sender, recipient):
    """Creates two users in a room. The second user has a pusher."""
    first, second = (Client.register(node.port, name) for name in (sender, recipient))
    room = first.create_room(preset="public_chat")
    second.join(room)
    second.post(f"{API}/pushers/set", gateway.pusher(recipient))
    # Push delivery begins shortly after the node starts.
    _seconds_until_pushed(gateway, first, room)
    return first, second, room


def _seconds_until_pushed(gateway, client, room):
    begun = now()
    event = client.send(room, str(begun), "hello")
    gateway.wait_until(lambda pushes: any(one.get("event_id") == event for one in pushes), 10)
    return now() - begun


@pytest.mark.timeout(90)
def test_expensive_push_rules_do_not_delay_pushes_to_other_users(context):
    with PushGateway() as gateway:
        node = context.node(settings=PUSH_SETTINGS).start()
        anna, _, normal_room = _pair(node, gateway, "anna", "ben")
        mallory, oscar, attack_room = _pair(node, gateway, "mallory", "oscar")
        # All conditions except the last one match, and only at the end of the text.
        conditions = [{"kind": "event_match", "key": "content.body", "pattern": "z"}] * 31
        conditions.append({"kind": "room_member_count", "is": "0"})
        for number in range(60):
            rule = {"conditions": conditions, "actions": ["notify"]}
            oscar.put(f"{API}/pushrules/global/override/r{number}", rule)
        for number in range(4):
            mallory.send(attack_room, str(number), ACCENTS + " z")
        seconds = _seconds_until_pushed(gateway, anna, normal_room)
        assert seconds < 3, f"{seconds:.1f} s"
        node.stop()


@pytest.mark.timeout(60)
def test_notification_pages_have_a_bounded_size(context):
    node = context.node().start()
    anna, ben = (Client.register(node.port, name) for name in ("anna", "ben"))
    room = anna.create_room(preset="public_chat")
    ben.join(room)
    sent = [anna.send(room, str(number), LARGE) for number in range(80)]
    returned, pagination = [], ""
    while pagination is not None:
        response = ben.connection.request("GET", f"{API}/notifications?limit=1000{pagination}")
        assert len(response.body) < 3 << 20, len(response.body)
        page = response.json()
        returned += [each["event"]["event_id"] for each in page["notifications"]]
        pagination = f"&from={page['next_token']}" if "next_token" in page else None
    assert returned == sent[::-1]
    node.stop()


@pytest.mark.timeout(90)
def test_repeated_unread_recounts_do_not_delay_pushes_to_other_users(context):
    with PushGateway() as gateway:
        node = context.node(settings=PUSH_SETTINGS).start()
        anna, _, normal_room = _pair(node, gateway, "anna", "ben")
        sender, mallory, unread_room = _pair(node, gateway, "cleo", "mallory")
        for number in range(30):
            sender.send(unread_room, str(number), ACCENTS)
        for number in range(25):
            rule = {"pattern": f"{number}" + "?" * 200, "actions": ["notify"]}
            mallory.put(f"{API}/pushrules/global/content/r{number}", rule)
        attack_room = mallory.create_room()
        running, stopping = threading.Event(), threading.Event()

        def force_recounts():
            """Changes a rule, which invalidates all unread counts, and sends, which may update the sender's badge."""
            iteration = 0
            while not stopping.wait(0.02):
                iteration += 1
                mallory.put(f"{API}/pushrules/global/content/r0/enabled", {"enabled": iteration % 2 == 0})
                mallory.send(attack_room, str(iteration), "x")
                if iteration == 40:
                    running.set()

        thread = threading.Thread(target=force_recounts)
        thread.start()
        try:
            assert running.wait(30)
            seconds = _seconds_until_pushed(gateway, anna, normal_room)
        finally:
            stopping.set()
            thread.join()
        assert seconds < 3, f"{seconds:.1f} s"
        node.stop()
