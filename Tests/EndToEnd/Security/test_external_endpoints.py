"""Calls every endpoint as an external account, without a token, and as a member of staff for comparison."""

import json
import re
from itertools import count
from urllib.parse import quote, urlencode

import pytest

from harness import hostile
from harness.admin_commands import call_as_root
from harness.appservice_recorder import Recorder
from harness.appservices import add_service
from harness.delivery import DELIVERY_SETTINGS
from harness.matrix import Client
from harness.node import SERVER_NAME
from harness.refusals import refusal
from harness.remote_cli import PUBLIC

V3 = "/_matrix/client/v3"
#: It differs from the password in the sample requests, so those requests close no account.
PASSWORD = "not in any sample request"
PEER = "@cheeky_monkey:matrix.org"
#: Further bodies, for the endpoints whose samples ask for nothing that exists here.
BODIES = {
    "/user_directory/search": {"search_term": "cana"},
    "/publicRooms": {},
    "/search": {"search_categories": {"room_events": {"search_term": "secret", "filter": {"rooms": ["!ROOM"]}}}},
    "/keys/query": {"device_keys": {PEER: []}},
    "/keys/claim": {"one_time_keys": {PEER: {"PHONE": "signed_curve25519"}}},
    "/sendToDevice/{eventType}/{txnId}": {"messages": {PEER: {"*": {}}}},
    "/createRoom": {"is_direct": True, "invite": [PEER]},
    "/state/{eventType}/{stateKey}": {"membership": "invite"},
}
#: The ends of some paths on which the same requests must reveal something to staff.
REVEALING = """
    /user_directory/search /publicRooms /search /keys/query /keys/claim /createRoom /profile/{userId} /{keyName}
    /directory/room/{roomAlias} /list/room/{roomId} /room_summary/{roomIdOrAlias} /hierarchy /messages /state /members
    /context/{eventId} /event/{eventId} /aliases /join /join/{roomIdOrAlias} /knock/{roomIdOrAlias} /invite
    /{roomId}/report /{userId}/report msc3575/sync /protocols /user/{protocol} /location/{protocol}
""".split()


def state(kind, key="", **content):
    return {"type": kind, "state_key": key, "content": content}


def shape(value):
    """Returns JSON without the values that differ between any two responses, such as tokens."""
    if isinstance(value, dict):
        return {key: item if key in ("errcode", "error", "visibility") else shape(item) for key, item in value.items()}
    return [shape(item) for item in value] if isinstance(value, list) else type(value).__name__


class Company:
    """A server on which all hidden names and texts contain the word `canary`."""

    def __init__(self, context):
        settings = DELIVERY_SETTINGS | {"partitions": {"count": 2}, "mcp": {"enabled": True}, "server": PUBLIC | {"registration": "closed"}}
        self.node, self.numbers = context.node(settings=settings).start(), count()
        bridge = Recorder(context, protocols=["x"])
        bridge.answer = lambda path: {"instances": ["canary"]} if "/protocol/" in path else ["canary"]
        add_service(context, self.node, bridge.registration)
        self.host, self.staff = self.create("host"), self.create("staff")
        self.external = self.create("partner", expires="2099-01-01")
        self.hidden = self.create("hidden", display_name="canary")
        keys = {"user_id": self.hidden.user, "device_id": "PHONE", "algorithms": ["canary"], "keys": {}, "signatures": {}}
        self.hidden.post(f"{V3}/keys/upload", {"device_keys": keys, "fallback_keys": {"signed_curve25519:1": "canary"}})
        self.space = self.host.create_room(creation_content={"type": "m.space"}, power_level_content_override={"users_default": 50})
        for client in (self.external, self.staff):
            self.host.post(self.host.room_path(self.space, "invite"), {"user_id": client.user})
            client.join(self.space)
        self.rooms = [self.hidden_room(rule) for rule in ("public", "knock", "restricted", "invite")]

    def create(self, name, **fields):
        response = call_as_root(self.node, "user.create", {"name": name, "password": PASSWORD, **fields})
        assert response["ok"], response
        return self.log_in(Client(self.node.port, response["result"]["user_id"]))

    def log_in(self, client):
        body = {"type": "m.login.password", "user": client.user, "password": PASSWORD, "device_id": "PHONE"}
        client.connection.token = client.post(f"{V3}/login", body)["access_token"]
        return client

    def hidden_room(self, rule):
        initial = [
            state("m.room.join_rules", join_rule=rule, allow=[{"type": "m.room_membership", "room_id": self.space}]),
            state("m.room.history_visibility", history_visibility="world_readable"),
        ]
        room = self.hidden.create_room(name="canary", room_alias_name=rule, visibility="public", initial_state=initial)
        self.host.set_state(self.space, "m.space.child", {"via": [SERVER_NAME]}, room)
        return room, f"#{rule}:{SERVER_NAME}", self.hidden.send(room, rule, "secret canary")

    def pairs(self):
        """Yields a hidden target together with one that does not exist, each as (user, room, alias, event)."""
        absent, event = f"@absent:{SERVER_NAME}", "$" + "A" * 43
        for room, alias, sent in self.rooms:
            unknown = "!AAAA" + room[5:]
            yield (self.hidden.user, room, alias, sent), (absent, unknown, f"#absent:{SERVER_NAME}", event)
            yield (None, room, room, sent), (None, unknown, unknown, event)
        yield (self.hidden.user, self.space, self.space, sent), (absent, self.space, self.space, event)

    def build(self, client, request, body, target):
        user, room, alias, event = target
        user = user or client.user
        values = {
            "roomId": room, "roomIdOrAlias": alias, "roomAlias": alias, "userId": user, "eventId": event, "stateKey": user,
            "eventType": "m.room.member" if "stateKey" in request.template else "m.room.name", "txnId": "TXN",
            "keyName": "displayname", "receiptType": "m.read", "dir": "b", "ts": "1", "user_id": user, "userid": user,
            "alias": alias, "username": user[1:].partition(":")[0], "version": "1", "kind": "room", "ruleId": room,
        }  # fmt: skip
        text = json.dumps([request.segments, body], default=str)
        for old, new in {PEER: user, "@alice:example.com": user, "!ROOM": room, "$EVENT": event}.items():
            text = text.replace(old, new)
        segments, body = json.loads(text)
        path = re.sub(r"\{(\w+)\}", lambda name: quote((values | segments).get(name[1], "x"), safe=""), request.template)
        path += "?" + urlencode({name: values[name] for name in request.query if name in values})
        return path, None if body is None else (urlencode(body) if request.is_form else json.dumps(body)).encode()

    def observe(self, client, method, path, body, target):
        """Returns whether the response contains the canary, and its form without the target's own IDs."""
        response = client.connection.request(method, path.replace("TXN", f"t{next(self.numbers)}"), body)
        text = response.body.decode(errors="replace")
        assert response.status < 500 and response.status != 429, (method, path, text)
        if client.token and re.search(r"/logout(/all)?\?", path):
            self.log_in(client)
        for name in filter(None, target):
            text = text.replace(name, "TARGET")
        return "canary" in text, response.status, shape(json.loads(text)) if text.startswith(("{", "[")) else None

    def walk(self, client):
        """Returns the routes that show a canary, or that distinguish a hidden target from an absent one."""
        leaks, routes = {}, hostile.valid_requests()
        assert len(routes) > 150
        # Joins come first, so that the other requests would reveal their success.
        for method, template in sorted(routes, key=lambda route: ("/join" not in route[1], route[1].endswith(("/leave", "/kick")))):
            requests = routes[method, template]
            samples = [(each, each.body) for each in requests]
            samples += [(requests[0], body) for end, body in BODIES.items() if template.endswith(end) and method != "GET"]
            for request, body in samples:
                distinct = {tuple(self.build(client, request, body, each) for each in pair): pair for pair in self.pairs()}
                for built, pair in distinct.items():
                    seen = [self.observe(client, method, *each, target) for each, target in dict(zip(built, pair, strict=True)).items()]
                    if seen[0][0] or seen[0] != seen[-1]:
                        leaks[method, template] = (built, seen)
            assert not client.token or client.get(f"{V3}/account/whoami")
        return leaks


