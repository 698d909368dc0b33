"""nheko as people use it: a window with a mouse and a keyboard. It asks for media by the old paths, with its token."""

import asyncio
import os
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from harness.browser import Browser
from harness.cluster import Cluster
from harness.desktop import Desktop, NewNheko, Nheko
from harness.matrix import Client
from harness.media import png_of
from harness.node import free_port
from harness.wire import Connection

from .test_conversation import good
from .test_encrypting_clients import Device, until
from .test_encryption import ENCRYPTED, nio
from .test_snapshots import FEW

#: Nothing else on the screen has it.
COLOUR = (201, 13, 87)


@pytest.mark.timeout(180)
def test_nheko_sets_up_encryption_and_exchanges_text_and_an_image(context):
    desktop = Desktop(context.scratch / "desktop")
    try:
        asyncio.run(_nheko(context, desktop))
    finally:
        # For people: WARBLER_PICTURES is a folder for it, and WARBLER_KEEP=1 keeps that of a failed test.
        desktop.save(Path(os.environ.get("WARBLER_PICTURES", context.scratch)) / "nheko.png")
        desktop.close()


async def _nheko(context, desktop):
    a, b, _ = Cluster(context, 3, FEW).nodes.values()
    anna = await Device(a, "anna", "desk").register()
    await anna.listen()
    ben = Client.register(b.port, "ben")
    made = await anna.client.room_create(name="Harbour", invite=[ben.user], initial_state=[ENCRYPTED])
    room = good(made, nio.RoomCreateResponse).room_id
    ben.join(room)
    window = Nheko(desktop, b.url, ben)

    async def click_until(what, holds, *places, seconds=60):
        """Where there is no button yet, a click does nothing."""
        async with asyncio.timeout(seconds):
            while not holds():
                assert window.process.poll() is None, "nheko has ended"
                for place in places:
                    await asyncio.to_thread(desktop.click, place)
                await anna.listen(timeout=300)

    def signatures():
        keys = ben.post("/_matrix/client/v3/keys/query", {"device_keys": {ben.user: []}})["device_keys"]
        # Until it has started, he has no keys at all.
        return keys.get(ben.user, {}).get(ben.device, {}).get("signatures", {}).get(ben.user, {})

    # Its own, and that of the self-signing key that it has made.
    await click_until("it has signed itself", lambda: len(signatures()) == 2, window.SET_UP)
    await until("she knows his device", lambda: ben.device in anna.client.device_store[ben.user], anna)
    await anna.say(room, "is this our boat?")
    rows = (b"\0" + bytes(COLOUR) * 300) * 200
    await anna.show(room, "boat.png", png_of(300, 200, rows))
    # Where the picture lies and its key are in the message: who shows the one has read the other.
    shown = lambda: desktop.count(COLOUR) > 200 * 150  # noqa: E731
    await click_until("the picture is there", shown, window.HAVE_SEEN_KEY, window.FIRST_ROOM)
    await asyncio.to_thread(desktop.type, "no, ours is blue")
    await until("she reads his answer", lambda: "no, ours is blue" in anna.read, anna)
    assert not anna.unread, "a message could not be decrypted"
    await anna.client.close()
    ben.close()


@pytest.mark.timeout(120)
def test_nheko_logs_in_by_single_sign_on(context):
    port = free_port()
    server = {"public_base_url": f"http://127.0.0.1:{port}"}
    node = context.node("node", settings={**FEW, "server": server}, port=port).start()
    anna = Client.register(port, "anna")
    desktop = Desktop(context.scratch / "desktop")
    try:
        window = NewNheko(desktop)
        address = window.log_in_by_browser(node.url, anna.user)
        browser = Browser([port])
        # The first address leads to the page.
        assert browser.open(address).status == 303, browser.page.body
        back = urlsplit(browser.log_in(browser.page.headers["location"], "anna", "a long password"))
        with Connection(back.port) as connection:
            connection.request("GET", f"{back.path}?{back.query}")
        window.while_running(lambda: len(anna.get("/_matrix/client/v3/devices")["devices"]) >= 2)
    finally:
        desktop.save(Path(os.environ.get("WARBLER_PICTURES", context.scratch)) / "nheko-login.png")
        desktop.close()
    anna.close()
