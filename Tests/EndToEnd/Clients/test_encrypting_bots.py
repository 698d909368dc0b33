"""Key sharing with a bot that cross-signs its devices and a client that cannot, when senders trust only signed devices.

mautrix has cross-signing and secret storage; matrix-nio has neither. Element sends its keys to signed devices only.
"""

import asyncio
from contextlib import AsyncExitStack

import pytest

from harness.cluster import Cluster
from harness.defaults import FEW, PASSWORD
from harness.eventually import eventually_async
from harness.lazy import LazyModule
from harness.messages import ENCRYPTED
from harness.nio_encryption import EncryptingClient

mautrix_client = LazyModule("mautrix.client")
mautrix_crypto = LazyModule("mautrix.crypto")
mautrix_db = LazyModule("mautrix.util.async_db")
mautrix_store = LazyModule("mautrix.crypto.store")
mautrix_types = LazyModule("mautrix.types")


class Bot:
    """A mautrix device with its own SQLite database."""

    def __init__(self, scratch, device, url, user):
        self.database = mautrix_db.Database.create(f"sqlite:///{scratch}/{device}.db")
        self.store = mautrix_store.PgCryptoStore(device, "pickle", self.database)
        rooms = mautrix_store.PgCryptoStateStore(self.database)
        self.client = mautrix_client.Client(
            mxid=user, base_url=url, sync_store=self.store, state_store=rooms, default_retry_count=3
        )
        self.crypto = mautrix_crypto.OlmMachine(self.client, self.store, rooms)
        self.read = set()
        self.client.add_event_handler(mautrix_types.EventType.ROOM_MESSAGE, self._on_message)

    async def _on_message(self, event):
        self.read.add(event.content.body)

    async def login(self):
        await self.database.start()
        for store in (mautrix_store.PgCryptoStore, mautrix_store.PgCryptoStateStore):
            await store.upgrade_table.upgrade(self.database)
        await self.client.login(password=PASSWORD)
        await self.crypto.load()
        await self.store.put_device_id(self.client.device_id)
        self.client.crypto = self.crypto
        # Upload the keys first, because a device without keys cannot be signed.
        await self.crypto.share_keys(0)
        self.client.start(None)
        return self

    async def sees_signed(self, other):
        device = await self.store.get_device(other.client.mxid, other.client.device_id)
        return bool(device) and await self.crypto.resolve_trust(device) >= mautrix_types.TrustState.CROSS_SIGNED_TOFU

    async def close(self):
        self.client.stop()
        await self.client.api.session.close()
        await self.database.stop()


@pytest.mark.timeout(180)
def test_cross_signed_mautrix_bot_receives_keys_that_unsigned_devices_do_not(context):
    asyncio.run(_bot(context))


async def _bot(context):
    # A database that is left open prevents the test process from exiting.
    async with AsyncExitStack() as stack:
        await _exchange_messages(context, stack)


async def _exchange_messages(context, stack):
    async def login(device, node, user):
        one = Bot(context.scratch, device, node.url, user)
        stack.push_async_callback(one.close)
        return await one.login()

    a, b, c = Cluster(context, 3, FEW).nodes.values()
    anna = await login("anna", a, a.create_account("anna", PASSWORD))
    user = b.create_account("bot", PASSWORD)
    bot = await login("bot", b, user)
    recovery = await bot.crypto.generate_recovery_key()
    # The bot moves to another machine with nothing but its recovery key.
    moved = await login("moved", c, user)
    await moved.crypto.verify_with_recovery_key(recovery)
    ben = await EncryptingClient(c, "ben", "nio").register()
    stack.push_async_callback(ben.client.close)
    await ben.listen()

    invitees = [user, ben.client.user_id]
    room = await anna.client.create_room(invitees=invitees, initial_state=[ENCRYPTED])
    for one in (bot, moved):
        await one.client.join_room(room)
    await ben.client.join(room)

    async def all_read(text, *devices):
        await eventually_async(lambda: all(text in one.read for one in devices), f"all devices decrypt {text!r}", 30)

    # Send keys only to cross-signed devices, as Element does.
    anna.crypto.send_keys_min_trust = mautrix_types.TrustState.CROSS_SIGNED_TOFU
    await anna.client.send_text(room, "for signed devices")
    await all_read("for signed devices", bot, moved)
    assert await anna.sees_signed(bot) and await anna.sees_signed(moved), (
        "the bot's devices do not appear as cross-signed"
    )
    async with asyncio.timeout(30):
        while not ben.unread:
            await ben.listen(timeout=500)
    assert not ben.read, "keys were sent to an unsigned device"

    for one, text in ((bot, "the bot answers"), (moved, "and so does the other one")):
        await one.client.send_text(room, text)
        await all_read(text, anna, *({bot, moved} - {one}))
        await ben.wait_for({text})
