"""A forwarding HTTP proxy that records its requests and connects only to loopback."""

import select
import socket
import socketserver
import threading
from urllib.parse import urlsplit


class HTTPProxy:
    """A proxy that forwards each request to the target's port on 127.0.0.1, whatever the target's host is."""

    def __init__(self):
        #: The method, target and `Proxy-Authorization` header of the first request on each connection.
        self.requests = []
        proxy = self

        class Handler(socketserver.StreamRequestHandler):
            rbufsize = 0

            def handle(self):
                method, target, _ = self.rfile.readline().decode().split()
                lines = list(iter(lambda: self.rfile.readline().decode().strip(), ""))
                headers = dict(line.split(": ", 1) for line in lines)
                proxy.requests.append((method, target, headers.pop("Proxy-Authorization", None)))
                url = urlsplit(f"//{target}" if method == "CONNECT" else target)
                with socket.create_connection(("127.0.0.1", url.port)) as upstream:
                    if method == "CONNECT":
                        self.wfile.write(b"HTTP/1.1 200 Connection established\r\n\r\n")
                    else:
                        fields = "".join(f"{name}: {value}\r\n" for name, value in headers.items())
                        upstream.sendall(f"{method} {url.path} HTTP/1.1\r\n{fields}\r\n".encode())
                    _relay(self.connection, upstream)

        self.server = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.url = f"http://127.0.0.1:{self.server.server_address[1]}"
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()


def _relay(one, other):
    """Copies data in both directions until either side closes."""
    try:
        while True:
            for source in select.select([one, other], [], [])[0]:
                if not (data := source.recv(65_536)):
                    return
                (other if source is one else one).sendall(data)
    except OSError:
        pass
