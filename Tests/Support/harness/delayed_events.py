"""The requests of delayed events (MSC4140), in the form that matrix-js-sdk sends them."""

from .matrix import Client

PATH = "/_matrix/client/unstable/org.matrix.msc4140/delayed_events"


def schedule(client, room, path, content, seconds):
    """Schedules an event and returns its delay ID. `path` starts with `send/` or `state/`."""
    query = f"?org.matrix.msc4140.delay={round(seconds * 1_000)}"
    return client.put(client.room_path(room, path) + query, content)["delay_id"]


def update(port, delay_id, action):
    """Restarts, cancels or sends a delayed event without an access token."""
    with Client(port) as anonymous:
        assert anonymous.post(f"{PATH}/{delay_id}/{action}", {}) == {}


def pending(client):
    """Returns the user's delayed events."""
    return client.get(PATH)["delayed_events"]
