"""Third-party websites, served over TLS under their own host names."""

import ssl
import subprocess
import threading
from base64 import b64encode
from hashlib import sha256
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


class Certificate:
    """A key and a self-signed certificate for the given names or IP addresses, as PEM files."""

    def __init__(self, folder, names, days=30):
        self.chain, self.key = folder / f"{names[0]}.pem", folder / f"{names[0]}.key"
        subprocess.run(
            [
                "openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256",
                "-nodes", "-days", str(days), "-subj", f"/CN={names[0]}",
                "-addext", "subjectAltName=" + ",".join(f"{'IP' if name[0].isdigit() else 'DNS'}:{name}" for name in names),
                "-keyout", str(self.key), "-out", str(self.chain),
            ],
            check=True, capture_output=True,
        )  # fmt: skip

    @property
    def digest(self):
        """The Base64 SHA-256 digest of the public key, in the form that browsers expect."""
        words = ["openssl", "pkey", "-in", str(self.key), "-pubout", "-outform", "DER"]
        return b64encode(sha256(subprocess.run(words, check=True, capture_output=True).stdout).digest()).decode()


class Sites:
    """An HTTPS server. `pages` maps URLs without a query to HTML; any other URL returns an empty page."""

    def __init__(self, certificate):
        self.pages = {}
        #: Redirects, from URL to URL.
        self.moved = {}
        #: The received requests in order: method, URL and body.
        self.requests = []
        sites = self

        class Handler(BaseHTTPRequestHandler):
            def do_GET(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                address = f"https://{self.headers['Host']}{self.path}"
                if self.path != "/favicon.ico":
                    sites.requests.append((self.command, address, body.decode()))
                place = address.partition("?")[0]
                text = sites.pages.get(place, "<!doctype html><title>Somewhere</title>").encode()
                self.send_response(302 if place in sites.moved else 200)
                self.send_header("Location", sites.moved.get(place, address))
                self.send_header("Content-Type", "text/html; charset=utf-8")
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            do_POST = do_GET

            def log_message(self, *_):
                pass

        self.server = ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate.chain, certificate.key)
        # Each connection's thread performs its own handshake.
        self.server.socket = context.wrap_socket(
            self.server.socket, server_side=True, do_handshake_on_connect=False
        )
        self.port = self.server.server_port
        threading.Thread(target=self.server.serve_forever, daemon=True).start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.server.shutdown()
        self.server.server_close()
