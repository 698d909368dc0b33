"""An isolated network namespace with public addresses, a DNS server and a web server.

The calling thread enters the namespace, and so do the threads and nodes that it starts afterwards. The namespace has
only a loopback interface, so no packet leaves the machine.
"""

import ctypes
import ipaddress
import os
import socket
import socketserver
import ssl
import struct
import subprocess
import threading
from contextlib import suppress

from .prerequisites import needs_root, program
from .sites import Certificate

PUBLIC, OTHER_PUBLIC, PUBLIC_IPV6 = "93.184.216.34", "93.184.217.1", "2606:2800:220::1"
#: The public address of the machine itself.
OWN = "93.184.218.1"
_CLONE_NEWNET = 0x4000_0000


def enter_network_namespace(context, commands):
    """Moves the calling thread into a new network namespace until the test ends, and runs `ip` commands there."""
    ip, libc = program("ip", "iproute2"), ctypes.CDLL(None, use_errno=True)
    original = context.cleanup.enter_context(open("/proc/thread-self/ns/net", "rb"))
    if libc.unshare(_CLONE_NEWNET) != 0:
        raise needs_root("create a network namespace", os.strerror(ctypes.get_errno()))
    context.cleanup.callback(libc.setns, original.fileno(), _CLONE_NEWNET)
    subprocess.run([ip, "-batch", "-"], input="\n".join(["link set lo up", *commands, ""]), text=True, check=True)


def head(status=200, kind="text/html", **headers):
    """Returns the head of an HTTP response. Without a length, the body ends with the connection."""
    fields = {"Content-Type": kind} | {name.replace("_", "-"): value for name, value in headers.items()}
    lines = "".join(f"{name}: {value}\r\n" for name, value in fields.items())
    return f"HTTP/1.1 {status} X\r\n{lines}\r\n".encode()


def page(body, kind="text/html", status=200):
    body = body.encode() if isinstance(body, str) else body
    return head(status, kind, Content_Length=len(body)) + body


def redirect(location):
    return head(302, Location=location, Content_Length=0)


class _WebServer(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6
    request_queue_size = 128
    daemon_threads = True


class Internet:
    """The web server listens on every address, on the ports 80 and 22, and with TLS for `site.test` on port 443."""

    def __init__(self, context):
        #: The addresses of each name. A value may be a function, which is called for each query of type A.
        #: Queries for a name with the value None receive no answer.
        self.names = {"site.test": [PUBLIC]}
        #: The response for each request target: bytes, or a function that writes to the socket.
        self.pages = {}
        #: The local address of each accepted connection.
        self.contacted = []
        #: The target and the head of each request.
        self.requests = []
        self._enter_namespace(context)
        self._resolver = context.scratch / "resolv.conf"
        self._resolver.write_text("nameserver 127.0.0.53\n")
        self._certificate = Certificate(context.scratch, ["site.test"])
        self._tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        self._tls.load_cert_chain(self._certificate.chain, self._certificate.key)
        servers = [_WebServer(("::", port), self._serve) for port in (22, 80, 443)]
        for server in [*servers, socketserver.UDPServer(("127.0.0.53", 53), self._resolve)]:
            threading.Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
            context.cleanup.callback(server.server_close)
            context.cleanup.callback(server.shutdown)

    @staticmethod
    def _enter_namespace(context):
        # A local route delivers the packets without making the address one of the machine's own.
        commands = [f"route add local {address} dev lo" for address in (PUBLIC, OTHER_PUBLIC, PUBLIC_IPV6)]
        enter_network_namespace(context, [*commands, f"address add {OWN} dev lo"])

    def attach(self, node):
        """Makes a node that was not started yet use the DNS server and trust the web server's certificate."""
        script = """mount --bind "$0" /etc/resolv.conf
            mount --bind "$1" /etc/ssl/certs/ca-certificates.crt
            shift; exec "$@"
        """
        node.wrapper = ["unshare", "--mount", "sh", "-ec", script, str(self._resolver), str(self._certificate.chain)]

    def count(self, target):
        """Returns the number of requests for a target."""
        return sum(requested == target for requested, _ in self.requests)

    def _serve(self, connection, *_):
        address, port = connection.getsockname()[:2]
        self.contacted.append(address.removeprefix("::ffff:"))
        is_tls = port == 443
        with suppress(OSError), self._tls.wrap_socket(connection, server_side=True) if is_tls else connection as peer:
            request = b""
            while b"\r\n\r\n" not in request:
                if not (more := peer.recv(65_536)):
                    return
                request += more
            target = request.split()[1].decode()
            self.requests.append((target, request.decode()))
            response = self.pages.get(target, page("<title>Not found</title>", status=404))
            response(peer) if callable(response) else peer.sendall(response)

    def _resolve(self, request, client, _):
        query, server = request
        labels, end = [], 12
        while query[end]:
            labels.append(query[end + 1 : end + 1 + query[end]].decode())
            end += 1 + query[end]
        kind, name = int.from_bytes(query[end + 1 : end + 3], "big"), ".".join(labels)
        addresses = self.names.get(name, [])
        if callable(addresses):
            addresses = addresses() if kind == 1 else []
        if addresses is None:
            return
        packed = [ipaddress.ip_address(address).packed for address in addresses]
        answers = [
            struct.pack(">HHHIH", 0xC00C, kind, 1, 0, len(data)) + data
            for data in packed
            if len(data) == {1: 4, 28: 16}.get(kind)
        ]
        header = struct.pack(">5H", 0x8180 if name in self.names else 0x8183, 1, len(answers), 0, 0)
        server.sendto(query[:2] + header + query[12 : end + 5] + b"".join(answers), client)
