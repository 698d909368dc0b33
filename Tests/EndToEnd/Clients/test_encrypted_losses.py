"""Encrypted conversations while their leaders are killed, and after the loss of all nodes.

Every message has its own key, so a device can decrypt a message only if the to-device message with the key arrived.
"""

import asyncio
import json
import shutil
import time
from dataclasses import dataclass
from itertools import count

import pytest

from harness.backups import backup_status, restore
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.directories import blob_names
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client
from harness.media import png
from harness.messages import ENCRYPTED
from harness.nio_clients import expect_ok, nio
from harness.nio_encryption import RecordingDevice, sync_until


class RekeyingDevice(RecordingDevice):
    """A device that encrypts each message with a new key."""

    def __init__(self, node, name, device):
        super().__init__(node, name, device)
        self.node = node
        #: The one-time keys that this device claimed, and the to-device messages that it could not decrypt.
        self.claimed_keys = []
        self.undecryptable = []
        self.client.add_to_device_callback(self._on_undecryptable, nio.OlmEvent)
        self.claim, self.client.keys_claim = self.client.keys_claim, self._claim

    async def _on_undecryptable(self, event):
        self.undecryptable.append(event)

    async def _claim(self, wanted):
        response = expect_ok(await self.claim(wanted), nio.KeysClaimResponse)
        for user, devices in response.one_time_keys.items():
            self.claimed_keys += [(user, device, name) for device, keys in devices.items() for name in keys]
        return response

    def switch_to(self, node):
        """Switches to `node`. Requests in flight are retried there."""
        self.node = node
        self.client.homeserver = node.url

    async def send_with_new_key(self, room, text):
        self.client.invalidate_outbound_session(room)
        return await self.send_text(room, text)


@dataclass(frozen=True)
class SentMessage:
    """A sent message, with the wall-clock times at which its request began and ended."""

    event: str
    begun: float
    ended: float


class Conversation:
    """A room, its members, who send continuously, and all acknowledged messages."""

    def __init__(self, users, room):
        self.users = users
        self.room = room
        self.sent = {}
        self.numbers = count()
        self.progress = asyncio.Condition()
        self.is_stopped = False
        self.tasks = [asyncio.create_task(self._send_continuously(one)) for one in users]

    async def _send_continuously(self, sender):
        while not self.is_stopped:
            # The sync tells the client which devices to encrypt for.
            await sender.listen()
            await self.send_text(sender, f"{next(self.numbers)} by {sender.client.user}")

    async def send_text(self, sender, text):
        begun = time.time()
        event = await sender.send_with_new_key(self.room, text)
        async with self.progress:
            self.sent[text] = SentMessage(event, begun, time.time())
            self.progress.notify_all()

    async def wait_for_more(self, number=12, seconds=60):
        """Waits until `number` more messages are acknowledged, which must happen even if a node has failed."""
        goal = len(self.sent) + number
        async with asyncio.timeout(seconds), self.progress:
            while len(self.sent) < goal:
                assert not any(task.done() for task in self.tasks), await asyncio.gather(*self.tasks)
                try:
                    await asyncio.wait_for(self.progress.wait(), 1)
                except TimeoutError:
                    pass  # Check again whether a task has failed.

    async def end(self):
        self.is_stopped = True
        await asyncio.wait_for(asyncio.gather(*self.tasks), 60)


async def set_up_room(nodes):
    """Registers one user on each node, and returns the users and their room once all know each other's devices."""
    users = [await RekeyingDevice(node, name, "desk").register() for node, name in zip(nodes, ("anna", "ben", "carol"))]
    for one in users:
        await one.listen()
    anna, *others = users
    invited = [one.client.user_id for one in others]
    created = await anna.client.room_create(invite=invited, initial_state=[ENCRYPTED])
    room = expect_ok(created, nio.RoomCreateResponse).room_id
    for one in others:
        expect_ok(await one.client.join(room), nio.JoinResponse)
    await sync_until(
        "all devices know each other",
        lambda: all(one.knows(other) for one in users for other in users if one is not other),
        *users,
    )
    return users, room


def _partitions(node):
    return json.loads(node.cli("status", "--json").stdout)["partitions"]


def partition_of(node, action):
    """Returns the partition that `action` writes to, which is the one whose log grows the most."""
    before = {one["partition"]: one["last_index"] for one in _partitions(node)}
    for number in range(30):
        action(number)
    return max(_partitions(node), key=lambda one: one["last_index"] - before[one["partition"]])["partition"]


def leader(cluster, partition):
    (node,) = (
        node for node in cluster.running()
        if any(one["leader"] and one["partition"] == partition for one in _partitions(node))
    )  # fmt: skip
    return node


@pytest.mark.timeout(180)
def test_encrypted_conversation_survives_kills_of_the_room_and_account_leaders(context):
    asyncio.run(_kill_leaders(context))


