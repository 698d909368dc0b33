"""An application service that records the transactions that it receives."""

import contextlib
import json
import socket
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote

from .appservices import add_service, as_user, registration
from .delivery import DELIVERY_SETTINGS
from .matrix import Client
from .node import free_port


class Recorder:
    """An application service that records each transaction before it responds."""

    def __init__(self, context, **fields):
        #: The first copy of each transaction by ID, the IDs whose copies differed, and the other requests.
        self.transactions, self.reused_ids, self.requests = {}, [], []
        self.repeats = 0
        #: The arrival time of each message, by its text.
        self.arrivals = {}
        self.status = 200
        #: Returns the HTTP status for the body of a request.
        self.status_for = lambda _: self.status
        #: Called after a new transaction is recorded, and to answer the path of any other request.
        self.on_transaction, self.answer = lambda: None, lambda _: {}
        self.changed = threading.Condition()
        port = free_port()
        self.registration = registration("recorder", f"http://127.0.0.1:{port}/", **fields)
        recorder = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def respond(self):
                length = int(self.headers["Content-Length"] or 0)
                if len(body := self.rfile.read(length)) < length:
                    raise ConnectionResetError
                is_authorized = self.headers["Authorization"] == f"Bearer {recorder.registration['hs_token']}"
                status, reply = recorder.status_for(body) if is_authorized else 403, {}
                if status == 200:
                    reply = recorder.receive(self.path.removeprefix("/_matrix/app/v1"), json.loads(body or "{}"))
                text = json.dumps(reply or {}).encode()
                self.send_response(404 if reply is None else status)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            do_GET = do_PUT = do_POST = respond

            def handle(self):
                # A node that is killed resets its connections.
                with contextlib.suppress(OSError):
                    super().handle()
                    self.connection.shutdown(socket.SHUT_RDWR)

            def log_message(self, *_):
                pass

        server = ThreadingHTTPServer(("127.0.0.1", port), Handler)
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        context.cleanup.callback(server.server_close)
        context.cleanup.callback(server.shutdown)

    def receive(self, path, body):
        if not path.startswith("/transactions/"):
            self.requests.append((unquote(path), body))
            return self.answer(unquote(path))
        with self.changed:
            if first := self.transactions.get(path):
                self.repeats += 1
                if [one["event_id"] for one in first["events"]] != [one["event_id"] for one in body["events"]]:
                    self.reused_ids.append(path)
                return {}
            self.transactions[path] = body
            for event in body["events"]:
                self.arrivals[event["content"].get("body")] = time.monotonic()
            self.changed.notify_all()
        self.on_transaction()
        return {}

    def events(self, key="events"):
        with self.changed:
            return [event for one in self.transactions.values() for event in one.get(key, ())]

    def bodies(self):
        return [event["content"]["body"] for event in self.events() if "body" in event["content"]]

    def wait_until(self, holds, seconds=60):
        with self.changed:
            assert self.changed.wait_for(holds, seconds), f"last transactions: {list(self.transactions.items())[-3:]}"

    def wait_for(self, body):
        self.wait_until(lambda: body in self.arrivals)


def start_recorder(context, node=None, rooms=1, **fields):
    """Adds a recording service, and creates rooms that one of its users has joined."""
    node = node or context.node(settings=DELIVERY_SETTINGS).start()
    anna = Client.register(node.port, "anna")
    recorder = Recorder(context, **fields)
    add_service(context, node, recorder.registration)
    ghost = as_user(node, recorder.registration).register_user("recorder_ghost")
    created = [anna.create_room(invite=[ghost.user]) for _ in range(rooms)]
    for room in created:
        ghost.join(room)
    return node, anna, recorder, ghost, created
