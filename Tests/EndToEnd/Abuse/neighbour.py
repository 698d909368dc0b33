"""A second user who sends and syncs during the abuse and measures the latency."""

import json
import multiprocessing
import os
import re
import threading
import time
from urllib.parse import quote

from harness.matrix import Refused
from harness.wire import Connection

#: The pause between two requests of the same kind, in seconds. It models a user who types continuously.
PAUSE = 0.07
#: A response that takes longer counts as a failure.
TIMEOUT_SECONDS = 10
#: The sync filter of a typical client that shows room timelines.
FILTER = {"room": {"timeline": {"limit": 100}, "state": {"lazy_load_members": True}}}
#: Patterns for the fields of a response. Parsing all of it would block the user's other threads.
NEXT, BODY = re.compile(rb'"next_batch":"([^"]+)"'), re.compile(rb'"body":"(\d+ \w+)"')


def sync(client, since=None, timeout=0):
    """Returns the next sync token and the raw response body."""
    path = f"/_matrix/client/v3/sync?timeout={timeout}&filter={quote(json.dumps(FILTER))}"
    response = client.connection.request("GET", path + (f"&since={since}" if since else ""))
    if response.status != 200:
        raise Refused(response.status, None, response.body[:200])
    return NEXT.search(response.body)[1].decode(), response.body


class Measurements:
    """Latencies in milliseconds by operation, and the first failure."""

    def __init__(self):
        self.waits = {"send": [], "sync": [], "delivery": []}
        self.failure = None


class Neighbour:
    """The second user, in a separate process so that the abuser's work does not distort the measurements.

    The user sends and syncs alternately on the abuser's node and on another node, and holds a long poll that
    must deliver every message. `crowd` further users also hold long polls."""

    def __init__(self, world, crowd):
        self.world = world
        self.crowd = crowd
        context = multiprocessing.get_context("fork")
        self.is_ready, self.is_over = context.Event(), context.Event()
        self.results, self.result_sender = context.Pipe(duplex=False)
        self.process = context.Process(target=self._run, daemon=True)

    def begin(self):
        self.process.start()
        assert self.is_ready.wait(60), "the second user could not start"

    def end(self):
        """Stops the user and returns the measurements. Raises an AssertionError if a request failed."""
        self.is_over.set()
        assert self.results.poll(60), "the second user is still waiting for a response"
        measurements = self.results.recv()
        self.process.join()
        if measurements.failure:
            raise AssertionError(f"the second user was not served: {measurements.failure}")
        return measurements

    # The following methods run in the child process.

    def _run(self):
        # Raise the priority, because a real user would have a separate machine.
        if os.geteuid() == 0:
            os.nice(-10)
        Connection.source = "127.0.0.7"
        self.measurements = Measurements()
        self.sent = {}
        try:
            clients = [self.world.neighbour.clone(port) for port in self.world.ports[:2]]
            self.since, _ = sync(clients[1])
            for client in clients:
                client.connection.timeout = TIMEOUT_SECONDS
            parts = [threading.Thread(target=self._try, args=(part, clients)) for part in
                     (self._send, self._sync, self._long_poll)]  # fmt: skip
            for number in range(self.crowd):
                member = self.world.members[number].clone(self.world.ports[number % 3])
                since, _ = sync(member)
                threading.Thread(target=self._poll_in_crowd, args=(member, since), daemon=True).start()
            for part in parts:
                part.start()
            self.is_ready.set()
            for part in parts:
                part.join()
        except Exception as error:  # noqa: BLE001 - reported by `end`
            self.measurements.failure = f"begin: {error!r}"
            self.is_ready.set()
        for waits in self.measurements.waits.values():
            waits.sort()
        self.result_sender.send(self.measurements)

    def _try(self, part, clients):
        try:
            part([client.clone() for client in clients])
        except Exception as error:  # noqa: BLE001 - reported by `end`
            self.measurements.failure = self.measurements.failure or f"{part.__name__[1:]}: {error!r}"

    def _alternate(self, clients):
        number = 0
        while not self.is_over.wait(PAUSE) and not self.measurements.failure:
            yield number, clients[number % 2]
            number += 1

    def _measure(self, name, request):
        begun = time.monotonic()
        response = request()
        self.measurements.waits[name].append((time.monotonic() - begun) * 1_000)
        return response

    def _send(self, clients):
        for number, client in self._alternate(clients):
            self._send_message(client, str(number))
        self._send_message(clients[0], "last")

    def _send_message(self, client, text):
        text = f"{os.getpid()} {text}"
        self.sent[text] = time.monotonic()
        self._measure("send", lambda: client.send(self.world.own_room, text, text))

    def _sync(self, clients):
        since = self.since
        for _, client in self._alternate(clients):
            since, _ = self._measure("sync", lambda: sync(client, since))

    def _long_poll(self, clients):
        """Polls until the last message has been delivered."""
        since, number, count = self.since, 0, 0
        last = f"{os.getpid()} last"
        while not self.measurements.failure:
            since, response = sync(clients[number % 2], since, TIMEOUT_SECONDS * 500)
            now, number = time.monotonic(), number + 1
            for found in BODY.finditer(response):
                text = found[1].decode()
                self.measurements.waits["delivery"].append((now - self.sent[text]) * 1_000)
                count += 1
                if text == last:
                    assert count == len(self.sent), f"{count} of {len(self.sent)} messages were delivered"
                    return

    def _poll_in_crowd(self, member, since):
        while not self.is_over.is_set():
            since, _ = sync(member, since, 20_000)