async def _kill_leaders(context):
    cluster = Cluster(context, 3, FEW)
    users, room = await set_up_room(cluster.nodes.values())
    anna = users[0]
    with Client(anna.node.port, anna.client.user_id, anna.client.access_token) as client:
        rooms = partition_of(anna.node, lambda number: client.set_state(room, "m.room.topic", {"topic": str(number)}))
        accounts = partition_of(anna.node, lambda number: client.set_account_data("test", {"number": number}))
    conversation = Conversation(users, room)
    phones = []
    for partition in (rooms, accounts):
        await conversation.wait_for_more()
        node = await asyncio.to_thread(leader, cluster, partition)
        await asyncio.to_thread(node.kill)
        for one in (*users, *phones):
            if one.node is node:
                one.switch_to(cluster.running()[0])
        # Add a device during the leader election, so that all other devices claim its keys.
        phone = await RekeyingDevice(cluster.running()[1], "ben", f"phone {len(phones)}").login()
        await phone.listen()
        phones.append(phone)
        await conversation.wait_for_more()
        await asyncio.to_thread(node.start)
        await asyncio.to_thread(cluster.wait_until, lambda status: status["failure_tolerance"] == 1)
    await conversation.end()
    all_devices = [*users, *phones]
    await sync_until(
        "all users know the phones", lambda: all(one.knows(phone) for one in users for phone in phones), *all_devices
    )
    for one in users:
        await conversation.send_text(one, f"{one.client.user} says good night")
    final_texts = {text for text in conversation.sent if "night" in text}
    await sync_until(
        "the original devices decrypt every message",
        lambda: all(conversation.sent.keys() <= one.read for one in users),
        *all_devices,
    )
    await sync_until(
        "the phones decrypt the messages sent after their login",
        lambda: all(final_texts <= one.read for one in phones),
        *all_devices,
    )
    for one in all_devices:
        assert not one.undecryptable, f"{one.name} cannot decrypt {one.undecryptable}"
        assert one in phones or not one.unread, f"{one.name} could not decrypt {len(one.unread)} messages"
        await one.client.close()
    claimed_keys = [key for one in all_devices for key in one.claimed_keys]
    assert len(set(claimed_keys)) == len(claimed_keys), "a key was handed out twice"
    context.note(f"{len(conversation.sent)} messages, each with a new key; {len(claimed_keys)} one-time keys")


def _restorable_until(node):
    return backup_status(node)["targets"][0]["restorable_until"] or 0


@pytest.mark.timeout(240)
def test_encrypted_conversation_continues_after_a_restore_without_a_new_login(context):
    asyncio.run(_lose_all_nodes(context))


async def _lose_all_nodes(context):
    cluster = Cluster(context, 3, FEW)
    key, target = context.scratch / "recovery", context.scratch / "target"
    cluster.nodes["b"].cli("backup", "start", str(target), "--recovery-file", str(key))
    users, room = await set_up_room(cluster.nodes.values())
    images = {}
    for number, one in enumerate(users):
        name = f"by {one.client.user}.png"
        images[name] = png(300 + number, 200)
        await one.show(room, name, images[name])
    await sync_until(
        "all devices receive the images", lambda: all(one.files.keys() == images.keys() for one in users), *users
    )
    conversation = Conversation(users, room)
    await conversation.wait_for_more()
    begun = (int(time.time()) + 1) * 1000
    await asyncio.to_thread(eventually, lambda: _restorable_until(cluster.nodes["a"]) >= begun, "the backup catches up")
    await asyncio.to_thread(
        eventually, lambda: len(blob_names(target / "media")) == len(images), "all images are backed up"
    )

    # Kill the nodes during the conversation. Clients with a request in flight keep retrying.
    await conversation.wait_for_more()
    for node in cluster.nodes.values():
        node.kill()
    killed_at = time.time()
    for node in cluster.nodes.values():
        shutil.rmtree(node.data)
    new = context.node("new", settings=FEW)
    done = await asyncio.to_thread(restore, new, key)
    assert done.returncode == 0, done.stderr
    restore_time = json.loads(done.stdout)["result"]["timestamp"] // 1000
    await asyncio.to_thread(new.start)
    restarted_at = time.time()
    for one in users:
        one.switch_to(new)
    await conversation.wait_for_more()

    # A new device claims keys of all other devices. No one-time key may be handed out a second time.
    phone = await RekeyingDevice(new, "ben", "phone").login()
    await phone.listen()
    all_devices = [*users, phone]
    await sync_until("all users know the phone", lambda: all(one.knows(phone) for one in users), phone)
    await conversation.end()
    for one in all_devices:
        await conversation.send_text(one, f"{one.client.user} says good night on {one.device}")

    with Client(new.port, users[0].client.user_id, users[0].client.access_token) as client:
        kept = {event["event_id"] for event in page_to_start(client, room)}
    missing = [message for message in conversation.sent.values() if message.event not in kept]
    # A client may read a response after the kill although the node sent it before.
    assert all(message.ended >= restore_time and message.begun <= killed_at for message in missing), (
        f"messages from outside the interval {restore_time} to {killed_at} were lost: {missing}"
    )
    after = {text for text, message in conversation.sent.items() if message.begun > restarted_at}
    await sync_until(
        "all users decrypt the messages sent after the restore",
        lambda: all(after <= one.read for one in users),
        *all_devices,
    )
    undecryptable = {event for one in users for event in one.unread}
    # The keys of these messages were lost with the nodes, but the messages were not.
    assert len(undecryptable) <= len(users), f"{len(undecryptable)} messages cannot be decrypted"
    for name, image in images.items():
        for one in users:
            assert await one.open(name) == image, f"{one.name} downloaded a different image"
    claimed_keys = [key for one in all_devices for key in one.claimed_keys]
    assert len(set(claimed_keys)) == len(claimed_keys), "a key was handed out twice"
    for one in all_devices:
        await one.client.close()
    context.note(
        f"{len(conversation.sent)} messages, of which {len(missing)} were lost "
        f"in the last {killed_at - restore_time:.1f} s, and {len(undecryptable)} have no key"
    )
