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
import tempfile
import urllib.request

import matrix_sdk_python as sdk
from element_x_screen import OrderedScreen, Progress, Screen, start_sync, until

FOLDER, URL, USER, PASSWORD, *OPTIONS = sys.argv[1:]


def write_line(text):
    """Writes a line in one piece, because the engine's threads also write."""
    os.write(sys.stdout.fileno(), f"{text}\n".encode())


class Delegate(sdk.ClientDelegate):
    #: "soft" if the device may keep its keys, and "hard" if the app must delete them.
    logout = None

    def did_receive_auth_error(self, is_soft_logout):
        self.logout = "soft" if is_soft_logout else "hard"

    def on_background_task_error_report(self, task_name, error):
        write_line(f"{task_name} {error}")


def expiring_session():
    """Logs in without the engine, whose password login does not request a refresh token."""
    body = json.dumps({"type": "m.login.password", "user": USER, "password": PASSWORD, "refresh_token": True})
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    login = json.load(opener.open(f"{URL}/_matrix/client/v3/login", body.encode()))
    fields = {name: login[name] for name in ("access_token", "refresh_token", "user_id", "device_id")}
    return sdk.Session(**fields, homeserver_url=URL, oauth_data=None, sliding_sync_version=sdk.SlidingSyncVersion.NATIVE)


async def build_client(cache):
    """Returns a client with the device's keys. The folder `cache` holds the decrypted messages and files."""
    return await (
        sdk.ClientBuilder()
        .sqlite_store(sdk.SqliteStoreBuilder(FOLDER, cache))
        .homeserver_url(URL)
        # The engine rejects a self-signed certificate even if the system trusts it.
        .disable_ssl_verification()
        .sliding_sync_version_builder(sdk.SlidingSyncVersionBuilder.DISCOVER_NATIVE)
        .auto_enable_cross_signing(True)
        .build()
    )


async def main():
    client = await build_client(FOLDER)
    if "--expiring" in OPTIONS:
        await client.restore_session(expiring_session())
    else:
        await client.login(USER, PASSWORD, "Element X", None)
    delegate, open_rooms = Delegate(), {}
    # The engine stops a callback or the sync when its handle is released.
    handles = [client.set_delegate(delegate)]
    syncs = await start_sync(client, reconnects="--reconnecting" in OPTIONS)
    if "--unsigned" not in OPTIONS:
        state = client.encryption().verification_state
        await until("the device is signed", lambda: state() == sdk.VerificationState.VERIFIED)

    async def stops():
        await syncs.stop()

    async def restarts(password=None):
        """Starts again with the same keys and an empty cache. With a password, the device also signs in again."""
        nonlocal client, delegate, syncs
        await stops()
        session = client.session()
        # The bindings panic when they release a client.
        handles.extend([client, syncs, *open_rooms.values()])
        open_rooms.clear()
        client, delegate = await build_client(tempfile.mkdtemp(dir=FOLDER)), Delegate()
        if password:
            await client.login(USER, password, None, session.device_id)
        else:
            await client.restore_session(session)
        handles.append(client.set_delegate(delegate))
        syncs = await start_sync(client, reconnects="--reconnecting" in OPTIONS)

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
        return delegate.logout is not None

    async def logout():
        return delegate.logout

    async def refusal():
        """Returns the error with which the server refuses a request, or an empty text."""
        try:
            await uploads("text")
        except sdk.ClientError as problem:
            return str(problem)
        return ""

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

    async def attachment(room, name):
        """Returns the event ID and the content of the message with this file."""
        _, screen = await keep_open(room)
        await scrolls_back(room)
        return await until(f"the room shows {name}", lambda: screen.attachments.get(name))

    async def sends_file(room, name, text):
        timeline, _ = await keep_open(room)
        source = sdk.UploadSource.DATA(text.encode(), name)
        upload = sdk.UploadParameters(source=source, caption=None, formatted_caption=None, mentions=None, in_reply_to=None)
        info = sdk.FileInfo(mimetype="text/plain", size=len(text), thumbnail_info=None, thumbnail_source=None)
        await timeline.send_file(upload, info).join()
        await attachment(room, name)

    async def forwards_file(room, name, target):
        _, message = await attachment(room, name)
        timeline, _ = await keep_open(target)
        await timeline.send(sdk.message_event_content_new(message))
        await attachment(target, name)

    async def deletes_file(room, name):
        event, _ = await attachment(room, name)
        await client.get_room(room).redact(event, None)

    async def opens_file(room, name):
        _, message = await attachment(room, name)
        source = message.content.source
        try:
            return {"uri": source.url(), "text": (await client.get_media_content(source)).decode()}
        except sdk.ClientError as problem:
            return {"uri": source.url(), "error": str(problem)}

    async def joins(room):
        await client.join_room_by_id(room)

    async def opens(room):
        await syncs.room_list_service().subscribe_to_rooms([room])
        await keep_open(room)

    async def types(room):
        await client.get_room(room).typing_notice(True)

    async def marks_read(room):
        timeline, _ = await keep_open(room)
        for kind in (sdk.ReceiptType.READ, sdk.ReceiptType.FULLY_READ):
            await timeline.mark_as_read(kind)

    async def is_notified(room, event):
        handles.append(await client.notification_client(sdk.NotificationProcessSetup.MULTIPLE_PROCESSES()))
        await handles[-1].get_notification(room, event)

    steps = (shows, sends, reads, token, rotates, uploads, scrolls_back, texts, stops, restarts, logout, refusal)
    steps += (sends_file, forwards_file, deletes_file, opens_file, joins, opens, types, marks_read, is_notified)
    steps = {step.__name__: step for step in (*steps, was_signed_out, is_verified, enables_recovery, recovers)}
    while line := await asyncio.to_thread(sys.stdin.readline):
        step, *values = json.loads(line)
        write_line(f"done {json.dumps(await steps[step](*values))}")
    os._exit(0)


asyncio.run(main())
