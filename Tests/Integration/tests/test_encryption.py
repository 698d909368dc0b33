"""Published, unmodified clients with end-to-end encryption, each on a different node.

The server never sees the plaintext. It distributes keys, delivers to-device messages and reports device list changes.
If it loses any of these, a user sees "unable to decrypt".
"""

import asyncio
import itertools

import pytest

from harness.cluster import Cluster
from harness.lazy import LazyModule

from .test_snapshots import FEW

nio = LazyModule("nio")

PASSWORD = "correct horse battery"
ENCRYPTED = {
    "type": "m.room.encryption", "state_key": "", "content": {"algorithm": "m.megolm.v1.aes-sha2"},
}  # fmt: skip


class ChatUser:
    """A matrix-nio device that records which messages it could and could not decrypt."""

    def __init__(self, node, name, device):
        # The device lasts only for the test, so its keys stay in memory, off the disk that the nodes write to.
        config = nio.AsyncClientConfig(
            encryption_enabled=True, store=nio.store.SqliteMemoryStore, max_timeout_retry_wait_time=1
        )
        self.client = nio.AsyncClient(node.url, name, config=config)
        self.device = device
        self.read = set()
        self.unread = []
        self.client.add_event_callback(self._on_message, (nio.RoomMessageText, nio.MegolmEvent))

    async def _on_message(self, room, event):
        if isinstance(event, nio.MegolmEvent):
            self.unread.append(event.event_id)
        else:
            assert event.decrypted, f"{event.body} arrived unencrypted"
            self.read.add(event.body)

    async def register(self):
        response = await self.client.register(self.client.user, PASSWORD, device_name=self.device)
        assert isinstance(response, nio.RegisterResponse), response
        return self

    async def login(self):
        response = await self.client.login(PASSWORD, device_name=self.device)
        assert isinstance(response, nio.LoginResponse), response
        return self

    async def listen(self, timeout=0):
        """Syncs once, then uploads keys, queries keys and sends to-device messages as needed."""
        response = await self.client.sync(timeout=timeout)
        assert isinstance(response, nio.SyncResponse), response
        if self.client.should_upload_keys:
            await self.client.keys_upload()
        if self.client.should_query_keys:
            await self.client.keys_query()
        await self.client.send_to_device_messages()

    async def send_text(self, room, text, trusting=False):
        """Returns the event ID. With `trusting`, the call fails unless all recipient devices are verified."""
        response = await self.client.room_send(
            room, "m.room.message", {"msgtype": "m.text", "body": text}, ignore_unverified_devices=not trusting
        )
        assert isinstance(response, nio.RoomSendResponse), response
        return response.event_id

    async def wait_for(self, texts, seconds=30):
        async with asyncio.timeout(seconds):
            while not texts <= self.read:
                await self.listen(timeout=500)


@pytest.mark.ci
@pytest.mark.timeout(150)
def test_every_device_decrypts_every_message_despite_a_node_kill(context):
    asyncio.run(_encrypted(context))


async def _encrypted(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    anna = await ChatUser(a, "anna", "desk").register()
    ben = await ChatUser(b, "ben", "desk").register()
    devices = [anna, ben]
    for device in devices:
        await device.listen()
    created = await anna.client.room_create(invite=[ben.client.user_id], initial_state=[ENCRYPTED])
    room, numbers = created.room_id, itertools.count()
    await ben.client.join(room)
    sent = set()

    async def exchange_messages(rounds):
        for number in itertools.islice(numbers, rounds):
            for device in devices:
                # A client encrypts only for the devices that it knows from its last sync.
                await device.listen()
                text = f"{device.client.user} {device.device} {number}"
                await device.send_text(room, text)
                sent.add(text)
        for device in devices:
            await device.wait_for({text for text in sent if text not in before.get(device, ())})

    before = {}
    while len(anna.client.rooms.get(room, nio.MatrixRoom(room, "")).users) < 2:
        await anna.listen(timeout=500)
    await exchange_messages(3)
    # A new device can decrypt later messages as soon as the other devices know about it.
    phone = await ChatUser(c, "ben", "phone").login()
    await phone.listen()
    async with asyncio.timeout(30):
        for device in (anna, ben):
            known = device.client.device_store
            while phone.client.device_id not in known[ben.client.user_id]:
                await device.listen(timeout=500)
    before[phone] = set(sent)
    devices.append(phone)
    await exchange_messages(3)
    # Anna's node is killed, and she continues on another node with the same sync token.
    a.kill()
    anna.client.homeserver = b.url
    await exchange_messages(5)
    assert not anna.unread and not ben.unread, "a message could not be decrypted"
    assert len(phone.unread) <= len(before[phone]), "a message after the login could not be decrypted"
    for device in devices:
        await device.client.close()
    context.note(f"{len(sent)} messages, {sum(len(one.read) for one in devices)} decryptions")
