"""Data for the pages of the console: users, rooms, reports, files, a backup, detections and approval requests."""

import json
import socket
import time
from urllib.parse import quote

from . import media
from .eventually import eventually
from .matrix import Client
from .wire import Connection

#: Settings with which password guessing is detected and only raises an alert. A rate-limited attempt is no evidence, so
#: detection would take minutes with the default limits.
DETECTING = {
    "detection": {"password_guessing": "alert"},
    "rate_limits": {"failed_login_burst": 25, "unknown_network_login_burst": 25},
}


class ConsoleData:
    """Creates objects on the first node of a `ConsoleCluster`."""

    def __init__(self, console):
        self.console, self.node = console, console.node
        self.target = str(console.context.scratch / "backup")
        self._guessers = 0

    def json(self, *words):
        return json.loads(self.node.cli(*words, "--json", check=False).stdout)

    def user(self, name, display_name=None):
        """Registers a user and returns the user's client."""
        client = self.console.context.cleanup.enter_context(Client.register(self.node.port, name))
        if display_name:
            client.put(f"/_matrix/client/v3/profile/{quote(client.user)}/displayname", {"displayname": display_name})
        return client

    def file(self, client):
        """Uploads an image and returns its mxc:// URI."""
        return "mxc://" + media.upload(client, media.png(64, 48), "image/png").removeprefix("mxc://")

    def report(self, client, room, reason):
        """Reports a room and returns the ID of the report."""
        before = {each["id"] for each in self.json("report", "list")["reports"]}
        client.post(client.room_path(room, "report"), {"reason": reason})
        return ({each["id"] for each in self.json("report", "list")["reports"]} - before).pop()

    def backup(self):
        """Starts a backup to `target`, and waits until its first restore drill has passed."""
        self.node.cli("backup", "start", self.target, "--recovery-file", str(self.console.context.scratch / "recovery"))
        eventually(
            lambda: self.json("backup", "history")["drills"], "the first restore drill passes", 180, interval=0.5,
            until=lambda drills: drills and drills[0]["result"] == "passed",
        )  # fmt: skip
        return self.target

    def failed_drill(self, error):
        """Reports a failure as `warbler backup drill --recovery-file` does."""
        arguments = {"began_at": int(time.time() * 1000), "duration_ms": 4000, "error": error}
        with socket.socket(socket.AF_UNIX) as connection:
            connection.connect(self.node.socket)
            connection.sendall(json.dumps({"command": "backup.note-drill", "arguments": arguments}).encode() + b"\n")
            assert json.loads(connection.makefile().readline())["ok"]

    def detection(self, client):
        """Guesses a user's password until that is detected, and returns the ID of the detection. Needs `DETECTING`."""
        self._guessers += 1
        body = {"type": "m.login.password", "identifier": {"type": "m.id.user", "user": client.user}}
        for number in range(25):
            with Connection(self.node.port) as connection:
                connection.source = f"127.0.{self._guessers}.7"
                connection.request("POST", "/_matrix/client/v3/login", {**body, "password": f"guess {number}"})

        def found():
            return [each["id"] for each in self.json("detection", "list")["detections"] if each.get("user_id") == client.user]

        return eventually(found, "the guessing is detected")[0]

    @staticmethod
    def erasure_request(remote_user, room):
        """Requests the erasure of a room as a user of the remote CLI, and returns the ID of the approval request."""
        _, reply = remote_user.ask("keys.shred-room", {"room_id": room})
        return reply["result"]["id"]
