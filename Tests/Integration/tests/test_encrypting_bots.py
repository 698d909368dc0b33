"""A bot that signs its own devices, and one that cannot: who reads what, where people trust only what is signed.

mautrix has cross-signing and secret storage; matrix-nio has neither. Element sends its keys to signed devices only.
"""

import asyncio
from contextlib import AsyncExitStack

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually_async
from harness.lazy import LazyModule

from .test_conversation import PASSWORD
from .test_encryption import ENCRYPTED, Person
from .test_snapshots import FEW

mautrix_client = LazyModule("mautrix.client")
mautrix_crypto = LazyModule("mautrix.crypto")
mautrix_db = LazyModule("mautrix.util.async_db")
mautrix_store = LazyModule("mautrix.crypto.store")
mautrix_types = LazyModule("mautrix.types")


class Bot:
    """One device of somebody who uses mautrix, with its file."""

    def __init__(self, scratch, device, url, user):
        self.file = mautrix_db.Database.create(f"sqlite:///{scratch}/{device}.db")
        self.store = mautrix_store.PgCryptoStore(device, "pickle", self.file)
        rooms = mautrix_store.PgCryptoStateStore(self.file)
        self.client = mautrix_client.Client(
            mxid=user, base_url=url, sync_store=self.store, state_store=rooms, default_retry_count=3
        )
        self.crypto = mautrix_crypto.OlmMachine(self.client, self.store, rooms)
        self.read = set()
        self.client.add_event_handler(mautrix_types.EventType.ROOM_MESSAGE, self._hear)

    async def _hear(self, event):
        self.read.add(event.content.body)

    async def login(self):
        await self.file.start()
        for store in (mautrix_store.PgCryptoStore, mautrix_store.PgCryptoStateStore):
            await store.upgrade_table.upgrade(self.file)
        await self.client.login(password=PASSWORD)
        await self.crypto.load()
        await self.store.put_device_id(self.client.device_id)
        self.client.crypto = self.crypto
        # Keys first: a device that has none can be signed by nobody.
        await self.crypto.share_keys(0)
        self.client.start(None)
        return self

    async def sees_signed(self, other):
        device = await self.store.get_device(other.client.mxid, other.client.device_id)
        return bool(device) and await self.crypto.resolve_trust(device) >= mautrix_types.TrustState.CROSS_SIGNED_TOFU

    async def close(self):
        self.client.stop()
        await self.client.api.session.close()
        await self.file.stop()


@pytest.mark.timeout(180)
def test_cross_signed_mautrix_bot_receives_keys_that_unsigned_devices_do_not(context):
    asyncio.run(_bot(context))


async def _bot(context):
    # What holds a file open keeps the whole run from ending.
    async with AsyncExitStack() as stack:
        await _talk(context, stack)


async def _talk(context, stack):
    async def login(device, node, user):
        one = Bot(context.scratch, device, node.url, user)
        stack.push_async_callback(one.close)
        return await one.login()

    a, b, c = Cluster(context, 3, FEW).nodes.values()
    anna = await login("anna", a, a.create_account("anna", PASSWORD))
    user = b.create_account("bot", PASSWORD)
    bot = await login("bot", b, user)
    recovery = await bot.crypto.generate_recovery_key()
    # Somebody moves it to another machine. All that they take along is the recovery key.
    moved = await login("moved", c, user)
    await moved.crypto.verify_with_recovery_key(recovery)
    ben = await Person(c, "ben", "nio").register()
    stack.push_async_callback(ben.client.close)
    await ben.listen()

    people = [user, ben.client.user_id]
    room = await anna.client.create_room(invitees=people, initial_state=[ENCRYPTED])
    for one in (bot, moved):
        await one.client.join_room(room)
    await ben.client.join(room)

    async def all_read(text, *devices):
        await eventually_async(lambda: all(text in one.read for one in devices), f"all devices decrypt {text!r}", 30)

    # As Element does.
    anna.crypto.send_keys_min_trust = mautrix_types.TrustState.CROSS_SIGNED_TOFU
    await anna.client.send_text(room, "for signed devices")
    await all_read("for signed devices", bot, moved)
    assert await anna.sees_signed(bot) and await anna.sees_signed(moved), "nobody sees what it signed"
    async with asyncio.timeout(30):
        while not ben.unread:
            await ben.listen(timeout=500)
    assert not ben.read, "keys went to a device that nobody has signed"

    for one, text in ((bot, "the bot answers"), (moved, "and so does the other one")):
        await one.client.send_text(room, text)
        await all_read(text, anna, *({bot, moved} - {one}))
        await ben.wait_for({text})
