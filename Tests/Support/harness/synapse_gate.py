"""Makes a race between two requests to Synapse deterministic, so that a room forks in every run."""

import json
import socket
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

_FIELD = "org.example.gate"
_PARENTS = Path("parents.json")


class Gate:
    """A Synapse module that delays a marked event after Synapse has chosen its parents, or chooses the parents."""

    def __init__(self, config, api):
        async def wait(event, state):
            if port := event.content.get(_FIELD):
                await api.http_client.get_json(f"http://127.0.0.1:{port}/")
            return True, None

        async def parents(room, newest=api._store.get_prev_events_for_room):
            return json.loads(_PARENTS.read_text()) if _PARENTS.exists() else await newest(room)

        api.register_third_party_rules_callbacks(check_event_allowed=wait)
        api._store.get_prev_events_for_room = parents


@contextmanager
def branching(synapse, *parents):
    """Makes the events of the block children of `parents`, as a federated server would that knows no newer event."""
    path = synapse.folder / _PARENTS
    path.write_text(json.dumps(parents))
    try:
        yield
    finally:
        path.unlink()


@contextmanager
def overtaken(client, room, path, content):
    """Sends an event that Synapse builds before the block and stores after it.

    Synapse has one queue for a room's membership events and one for its other events. The block must use the queue
    that this event does not occupy.
    """
    with ThreadPoolExecutor() as pool, client.clone() as sender, socket.create_server(("127.0.0.1", 0)) as gate:
        gate.settimeout(60)
        request = pool.submit(sender.put, sender.room_path(room, path), content | {_FIELD: gate.getsockname()[1]})
        with gate.accept()[0] as connection:
            connection.recv(65536)
            yield
            connection.sendall(b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\n{}")
            request.result()
