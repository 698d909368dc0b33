"""A receiver for outgoing webhooks, and functions that add and call webhooks."""

import contextlib
import json
import socket
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import NamedTuple
from urllib.parse import urlsplit

from .eventually import eventually
from .node import free_port

#: Receivers often have a secret in their path, so no output of the server may contain it.
SECRET_PATH = "/receive/a-secret-path"


class Delivery(NamedTuple):
    """One request of an outgoing webhook. The names of the headers are in lower case."""

    headers: dict
    body: bytes

    @property
    def event(self):
        return json.loads(self.body)["data"]

    @property
    def transaction(self):
        return self.headers["warbler-transaction-id"]


class Receiver:
    """An HTTP server that records deliveries. `respond`, if given, returns the HTTP status for each delivery."""

    def __init__(self, context, respond=None):
        #: The deliveries that received status 200, and the others, in order of arrival.
        self.deliveries, self.refused = [], []
        #: The status of every response, unless `respond` is given.
        self.status = 200
        #: Additional headers of every response.
        self.headers = {}
        self.port = free_port()
        self.url = f"http://127.0.0.1:{self.port}{SECRET_PATH}"
        self._respond = respond or (lambda _: self.status)
        self._changed = threading.Condition()
        self._server, self._connections = None, []
        self.up()
        context.cleanup.callback(self.down)

    def up(self):
        """Starts listening, on the same port as before."""
        receiver = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def do_POST(self):
                length = int(self.headers["Content-Length"])
                delivery = Delivery({name.lower(): value for name, value in self.headers.items()}, self.rfile.read(length))
                if len(delivery.body) < length:
                    raise ConnectionResetError
                status = receiver._respond(delivery) if self.path == SECRET_PATH else 404
                with receiver._changed:
                    (receiver.deliveries if status == 200 else receiver.refused).append(delivery)
                    receiver._changed.notify_all()
                self.send_response(status)
                for name, value in {"Content-Length": "0", **receiver.headers}.items():
                    self.send_header(name, value)
                self.end_headers()

            def handle(self):
                # A node that is killed resets its connections.
                with contextlib.suppress(OSError):
                    super().handle()

            def log_message(self, *_):
                pass

        class Server(ThreadingHTTPServer):
            def process_request(self, connection, address):
                receiver._connections.append(connection)
                super().process_request(connection, address)

        self._server = Server(("127.0.0.1", self.port), Handler)
        threading.Thread(target=self._server.serve_forever, args=(0.05,), daemon=True).start()

    def down(self):
        """Closes the port and every open connection."""
        if server := self._server:
            self._server = None
            server.shutdown()
            server.server_close()
        while self._connections:
            with contextlib.suppress(OSError):
                self._connections.pop().shutdown(socket.SHUT_RDWR)

    def bodies(self):
        """Returns the text of each accepted event, or None for an event without text."""
        with self._changed:
            return [delivery.event["content"].get("body") for delivery in self.deliveries]

    def wait_until(self, holds, seconds=60):
        """Waits until the list of accepted deliveries satisfies `holds`. A refused delivery also repeats the check."""
        with self._changed:
            assert self._changed.wait_for(lambda: holds(self.deliveries), seconds), (
                f"{len(self.deliveries)} accepted and {len(self.refused)} refused deliveries; last: {self.deliveries[-2:]}"
            )


def invite(member, room, account):
    member.post(member.room_path(room, "invite"), {"user_id": account})


def _add(node, name, member, rooms, *options):
    words = [word for room in rooms for word in ("--room", room)]
    hook = json.loads(node.cli("webhook", "add", name, *words, *options, "--json").stdout)
    for room in hook.get("needs_invitation_to", ()):
        invite(member, room, hook["account"])
    return hook


def add_incoming(node, name, member, room, *options):
    """Adds an incoming webhook, whose bot `member` invites. Returns the command's result and the `path` of the URL."""
    hook = _add(node, name, member, [room], *options)
    return hook | {"path": urlsplit(hook["url"]).path}


def add_outgoing(node, name, receiver, member, *rooms):
    """Adds an outgoing webhook, whose bot `member` invites, and returns the command's result once the bot has joined."""
    hook = _add(node, name, member, rooms, "--url", receiver.url)
    for room in rooms:
        eventually(
            lambda: member.state(room, "m.room.member", hook["account"])["membership"] == "join", f"{name} joins {room}"
        )
    return hook


def post(node, hook, body, headers=()):
    """Posts to an incoming webhook and returns the response."""
    with node.connect() as connection:
        return connection.request("POST", urlsplit(hook["url"]).path, body, headers=headers)
