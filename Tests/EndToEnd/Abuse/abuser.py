"""An abusive account that sends as many requests as possible on several connections and ignores all errors."""

import itertools
import multiprocessing
import socket
import struct
import threading
import time
from collections import Counter
from contextlib import nullcontext

from harness import http2
from harness.wire import Connection, Transport

WORKERS = 8
API = "/_matrix/client/v3"
#: An SO_LINGER value that makes `close` reset the connection, so that its port does not stay in TIME_WAIT.
RESET = struct.pack("ii", 1, 0)


class Worker:
    """One of the abuser's connections, used by a dedicated thread."""

    def __init__(self, number, world, counts, counter, is_over):
        self.number = number
        self.world = world
        self.counts = counts
        self.counter = counter
        self.is_over = is_over
        self.client = world.abuser.clone(world.ports[0])
        self.user = self.client.user
        #: Held while a request that can write is in flight.
        self.writing = threading.Lock()

    def rounds(self):
        """Yields numbers that are unique across workers until the case ends."""
        while not self.is_over.is_set():
            yield next(self.counter)

    def request(self, method, path, body=None, token=None, api=API):
        """Sends a request and counts its status or connection error."""
        try:
            with nullcontext() if method == "GET" else self.writing:
                response = self.client.connection.request(method, api + path, body, token=token)
            self.counts[response.status] += 1
        except OSError:
            self.counts["broken"] += 1

    def open(self):
        """Opens a raw connection in addition to that of `request`. Returns None if the server refuses it."""
        try:
            connection = Connection(self.client.connection.port, timeout=5).dial()
        except OSError:
            self.counts["refused"] += 1
            return None
        connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, RESET)
        self.counts["opened"] += 1
        return connection

    @property
    def uses_http2(self):
        return self.client.connection.transport is Transport.HTTP2

    def head(self, method, path, *more):
        """Returns the first bytes of a raw connection, up to the body of its request."""
        lines = [f"Authorization: Bearer {self.client.token}", *more]
        if self.uses_http2:
            pairs = http2.fields(method, API + path, lines)
            return http2.PREFACE + http2.header_frames(pairs, ends_stream=method == "GET")
        return "\r\n".join([f"{method} {API}{path} HTTP/1.1", "Host: x", *lines]).encode() + b"\r\n\r\n"

    def body(self, data):
        """Returns a part of the request body on a raw connection."""
        return http2.data_frame(data) if self.uses_http2 else data

    def abandon_request(self, method, path):
        """Sends a request and closes the connection without waiting for the response."""
        connection = self.open()
        if connection:
            with connection:
                connection.sendall(self.head(method, path))
                # Give the server time to start processing the request.
                time.sleep(0.005)


class Abuser:
    """A separate process that runs the workers."""

    def __init__(self, world, kind):
        self.world = world
        self.kind = kind
        context = multiprocessing.get_context("fork")
        self.is_over = context.Event()
        self.results, self.result_sender = context.Pipe(duplex=False)
        self.process = context.Process(target=self._run, daemon=True)

    def begin(self):
        self.process.start()

    def end(self):
        """Stops the abuser and returns a summary of the response counts."""
        self.is_over.set()
        assert self.results.poll(30), "the abuser did not stop"
        counts = self.results.recv()
        self.process.join()
        assert isinstance(counts, Counter), f"the abuser failed: {counts}"
        return ", ".join(f"{count} × {what}" for what, count in counts.most_common())

    def _run(self):
        Connection.source = "127.0.0.66"
        counts, counter = Counter(), itertools.count()
        failures, writes = [], []

        def work(number):
            try:
                worker = Worker(number, self.world, counts, counter, self.is_over)
                writes.append(worker.writing)
                self.kind.body(worker)
            except Exception as error:  # noqa: BLE001 - reported by `end`
                failures.append(repr(error))

        workers = [threading.Thread(target=work, args=(number,), daemon=True) for number in range(WORKERS)]
        for worker in workers:
            worker.start()
        self.is_over.wait()
        # Do not wait long for requests that are still in flight.
        deadline = time.monotonic() + 1
        for worker in workers:
            worker.join(max(deadline - time.monotonic(), 0))
        # An unfinished write would count towards the log growth of the next case.
        for writing in writes:
            writing.acquire()
        self.result_sender.send(failures[0] if failures else Counter(counts))
