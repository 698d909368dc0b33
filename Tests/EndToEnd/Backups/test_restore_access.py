"""A point-in-time restore gives no account more access than it had before the disaster.

WARBLER_SEED selects the histories.
"""

import os
import random
import secrets
import shutil
from urllib.parse import quote

import pytest

from harness.admin_commands import cli_json
from harness.backups import restore, restore_point, wait_for_backup
from harness.defaults import REMOTE_ADMIN_SETTINGS
from harness.matrix import Client, Refused

V3 = "/_matrix/client/v3"
VERSIONS = ("10", "11", "12")
ENCRYPTION = {"algorithm": "m.megolm.v1.aes-sha2"}
CHANGES_PER_PERIOD = 60


def _attempt(call, *arguments):
    """Returns the response, or None if the server refuses the request."""
    try:
        return call(*arguments)
    except Refused as refused:
        if refused.status not in (400, 401, 403, 404):
            raise
        return None


def _listing(room):
    return f"{V3}/directory/list/room/{quote(room)}"


class History:
    """Random changes of rooms and accounts. Anna has created all rooms, and stays their administrator."""

    def __init__(self, node, seed):
        self.node, self.random = node, random.Random(seed)
        self.anna, self.guest, *self.users = (Client.register(node.port, name) for name in ("anna", "guest", *"bcdef"))
        # Restricted rooms admit the members of the first room, which is never upgraded.
        self.rooms = [
            self.anna.create_room(preset="public_chat", visibility="public", room_version=version)
            for version in ("11", *VERSIONS)
        ]
        self.predecessors, self.bans = {}, []
        for room in self.rooms:
            for user in self.random.sample(self.users, 3):
                user.join(room)

    def change(self):
        weights = {
            self.send: 8, self.join: 8, self.leave: 4, self.invite: 4, self.remove: 3, self.unban: 1, self.set_join_rule: 4,
            self.set_visibility: 3, self.set_levels: 6, self.set_guest_access: 1, self.encrypt: 0.5, self.publish: 1,
            self.upgrade: 1, self.archive: 1, self.lock: 1, self.assign_role: 1.5,
        }  # fmt: skip
        (action,) = self.random.choices(list(weights), list(weights.values()))
        room = self.random.choice([room for room in self.rooms if room not in self.predecessors.values()])
        _attempt(action, room, self.random.choice(self.users))

    def _moderate(self, room, action, user):
        self.anna.post(self.anna.room_path(room, action), {"user_id": user.user})

    def send(self, room, _):
        self.anna.send(room, secrets.token_hex(8), "text")

    def join(self, room, user):
        if not _attempt(user.join, room):
            user.post(f"{V3}/knock/{quote(room)}", {})

    def leave(self, room, user):
        room = self.random.choice([room, self.predecessors.get(room, room)])
        user.post(user.room_path(room, "leave"), {})
        if self.random.random() < 0.4:
            user.post(user.room_path(room, "forget"), {})

    def invite(self, room, user):
        self._moderate(room, "invite", user)

    def remove(self, room, user):
        action = self.random.choice(["kick", "kick", "ban"])
        self._moderate(room, action, user)
        if action == "ban":
            self.bans.append((room, user))

    def unban(self, *_):
        current = [ban for ban in self.bans if ban[0] not in self.predecessors.values()]
        if current:
            room, user = self.random.choice(current)
            self._moderate(room, "unban", user)

    def set_join_rule(self, room, _):
        rules = ["public", "public", "invite", "knock"] + (["restricted", "knock_restricted"] if room != self.rooms[0] else [])
        content = {"join_rule": self.random.choice(rules)}
        if "restricted" in content["join_rule"]:
            content["allow"] = [{"type": "m.room_membership", "room_id": self.rooms[0]}]
        self.anna.set_state(room, "m.room.join_rules", content)

    def set_visibility(self, room, _):
        value = self.random.choice(["world_readable", "shared", "invited", "joined"])
        self.anna.set_state(room, "m.room.history_visibility", {"history_visibility": value})

    def set_guest_access(self, room, _):
        self.anna.set_state(room, "m.room.guest_access", {"guest_access": self.random.choice(["can_join", "forbidden"])})

    def set_levels(self, room, user):
        levels = self.anna.state(room, "m.room.power_levels")
        users, events = levels.setdefault("users", {}), levels.setdefault("events", {})
        place, key = self.random.choice(
            [(users, user.user)] * 4
            + [(events, kind) for kind in ("m.room.message", "m.room.topic")]
            + [(levels, field) for field in ("users_default", "events_default", "state_default", "invite")]
        )
        place[key] = self.random.choice([0, 25, 50, 75, None])
        if place[key] is None:
            del place[key]
        self.anna.set_state(room, "m.room.power_levels", levels)

    def encrypt(self, room, _):
        self.anna.set_state(room, "m.room.encryption", ENCRYPTION)

    def publish(self, room, _):
        self.anna.put(_listing(room), {"visibility": self.random.choice(["public", "private"])})

    def upgrade(self, room, _):
        if room == self.rooms[0]:
            return
        new = self.anna.post(self.anna.room_path(room, "upgrade"), {"new_version": self.random.choice(VERSIONS)})
        self.rooms.append(new["replacement_room"])
        self.predecessors[self.rooms[-1]] = room
        for user in self.random.sample(self.users, 3):
            _attempt(self.invite, self.rooms[-1], user)
            _attempt(user.join, self.rooms[-1])

    def archive(self, room, _):
        self.node.cli("room", self.random.choice(["archive", "unarchive", "unarchive"]), room)

    def lock(self, _, user):
        self.node.cli("user", self.random.choice(["lock", "unlock", "unlock"]), user.user)

    def assign_role(self, _, user):
        self.node.cli("role", "assign", user.user, self.random.choice(["user", "moderator"]))


