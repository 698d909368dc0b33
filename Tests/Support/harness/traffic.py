"""Clients that send at a fixed rate and sync through one port, and a check of everything that they received."""

import itertools
import threading
import time

from .eventually import eventually
from .history import History, Send, check_room, page_to_start
from .matrix import Client, Refused, now

_SENDERS = 10
_ROOMS = 4
_TIMELINE_LIMIT = 50
#: The pause before the next sync, and before a failed request is repeated.
_PAUSE_SECONDS = 0.1
_SYNC_TIMEOUT_MS = 1_000


def _classic_sync(client, token):
    """Returns the next token and the timeline of each room as (events, whether a gap precedes them)."""
    response = client.sync(token, _SYNC_TIMEOUT_MS, filter={"room": {"timeline": {"limit": _TIMELINE_LIMIT}}})
    timelines = {room: one["timeline"] for room, one in response.get("rooms", {}).get("join", {}).items()}
    return response["next_batch"], {room: (one["events"], one.get("limited")) for room, one in timelines.items()}


def _sliding_sync(client, token):
    """Like `_classic_sync`, but with sliding sync."""
    all_rooms = {"ranges": [[0, _ROOMS]], "timeline_limit": _TIMELINE_LIMIT, "required_state": []}
    response = client.slide({"lists": {"all": all_rooms}}, token, _SYNC_TIMEOUT_MS)
    rooms = response.get("rooms", {})
    assert not (token and any(one.get("initial") for one in rooms.values())), "sliding sync sent a room again"
    return response["pos"], {room: (one.get("timeline", []), one.get("limited")) for room, one in rooms.items()}