@pytest.mark.timeout(300)
def test_external_account_finds_only_its_own_rooms_and_their_members(context):
    company = Company(context)
    external, host, hidden = company.external, company.host, company.hidden
    found = external.post(f"{V3}/user_directory/search", {"search_term": "host"})["results"]
    assert [each["user_id"] for each in found] == [host.user]
    assert list(external.post(f"{V3}/keys/query", {"device_keys": {host.user: [], hidden.user: []}})["device_keys"]) == [host.user]
    assert len(external.get(f"/_matrix/client/v1/rooms/{quote(company.space)}/hierarchy")["rooms"]) == 1
    since = hidden.sync()["next_batch"]

    assert company.walk(external) == {}
    assert company.walk(Client(company.node.port, external.user)) == {}
    assert external.user not in json.dumps(hidden.sync(since)), "the external account has reached a hidden user"

    revealing = [template for _, template in company.walk(company.staff)]
    assert [end for end in REVEALING if not any(each.endswith(end) for each in revealing)] == []
    assert company.staff.user in json.dumps(hidden.sync(since)["to_device"])


def test_removed_account_loses_a_public_room_and_its_members(context):
    company = Company(context)
    external, hidden, (room, alias, _) = company.external, company.hidden, company.rooms[0]
    search = {"search_categories": {"room_events": {"search_term": "secret"}}}
    hidden.post(hidden.room_path(room, "invite"), {"user_id": external.user})
    assert external.join(alias)["room_id"] == room
    assert external.get(f"{V3}/profile/{hidden.user}")["displayname"] == "canary"
    assert "canary" in json.dumps(external.post(f"{V3}/search", search))
    since = external.sync()["next_batch"]
    hidden.post(hidden.room_path(room, "kick"), {"user_id": external.user})
    hidden.send(room, "later", "secret afterwards")
    assert refusal(external.join, room).status == refusal(external.get, external.room_path(room, "messages?dir=b")).status == 403
    assert refusal(external.get, f"{V3}/profile/{hidden.user}").status == 404
    seen = [
        external.post(f"{V3}/search", search), external.sync(since), external.sync(filter={"room": {"include_leave": True}}),
        external.slide({"room_subscriptions": {room: {"timeline_limit": 9, "required_state": []}}}),
    ]  # fmt: skip
    assert "afterwards" not in json.dumps(seen)
    external.post(external.room_path(room, "forget"), {})


def test_interfaces_with_other_credentials_refuse_the_token_of_an_external_account(context):
    connection = Company(context).external.connection
    for method, path in [("POST", "admin/v1/user.list"), ("GET", "scim/v2/Users"), ("POST", "mcp")]:
        assert connection.request(method, f"/_warbler/{path}", None if method == "GET" else {}).status == 401, path
    page = connection.request("GET", "/console/users")
    assert page.status != 404 and b"canary" not in page.body
