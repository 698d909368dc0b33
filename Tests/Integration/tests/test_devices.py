"""Keys of devices, and what devices say to each other, while nodes die and after a cluster came back.

Whoever loses one of these messages reads "unable to decrypt" for ever, and so does whoever gets a key that somebody else
has. No client library is needed for that: nothing here is encrypted.
"""

import itertools
import random
import threading
from urllib.parse import quote

import pytest

from harness.cluster import Cluster
from harness.matrix import Client, Refused

from .test_snapshots import FEW, restore

API = "/_matrix/client/v3"
USUAL = "signed_curve25519"
ENCRYPTED = {"type": "m.room.encryption", "state_key": "", "content": {"algorithm": "m.megolm.v1.aes-sha2"}}
#: An answer that takes longer does not come: the next node is asked.
PATIENCE = 5


class Device:
    """Goes to another node at each request, and on where it is not answered."""

    def __init__(self, account, ports):
        self.account = account
        self.ports = ports
        self.user = account.user
        self.name = account.device
        account.connection.timeout = PATIENCE
        self.clients = {}
        self.turns = itertools.count(random.randrange(len(ports)))

    def call(self, method, path, body=None):
        for turn in self.turns:
            port = self.ports[turn % len(self.ports)]
            client = self.clients.get(port) or self.clients.setdefault(port, self.account.twin(port))
            try:
                return client.call(method, API + path, body)
            except OSError:
                self.clients.pop(port).close()
            except Refused as refused:
                if refused.status < 500:
                    raise

    def publish(self):
        keys = {"user_id": self.user, "device_id": self.name, "algorithms": [], "keys": {}, "signatures": {}}
        return self.call("POST", "/keys/upload", {"device_keys": keys})

    def upload(self, names, fallback=None):
        body = {"one_time_keys": {f"{USUAL}:{name}": {"key": name} for name in names}}
        if fallback:
            body["fallback_keys"] = {f"{USUAL}:{fallback}": {"key": fallback, "fallback": True}}
        return self.call("POST", "/keys/upload", body)["one_time_key_counts"][USUAL]

    def claim(self, other):
        """The name of the key that it is handed."""
        wish = {"one_time_keys": {other.user: {other.name: USUAL}}}
        handed = self.call("POST", "/keys/claim", wish)["one_time_keys"]
        (name,) = handed[other.user][other.name]
        return name.partition(":")[2]

    def sync(self, since=None, timeout=0):
        return self.call("GET", f"/sync?timeout={timeout}" + (f"&since={quote(since)}" if since else ""))

    def close(self):
        for client in (self.account, *self.clients.values()):
            client.close()


class Busy(threading.Thread):
    """Does one thing after the other until it is told to end."""

    def __init__(self, body):
        super().__init__(daemon=True)
        self.body = body
        self.is_over = threading.Event()
        self.done = 0
        self.failure = None
        self.start()

    def run(self):
        try:
            while not self.is_over.is_set():
                self.body(self.done)
                self.done += 1
        except Exception as problem:  # noqa: BLE001 - told by `end`
            self.failure = problem

    def end(self):
        self.is_over.set()
        self.join(60)
        assert not self.is_alive(), "somebody waits for an answer still"
        if self.failure:
            raise self.failure


class Inbox:
    """What a device was told, sender by sender. It counts only what it comes back behind."""

    def __init__(self, device):
        self.device = device
        self.heard = {}
        self.since = device.sync()["next_batch"]
        self.keys = itertools.count()
        self.refill(0)

    def refill(self, left):
        if left < 30:
            self.device.upload([f"k{next(self.keys)}" for _ in range(60 - left)])

    def listen(self):
        answer = self.device.sync(self.since, timeout=300)
        told = self.texts(answer)
        if random.random() < 0.3:
            # The answer was lost: at another node, the same token gives the same messages.
            answer = self.device.sync(self.since)
            again = self.texts(answer)
            assert again[: len(told)] == told, f"{told} became {again}"
            told = again
        for sender, number in told:
            self.heard.setdefault(sender, []).append(number)
        self.since = answer["next_batch"]
        self.refill(answer["device_one_time_keys_count"][USUAL])

    @staticmethod
    def texts(answer):
        events = answer.get("to_device", {}).get("events", [])
        return [(event["sender"], event["content"]["number"]) for event in events]


