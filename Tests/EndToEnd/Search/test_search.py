"""The parameters of `POST /search`: filters, order, paging, context, state, groups and limits."""

import json
from urllib.parse import quote

import pytest
from jsonschema import Draft202012Validator

from harness import openapi, search
from harness.cluster import Cluster
from harness.matrix import Client, Refused

CLIENT = "/_matrix/client/v3"
PATH = f"{CLIENT}/search"


def _page(client, term, next_batch=None, **criteria):
    path = f"{PATH}?next_batch={quote(next_batch)}" if next_batch else PATH
    body = {"search_categories": {"room_events": {"search_term": term, **criteria}}}
    return client.post(path, body)["search_categories"]["room_events"]


def _ids(events):
    return [event["event_id"] for event in events]


def _result_ids(page):
    return _ids(result["result"] for result in page["results"])


def _found(client, term, **criteria):
    """Returns the hits of all pages as a set. No hit may occur twice."""
    found = search.event_ids(client, term, **criteria)
    assert len(found) == len(set(found))
    return set(found)


def _users(node, *names):
    return [Client.register(node.port, name) for name in names]


@pytest.mark.ci
def test_a_search_returns_pages_with_context_profiles_state_groups_and_highlights(context):
    anna, ben = _users(context.node().start(), "anna", "ben")
    room, other = search.create_room(anna), search.create_room(anna)
    ben.join(room)
    ben.set_state(room, "m.room.member", {"membership": "join", "displayname": "Ben", "avatar_url": "mxc://a/b"}, ben.user)
    elsewhere = search.send(anna, other, "Teapots are round")
    before = [search.send(ben, room, f"before {number}") for number in range(3)]
    hit = search.send(anna, room, "coffee")
    after = [search.send(anna, room, f"after {number}") for number in range(2)]
    edit = search.edit(anna, room, hit, "green TEA")
    ben.set_state(room, "m.room.member", {"membership": "join", "displayname": "Later"}, ben.user)

    criteria = {
        "order_by": "recent",
        "filter": {"limit": 1},
        "event_context": {"before_limit": 2, "after_limit": 1, "include_profile": True},
        "include_state": True,
        "groupings": {"group_by": [{"key": "room_id"}, {"key": "sender"}]},
    }
    page = _page(anna, "tea", **criteria)
    assert (_result_ids(page), page["count"], page["highlights"]) == ([hit], 2, ["TEA"])
    (result,) = page["results"]
    assert result["result"]["content"]["body"] == "coffee" and result["result"]["room_id"] == room
    assert result["result"]["unsigned"]["m.relations"]["m.replace"]["event_id"] == edit
    around = result["context"]
    assert (_ids(around["events_before"]), _ids(around["events_after"])) == (before[:0:-1], after[:1])
    assert around["profile_info"].keys() == {anna.user, ben.user}
    assert around["profile_info"][ben.user] == {"displayname": "Ben", "avatar_url": "mxc://a/b"}
    for direction, token, expected in (("b", around["start"], before[0]), ("f", around["end"], after[1])):
        messages = anna.get(anna.room_path(room, f"messages?dir={direction}&limit=1&from={quote(token)}"))
        assert _ids(messages["chunk"]) == [expected]
    assert page["state"] == {room: anna.get(anna.room_path(room, "state"))}
    group = {"order": 1, "results": [hit]}
    assert page["groups"] == {"room_id": {room: group}, "sender": {anna.user: group}}

    last = _page(anna, "tea", page["next_batch"], **criteria)
    assert (_result_ids(last), last["count"], last["highlights"]) == ([elsewhere], 2, ["Teapots"])
    assert "next_batch" not in last
    assert _page(ben, "teapots") == {"count": 0, "highlights": [], "results": []}


def test_a_full_response_conforms_to_the_matrix_schema(context):
    (anna,) = _users(context.node().start(), "anna")
    room = search.create_room(anna, topic="tea")
    search.send(anna, room, "tea")
    criteria = {"event_context": {"include_profile": True}, "include_state": True, "filter": {"limit": 1}}
    page = _page(anna, "tea", groupings={"group_by": [{"key": "sender"}]}, **criteria)
    assert page.keys() == {"count", "groups", "highlights", "next_batch", "results", "state"}
    document = openapi.whole()
    schema = document["paths"][PATH]["post"]["responses"]["200"]["content"]["application/json"]["schema"]
    validator = Draft202012Validator(schema | {"components": document["components"]})
    validator.validate({"search_categories": {"room_events": page}})
    assert anna.post(PATH, {"search_categories": {}}) == {"search_categories": {}}


