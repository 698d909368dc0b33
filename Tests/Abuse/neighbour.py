"""Another person, who talks and reads while somebody abuses the server: how long they wait for it."""

import json
import multiprocessing
import os
import re
import threading
import time
from urllib.parse import quote

from harness.matrix import Refused
from harness.wire import Connection

#: Between two requests of a kind, in seconds: as somebody who types without end.
PAUSE = 0.07
#: What people lack most: an answer that takes longer counts as none.
PATIENCE = 10
#: What a client asks for that shows rooms as lists of messages.
FILTER = {"room": {"timeline": {"limit": 100}, "state": {"lazy_load_members": True}}}
#: What is looked for in an answer. To parse all of it would keep the person's other threads waiting.
NEXT, BODY = re.compile(rb'"next_batch":"([^"]+)"'), re.compile(rb'"body":"(\d+ \w+)"')


def sync(client, since=None, timeout=0):
    """Where to go on, and the answer as it came."""
    path = f"/_matrix/client/v3/sync?timeout={timeout}&filter={quote(json.dumps(FILTER))}"
    answer = client.connection.request("GET", path + (f"&since={since}" if since else ""))
    if answer.status != 200:
        raise Refused(answer.status, None, answer.body[:200])
    return NEXT.search(answer.body)[1].decode(), answer.body


class Served:
    """Waits in milliseconds, by what was waited for."""

    def __init__(self):
        self.waits = {"send": [], "sync": [], "delivery": []}
        self.failure = None


class Neighbour:
    """A process of its own, so that nobody waits for the abuser's work in this one.

    The person sends and syncs at the node of the abuser and at another one in turn, and holds a long poll,
    which has to tell each message. A crowd of others waits with long polls, too."""

    def __init__(self, world, crowd):
        self.world = world
        self.crowd = crowd
        context = multiprocessing.get_context("fork")
        self.is_ready, self.is_over = context.Event(), context.Event()
        self.results, self.told = context.Pipe(duplex=False)
        self.process = context.Process(target=self._live, daemon=True)

    def begin(self):
        self.process.start()
        assert self.is_ready.wait(60), "another person cannot even begin"

    def end(self):
        """What it was like. Raises what went wrong."""
        self.is_over.set()
        assert self.results.poll(60), "another person waits for an answer still"
        served = self.results.recv()
        self.process.join()
        if served.failure:
            raise AssertionError(f"another person was not served: {served.failure}")
        return served

    # In the other process

    def _live(self):
        # Theirs is another machine.
        if os.geteuid() == 0:
            os.nice(-10)
        Connection.source = "127.0.0.7"
        self.served = Served()
        self.sent = {}
        try:
            clients = [self.world.neighbour.twin(port) for port in self.world.ports[:2]]
            self.since, _ = sync(clients[1])
            for client in clients:
                client.connection.timeout = PATIENCE
            parts = [threading.Thread(target=self._try, args=(part, clients)) for part in
                     (self._send, self._sync, self._hold)]  # fmt: skip
            for number in range(self.crowd):
                one = self.world.members[number].twin(self.world.ports[number % 3])
                since, _ = sync(one)
                threading.Thread(target=self._wait_with_others, args=(one, since), daemon=True).start()
            for part in parts:
                part.start()
            self.is_ready.set()
            for part in parts:
                part.join()
        except Exception as problem:  # noqa: BLE001 - told by `end`
            self.served.failure = f"begin: {problem!r}"
            self.is_ready.set()
        for waits in self.served.waits.values():
            waits.sort()
        self.told.send(self.served)

    def _try(self, part, clients):
        try:
            part([client.twin() for client in clients])
        except Exception as problem:  # noqa: BLE001 - told by `end`
            self.served.failure = self.served.failure or f"{part.__name__[1:]}: {problem!r}"

    def _turns(self, clients):
        number = 0
        while not self.is_over.wait(PAUSE) and not self.served.failure:
            yield number, clients[number % 2]
            number += 1

    def _measure(self, name, ask):
        begun = time.monotonic()
        answer = ask()
        self.served.waits[name].append((time.monotonic() - begun) * 1_000)
        return answer

    def _send(self, clients):
        for number, client in self._turns(clients):
            self._say(client, str(number))
        self._say(clients[0], "last")

    def _say(self, client, text):
        text = f"{os.getpid()} {text}"
        self.sent[text] = time.monotonic()
        self._measure("send", lambda: client.send(self.world.own_room, text, text))

    def _sync(self, clients):
        since = self.since
        for _, client in self._turns(clients):
            since, _ = self._measure("sync", lambda: sync(client, since))

    def _hold(self, clients):
        """Until the last message was told."""
        since, number, count = self.since, 0, 0
        last = f"{os.getpid()} last"
        while not self.served.failure:
            since, answer = sync(clients[number % 2], since, PATIENCE * 500)
            now, number = time.monotonic(), number + 1
            for found in BODY.finditer(answer):
                text = found[1].decode()
                self.served.waits["delivery"].append((now - self.sent[text]) * 1_000)
                count += 1
                if text == last:
                    assert count == len(self.sent), f"{count} of {len(self.sent)} were told"
                    return

    def _wait_with_others(self, one, since):
        while not self.is_over.is_set():
            since, _ = sync(one, since, 20_000)
