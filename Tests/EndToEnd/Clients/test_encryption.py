"""Published, unmodified clients with end-to-end encryption, each on a different node.

The server never sees the plaintext. It distributes keys, delivers to-device messages and reports device list changes.
If it loses any of these, a user sees "unable to decrypt".
"""

import asyncio
import itertools

import pytest

from harness.cluster import Cluster
from harness.defaults import FEW
from harness.messages import ENCRYPTED
from harness.nio_clients import nio
from harness.nio_encryption import EncryptingClient


@pytest.mark.ci
@pytest.mark.timeout(150)
def test_every_device_decrypts_every_message_despite_a_node_kill(context):
    asyncio.run(_encrypted(context))


async def _encrypted(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    anna = await EncryptingClient(a, "anna", "desk").register()
    ben = await EncryptingClient(b, "ben", "desk").register()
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
    phone = await EncryptingClient(c, "ben", "phone").login()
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
