"""An OAuth login with the engine of Element X, which then keeps its session alive.

    element_x_oauth.py FOLDER URL

Prints the URL for a browser and reads the redirect URL. It then syncs, and prints a line after each token refresh.
Until it reads `end`, it sends each input line to its own encrypted room and reports when it has decrypted all messages
there. The bindings do not shut down cleanly, so the process exits as soon as the result is known.
"""

import asyncio
import os
import sys

import matrix_sdk_python as sdk
from element_x_screen import Screen, start_sync, until

FOLDER, URL = sys.argv[1:3]


def report(*words):
    print(*words, flush=True)


class Keychain(sdk.ClientSessionDelegate):
    sessions = {}

    def retrieve_session_from_keychain(self, user_id):
        return self.sessions[user_id]

    def save_session_in_keychain(self, session):
        self.sessions[session.user_id] = session
        report("renewed")


class AuthErrorDelegate(sdk.ClientDelegate):
    def did_receive_auth_error(self, is_soft_logout):
        # Here the app deletes its keys.
        report("logged out")
        os._exit(1)

    def on_background_task_error_report(self, task_name, error):
        pass


async def main():
    builder = (
        sdk.ClientBuilder()
        .sqlite_store(sdk.SqliteStoreBuilder(FOLDER, FOLDER))
        .server_name_or_homeserver_url(URL)
        .sliding_sync_version_builder(sdk.SlidingSyncVersionBuilder.DISCOVER_NATIVE)
        .set_session_delegate(Keychain())
    )
    client = await builder.build()
    delegate = client.set_delegate(AuthErrorDelegate())
    assert (await client.homeserver_login_details()).supports_oauth_login(), "no OAuth here"
    app = sdk.OAuthConfiguration(
        client_name="Element X",
        redirect_uri="io.element.android:/",
        client_uri="https://element.io",
        logo_uri=None,
        tos_uri=None,
        policy_uri=None,
        static_registrations={},
    )
    report((await client.url_for_oauth(app, None, None, None, None)).login_url())
    await client.login_with_oauth_callback((await asyncio.to_thread(sys.stdin.readline)).strip())
    report("in as", client.user_id())
    syncs = await start_sync(client)
    room, sent = None, []
    while (line := (await asyncio.to_thread(sys.stdin.readline)).strip()) not in ("", "end"):
        if not room:
            parameters = sdk.CreateRoomParameters(
                name="Diary",
                is_encrypted=True,
                visibility=sdk.RoomVisibility.PRIVATE(),
                preset=sdk.RoomPreset.PRIVATE_CHAT,
            )
            room = await client.create_room(parameters)
        sent.append(line)
        # Reopen the timeline each time, like a user who returns to the room.
        timeline, screen = await (await until("the room is there", lambda: client.get_room(room))).timeline(), Screen()
        listening = await timeline.add_listener(screen)
        await timeline.send(sdk.message_event_content_from_markdown(line))
        await timeline.paginate_backwards(50)
        await until("all is read", lambda: all(screen.shows(each) for each in sent))
        del listening
    del delegate, syncs
    os._exit(0)


asyncio.run(main())