def test_keys_and_filters_select_results(context):
    anna, ben = _users(context.node().start(), "anna", "ben")
    room, other = search.create_room(anna), search.create_room(anna)
    ben.join(room)
    name = anna.set_state(room, "m.room.name", {"name": "Tea room"})
    topic = anna.set_state(room, "m.room.topic", {"topic": "All about tea"})
    text = search.send(ben, room, "tea")
    file = search.send(anna, room, "a list", msgtype="m.file", filename="tea_prices.pdf", url="mxc://a/b")
    elsewhere = search.send(anna, other, "tea")
    anna.put(anna.room_path(room, "send/org.example.note/1"), {"body": "tea"})
    search.send(anna, room, "other fields", name="tea", topic="tea", formatted_body="tea")
    everything = {name, topic, text, file, elsewhere}

    for criteria, expected in [
        ({}, everything),
        ({"keys": ["content.body"]}, {text, file, elsewhere}),
        ({"keys": ["content.name", "content.topic"]}, {name, topic}),
        ({"keys": []}, set()),
        ({"filter": {"rooms": [other, "!unknown:example.org"]}}, {elsewhere}),
        ({"filter": {"not_rooms": [other]}}, everything - {elsewhere}),
        ({"filter": {"senders": [ben.user]}}, {text}),
        ({"filter": {"not_senders": [ben.user]}}, everything - {text}),
        ({"filter": {"types": ["m.room.t*"]}}, {topic}),
        ({"filter": {"not_types": ["m.room.message"]}}, {name, topic}),
        ({"filter": {"contains_url": True}}, {file}),
        ({"filter": {"contains_url": False}}, everything - {file}),
    ]:
        assert _found(anna, "tea", **criteria) == expected, criteria
    assert _found(anna, " ... ") == set()


def test_a_room_filter_includes_the_predecessors_that_the_user_may_read(context):
    anna, ben = _users(context.node().start(), "anna", "ben")
    rooms, sent = [search.create_room(anna)], []
    for _ in range(2):
        sent.append(search.send(anna, rooms[-1], "tea"))
        rooms.append(anna.post(anna.room_path(rooms[-1], "upgrade"), {"new_version": "11"})["replacement_room"])
    sent.append(search.send(anna, rooms[-1], "tea"))
    ben.join(rooms[2])

    assert _found(anna, "tea", filter={"rooms": [rooms[2]]}) == set(sent)
    assert _found(anna, "tea", filter={"rooms": [rooms[1]]}) == set(sent[:2])
    assert _found(anna, "tea", filter={"rooms": [rooms[2]], "not_rooms": [rooms[1]]}) == {sent[0], sent[2]}
    assert _found(ben, "tea", filter={"rooms": [rooms[2]]}) == {sent[2]}


def test_a_former_member_searches_what_was_visible_until_the_room_is_forgotten(context):
    anna, ben = _users(context.node().start(), "anna", "ben")
    room, public = search.create_room(anna, "joined", topic="old"), search.create_room(anna, "world_readable")
    search.send(anna, public, "tea")
    anna.post(anna.room_path(public, "invite"), {"user_id": ben.user})
    search.send(anna, room, "tea before")
    ben.join(room)
    visible = search.send(anna, room, "tea")
    ben.post(ben.room_path(room, "leave"), {})
    search.send(anna, room, "tea afterwards")
    anna.set_state(room, "m.room.topic", {"topic": "afterwards"})

    page = _page(ben, "tea", event_context={"before_limit": 50, "after_limit": 50}, include_state=True)
    assert (_result_ids(page), page["count"]) == ([visible], 1)
    assert "tea before" not in json.dumps(page) and "afterwards" not in json.dumps(page)
    assert [event["content"]["topic"] for event in page["state"][room] if event["type"] == "m.room.topic"] == ["old"]
    assert _found(ben, "tea", filter={"rooms": [public]}) == set()
    ben.post(ben.room_path(room, "forget"), {})
    assert _found(ben, "tea") == _found(ben, "tea", filter={"rooms": [room]}) == set()


def test_ignored_users_are_absent_from_results_and_context(context):
    anna, ben = _users(context.node().start(), "anna", "ben")
    room = search.create_room(anna)
    ben.join(room)
    first, ignored, last = (search.send(user, room, "tea") for user in (anna, ben, anna))
    assert _found(anna, "tea") == {first, ignored, last}
    anna.set_account_data("m.ignored_user_list", {"ignored_users": {ben.user: {}}})
    page = _page(anna, "tea", order_by="recent", event_context={"before_limit": 1, "after_limit": 0})
    assert (_result_ids(page), page["count"]) == ([last, first], 2)
    assert _ids(page["results"][0]["context"]["events_before"]) == [first]