class Traffic:
    """Users who send `rate` messages per second in total, one with classic sync and one with sliding sync.

    The clients start at once. A request that receives no response or a server error is added to `failures` and
    repeated. Any other error, such as a rejected access token or sync token, fails the test.
    """

    def __init__(self, port, rate=200, name="sender"):
        self.history = History()
        self.failures = []
        #: The latest start time of a request that failed.
        self.last_failure_began = 0
        #: For each thread, the start time of its last successful request.
        self._last_success_began = {}
        #: The longest time from a send's first attempt to its acknowledgement, in seconds. `finish` sets it.
        self.longest_wait = None
        #: The messages per second that were acknowledged. `finish` sets it.
        self.achieved_rate = None
        self.clients = [Client.register(port, f"{name}{number}") for number in range(_SENDERS)]
        first = self.clients[0]
        self.rooms = [first.create_room(preset="public_chat") for _ in range(_ROOMS)]
        for client, room in itertools.product(self.clients[1:], self.rooms):
            client.join(room)
        # Nothing happens in this room, so only an initial sync returns it.
        self._quiet_room = first.create_room()
        self._stop_sending, self._stop_syncing = threading.Event(), threading.Event()
        self._errors = []
        #: For each kind of sync and each room: the IDs of the received events. None marks an announced gap.
        self._received = {sync: {room: [] for room in self.rooms} for sync in (_classic_sync, _sliding_sync)}
        self._readers = [self._start(self._read, first, sync, self._sync(first, sync, None)) for sync in self._received]
        self._began = now()
        self._senders = [self._start(self._send, one, number, rate) for number, one in enumerate(self.clients)]

    def wait_for(self, count, seconds=60):
        """Waits until `count` more messages are acknowledged."""
        target = self.history.acknowledged + count
        eventually(
            lambda: self._errors or self.history.acknowledged >= target, f"{count} messages are acknowledged", seconds
        )
        self._raise_errors()

    def wait_for_all_clients(self, since, seconds=90):
        """Waits until each client has succeeded with a request that began after the time `since`."""
        threads = self._senders + self._readers
        eventually(
            lambda: self._errors or all(self._last_success_began.get(thread, 0) > since for thread in threads),
            "all clients are served", seconds,
        )  # fmt: skip
        self._raise_errors()

    def finish(self, ports=(), allow_failures=False):
        """Stops the clients and checks that every message is stored once, in order, and reached both sync clients.

        The history is read through the clients' port and through each of `ports`.
        """
        self._stop(self._stop_sending, self._senders)
        self.achieved_rate = self.history.acknowledged / (now() - self._began)
        self.longest_wait = max(send.ended - send.begun for send in self.history.sends)
        timelines = {room: self._check_history(room, ports) for room in self.rooms}
        eventually(
            lambda: self._errors
            or all(timelines[room][-1] in rooms[room] for rooms in self._received.values() for room in self.rooms),
            "the sync clients receive the last message of each room",
        )
        self._stop(self._stop_syncing, self._readers)
        for (sync, rooms), room in itertools.product(self._received.items(), self.rooms):
            _check_received(rooms[room], timelines[room], sync.__name__)
        assert allow_failures or not self.failures, f"{len(self.failures)} requests failed: {self.failures[:5]}"

    def summary(self):
        """Returns the measurements for the test report. Call `finish` first."""
        return (
            f"{self.history.acknowledged} messages at {self.achieved_rate:.0f} per second, "
            f"{len(self.failures)} failed requests, longest wait {self.longest_wait * 1000:.0f} ms"
        )

    def _start(self, work, account, *arguments):
        def run():
            try:
                with account.clone() as client:
                    work(client, *arguments)
            except Exception as error:  # noqa: BLE001 - `_raise_errors` raises it in the test's thread
                self._errors.append(error)

        thread = threading.Thread(target=run, daemon=True)
        thread.start()
        return thread

    def _stop(self, event, threads):
        event.set()
        for thread in threads:
            thread.join(60)
            assert not thread.is_alive(), f"a client still has no response; last failures: {self.failures[-3:]}"
        self._raise_errors()

    def _raise_errors(self):
        if self._errors:
            raise self._errors[0]

    def _until_success(self, description, request, *arguments):
        while True:
            began = now()
            try:
                response = request(*arguments)
                self._last_success_began[threading.current_thread()] = began
                return response
            except (OSError, Refused) as error:
                if isinstance(error, Refused) and error.status < 500:
                    raise
                self.last_failure_began = max(self.last_failure_began, began)
                self.failures.append(f"{time.strftime('%X', time.gmtime())} {description}: {error}")
                time.sleep(_PAUSE_SECONDS)

    def _send(self, client, number, rate):
        for count in itertools.count():
            # The schedule is fixed, so a sender catches up after a slow response.
            if self._stop_sending.wait(self._began + (count * _SENDERS + number) / rate - now()):
                return
            room, transaction = self.rooms[(number + count) % _ROOMS], f"{number}-{count}"
            send = Send(client.user, room, transaction, f"message {transaction}", now())
            self.history.begin(send)
            event = self._until_success("send", client.send, room, transaction, send.body)
            self.history.acknowledge(send, event, now())

    def _sync(self, client, sync, token):
        """Syncs once, records the received events and returns the next token."""
        next_token, timelines = self._until_success(sync.__name__, sync, client, token)
        assert (timelines.pop(self._quiet_room, None) is None) == bool(token), f"{sync.__name__} started again"
        for room, (events, has_gap) in timelines.items():
            self._received[sync][room] += [None] * bool(has_gap) + [event["event_id"] for event in events]
        return next_token

    def _read(self, client, sync, token):
        while not self._stop_syncing.wait(_PAUSE_SECONDS):
            token = self._sync(client, sync, token)

    def _check_history(self, room, ports):
        """Returns the IDs of the room's events, oldest first."""
        sends = [send for send in self.history.sends if send.room == room]
        timelines = []
        for port in (None, *ports):
            with self.clients[0].clone(port) as client:
                events = self._until_success("history", page_to_start, client, room)
            check_room(events, sends)
            timelines.append([event["event_id"] for event in events])
        assert all(one == timelines[0] for one in timelines), "two nodes return different histories"
        return timelines[0]


def _check_received(received, timeline, name):
    """Checks that a sync client received events once and in order, and skipped events only at announced gaps."""
    positions = {event: position for position, event in enumerate(timeline)}
    last, may_skip = -1, True
    for event in received:
        if event is not None:
            assert positions[event] > last, f"{name} repeated or reordered {event}"
            assert may_skip or positions[event] == last + 1, f"{name} skipped the events before {event}"
            last = positions[event]
        may_skip = event is None
