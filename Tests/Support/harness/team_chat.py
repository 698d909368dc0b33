"""Slack and Mattermost exports, and what their users see after an import."""

import json
import subprocess
import zipfile
from urllib.parse import quote

from . import archives
from .matrix import Client
from .node import SERVER_NAME, binary
from .remote_cli import PASSWORD, PUBLIC

SECONDS = 1_600_000_000


def user_id(name):
    return f"@{name}:{SERVER_NAME}"


def pack(path, files):
    """Writes a zip file, in which lists become JSON, and returns its path."""
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(name, json.dumps(content, indent=1) if isinstance(content, list) else content)
    return path


def slack_user(name, **fields):
    profile = {"real_name": name.title(), "email": f"{name}@corp.example"}
    return {"id": name.upper(), "name": name, "profile": profile, **fields}


def slack_time(second):
    return f"{SECONDS + second}.000100"


def slack_message(second, text, user="ANNA", **fields):
    return {"type": "message", "ts": slack_time(second), "user": user, "text": text, **fields}


def slack_export(*messages):
    """Returns the files of a workspace with two users and one channel."""
    return {
        "users.json": [slack_user("anna", is_admin=True), slack_user("olga")],
        "channels.json": [{"id": "C1", "name": "general", "members": ["ANNA"]}],
        "general/2020-09-13.json": list(messages),
    }


def mattermost_lines(*records):
    """Returns JSON Lines for pairs of a type and a record."""
    lines = [{"type": kind, kind: record} for kind, record in [("version", 1), *records]]
    return "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines)


def subjects(notes, reason):
    return [note.get("subject") for note in notes if reason in note["reason"]]


class Conversion:
    """A run of the converter without a server."""

    def __init__(self, source, path, *options):
        words = [binary("warbler-convert"), source, "--from", path, "--server-name", SERVER_NAME, *options]
        self.path = path.with_suffix(".tar")
        with self.path.open("wb") as output:
            self.done = subprocess.run(words, stdout=output, stderr=subprocess.PIPE, text=True, timeout=120)

    def records(self, kind):
        assert self.done.returncode == 0, self.done.stderr
        return [record for record in archives.read(self.path)[1] if record["record"] == kind]

    def messages(self):
        return [event["content"] for event in self.records("event") if event["type"] == "m.room.message"]

    def error(self):
        assert self.done.returncode == 1, self.done.stderr
        return self.done.stderr


class Imported:
    """A new node into which an export has been imported. The user olga is its owner."""

    def __init__(self, context, source, path, *options, settings=None):
        defaults = {"partitions": {"count": 2}, "server": PUBLIC | {"registration": "closed"}}
        self.node = context.node(settings=defaults | (settings or {})).start()
        report = context.scratch / "report.jsonl"
        self.node.cli("import", source, "--from", str(path), "--owner", "olga", "--report", str(report), *options)
        self.notes = [json.loads(line) for line in report.read_text().splitlines()]
        self._users = {}

    def user(self, name):
        if name not in self._users:
            self.node.cli("user", "reset-password", name, input=PASSWORD + "\n")
            self._users[name] = User.login(self.node.port, name, PASSWORD)
        return self._users[name]

    def message_counts(self):
        """Returns the numbers of imported and omitted messages according to the report."""
        notes = [note for note in self.notes if note["reason"].startswith("The message ")]
        return tuple(sum(n.get("count", 1) for n in notes if n["effect"] == each) for each in ("notice", "omitted"))


class User(Client):
    def rooms(self):
        """Returns the IDs of the joined rooms that have a name, by name."""
        return {
            event["content"]["name"]: room
            for room in self.get("/_matrix/client/v3/joined_rooms")["joined_rooms"]
            for event in self.get(self.room_path(room, "state"))
            if event["type"] == "m.room.name"
        }

    def members(self, room):
        return {user[1:].partition(":")[0] for user in self.get(self.room_path(room, "joined_members"))["joined"]}

    def events(self, room, kind="m.room.message"):
        path = self.room_path(room, "messages?dir=f&limit=100")
        events, page = [], self.get(path)
        while True:
            events += [event for event in page["chunk"] if event["type"] == kind]
            if "end" not in page:
                return events
            page = self.get(f"{path}&from={quote(page['end'])}")

    def bodies(self, room):
        return [event["content"]["body"] for event in self.events(room)]

    def related(self, room, event, relation):
        path = f"/_matrix/client/v1/rooms/{quote(room)}/relations/{quote(event['event_id'])}/{relation}?dir=f"
        return [each["content"] for each in self.get(path)["chunk"]]
