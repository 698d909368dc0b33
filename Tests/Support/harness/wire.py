"""A small HTTP client for each of the server's transports. It supports keep-alive and reports incomplete responses.

The standard library's client hides two cases that these tests check: a response that arrives although the request could
not be sent completely, and a connection that closes without a response.
"""

import json
import select
import socket
import ssl
from enum import Enum
from functools import cache

#: Port → host, for nodes that do not listen on this machine's loopback interface.
hosts = {}
#: A node's plain port → (transport, TLS port), for nodes that clients reach through TLS instead.
secure_ports = {}


class Transport(Enum):
    """A way to reach a node. A value is the protocol's name in ALPN."""

    PLAIN = None
    TLS = "http/1.1"
    HTTP2 = "h2"


@cache
def _tls_context(transport):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.set_alpn_protocols([transport.value])
    return context


def _http2():
    """Imports the HTTP/2 client on demand, because the benchmarks use this module without the test packages."""
    from . import http2

    return http2


def _header_table(pairs):
    headers = {}
    for name, value in pairs:
        name, value = name.strip().lower(), value.strip()
        # Set-Cookie is the only header that can occur more than once.
        known = headers.get(name) if name == "set-cookie" else None
        headers[name] = f"{known}\n{value}" if known else value
    return headers


class BrokenResponse(ConnectionError):
    """The connection closed before the response was complete. `begun` is true if part of it arrived."""

    def __init__(self, message, begun):
        super().__init__(message)
        self.begun = begun


class Response:
    __slots__ = ("status", "headers", "body", "closes")

    def __init__(self, status, headers, body, closes):
        self.status = status
        self.headers = headers
        self.body = body
        self.closes = closes

    def json(self):
        return json.loads(self.body)


class Connection:
    """One connection to a node, opened when first needed and again after the server closed."""

    #: The source IP address, for tests that depend on it.
    source = None

    def __init__(self, port, *, token=None, timeout=30):
        self.port = port
        self.host = hosts.get(port, "127.0.0.1")
        self.token = token
        self.timeout = timeout
        self.socket = None
        #: The HTTP/2 state of the socket, or None for HTTP/1.
        self.session = None
        self.buffer = b""

    @property
    def transport(self):
        return secure_ports.get(self.port, (Transport.PLAIN,))[0]

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        if self.socket is not None:
            self.socket.close()
            self.socket = None
        self.buffer = b""

    def open(self):
        if self.socket is not None and self._ended():
            self.close()
        if self.socket is None:
            self.socket = self.dial()
            self.session = _http2().Session(self.socket) if self.transport is Transport.HTTP2 else None
            self.buffer = b""

    def dial(self):
        """Returns a new socket to the node, after the TLS handshake if the transport has one."""
        transport, port = secure_ports.get(self.port, (Transport.PLAIN, self.port))
        plain = socket.create_connection((self.host, port), self.timeout, self.source and (self.source, 0))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return plain if transport is Transport.PLAIN else _tls_context(transport).wrap_socket(plain)

    def _ended(self):
        """Whether the server has closed this idle connection, as it may between two requests."""
        if not select.select([self.socket], [], [], 0)[0]:
            return False
        if self.transport is not Transport.PLAIN:
            return True  # TLS cannot peek, and a new connection does no harm.
        try:
            return self.socket.recv(1, socket.MSG_PEEK) == b""
        except OSError:
            return True

    def request(self, method, path, body=None, *, token=None, headers=(), reads_body=True):
        """Sends one request and reads the complete response, or only its head if `reads_body` is false.

        `body` is omitted if None, sent verbatim if bytes, and otherwise encoded as JSON. If the response is incomplete,
        closes the connection and raises OSError (which includes BrokenResponse).
        """
        head = [f"{method} {path} HTTP/1.1", f"Host: {self.host}:{self.port}"]
        token = token or self.token
        if token:
            head.append(f"Authorization: Bearer {token}")
        if body is not None:
            if not isinstance(body, bytes):
                body = json.dumps(body).encode()
            head += ["Content-Type: application/json", f"Content-Length: {len(body)}"]
        head += headers
        if self.transport is Transport.HTTP2:
            return self._exchange_frames(method, path, head[2:], body, reads_body)
        message = "\r\n".join(head).encode("latin-1", "replace") + b"\r\n\r\n" + (body or b"")
        return self.exchange(message, reads_body)

    def _exchange_frames(self, method, path, lines, body, reads_body):
        try:
            self.open()
            pairs, body = self.session.request(_http2().fields(method, path, lines), body, reads_body)
        except OSError:
            self.close()
            raise
        headers = _header_table(pairs)
        return Response(int(headers.pop(":status")), headers, body, False)

    def exchange(self, message, reads_body=True):
        """Sends the bytes verbatim and reads one response."""
        self.open()
        try:
            try:
                self.socket.sendall(message)
            except (BrokenPipeError, ConnectionResetError):
                pass  # A server may respond before it has read the whole request.
            response = self.read_response(reads_body)
        except OSError:
            self.close()
            raise
        if response.closes:
            self.close()
        return response

    def read_response(self, reads_body=True):
        while True:
            head = self._until(b"\r\n\r\n", False)
            lines = head.decode("latin-1").split("\r\n")
            status = int(lines[0].split(" ", 2)[1])
            headers = _header_table(line.partition(":")[::2] for line in lines[1:])
            if status >= 200:
                break
        if status in (204, 304) or not reads_body:
            body = b""
        elif headers.get("transfer-encoding", "").lower() == "chunked":
            body = self._chunks()
        elif "content-length" not in headers and headers.get("connection") == "close":
            body, self.buffer = self.buffer + b"".join(iter(lambda: self.socket.recv(65536), b"")), b""
        else:
            body = self._exactly(int(headers.get("content-length", 0)))
        return Response(status, headers, body, headers.get("connection", "").lower() == "close")

    def _more(self, begun):
        try:
            data = self.socket.recv(65536)
        except ConnectionResetError as problem:
            raise BrokenResponse("the connection was reset", begun or bool(self.buffer)) from problem
        if not data:
            raise BrokenResponse("the connection was closed", begun or bool(self.buffer))
        self.buffer += data

    def _until(self, mark, begun):
        while (at := self.buffer.find(mark)) < 0:
            self._more(begun)
        found, self.buffer = self.buffer[:at], self.buffer[at + len(mark) :]
        return found

    def _exactly(self, count):
        if len(self.buffer) < count:
            parts, have = [self.buffer], len(self.buffer)
            while have < count:
                self.buffer = b""
                self._more(True)
                parts.append(self.buffer)
                have += len(self.buffer)
            self.buffer = b"".join(parts)
        found, self.buffer = self.buffer[:count], self.buffer[count:]
        return found

    def _chunks(self):
        body = b""
        while True:
            size = int(self._until(b"\r\n", True).split(b";")[0], 16)
            body += self._exactly(size)
            self._until(b"\r\n", True)
            if size == 0:
                return body


def is_listening(port):
    """Returns whether a process accepts connections on this loopback port."""
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