@pytest.mark.timeout(180)
def test_pages_from_alternating_nodes_with_and_without_an_index_are_complete(context):
    testing = search.CURRENT_INDEX | {"search_work_limit": 300}
    cluster = Cluster(context, 3, {"partitions": {"count": 4}, "testing": testing})
    indexed, plain, _ = cluster.nodes.values()
    search.restart(plain, search.NO_INDEX)
    anna = Client.register(indexed.port, "anna")
    rooms = [search.create_room(anna) for _ in range(3)]
    expected = []
    for number in range(1_200):
        is_hit = number % 23 == 0
        event_id = search.send(anna, rooms[number % 3], "needle" + " x" * (number % 53) if is_hit else "hay")
        expected += [event_id] * is_hit
    search.await_index(indexed)
    clients = [anna, anna.clone(plain.port)]
    assert "next_batch" not in _page(clients[0], "absent") and "next_batch" in _page(clients[1], "absent")

    for order in ("recent", "rank"):
        pages = [_page(anna, "needle", order_by=order, filter={"limit": 4})]
        while "next_batch" in pages[-1]:
            assert len(pages) < 200, "paging does not end"
            client = clients[len(pages) % 2]
            pages.append(_page(client, "needle", pages[-1]["next_batch"], order_by=order, filter={"limit": 4}))
        results = [result for page in pages for result in page["results"]]
        assert sorted(_ids(result["result"] for result in results)) == sorted(expected), order
        assert pages[-1]["count"] == len(expected)
        key = (lambda result: result["rank"]) if order == "rank" else (lambda result: result["result"]["origin_server_ts"])
        ordered = pages[0]["results"] if order == "rank" else results
        assert len({key(result) for result in ordered}) > 1 and ordered == sorted(ordered, key=key, reverse=True)

    # Each message is found at once on a node other than the one that acknowledged it.
    for number in range(30):
        event_id = search.send(clients[number % 2], rooms[number % 3], f"fresh{number:02}")
        assert event_id in _result_ids(_page(clients[1 - number % 2], f"fresh{number:02}", order_by="recent"))


def test_context_counts_towards_the_size_of_a_page(context):
    (anna,) = _users(context.node().start(), "anna")
    room = search.create_room(anna)
    sent = {search.send(anna, room, "tea " + "x" * 50_000) for _ in range(40)}
    pages = list(search.responses(anna, "tea", filter={"limit": 40}, event_context={}))
    assert len(pages) > 5 and max(len(body) for body, _ in pages) < 3 << 20
    assert sorted(event_id for _, page in pages for event_id in _result_ids(page)) == sorted(sent)


def test_highlighting_counts_towards_the_size_of_a_page(context):
    (anna,) = _users(context.node().start(), "anna")
    room = search.create_room(anna)
    sent = {search.send(anna, room, "a " * 2_048) for _ in range(40)}
    assert len(_page(anna, "a", filter={"limit": 40})["results"]) <= 16
    assert _found(anna, "a", filter={"limit": 40}) == sent


def test_text_that_grows_when_folded_counts_towards_the_work_limit(context):
    node = context.node(settings={"testing": {**search.NO_INDEX, "search_work_limit": 1_000}}).start()
    (anna,) = _users(node, "anna")
    room = search.create_room(anna)
    # Each message costs 12 units by its size, and 71 after folding.
    for _ in range(64):
        search.send(anna, room, "\ufdfa" * 1_000)
    assert "next_batch" in _page(anna, "absent")


def test_the_search_rate_limit_and_languages_follow_the_configuration(context):
    settings = {"rate_limits": {"search_per_second": 0.001, "search_burst": 2}, "search": {"languages": ["spanish"]}}
    anna, ben = _users(context.node(settings=settings).start(), "anna", "ben")
    room = search.create_room(anna)
    spanish = search.send(anna, room, "hablar")
    search.send(anna, room, "run")
    assert _found(anna, "hablando") == {spanish}
    assert _found(anna, "running") == set()
    with pytest.raises(Refused) as refused:
        _page(anna, "run")
    assert (refused.value.status, refused.value.errcode) == (429, "M_LIMIT_EXCEEDED")
    assert _page(ben, "run")["results"] == []
    anna.get(anna.room_path(room, "messages?dir=b"))
