"""Compares two views of `synapse_views`: the one of Synapse, and the one of the server that imported it.

Event content that Warbler shows to a user, and that Synapse shows to that user in no response, is a difference. The
exceptions are the state events that the import inserted, and changes of the history visibility. The specification
shows such a change if the old value allows it, but Synapse does not always do so. Otherwise, only the following may differ:

1. Form: tokens, `age` and similar metadata, the copy of `redacts` in the content, and unchanged default push rules.
   An error equals an empty result, except for access tokens and logins.
2. The state events and deleted messages that the import reported. The resulting state must still be equal.
3. The order within a fork, where Synapse sorts by depth. An old token from there must lose no event when the client
   scrolls back, but can repeat events, and is not exact in the forward direction.
4. The endpoints that serve a former member, because those of Synapse contradict each other. The user must keep all
   events of Synapse's `/event`, except in the rooms of `_CLOSED`.
5. What Warbler also does without an import: it deletes the profile of a deactivated user, reports key changes only for
   encrypted rooms, and shows a device's signature of its own master key to other users.
"""

import json
from itertools import pairwise

from .synapse_views import Denied
from .synapse_world import DELETED, LONG_FORK, user_id

_EVENT_FIELDS = ("event_id", "type", "state_key", "sender", "origin_server_ts", "redacts")
#: Warbler must show nothing of a blocked or forgotten room, a declined invitation or a purged membership.
_CLOSED = {
    ("anna", "blocked"),
    ("ben", "blocked"),
    ("leaver", "departures"),
    ("invited", "encrypted"),
    ("leaver", "purged"),
}
_ROOM_KINDS = ("state", "messages", "events", "threads", "aliases", "saved page", "saved members")


def _only(value, *fields):
    return {name: value[name] for name in fields if value.get(name) is not None}


def _content(event):
    return {name: value for name, value in event["content"].items() if name != "redacts"}


def _events_in(value):
    """Yields the events at any depth of a response."""
    if isinstance(value, dict):
        if {"event_id", "content"} <= value.keys():
            yield value
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from _events_in(item)


def _visibility_changes(view):
    """Returns the IDs of the events that end a history visibility under which a non-member can see events."""
    events = view.get(("events", "anna", "changing"), [])
    changes = [event for event in events if event["type"] == "m.room.history_visibility"]
    return {new["event_id"] for old, new in pairwise(changes) if old["content"]["history_visibility"] != "joined"}


def _disclosures(view, exempt=()):
    """Returns (session, event ID, content) for all content in a view, with the key of a response that contains it."""
    found = {}
    for key, response in view.items():
        for event in _events_in(response):
            unsigned = event.get("unsigned", {})
            for event_id, content in (
                (event["event_id"], _content(event)),
                (unsigned.get("replaces_state"), unsigned.get("prev_content")),
            ):
                if content and event["event_id"] not in exempt:
                    found.setdefault((key[1], event_id, json.dumps(content, sort_keys=True)), key)
    return found


def _event(event):
    unsigned = event.get("unsigned", {})
    relations = unsigned.get("m.relations", {})
    thread = relations.get("m.thread", {})
    return _only(event, *_EVENT_FIELDS) | {
        "content": _content(event),
        "redaction": unsigned.get("redacted_because", {}).get("event_id"),
        "edit": relations.get("m.replace", {}).get("event_id"),
        "thread": thread and [thread["count"], thread["current_user_participated"], thread["latest_event"]["event_id"]],
    }


def _account_data(section):
    events = section.get("account_data", {}).get("events", [])
    return {event["type"]: event["content"] for event in events if event["type"] != "m.push_rules"}


def _push_rules(response):
    found = {}
    for kind, rules in response["global"].items():
        for rule in rules:
            if not rule["default"]:
                found.setdefault(kind, []).append(rule)
            elif rule["rule_id"] in (".m.rule.suppress_notices", ".m.rule.call"):
                found[rule["rule_id"]] = rule["enabled"], "notify" in rule["actions"]
    return found


def _keys(response, reader):
    found = {kind: response.get(kind, {}) for kind in ("self_signing_keys", "user_signing_keys")}
    for user, devices in response["device_keys"].items():
        found |= {(user, device): keys | {"unsigned": None} for device, keys in devices.items()}
    for user, key in response.get("master_keys", {}).items():
        signatures = {
            signer: value for signer, value in key.get("signatures", {}).items() if signer != user or user == reader
        }
        found[user] = key | {"signatures": signatures}
    return found


def _unequal(expected, actual, path=()):
    """Yields the innermost parts that differ."""
    if isinstance(expected, dict) and isinstance(actual, dict):
        for key in expected | actual:
            yield from _unequal(expected.get(key, "absent"), actual.get(key, "absent"), (*path, key))
    elif expected != actual:
        yield path, f"Synapse: {expected!r:.300}; Warbler: {actual!r:.300}"