@pytest.mark.timeout(180)
def test_to_device_messages_and_one_time_keys_arrive_exactly_once_during_leader_kills(context):
    three = Cluster(context, 3, FEW)
    ports = [node.port for node in three.nodes.values()]
    ben = Device(Client.register(ports[0], "ben"), ports)
    ben.publish()
    ben.upload([], fallback="F")
    inbox = Inbox(ben)
    others = [Device(Client.register(ports[n % 3], f"anna{n}"), ports) for n in range(4)]
    claimed = []

    def say(device):
        def body(number):
            message = {"messages": {ben.user: {ben.name: {"number": number}}}}
            device.call("PUT", f"/sendToDevice/m.test/{number}", message)

        return body

    claimer = Busy(lambda _: claimed.append(others[3].claim(ben)))
    talkers = {device.user: Busy(say(device)) for device in others[:3]}

    def go_on(count=150):
        goal = sum(map(len, inbox.heard.values())) + count
        while sum(map(len, inbox.heard.values())) < goal:
            inbox.listen()

    go_on()
    for _ in range(context.pick(2, 10)):
        # Where most is recorded: his account's partition.
        node = three.busiest()
        node.kill()
        go_on()
        node.start()
        three.wait_until(lambda seen: seen["failure_tolerance"] == 1)
    for busy in (claimer, *talkers.values()):
        busy.end()
    sent = {user: list(range(busy.done)) for user, busy in talkers.items()}
    while sum(map(len, inbox.heard.values())) < sum(map(len, sent.values())):
        inbox.listen()
    assert inbox.heard == sent, "a message was lost, came twice, or overtook another"
    once = [name for name in claimed if name != "F"]
    assert len(set(once)) == len(once), "a key was handed out twice"
    inbox.listen()
    assert not inbox.texts(ben.sync(inbox.since)), "what was heard comes again"
    for device in (ben, *others):
        device.close()
    context.note(f"{sum(map(len, sent.values()))} messages, {len(once)} keys")


@pytest.mark.timeout(90)
def test_restore_discards_one_time_keys_and_invalidates_device_lists(context):
    old = context.node("old", settings=FEW).start()
    accounts = [Client.register(old.port, name) for name in ("anna", "ben")]
    anna, ben = (Device(account, [old.port]) for account in accounts)
    room = accounts[0].create_room(preset="public_chat", initial_state=[ENCRYPTED])
    accounts[1].join(room)
    for device in (anna, ben):
        device.publish()
    assert anna.upload(["1", "2", "3"], fallback="F") == 3
    since = ben.sync()["next_batch"]
    key, file = context.scratch / "recovery", context.scratch / "snapshot"
    old.cli("snapshot", "export", str(file), "--recovery-file", str(key))
    # What the snapshot does not know.
    assert ben.claim(anna) == "1"
    old.stop()

    new = context.node("new", settings=FEW)
    done = restore(new, key, file)
    assert done.returncode == 0, done.stderr
    new.start()
    anna, ben = (Device(account.twin(new.port), [new.port]) for account in accounts)
    assert ben.claim(anna) == "F"
    told = anna.sync()
    # One is held, and handed to nobody: some clients take 0 for no news, and would upload none.
    assert told["device_one_time_keys_count"] == {USUAL: 1}
    assert told["device_unused_fallback_key_types"] == []
    # She never heard that her upload had come, and repeats it.
    assert anna.upload(["1", "2", "3"]) == 1
    assert anna.upload(["4"]) == 1
    assert ben.claim(anna) == "4"
    # His client goes on by a token of the cluster as it was.
    assert anna.user in ben.sync(since)["device_lists"]["changed"]
    assert "device_lists" not in ben.sync()
