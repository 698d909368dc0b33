"""An encrypted conversation with the engine of Element X, with each device on a different node.

    element_x.py FOLDER PASSWORD ANNA ANNA'S-URL BEN BEN'S-URL PHONE'S-URL [--pause]

With --pause, the program finally prints "paused" and reads a line. Anna, who has no recovery key, must afterwards
still decrypt her history and send messages.

Prints a line for each successful step, and exits with status 0 if all steps succeed. The bindings do not shut down
cleanly, so the process exits as soon as the result is known.
"""

import asyncio
import os
import sys
from pathlib import Path

import matrix_sdk_python as sdk
from element_x_screen import Progress, Screen, start_sync, until
from matrix_sdk_python._generated.matrix_sdk_crypto import CollectStrategy

FOLDER, PASSWORD, ANNA, ANNAS_URL, BEN, BENS_URL, PHONES_URL = sys.argv[1:8]


class Device:
    """A device configured like the apps: room keys are shared only with cross-signed devices."""

    def __init__(self, name):
        self.folder = str(Path(FOLDER) / name)
        os.makedirs(self.folder)

    async def login(self, url, user):
        builder = (
            sdk.ClientBuilder()
            .sqlite_store(sdk.SqliteStoreBuilder(self.folder, self.folder))
            .server_name_or_homeserver_url(url)
            .sliding_sync_version_builder(sdk.SlidingSyncVersionBuilder.DISCOVER_NATIVE)
            .auto_enable_cross_signing(True)
            .auto_enable_backups(True)
            .room_key_recipient_strategy(CollectStrategy.IDENTITY_BASED_STRATEGY)
        )
        self.client = await builder.build()
        await self.client.login(user, PASSWORD, "Element X", None)
        self.syncs = await start_sync(self.client)
        return self

    async def is_signed(self):
        signed = sdk.VerificationState.VERIFIED
        state = self.client.encryption().verification_state
        await until(f"{self.client.user_id()}'s device is signed", lambda: state() == signed)

    async def open(self, room):
        found = await until(f"{self.folder[-5:]} has the room", lambda: self.client.get_room(room))
        if found.membership() != sdk.Membership.JOINED:
            await found.join()
        await until("joined", lambda: found.membership() == sdk.Membership.JOINED)
        self.timeline, self.screen = await found.timeline(), Screen()
        self.listening = await self.timeline.add_listener(self.screen)

    async def send_text(self, text):
        await self.timeline.send(sdk.message_event_content_from_markdown(text))


async def main():
    anna, ben, phone = Device("anna"), Device("ben"), Device("phone")
    await anna.login(ANNAS_URL, ANNA)
    await ben.login(BENS_URL, BEN)
    await anna.is_signed()
    await ben.is_signed()
    # The engine starts a key backup automatically and cannot create a recovery key until that is done.
    state = ben.client.encryption().backup_state
    await until("ben's keys are backed up", lambda: state() == sdk.BackupState.ENABLED)
    recovery = await ben.client.encryption().enable_recovery(True, None, Progress())

    room = await anna.client.create_room(
        sdk.CreateRoomParameters(
            name="Harbour",
            is_encrypted=True,
            visibility=sdk.RoomVisibility.PRIVATE(),
            preset=sdk.RoomPreset.PRIVATE_CHAT,
            invite=[ben.client.user_id()],
        )
    )
    await ben.open(room)
    await anna.open(room)
    for number in range(3):
        await anna.send_text(f"anna {number}")
        await until(f"ben reads anna {number}", lambda: ben.screen.shows(f"anna {number}"))
        await ben.send_text(f"ben {number}")
        await until(f"anna reads ben {number}", lambda: anna.screen.shows(f"ben {number}"))
    event = await ben.timeline.latest_event_id()
    await ben.timeline.send_read_receipt(sdk.ReceiptType.READ, event)
    await anna.timeline.toggle_reaction(sdk.EventOrTransactionId.EVENT_ID(event), "👍")

    # A push notification makes a phone open a separate connection alongside its long polls.
    await anna.send_text("are you there?")
    await until("ben reads what rings", lambda: ben.screen.shows("are you there?"))
    event = await ben.timeline.latest_event_id()
    setup = sdk.NotificationProcessSetup.MULTIPLE_PROCESSES()
    status = await (await ben.client.notification_client(setup)).get_notification(room, event)
    await until("a notification is read", lambda: str(status).startswith("NotificationStatus.EVENT("))

    # A new device uses the recovery key to decrypt earlier messages.
    await ben.client.encryption().wait_for_backup_upload_steady_state(None)
    await phone.login(PHONES_URL, BEN)
    await phone.client.encryption().recover(recovery)
    await phone.is_signed()
    await phone.open(room)
    await phone.timeline.paginate_backwards(50)
    await until("the phone reads what was said before", lambda: phone.screen.shows("anna 0"))
    await anna.send_text("all of you")
    for device in (ben, phone):
        await until("a later word is read", lambda: device.screen.shows("all of you"))
    if "--pause" in sys.argv:
        print("paused", flush=True)
        await asyncio.to_thread(input)
        # Without its cache, the engine must download and decrypt the event again.
        await anna.client.get_room(room).clear_event_cache_storage()
        old = await anna.client.get_room(room).load_or_fetch_event(event)
        await until("anna decrypts her history", lambda: "are you there?" in str(old.content()))
        await anna.send_text("still here")
        await until("anna is still signed in", lambda: ben.screen.shows("still here"))
    os._exit(0)


asyncio.run(main())
