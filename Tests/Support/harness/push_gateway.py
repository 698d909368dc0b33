"""A fake push gateway that accepts notifications and stores them."""

import contextlib
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

PATH = "/_matrix/push/v1/notify"


class PushGateway:
    """A push gateway. It calls `respond` with each notification to get the HTTP status of the response.

    With an `ssl.SSLContext` in `tls`, it serves HTTPS.
    """

    def __init__(self, respond=lambda notification: 200, tls=None):
        self.notifications = []
        #: The client port of each request, which identifies its connection.
        self.ports = []
        self.changed = threading.Condition()
        gateway = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def do_POST(self):
                gateway.ports.append(self.client_address[1])
                body = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                notification = body["notification"]
                status = respond(notification) if self.path == PATH else 404
                with gateway.changed:
                    if status == 200:
                        gateway.notifications.append(notification)
                    gateway.changed.notify_all()
                text = b'{"rejected": []}'
                self.send_response(status)
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            def handle(self):
                # A node that is killed resets its idle connections.
                with contextlib.suppress(OSError):
                    super().handle()

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        # The default backlog of five would drop the connections of a burst.
        self.server.socket.listen(1024)
        if tls:
            self.server.socket = tls.wrap_socket(self.server.socket, server_side=True)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.server.server_port}{PATH}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()

    def events(self):
        """Returns the event IDs of the accepted notifications, in order of arrival."""
        with self.changed:
            return [item["event_id"] for item in self.notifications if "event_id" in item]

    def wait_until(self, holds, seconds=60):
        """Waits until the list of accepted notifications satisfies `holds`."""
        with self.changed:
            assert self.changed.wait_for(lambda: holds(self.notifications), seconds), f"last notifications: {self.notifications[-3:]}"

    def pusher(self, key):
        """The body of `POST /pushers/set`."""
        return {
            "kind": "http", "app_id": "app", "pushkey": key, "app_display_name": "App",
            "device_display_name": "Phone", "lang": "en",
            "data": {"url": self.url, "format": "event_id_only"},
        }  # fmt: skip