def _reading(client, room):
    page = _attempt(client.get, client.room_path(room, "messages?dir=b&limit=1000")) or {"chunk": []}
    rights = {f"read {event['event_id']}" for event in page["chunk"] if event["content"].get("body") == "text"}
    return rights | ({"peek"} if _attempt(client.get, client.room_path(room, "state")) else set())


def _rights(history, client, room):
    """Returns what a user can do in a room, before and after an attempt to join it."""
    rights = _reading(client, room)
    rights |= {f"{right} without joining" for right in rights}
    if not _attempt(client.join, room):
        return rights | ({"knock"} if _attempt(client.post, f"{V3}/knock/{quote(room)}", {}) is not None else set())
    attempts = {
        "send": (client.send, room, secrets.token_hex(8), "probe"),
        "set the topic": (client.set_state, room, "m.room.topic", {"topic": "probe"}),
        "set other state": (client.set_state, room, "org.example.probe", {"probe": True}),
        "invite": (client.post, client.room_path(room, "invite"), {"user_id": history.guest.user}),
    }
    rights |= {"join", "knock"} | _reading(client, room)
    return rights | {name for name, attempt in attempts.items() if _attempt(*attempt) is not None}


def _access(history, node, rooms):
    """Returns all (account, room, right) triples. It uses the rights, so it changes the server."""
    access = set()
    for user in history.users:
        if cli_json(node, "user", "show", user.user)["role"] == "moderator":
            access.add((user.user, None, "moderate"))
        with user.clone(node.port) as client:
            # The server delays each refusal of a locked account.
            if _attempt(client.get, f"{V3}/joined_rooms") is None:
                continue
            for room in rooms:
                access |= {(user.user, room, right) for right in _rights(history, client, room)}
    with history.anna.clone(node.port) as anna:
        for room in rooms:
            guests = _attempt(anna.state, room, "m.room.guest_access") or {}
            rights = {
                "send plaintext": _attempt(anna.state, room, "m.room.encryption") is None,
                "join as a guest": guests.get("guest_access") == "can_join",
                "find in the directory": anna.get(_listing(room))["visibility"] == "public",
            }
            access |= {("anyone", room, right) for right, allowed in rights.items() if allowed}
    return access


def _entitlements(before, predecessors, rooms):
    """Returns the access before the disaster in terms of `rooms`, because a restore undoes the later upgrades."""
    successors = {old: new for new, old in predecessors.items() if new not in rooms}
    entitled = set()
    for account, room, right in before:
        origin = newest = room
        while origin is not None and origin not in rooms:
            origin = predecessors[origin]
        while newest in successors:
            newest = successors[newest]
        if account != "anyone" or room == newest:
            entitled.add((account, origin, right))
        # The upgrade has muted the members who stayed behind, and the restore undoes that.
        if right == "join" and (account, newest, "join") not in before:
            entitled |= {(account, origin, "send"), (account, origin, "invite")}
    return entitled


@pytest.mark.timeout(300)
@pytest.mark.parametrize("number", range(2))
def test_no_account_gains_access_through_a_restore(context, number):
    seed = int(os.environ.get("WARBLER_SEED") or context.pick(1, random.randrange(1 << 31)))
    node = context.node("original", settings=REMOTE_ADMIN_SETTINGS).start()
    history = History(node, f"{seed}/{number}")
    anna, target, key = history.anna, context.scratch / "target", context.scratch / "recovery"
    closed = anna.create_room(preset="public_chat")
    anna.set_state(closed, "m.room.guest_access", {"guest_access": "can_join"})
    node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    points = []
    for _ in range(3):
        for _ in range(CHANGES_PER_PERIOD):
            history.change()
        points.append((restore_point(), [*history.rooms, closed]))
    for _ in range(CHANGES_PER_PERIOD // 3):
        history.change()
    anna.set_state(closed, "m.room.join_rules", {"join_rule": "invite"})
    anna.set_state(closed, "m.room.guest_access", {"guest_access": "forbidden"})
    history.encrypt(closed, None)
    end, rooms = restore_point(), [*history.rooms, closed]
    anna.send(closed, "last", "after the last restore point")

    # The probes must not reach the backup that is restored.
    wait_for_backup(node)
    node.stop()
    copy = shutil.copytree(target, context.scratch / "copy")
    before = _access(history, node.start(), rooms)
    node.kill()

    def access_after_restore(moment, rooms, *options):
        restored = context.node(f"restored-{secrets.token_hex(2)}", settings=REMOTE_ADMIN_SETTINGS)
        result = restore(restored, key, place=copy, moment=moment, options=options)
        assert result.returncode == 0, result.stderr
        access = _access(history, restored.start(), rooms)
        restored.cli("rebuild")
        restored.kill()
        return access

    for moment, existing in points:
        after = access_after_restore(moment, existing)
        assert any(right == "join" for _, _, right in after)
        gains = after - _entitlements(before, history.predecessors, existing)
        assert not gains, f"WARBLER_SEED={seed} gains access at {moment}: {sorted(gains, key=str)}"
    assert access_after_restore(end, rooms) == before, f"WARBLER_SEED={seed}"
    moment, existing = points[-1]
    gains = access_after_restore(moment, existing, "--discard", "room-state") - before
    assert {right for _, room, right in gains if room == closed} >= {"join", "send plaintext", "join as a guest"}
