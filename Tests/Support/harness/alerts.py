"""Receivers for the built-in alerts: a webhook and a member of the alerts room."""

import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from .node import free_port

SECRET_PATH = "/hooks/a-secret-token"


class Webhook:
    """An HTTP server that records the notifications that it accepts, and heartbeats."""

    def __init__(self, context, host="127.0.0.1"):
        #: The bodies of the accepted requests, and of the requests that got another status than 200.
        self.accepted, self.refused = [], []
        #: The path of each GET request.
        self.heartbeats = []
        self.status = 200
        #: While this event is clear, requests get no response.
        self.responds = threading.Event()
        self.responds.set()
        webhook = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                webhook.heartbeats.append(self.path)
                self.respond(webhook.status)

            def do_POST(self):
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                if not webhook.responds.is_set():
                    webhook.refused.append(body)
                    webhook.responds.wait()
                    return
                status = webhook.status if self.path == SECRET_PATH else 404
                (webhook.accepted if status == 200 else webhook.refused).append(body)
                self.respond(status)

            def respond(self, status):
                self.send_response(status)
                self.send_header("Content-Length", "0")
                self.end_headers()

            def log_message(self, *_):
                pass

        server = ThreadingHTTPServer((host, free_port()), Handler)
        self.url = f"http://{host}:{server.server_port}{SECRET_PATH}"
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for step in (server.server_close, server.shutdown, self.responds.set):
            context.cleanup.callback(step)

    def events(self):
        """Returns the status, kind and target of each accepted notification, in order."""
        alerts = [alert for body in self.accepted for alert in body["alerts"]]
        return [(one["status"], one["labels"]["alertname"], one["labels"]["target"]) for one in alerts]


def alert_list(node):
    return json.loads(node.cli("alert", "list", "--json").stdout)


def firing(node):
    """Returns the kind and target of each alert that `warbler alert list` shows as firing."""
    return [(alert["kind"], alert.get("target", "")) for alert in alert_list(node)["alerts"]]


def room_messages(member, node):
    """Returns the messages in the only room of `member`, oldest first, as `node` serves them."""
    with member.clone(node.port) as client:
        rooms = client.get("/_matrix/client/v3/joined_rooms")["joined_rooms"]
        if not rooms:
            return []
        (room,) = rooms
        events = client.get(client.room_path(room, "messages?dir=f&limit=500"))["chunk"]
    return [event["content"]["body"] for event in events if event["type"] == "m.room.message"]
