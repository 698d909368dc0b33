"""Clients that encrypt, published and unmodified, each on another node.

The server never sees what they say: it hands out keys, carries messages between devices, and tells who has other
devices. Whatever of it is lost, somebody reads "unable to decrypt".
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


class Person:
    """One device of somebody: what it could read, and what it could not."""

    def __init__(self, node, name, device):
        # It lives as long as the test: its keys need not go to a disk that the nodes write to.
        config = nio.AsyncClientConfig(
            encryption_enabled=True, store=nio.store.SqliteMemoryStore, max_timeout_retry_wait_time=1
        )
        self.client = nio.AsyncClient(node.url, name, config=config)
        self.device = device
        self.read = set()
        self.unread = []
        self.client.add_event_callback(self._hear, (nio.RoomMessageText, nio.MegolmEvent))

    async def _hear(self, room, event):
        if isinstance(event, nio.MegolmEvent):
            self.unread.append(event.event_id)
        else:
            assert event.decrypted, f"{event.body} came in the clear"
            self.read.add(event.body)

    async def register(self):
        answer = await self.client.register(self.client.user, PASSWORD, device_name=self.device)
        assert isinstance(answer, nio.RegisterResponse), answer
        return self

    async def login(self):
        answer = await self.client.login(PASSWORD, device_name=self.device)
        assert isinstance(answer, nio.LoginResponse), answer
        return self

    async def listen(self, timeout=0):
        """One sync, and what a client does after it."""
        answer = await self.client.sync(timeout=timeout)
        assert isinstance(answer, nio.SyncResponse), answer
        if self.client.should_upload_keys:
            await self.client.keys_upload()
        if self.client.should_query_keys:
            await self.client.keys_query()
        await self.client.send_to_device_messages()

    async def say(self, room, text, trusting=False):
        """Returns the event's ID. Who trusts sends to verified devices only, or fails."""
        answer = await self.client.room_send(
            room, "m.room.message", {"msgtype": "m.text", "body": text}, ignore_unverified_devices=not trusting
        )
        assert isinstance(answer, nio.RoomSendResponse), answer
        return answer.event_id

    async def wait_for(self, texts, seconds=30):
        async with asyncio.timeout(seconds):
            while not texts <= self.read:
                await self.listen(timeout=500)


@pytest.mark.ci
@pytest.mark.timeout(150)
def test_every_device_decrypts_every_message_despite_a_node_kill(context):
    asyncio.run(_encrypted(context))


async def _encrypted(context):
    three = Cluster(context, 3, FEW)
    a, b, c = three.nodes.values()
    anna = await Person(a, "anna", "desk").register()
    ben = await Person(b, "ben", "desk").register()
    people = [anna, ben]
    for person in people:
        await person.listen()
    made = await anna.client.room_create(invite=[ben.client.user_id], initial_state=[ENCRYPTED])
    room, numbers = made.room_id, itertools.count()
    await ben.client.join(room)
    said = set()

    async def talk(rounds):
        for number in itertools.islice(numbers, rounds):
            for person in people:
                # Whom to encrypt for, it heard with the last sync: a client sends to those it knows.
                await person.listen()
                text = f"{person.client.user} {person.device} {number}"
                await person.say(room, text)
                said.add(text)
        for person in people:
            await person.wait_for({text for text in said if text not in before.get(person, ())})

    before = {}
    while len(anna.client.rooms.get(room, nio.MatrixRoom(room, "")).users) < 2:
        await anna.listen(timeout=500)
    await talk(3)
    # A new device reads what is said from now on, as soon as the others have heard of it.
    phone = await Person(c, "ben", "phone").login()
    await phone.listen()
    async with asyncio.timeout(30):
        for person in (anna, ben):
            known = person.client.device_store
            while phone.client.device_id not in known[ben.client.user_id]:
                await person.listen(timeout=500)
    before[phone] = set(said)
    people.append(phone)
    await talk(3)
    # Hers dies; she goes on at another node from where she was.
    a.kill()
    anna.client.homeserver = b.url
    await talk(5)
    assert not anna.unread and not ben.unread, "a message could not be decrypted"
    assert len(phone.unread) <= len(before[phone]), "a message after the login could not be decrypted"
    for person in people:
        await person.client.close()
    context.note(f"{len(said)} messages, {sum(len(one.read) for one in people)} times read")
