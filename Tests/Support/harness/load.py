"""A load generator that records every response, so that a node's data can be verified later."""

import itertools
import random
import threading

from .history import History, Send, check_room, page_to_start
from .matrix import Client, Refused, now


class Latest:
    """A value that one client overwrites repeatedly: the last acknowledged write and the attempts after it."""

    def __init__(self):
        self.acknowledged = None
        self.open = []

    def check(self, found, what):
        allowed = [self.acknowledged, *self.open]
        assert found in allowed, f"{what} is {found!r}; acknowledged or attempted: {allowed}"
        # The value that was read must persist until the next write.
        self.acknowledged, self.open = found, []


class Sender(threading.Thread):
    """One user who sends to rooms in turn, and now and then sets a topic and account data."""

    def __init__(self, load, client, number):
        super().__init__(daemon=True)
        self.load = load
        self.client = client
        self.number = number
        self.failure = None

    def run(self):
        try:
            with self.client.clone() as client:
                for count in itertools.count():
                    if self.load.stopping or not self._one(client, count):
                        return
        except (AssertionError, Refused) as problem:
            self.failure = problem

    def _one(self, client, count):
        """Sends one message and returns whether the node still responds."""
        load = self.load
        room = load.rooms[(self.number + count) % len(load.rooms)]
        transaction = f"{load.round}-{self.number}-{count}"
        send = Send(client.user, room, transaction, f"{transaction} {load.filling}", now())
        load.history.begin(send)
        try:
            load.history.acknowledge(send, client.send(room, transaction, send.body), now())
            if count % 7 == 3:
                value = {"v": transaction}
                latest = load.data[self.number]
                latest.open.append(value)
                client.set_account_data("org.warbler.test", value)
                latest.acknowledged, latest.open = value, []
            if count % 9 == 4 and self.number < len(load.rooms):
                # Each room's topic has one writer, so the last acknowledged value is the expected one.
                value = {"topic": transaction}
                latest = load.topics[self.number]
                latest.open.append(value)
                client.set_state(load.rooms[self.number], "m.room.topic", value)
                latest.acknowledged, latest.open = value, []
        except OSError:
            return False
        except Refused as refused:
            if refused.status == 503:  # The node is shutting down and did not acknowledge the write.
                return False
            raise
        return True


class Load:
    """Users, rooms and senders, with checks that all acknowledged writes are stored."""

    def __init__(self, node, senders=6, rooms=3, seed=1):
        self.history = History()
        self.random = random.Random(seed)
        self.round = "r0"
        self.filling = "x" * 200
        self.stopping = False
        self.running = []
        self.clients = [Client.register(node.port, f"sender{i}") for i in range(senders)]
        first = self.clients[0]
        self.rooms = []
        for i in range(rooms):
            # Every member may set the topic. The override leaves the creator's power level unchanged.
            room = first.create_room(
                name=f"room {i}",
                preset="public_chat",
                power_level_content_override={"events": {"m.room.topic": 0}},
            )
            for client in self.clients[1:]:
                client.join(room)
            self.rooms.append(room)
        self.data = [Latest() for _ in self.clients]
        self.topics = [Latest() for _ in self.rooms]

    def begin(self, name):
        self.round = name
        self.stopping = False
        self.running = [Sender(self, client, number) for number, client in enumerate(self.clients)]
        for sender in self.running:
            sender.start()

    def end(self):
        """Waits for the senders, which stop when the node no longer responds or `stopping` is set."""
        for sender in self.running:
            sender.join(60)
            assert (
                not sender.is_alive()
            ), "a sender hangs: it received no response and its connection is still open"
        for sender in self.running:
            if sender.failure is not None:
                raise sender.failure
        self.running = []

    def repeat_unanswered(self):
        """Resends every unacknowledged message and a few acknowledged ones, with the same transaction IDs."""
        by_user = {client.user: client for client in self.clients}
        open_sends = self.history.unanswered()
        acknowledged_sends = self.history.snapshot()
        again = self.random.sample(acknowledged_sends, min(5, len(acknowledged_sends)))
        for send in open_sends + again:
            client = by_user[send.sender]
            self.history.acknowledge(
                send, client.send(send.room, send.transaction, send.body), now()
            )
        return len(open_sends)

    def check(self, port, sends=None, latest=True, complete=True):
        """Checks every room against `sends` (default: all sends)."""
        sends = self.history.sends if sends is None else sends
        with self.clients[0].clone(port) as reader:
            for number, room in enumerate(self.rooms):
                events = page_to_start(reader, room)
                check_room(events, [send for send in sends if send.room == room], complete)
                if latest:
                    self.topics[number].check(self._topic(reader, room), f"the topic of {room}")
        if latest:
            for number, client in enumerate(self.clients):
                with client.clone(port) as reader:
                    try:
                        found = reader.account_data("org.warbler.test")
                    except Refused as refused:
                        assert refused.status == 404, refused
                        found = None
                    self.data[number].check(found, f"{client.user}'s account data")

    @staticmethod
    def _topic(reader, room):
        try:
            return {"topic": reader.state(room, "m.room.topic")["topic"]}
        except Refused as refused:
            assert refused.status == 404, refused
            return None

    def close(self):
        self.stopping = True
        for client in self.clients:
            client.close()
