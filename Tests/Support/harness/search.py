"""Requests to `POST /search`, the events that change its results, and control of the search index."""

import itertools
import json
from urllib.parse import quote

from .eventually import eventually
from .history import page_to_start

PENDING_ROOMS = "warbler_search_index_pending_rooms"
INDEX_DIRECTORY = "search-index"

#: Values of the `testing` section. A stale index is updated only at startup and when a room has a new full block.
CURRENT_INDEX = {"search_index": True, "search_index_quiet_seconds": 0}
STALE_INDEX = {"search_index": True, "search_index_quiet_seconds": 86_400}
NO_INDEX = {"search_index": False}

_transactions = itertools.count()


def responses(client, term, **criteria):
    """Yields the body of each response as bytes, and its `room_events`, until there is no `next_batch`."""
    request, query = {"search_categories": {"room_events": {"search_term": term, **criteria}}}, ""
    for _ in range(10_000):
        response = client.connection.request("POST", f"/_matrix/client/v3/search{query}", request)
        assert response.status == 200, f"{response.status} {response.body}"
        page = json.loads(response.body)["search_categories"]["room_events"]
        yield response.body, page
        if not page.get("next_batch"):
            return
        query = f"?next_batch={quote(page['next_batch'], safe='')}"
    raise AssertionError("paging does not end")


def results(client, term, **criteria):
    """Yields the results of all pages."""
    for _, page in responses(client, term, **criteria):
        yield from page["results"]


def event_ids(client, term, **criteria):
    return [result["result"]["event_id"] for result in results(client, term, **criteria)]


def send(client, room, body, ts=None, **content):
    """Sends a message. An application service can choose its timestamp with `ts`."""
    path = client.room_path(room, f"send/m.room.message/search{next(_transactions)}") + (f"?ts={ts}" if ts else "")
    return client.put(path, {"msgtype": "m.text", "body": body, **content})["event_id"]


def edit(client, room, event_id, body, fallback="* edited"):
    relation = {"rel_type": "m.replace", "event_id": event_id}
    return send(client, room, fallback, **{"m.new_content": {"msgtype": "m.text", "body": body}, "m.relates_to": relation})


def redact(client, room, event_id):
    client.put(client.room_path(room, f"redact/{quote(event_id)}/search{next(_transactions)}"), {})


def create_room(client, visibility="shared", **options):
    """Creates a room that anybody can join."""
    state = [{"type": "m.room.history_visibility", "content": {"history_visibility": visibility}}]
    return client.create_room(preset="public_chat", initial_state=state, **options)


def expire_messages(node, creator, room):
    """Makes the present messages of a room expire, but not later ones.

    `testing.expiry_interval_seconds` and `testing.room_retention_delay_seconds` must be 1.
    """
    creator.set_state(room, "m.room.retention", {"max_lifetime": 1})
    node.cli("retention", "set", "--room-min", "1s", "--yes")
    eventually(lambda: all("state_key" in event for event in page_to_start(creator, room)), "the messages have expired")
    node.cli("retention", "set", "--ignore-rooms", "--yes")
    creator.set_state(room, "m.room.retention", {})


def restart(node, testing):
    """Starts a node again with changed values in the `testing` section."""
    node.stop(120)
    node.settings = node.settings | {"testing": node.settings.get("testing", {}) | testing}
    node.write_config()
    return node.start(600)


def await_index(node, seconds=60):
    """Waits until a node has indexed every room."""
    eventually(lambda: node.metric(PENDING_ROOMS), "the search index is complete", seconds, until=lambda rooms: rooms == 0)
    assert node.metric("warbler_search_index_bytes") > 0
