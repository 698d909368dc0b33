"""Rooms whose messages expire, and the exports of legal holds."""

import json

from .eventually import eventually
from .history import page_to_start
from .remote_cli import PUBLIC

RETENTION_SETTINGS = {"partitions": {"count": 4}, "server": PUBLIC, "testing": {"expiry_interval_seconds": 1}}
DEFERRED = "deferred by a legal hold"


def message_bodies(client, room):
    """Returns the set of message bodies that the client can read in the room."""
    return {event["content"]["body"] for event in page_to_start(client, room) if "body" in event["content"]}


def wait_for_expiry(client, room):
    """Waits until the client can read no message in the room."""
    eventually(lambda: not message_bodies(client, room), "the room's messages have expired")


def short_lived_room(client, **options):
    """Creates a room whose messages expire after one millisecond."""
    state = [{"type": "m.room.retention", "content": {"max_lifetime": 1}}]
    return client.create_room(initial_state=state, **options)


def exported_events(directory):
    """Returns the events of an export by ID."""
    events = map(json.loads, (directory / "events.jsonl").read_text().splitlines())
    return {event["event_id"]: event for event in events}
