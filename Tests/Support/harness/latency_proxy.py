"""A TCP proxy that makes a server on the loopback interface behave like a distant and unreliable one."""

import asyncio
import re
import socket
import threading
from collections import deque
from contextlib import contextmanager

_REQUEST_LINE = re.compile(rb"([A-Z]{3,9}) (/\S*) HTTP/1\.1\r\n")


class LatencyProxy:
    """Forwards connections to `server_port`, and delays all that clients send by `delay` seconds."""

    def __init__(self, context, server_port, delay):
        self.server_port, self.delay = server_port, delay
        #: The limit for each direction of each connection, or None.
        self.bytes_per_second = None
        self.is_broken = self.is_silent = False
        self.transports = set()
        self.reset_counts()
        listener = socket.create_server(("127.0.0.1", 0))
        self.port = listener.getsockname()[1]
        self.loop = asyncio.new_event_loop()
        self._server = self.loop.run_until_complete(self.loop.create_server(lambda: _Side(self), sock=listener))
        self._thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self._thread.start()
        context.cleanup.callback(self._stop)

    def reset_counts(self):
        #: The method and path of each HTTP request.
        self.requests = []
        self.connections = self.uploaded_bytes = self.downloaded_bytes = 0

    def break_connections(self):
        """Closes all current connections."""

        async def abort():
            for transport in list(self.transports):
                transport.abort()

        asyncio.run_coroutine_threadsafe(abort(), self.loop).result()

    @contextmanager
    def outage(self, silent=False):
        """Closes all current and new connections. With `silent`, they stay open and all data is lost."""
        self.is_broken, self.is_silent = not silent, silent
        if not silent:
            self.break_connections()
        try:
            yield
        finally:
            self.break_connections()
            self.is_broken = self.is_silent = False

    def _stop(self):
        self.loop.call_soon_threadsafe(self._server.close)
        self.break_connections()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self._thread.join()
        self.loop.close()


class _Side(asyncio.Protocol):
    """The connection to a client or, if `peer` is given, the matching connection to the server."""

    def __init__(self, proxy, peer=None):
        self.proxy, self.peer, self.is_client = proxy, peer, peer is None
        #: The data that is on its way to the peer. None marks the end.
        self.in_flight = deque()

    def connection_made(self, transport):
        self.transport = transport
        transport.get_extra_info("socket").setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.proxy.transports.add(transport)
        if self.is_client:
            self.proxy.connections += 1
            transport.pause_reading()
            self.connecting = self.proxy.loop.create_task(self._connect())

    async def _connect(self):
        proxy = self.proxy
        try:
            if proxy.is_broken:
                raise ConnectionRefusedError
            # An idle connection would block a server that has only one thread.
            if not proxy.is_silent:
                server = ("127.0.0.1", proxy.server_port)
                _, self.peer = await proxy.loop.create_connection(lambda: _Side(proxy, self), *server)
            self.transport.resume_reading()
        except OSError:
            self.transport.abort()

    def data_received(self, data):
        proxy = self.proxy
        if proxy.is_silent:
            return
        if self.is_client:
            proxy.uploaded_bytes += len(data)
            if line := _REQUEST_LINE.match(data):
                proxy.requests.append((line[1].decode(), line[2].decode()))
        else:
            proxy.downloaded_bytes += len(data)
        if rate := proxy.bytes_per_second:
            self.transport.pause_reading()
            proxy.loop.call_later(len(data) / rate, self.transport.resume_reading)
        self._send(data)

    def connection_lost(self, error):
        self.proxy.transports.discard(self.transport)
        if self.peer and not self.proxy.is_silent:
            self._send(None)

    def _send(self, data):
        self.in_flight.append(data)
        if self.is_client and self.proxy.delay:
            self.proxy.loop.call_later(self.proxy.delay, self._deliver)
        else:
            self._deliver()

    def _deliver(self):
        if (data := self.in_flight.popleft()) is None:
            self.peer.transport.close()
        elif not self.peer.transport.is_closing():
            self.peer.transport.write(data)

    def pause_writing(self):
        self.peer.transport.pause_reading()

    def resume_writing(self):
        self.peer.transport.resume_reading()
