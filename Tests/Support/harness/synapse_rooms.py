"""Fills a Synapse with rooms, and saves the tokens that clients receive meanwhile."""

import itertools
import time
from urllib.parse import quote

from .devices import API
from .eventually import eventually
from .node import SERVER_NAME
from .synapse import ADMIN
from .synapse_gate import overtaken
from .synapse_world import DELETED, LONG_FORK, SLIDING, user_id

DAY = 86_400_000
_JOINED = {"m.room.history_visibility": {"history_visibility": "joined"}}
_WORDS = ("harbour", "lantern", "Grüße", "東京", "🐦", 'a "quote"', "back\\slash", "line\nbreak", "meadow")


class Rooms:
    """The generator's rooms. Anna creates each room, and Ben joins it."""

    def __init__(self, accounts):
        self.accounts, self.world, self.random = accounts, accounts.world, accounts.random
        self.anna, self.ben, self.numbers = accounts["anna"], accounts["ben"], itertools.count()

    def create(self, name, *members, state=(), **options):
        initial = [{"type": kind, "content": content} for kind, content in dict(state).items()]
        room = self.anna.create_room(name=name, preset="public_chat", initial_state=initial, **options)
        self.world.rooms[name] = room
        self.ben.join(room)
        for member in members:
            self.say("anna", room)
            self.accounts[member].join(room)
        return room

    def send(self, name, room, content, kind="m.room.message"):
        client = self.accounts[name]
        return client.put(client.room_path(room, f"send/{kind}/{next(self.numbers)}"), content)["event_id"]

    def say(self, name, room, text=None, fields=()):
        text = text or " ".join(self.random.sample(_WORDS, 3))
        return self.send(name, room, {"msgtype": "m.text", "body": text, **dict(fields)})

    def chat(self, room, count):
        return [self.say(self.random.choice(("anna", "ben")), room) for _ in range(count)]

    def act(self, name, room, action, target=None):
        client = self.accounts[name]
        client.post(client.room_path(room, action), {"user_id": user_id(target)} if target else {})

    def redact(self, room, event):
        path = f"redact/{quote(event, safe='')}/{next(self.numbers)}"
        self.anna.put(self.anna.room_path(room, path), {"reason": "a mistake"})

    def add_conversation(self, version):
        """Adds a room with relations, redactions and receipts."""
        options = {"room_version": version, "room_alias_name": f"v{version}", "visibility": "public"}
        room = self.create(f"version {version}", **options)
        self.world.landmarks[f"root {version}"] = root = self.say("ben", room, "kingfisher")
        read = self.say("anna", room, fields={"msgtype": "m.image", "url": f"mxc://{self.world.media['picture']}"})

        def relation(kind, target=root, **fields):
            return {"m.relates_to": {"rel_type": kind, "event_id": target, **fields}}

        self.world.landmarks[f"edited {version}"] = edited = self.say("ben", room)
        new = {"m.new_content": {"msgtype": "m.text", "body": "corrected"}}
        self.say("ben", room, "* corrected", relation("m.replace", edited) | new)
        self.send("ben", room, relation("m.annotation", key="👍"), "m.reaction")
        self.redact(room, self.send("ben", room, relation("m.annotation", key=DELETED), "m.reaction"))
        self.redact(room, self.say("ben", room, DELETED))
        self.redact(room, self.anna.set_state(room, "m.room.topic", {"topic": DELETED}))
        private = self.say("anna", room, fields={"number": 1.5 if int(version) <= 5 else 2**53 - 1, "nul": "\0"})
        replies = [self.say("anna", room, fields=relation("m.thread")) for _ in range(3)]
        self.say("anna", room, fields={"m.mentions": {"user_ids": [self.ben.user]}})
        last = self.say("anna", room)
        while version == "3" and "/" not in last:
            last = self.say("anna", room, "This event ID may contain a slash.")
        markers = {"m.read": read, "m.fully_read": read, "m.read.private": private}
        self.ben.post(self.ben.room_path(room, "read_markers"), markers)
        self.ben.post(self.ben.room_path(room, f"receipt/m.read/{quote(replies[0], safe='')}"), {"thread_id": root})
        self.act("anna", room, f"receipt/m.read/{quote(last, safe='')}")
        endpoint = f"relations/{quote(root, safe='')}"
        token = self.ben.get(f"/_matrix/client/v1/rooms/{room}/{endpoint}?limit=1")["next_batch"]
        self.world.pages.append(["ben", f"version {version}", endpoint, token])
        return room

    def add_visibilities(self):
        """Adds a room for each history visibility and one that changes it, with messages between all changes."""
        kinds = ["world_readable", "shared", "invited", "joined"]
        rooms = [
            self.create(name, "leaver", "banned", state={"m.room.history_visibility": {"history_visibility": kind}})
            for name, kind in (*zip(kinds, kinds), ("changing", "joined"))
        ]
        changes = iter(["invited", "joined", "world_readable", "invited", "shared"])
        self.save_syncs()
        for room in rooms:
            steps = [
                ("anna", "invite", "late"),
                ("anna", "invite", "invited"),
                ("leaver", "leave"),
                ("anna", "ban", "banned"),
            ]
            if room != rooms[-1]:
                self.random.shuffle(steps)
            for name, *action in (*steps, ("late", "join")):
                if room == rooms[-1]:
                    self.anna.set_state(room, "m.room.history_visibility", {"history_visibility": next(changes)})
                self.chat(room, 1)
                self.act(name, room, *action)
            self.anna.set_state(room, "m.room.topic", {"topic": "after the departures"})
            self.chat(room, 2)

    def add_long_history(self):
        """Adds a room whose shared history is longer than what a sync of Synapse shows to a banned user."""
        room = self.create("long")
        self.world.landmarks["before the banned user"] = self.chat(room, 105)[0]
        self.accounts["banned"].join(room)
        self.chat(room, 2)
        self.act("anna", room, "ban", "banned")

    def add_forks(self):
        """Adds both orders of two races in which state resolution discards an event, and a fork without a conflict."""
        anna, stranger, banned = (self.accounts[name] for name in ("anna", "stranger", "banned"))
        join = (stranger, f"state/m.room.member/{stranger.user}", {"membership": "join"})
        close = (anna, "state/m.room.join_rules/", {"join_rule": "invite"})
        topic = (banned, "state/m.room.topic/", {"topic": "vandalised"})
        ban = (anna, f"state/m.room.member/{banned.user}", {"membership": "ban"})
        races = {
            "late join": (join, close),
            "undone join": (close, join),
            "late topic": (topic, ban),
            "undone topic": (ban, topic),
        }
        for name, ((slow, *request), (fast, path, content)) in races.items():
            room = self.create(
                f"fork with {name}", "banned", topic="original", room_version=self.random.choice(("10", "11", "12")),
                power_level_content_override={"events": {"m.room.topic": 0}}, visibility="public",
            )  # fmt: skip
            self.chat(room, 2)
            with overtaken(slow, room, *request):
                fast.put(fast.room_path(room, path), content)
            self.chat(room, 2)
            assert anna.state(room, "m.room.topic")["topic"] == "original"
            assert stranger.user not in anna.get(anna.room_path(room, "joined_members"))["joined"]
        room = self.create(LONG_FORK, state=_JOINED)
        with overtaken(anna, room, "send/m.room.message/slow", {"msgtype": "m.text", "body": "overtaken"}):
            for name in ("late", "leaver", "banned"):
                self.accounts[name].join(room)
        self.chat(room, 2)

    def add_deletions(self):
        room = self.create("departures", "erased", "closed", "locked", "suspended", "Veteran", "leaver")
        self.world.landmarks["erased"] = self.say("erased", room, DELETED)
        for name in ("closed", "locked", "suspended", "Veteran"):
            self.say(name, room)
        self.act("leaver", room, "leave")
        self.act("leaver", room, "forget")

        room = self.create("purged", "leaver", topic="first", state=_JOINED)
        self.world.events[room] = [self.say("ben", room, DELETED)]
        self.anna.set_state(room, "m.room.topic", {"topic": "second"})
        self.act("leaver", room, "leave")
        kept = self.chat(room, 3)[0]
        self.accounts["late"].join(room)
        self.anna.set_state(room, "m.room.topic", {"topic": "third"})
        body = {"delete_local_events": True, "purge_up_to_event_id": kept}
        purge = self.anna.post(f"{ADMIN}/v1/purge_history/{room}", body)["purge_id"]
        eventually(
            lambda: self.anna.get(f"{ADMIN}/v1/purge_history_status/{purge}")["status"] == "complete", "the purge ends"
        )

        room = self.create("retention", state={"m.room.retention": {"max_lifetime": 30 * DAY}})
        bridge, query = self.accounts.bridge, f"user_id={user_id('irc_joe')}"
        bridge.post(f"{API}/join/{room}?{query}", {})
        for days, text in ((40, DELETED), (20, "twenty days old")):
            path = f"send/m.room.message/{days}?{query}&ts={int(time.time() * 1000) - days * DAY}"
            bridge.put(bridge.room_path(room, path), {"msgtype": "m.text", "body": text})
        self.say("anna", room, "recent")

        room = self.create("blocked")
        self.say("ben", room, DELETED)
        self.anna.call("DELETE", f"{ADMIN}/v1/rooms/{room}", {"block": True, "purge": False})

    def add_encrypted_room(self):
        room = self.create("encrypted", state={"m.room.encryption": {"algorithm": "m.megolm.v1.aes-sha2"}})
        content = {"algorithm": "m.megolm.v1.aes-sha2", "ciphertext": "AwgA", "session_id": "a/b+0"}
        self.send("anna", room, content, "m.room.encrypted")

    def add_special_rooms(self):
        room = self.world.rooms["encrypted"]
        self.anna.set_state(room, "m.room.join_rules", {"join_rule": "knock"})
        self.accounts["stranger"].post(f"{API}/knock/{room}", {"reason": "curious"})
        self.act("anna", room, "invite", "invited")
        self.act("invited", room, "leave")
        space = self.create("space", "leaver", creation_content={"type": "m.space"})
        self.anna.set_state(space, "m.space.child", {"via": [SERVER_NAME]}, room)
        self.act("anna", space, "kick", "leaver")
        old = self.create("upgraded", room_version="5")
        upgrade = self.anna.post(self.anna.room_path(old, "upgrade"), {"new_version": "12"})
        self.world.rooms["successor"] = upgrade["replacement_room"]

    def add_receipts(self):
        """Marks each reader's own last event as read in the rooms without receipts. Only Warbler implies that."""
        rows = self.accounts.synapse.sql("""
            SELECT sender, room_id, e.event_id FROM events e JOIN local_current_membership USING (room_id)
            WHERE user_id = sender AND membership = 'join' AND NOT outlier
            AND room_id NOT IN (SELECT room_id FROM receipts_linearized) ORDER BY stream_ordering
        """)
        for name in self.world.readers:
            for room, event in {room: event for sender, room, event in rows if sender == user_id(name)}.items():
                self.act(name, room, f"receipt/m.read/{quote(event, safe='')}")

    def save_syncs(self):
        names = {room: name for name, room in self.world.rooms.items()}
        for name in self.world.readers:
            client = self.accounts[name]
            classic, sliding = client.sync(filter={"room": {"timeline": {"limit": 2}}}), client.slide(SLIDING)
            joined = classic.get("rooms", {}).get("join", {})
            self.world.syncs.append([name, classic["next_batch"], sliding["pos"], list(joined)])
            for room in joined:
                for timeline in (joined[room]["timeline"], sliding["rooms"][room]):
                    self.world.pages.append([name, names[room], "messages", timeline["prev_batch"]])
                self.world.pages.append([name, names[room], "members", classic["next_batch"]])

    def save_pages(self):
        """Saves Ben's page boundaries in each room. In a forked room, every event is a page."""
        joined = self.ben.get(f"{API}/joined_rooms")["joined_rooms"]
        for name, room in self.world.rooms.items():
            path = self.ben.room_path(room, f"messages?dir=b&limit={1 if name.startswith('fork') else 7}")
            page = self.ben.get(path) if room in joined else {}
            while token := page.get("end"):
                self.world.pages.append(["ben", name, "messages", token])
                page = self.ben.get(f"{path}&from={token}")
