"""Tests of device keys and to-device messages during node failures and after a restore.

A lost to-device message, or a key that is given to two devices, causes a permanent "unable to
decrypt" error. These tests encrypt nothing, so they need no client library.
"""

import itertools
import random
import threading

import pytest

from harness.backups import restore
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.devices import KEY_ALGORITHM, Device
from harness.matrix import Client
from harness.messages import ENCRYPTED


class Worker(threading.Thread):
    """A thread that calls `body` repeatedly until `end` is called."""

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
        except Exception as error:  # noqa: BLE001 - re-raised by `end`
            self.failure = error

    def end(self):
        self.is_over.set()
        self.join(60)
        assert not self.is_alive(), "the worker is still waiting for a response"
        if self.failure:
            raise self.failure


class Inbox:
    """The to-device messages that a device received, by sender.

    A message counts only when the device advances its sync token past that message.
    """

    def __init__(self, device):
        self.device = device
        self.received = {}
        self.since = device.sync()["next_batch"]
        self.keys = itertools.count()
        self.refill(0)

    def refill(self, left):
        if left < 30:
            self.device.upload([f"k{next(self.keys)}" for _ in range(60 - left)])

    def listen(self):
        response = self.device.sync(self.since, timeout=300)
        messages = self.texts(response)
        if random.random() < 0.3:
            # Simulate a lost response: the same token must return the same messages on another
            # node.
            response = self.device.sync(self.since)
            again = self.texts(response)
            assert again[: len(messages)] == messages, f"{messages} became {again}"
            messages = again
        for sender, number in messages:
            self.received.setdefault(sender, []).append(number)
        self.since = response["next_batch"]
        self.refill(response["device_one_time_keys_count"][KEY_ALGORITHM])

    @staticmethod
    def texts(response):
        events = response.get("to_device", {}).get("events", [])
        return [(event["sender"], event["content"]["number"]) for event in events]


@pytest.mark.timeout(180)
def test_to_device_messages_and_one_time_keys_arrive_exactly_once_during_leader_kills(context):
    cluster = Cluster(context, 3, FEW | {"rate_limits": {"key_claim_burst": 1_000_000}})
    ports = [node.port for node in cluster.nodes.values()]
    ben = Device(Client.register(ports[0], "ben"), ports)
    ben.publish()
    ben.upload([], fallback="F")
    inbox = Inbox(ben)
    others = [Device(Client.register(ports[n % 3], f"anna{n}"), ports) for n in range(4)]
    claimed = []

    def make_sender(device):
        def body(number):
            message = {"messages": {ben.user: {ben.name: {"number": number}}}}
            device.call("PUT", f"/sendToDevice/m.test/{number}", message)

        return body

    claimer = Worker(lambda _: claimed.append(others[3].claim(ben)))
    senders = {device.user: Worker(make_sender(device)) for device in others[:3]}

    def receive_more(count=150):
        goal = sum(map(len, inbox.received.values())) + count
        while sum(map(len, inbox.received.values())) < goal:
            inbox.listen()

    receive_more()
    for _ in range(context.pick(2, 10)):
        # Kill the leader of the partition with the most writes, which stores ben's account.
        node = cluster.busiest()
        node.kill()
        receive_more()
        node.start()
        cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
    for worker in (claimer, *senders.values()):
        worker.end()
    sent = {user: list(range(worker.done)) for user, worker in senders.items()}
    while sum(map(len, inbox.received.values())) < sum(map(len, sent.values())):
        inbox.listen()
    assert inbox.received == sent, "a message was lost, duplicated or reordered"
    once = [name for name in claimed if name != "F"]
    assert len(set(once)) == len(once), "a key was handed out twice"
    inbox.listen()
    assert not inbox.texts(ben.sync(inbox.since)), "an acknowledged message was delivered again"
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
    # This claim is not in the snapshot.
    assert ben.claim(anna) == "1"
    old.stop()

    new = context.node("new", settings=FEW)
    done = restore(new, key, file)
    assert done.returncode == 0, done.stderr
    new.start()
    anna, ben = (Device(account.clone(new.port), [new.port]) for account in accounts)
    assert ben.claim(anna) == "F"
    response = anna.sync()
    # One key is counted but never handed out: some clients treat 0 as "unchanged" and would upload
    # none.
    assert response["device_one_time_keys_count"] == {KEY_ALGORITHM: 1}
    assert response["device_unused_fallback_key_types"] == []
    # anna's client never received the response to its upload, so it repeats the upload.
    assert anna.upload(["1", "2", "3"]) == 1
    assert anna.upload(["4"]) == 1
    assert ben.claim(anna) == "4"
    # ben's client continues with a sync token from before the restore.
    assert anna.user in ben.sync(since)["device_lists"]["changed"]
    assert "device_lists" not in ben.sync()


@pytest.mark.ci
def test_dehydrated_device_is_read_with_get_until_next_batch_is_absent(context):
    anna = Client.register(context.node().start().port, "anna")
    path = "/_matrix/client/unstable/org.matrix.msc3814.v1/dehydrated_device"
    keys = {"user_id": anna.user, "device_id": "ASLEEP", "algorithms": [], "keys": {}, "signatures": {}, "dehydrated": True}
    anna.put(path, {"device_id": "ASLEEP", "device_data": {"algorithm": "a"}, "device_keys": keys})
    for number in range(105):
        messages = {anna.user: {"ASLEEP": {"number": number}}}
        anna.put(f"/_matrix/client/v3/sendToDevice/m.room.encrypted/{number}", {"messages": messages})
    pages = [anna.get(f"{path}/ASLEEP/events")]
    while "next_batch" in pages[-1]:
        assert len(pages) < 4, "the pages never end"
        pages.append(anna.get(f"{path}/ASLEEP/events?from={pages[-1]['next_batch']}"))
    assert [event["content"]["number"] for page in pages for event in page["events"]] == list(range(105))
