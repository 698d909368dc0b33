"""A device with the engine of Element X that never joins or leaves a room by itself.

    element_x_member.py FOLDER URL USER PASSWORD [--expiring | --unsigned]

Reads one step per line as a JSON array, and prints "done" and the result after each step. With --expiring, the device
uses a refresh token. With --unsigned, it is a further device that the user does not verify.
"""

import asyncio
import json
import os
import sys
import urllib.request

import matrix_sdk_python as sdk
from element_x_screen import Screen, until

FOLDER, URL, USER, PASSWORD, *OPTIONS = sys.argv[1:]


def expiring_session():
    """Logs in without the engine, whose password login does not request a refresh token."""
    body = json.dumps({"type": "m.login.password", "user": USER, "password": PASSWORD, "refresh_token": True})
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    login = json.load(opener.open(f"{URL}/_matrix/client/v3/login", body.encode()))
    fields = {name: login[name] for name in ("access_token", "refresh_token", "user_id", "device_id")}
    return sdk.Session(**fields, homeserver_url=URL, oauth_data=None, sliding_sync_version=sdk.SlidingSyncVersion.NATIVE)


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
    if "--expiring" in OPTIONS:
        await client.restore_session(expiring_session())
    else:
        await client.login(USER, PASSWORD, "Element X", None)
    syncs = await client.sync_service().finish()
    await syncs.start()
    if "--unsigned" not in OPTIONS:
        state = client.encryption().verification_state
        await until("the device is signed", lambda: state() == sdk.VerificationState.VERIFIED)

    def joined():
        return sorted(room.display_name() or "" for room in client.rooms() if room.membership() == sdk.Membership.JOINED)

    async def shows(names):
        await until(f"the rooms are {names}", lambda: joined() == names)

    async def sends(room, text):
        await (await client.get_room(room).timeline()).send(sdk.message_event_content_from_markdown(text))

    async def reads(room, text):
        timeline, screen = await client.get_room(room).timeline(), Screen()
        listening = await timeline.add_listener(screen)
        # After a burst of events, a sync contains only the last ones.
        await timeline.paginate_backwards(20)
        await until(f"the room shows {text}", lambda: screen.shows(text))
        listening.cancel()

    async def token():
        return client.session().access_token

    async def rotates(room):
        await client.get_room(room).discard_room_key()

    async def uploads(text):
        return await client.upload_media("text/plain", text.encode(), None)

    steps = {step.__name__: step for step in (shows, sends, reads, token, rotates, uploads)}
    while line := await asyncio.to_thread(sys.stdin.readline):
        step, *values = json.loads(line)
        print("done", json.dumps(await steps[step](*values)), flush=True)
    os._exit(0)


asyncio.run(main())