class Comparison:
    """The view of Synapse, and the notes of an import."""

    def __init__(self, world, expected, notes):
        self.world, self.expected = world, expected
        self.names = {room: name for name, room in world.rooms.items()}
        self.positions = {event: index for events in world.events.values() for index, event in enumerate(events)}
        self.departures = {(user, self.names[room]) for user, room in world.departures}
        self.boundaries = _visibility_changes(expected)
        self.reported = {note["subject"] for note in notes if note.get("subject", "").startswith("$")}
        self.inserted = self.reported - self.positions.keys()
        # A note does not excuse the loss of an ordinary message.
        self.reported -= {
            event["event_id"] for event in _events_in(expected) if event["content"].get("body", DELETED) != DELETED
        }

    def differences(self, actual):
        """Returns a description of each difference by its path, which starts with the kind of the request."""
        found, allowed = {}, _disclosures(self.expected)
        for (session, event, content), key in _disclosures(actual, self.boundaries).items():
            if DELETED in content or (session, event, content) not in allowed and event not in self.inserted:
                found["disclosure", *key, event] = content
        for key, response in actual.items():
            found.update(_unequal(*self._comparable(key, response), key))
            if isinstance(response, Denied) and response.status >= 500:
                found[key] = response
        return found

    def assert_same(self, actual):
        lines = [f"{path}: {text}" for path, text in self.differences(actual).items()]
        assert not lines, f"{len(lines)} differences:\n" + "\n".join(lines[:40])

    def _comparable(self, key, response):
        """Returns the parts of both servers' responses that must be equal."""
        kind, session, subject = key
        expected, actual = (self._essence(*key, each) for each in (self.expected[key], response))
        if kind == "sync":
            return {room: value for room, value in expected.items() if (session, room) not in _CLOSED}, actual
        if kind == "profile" and subject == user_id("closed"):
            return {}, actual
        if kind not in _ROOM_KINDS:
            return expected, actual
        room = subject[0] if isinstance(subject, tuple) else subject
        no_loss = expected | {"order": None}, _only(actual, *expected) | {"order": None}
        if (session, room) in _CLOSED:
            return {}, actual
        if (user_id(session), room) in self.departures:
            return no_loss if kind == "events" else ({}, {})
        if room == LONG_FORK and kind == "saved page":
            return no_loss if subject[-1] == "b" else ({}, {})
        if room == LONG_FORK:
            return expected | {"order": None}, actual | {"order": None}
        return expected, actual

    def _timeline(self, events, last=0):
        """Returns the events by their positions in Synapse's room, which are easier to read than IDs."""
        ignored = self.reported | self.boundaries
        kept = [event for event in events if event["event_id"] not in ignored][-last:]
        order = [self.positions.get(event["event_id"]) for event in kept]
        return dict(zip(order, map(_event, kept)), order=order) if kept else {}

    def _state(self, events):
        # Warbler cannot remove a state key, so an inserted event empties it.
        return {
            (event["type"], event["state_key"]): event["content"]
            for event in events
            if event.get("event_id") not in self.inserted or event["content"] not in ({}, {"membership": "leave"})
        }

    def _sync(self, response):
        found = {
            "account data": _account_data(response),
            "fallback keys": response["device_unused_fallback_key_types"],
            "one-time keys": response["device_one_time_keys_count"].get("signed_curve25519", 0),
        }
        for membership, rooms in response.get("rooms", {}).items():
            for room, updates in rooms.items():
                parts = ("org.matrix.msc4222.state_after", f"{membership}_state", "timeline", "ephemeral")
                state, stripped, timeline, ephemeral = (updates.get(part, {}).get("events", []) for part in parts)
                found[self.names.get(room)] = {
                    "membership": membership,
                    "state": self._state(state + stripped),
                    "latest": self._timeline(timeline, last=2),
                    "account data": _account_data(updates),
                    "receipts": dict(
                        enumerate(event["content"] for event in ephemeral if event["type"] == "m.receipt")
                    ),
                    "unread": updates.get("unread_notifications"),
                    "unread threads": updates.get("unread_thread_notifications", {}),
                }
        return found

    def _sliding_sync(self, response):
        found = {}
        for room, body in response.get("rooms", {}).items():
            summary = ("name", "joined_count", "invited_count") if "joined_count" in body else ()
            found[self.names.get(room)] = _only(body, *summary) | {
                "state": self._state(body.get("required_state", []) + body.get("invite_state", [])),
                "latest": self._timeline(body.get("timeline", []), last=2),
            }
        return found

    def _essence(self, kind, session, subject, response):
        """Removes the differences of form from a response."""
        if kind == "saved position":
            return {"client continues": not isinstance(response, Denied) or response.errcode == "M_UNKNOWN_POS"}
        if isinstance(response, Denied):
            return response if kind in ("whoami", "login") else {}
        match kind:
            case "messages" | "events" | "threads" | "relations" | "saved page":
                return self._timeline(response)
            case "state" | "saved members":
                return self._state(response)
            case "sync":
                return self._sync(response)
            case "sliding sync":
                return self._sliding_sync(response)
            case "saved sync":
                rooms = response.get("rooms", {})
                joined = {*self.world.syncs[subject][3], *rooms.get("join", ())} - {*rooms.get("leave", ())}
                return dict.fromkeys(map(self.names.get, joined), "joined")
            case "key changes":
                members = {user_id("anna"), user_id("ben")}
                return user_id(session) in members and members.intersection(response["changed"])
            case "whoami" | "login" | "refresh":
                return _only(response, "user_id", "device_id")
            case "devices":
                return {device["device_id"]: device.get("display_name") for device in response["devices"]}
            case "pushrules/":
                return _push_rules(response)
            case "keys":
                return _keys(response, user_id(session))
            case "room_keys/version":
                return response | {"etag": None}
            case "account/3pid":
                return [entry["address"] for entry in response["threepids"]]
            case "publicRooms":
                return {
                    room["room_id"]: _only(room, "name", "canonical_alias", "num_joined_members")
                    for room in response["chunk"]
                }
        return response
