"""A device with the engine of Element X that never joins or leaves a room by itself.

    element_x_member.py FOLDER URL USER PASSWORD

Reads one step per line as a JSON array, and prints "done" after each step.
"""

import asyncio
import json
import os
import sys

import matrix_sdk_python as sdk
from element_x_screen import Screen, until

FOLDER, URL, USER, PASSWORD = sys.argv[1:]


async def main():
    client = await (
        sdk.ClientBuilder()
        .sqlite_store(sdk.SqliteStoreBuilder(FOLDER, FOLDER))
        .homeserver_url(URL)
        # The engine rejects a self-signed certificate even if the system trusts it.
        .disable_ssl_verification()
        .sliding_sync_version_builder(sdk.SlidingSyncVersionBuilder.DISCOVER_NATIVE)
        .auto_enable_cross_signing(True)
        .build()
    )
    await client.login(USER, PASSWORD, "Element X", None)
    syncs = await client.sync_service().finish()
    await syncs.start()
    await until("the device is signed", lambda: client.encryption().verification_state() == sdk.VerificationState.VERIFIED)

    def joined():
        return sorted(room.display_name() or "" for room in client.rooms() if room.membership() == sdk.Membership.JOINED)

    async def shows(names):
        await until(f"the rooms are {names}", lambda: joined() == names)

    async def sends(room, text):
        await (await client.get_room(room).timeline()).send(sdk.message_event_content_from_markdown(text))

    async def reads(room, text):
        timeline, screen = await client.get_room(room).timeline(), Screen()
        listening = await timeline.add_listener(screen)
        await until(f"the room shows {text}", lambda: screen.shows(text))
        listening.cancel()

    while line := await asyncio.to_thread(sys.stdin.readline):
        step, *values = json.loads(line)
        await {"shows": shows, "sends": sends, "reads": reads}[step](*values)
        print("done", flush=True)
    os._exit(0)


asyncio.run(main())
