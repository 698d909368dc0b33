"""Records what a server shows to the clients of a `World`. The same code reads Synapse and Warbler.

A view maps (kind, session name, subject) to a response body, or to `Denied`.
"""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from urllib.parse import quote

from . import media
from .devices import API, KEY_ALGORITHM
from .node import SERVER_NAME
from .synapse_accounts import DEHYDRATED
from .synapse_world import SLIDING
from .wire import Connection

_V1 = "/_matrix/client/v1"
_SLIDE = "/_matrix/client/unstable/org.matrix.simplified_msc3575/sync"
_FILTER = quote(
    json.dumps({"room": {"include_leave": True, "timeline": {"limit": 99, "unread_thread_notifications": True}}})
)


@dataclass
class Denied:
    """An error response."""

    status: int
    errcode: str
    soft_logout: bool


class _Reader(Connection):
    """A connection that obeys rate limits, as a client does."""

    def __init__(self, port, token=None):
        super().__init__(port, token=token, timeout=120)

    def read(self, path, body=None, token=None, parse=lambda response: response.json()):
        while (response := self.request("GET" if body is None else "POST", path, body, token=token)).status == 429:
            time.sleep(response.json()["retry_after_ms"] / 1000)
        if response.status == 200:
            return parse(response)
        return Denied(response.status, response.json()["errcode"], response.json().get("soft_logout", False))

    def pages(self, path, token=None):
        """Returns the events of all pages."""
        events = []
        while not isinstance(page := self.read(path + (f"&from={quote(token)}" if token else "")), Denied):
            events += page["chunk"]
            if not (token := page.get("end") or page.get("next_batch")):
                return events
        return page


def _rooms(world, reader):
    for name, room in world.rooms.items():
        yield "state", name, reader.read(f"{API}/rooms/{room}/state")
        yield "messages", name, reader.pages(f"{API}/rooms/{room}/messages?dir=b&limit=9")
        yield "threads", name, reader.pages(f"{_V1}/rooms/{room}/threads?limit=9")
        yield "aliases", name, reader.read(f"{API}/rooms/{room}/aliases")
        events = [reader.read(f"{API}/rooms/{room}/event/{quote(event, safe='')}") for event in world.events[room]]
        yield "events", name, [event for event in events if not isinstance(event, Denied)]
        for label, event in world.landmarks.items():
            if event in world.events[room]:
                yield "relations", label, reader.pages(f"{_V1}/rooms/{room}/relations/{quote(event, safe='')}?limit=2")
    yield "sync", "", reader.read(f"{API}/sync?filter={_FILTER}&org.matrix.msc4222.use_state_after=true")
    yield "sliding sync", "", reader.read(_SLIDE, SLIDING | {"conn_id": "new"})


def _file(response):
    headers = response.headers
    return media.digest(response.body), headers["content-type"].partition(";")[0], headers["content-disposition"]


def _account(world, reader, user):
    users = sorted({session["user_id"] for session in world.sessions.values()})
    for path in ("devices", "pushers", "pushrules/", "account/3pid", "room_keys/version", "publicRooms"):
        yield path, "", reader.read(f"{API}/{path}")
    for number in range(4):
        yield "backup", number, reader.read(f"{API}/room_keys/keys?version={number}")
        yield "filter", number, reader.read(f"{API}/user/{user}/filter/{number}")
    for other in users:
        yield "profile", other, reader.read(f"{API}/profile/{other}")
    yield "alias", "", reader.read(f"{API}/directory/room/%23v12:{SERVER_NAME}")
    yield "keys", "", reader.read(f"{API}/keys/query", {"device_keys": dict.fromkeys(users, [])})
    yield "dehydrated device", "", reader.read(DEHYDRATED)
    for name, place in world.media.items():
        yield "media", name, reader.read(f"{_V1}/media/download/{place}", parse=_file)


def _saved_pages(world, reader, session):
    for name, endpoint, token in {tuple(rest) for owner, *rest in world.pages if owner == session}:
        path = f"{_V1 if endpoint.startswith('relations') else API}/rooms/{world.rooms[name]}/{endpoint}"
        if endpoint == "members":
            yield "saved members", (name, token), reader.pages(f"{path}?at={token}")
            continue
        for direction in "bf":
            yield (
                "saved page",
                (name, endpoint, token, direction),
                reader.pages(f"{path}?dir={direction}&limit=99", token),
            )


def observe(world, port, readers=None):
    """Returns the view of requests that change nothing. `readers` selects some of the world's readers."""

    def observe_as(name):
        session = world.sessions[name]
        with _Reader(port, session["access_token"]) as reader:
            found = [
                *_rooms(world, reader),
                *_account(world, reader, session["user_id"]),
                *_saved_pages(world, reader, name),
            ]
        return {(kind, name, subject): value for kind, subject, value in found}

    with ThreadPoolExecutor() as pool, _Reader(port) as reader:
        view = {key: value for part in pool.map(observe_as, readers or world.readers) for key, value in part.items()}
        for name, session in world.sessions.items():
            view["whoami", name, ""] = reader.read(f"{API}/account/whoami", token=session["access_token"])
    return view


def consume(world, port):
    """Returns the view of requests that change the server: it drains queues and keys, refreshes and logs in."""
    view, ben = {}, world.sessions["ben"]
    for index, (name, since, position, _) in enumerate(world.syncs):
        with _Reader(port, world.sessions[name]["access_token"]) as reader:
            query = "&filter=0" if name == "ben" else ""
            view["saved sync", name, index] = response = reader.read(f"{API}/sync?since={since}{query}")
            assert not isinstance(response, Denied), response
            view["key changes", name, index] = reader.read(
                f"{API}/keys/changes?from={since}&to={response['next_batch']}"
            )
            view["saved position", name, index] = reader.read(f"{_SLIDE}?pos={quote(position)}", SLIDING)
    with _Reader(port, ben["access_token"]) as reader:
        view["inbox", "ben", "dehydrated"] = reader.read(f"{DEHYDRATED}/DRY/events")["events"]
        inbox, page = [], reader.read(f"{API}/sync")
        while events := page.get("to_device", {}).get("events"):
            inbox += events
            page = reader.read(f"{API}/sync?since={page['next_batch']}")
        view["inbox", "ben", ""] = inbox
        claim = {"one_time_keys": {ben["user_id"]: {ben["device_id"]: KEY_ALGORITHM}}}
        view["claims", "ben", ""] = [reader.read(f"{API}/keys/claim", claim)["one_time_keys"] for _ in range(5)]
    with _Reader(port) as reader:

        def identify(tokens):
            return (
                tokens
                if isinstance(tokens, Denied)
                else reader.read(f"{API}/account/whoami", token=tokens["access_token"])
            )

        for name, token in world.refresh_tokens.items():
            for use in ("first", "second"):
                view["refresh", name, use] = identify(reader.read(f"{API}/refresh", {"refresh_token": token}))
        # The second login of a user checks the hash with which Warbler has replaced the imported one.
        for index, (name, password) in enumerate(
            [*world.logins, *(pair for pair in world.logins if pair[0] in world.readers)]
        ):
            body = {"type": "m.login.password", "user": name, "password": password, "device_id": "NEW"}
            view["login", name, index] = identify(reader.read(f"{API}/login", body))
    return view
