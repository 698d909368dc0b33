"""A device with the engine of Element X that never joins or leaves a room by itself.

    element_x_member.py FOLDER URL USER PASSWORD [--expiring | --unsigned] [--reconnecting]

Reads one step per line as a JSON array, and prints "done" and the result after each step. With --expiring, the device
uses a refresh token. With --unsigned, it is a further device that the user does not verify. With --reconnecting,
the engine resumes its sync after an outage.
"""

import asyncio
import json
import os
import sys
import urllib.request

import matrix_sdk_python as sdk
from element_x_screen import OrderedScreen, Progress, Screen, start_sync, until

FOLDER, URL, USER, PASSWORD, *OPTIONS = sys.argv[1:]


class Delegate(sdk.ClientDelegate):
    is_signed_out = False

    def did_receive_auth_error(self, is_soft_logout):
        self.is_signed_out = True

    def on_background_task_error_report(self, task_name, error):
        print(task_name, error, flush=True)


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
    delegate, open_rooms = Delegate(), {}
    # The engine stops a callback or the sync when its handle is released.
    handles = [client.set_delegate(delegate)]
    handles.append(await start_sync(client, reconnects="--reconnecting" in OPTIONS))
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

    async def was_signed_out():
        return delegate.is_signed_out

    async def is_verified():
        return client.encryption().verification_state() == sdk.VerificationState.VERIFIED

    async def enables_recovery():
        return await client.encryption().enable_recovery(True, None, Progress())

    async def recovers(key):
        await client.encryption().recover(key)

    async def keep_open(room):
        if room not in open_rooms:
            open_rooms[room] = timeline, screen = await client.get_room(room).timeline(), OrderedScreen()
            handles.append(await timeline.add_listener(screen))
        return open_rooms[room]

    async def scrolls_back(room):
        timeline, _ = await keep_open(room)
        while not await timeline.paginate_backwards(15):
            pass

    async def texts(room):
        _, screen = await keep_open(room)
        return screen.texts()

    steps = (shows, sends, reads, token, rotates, uploads, scrolls_back, texts)
    steps = {step.__name__: step for step in (*steps, was_signed_out, is_verified, enables_recovery, recovers)}
    while line := await asyncio.to_thread(sys.stdin.readline):
        step, *values = json.loads(line)
        print("done", json.dumps(await steps[step](*values)), flush=True)
    os._exit(0)


asyncio.run(main())
