"""The nheko GUI, driven by mouse and keyboard. nheko requests media from the legacy paths, with its access token."""

import asyncio
import os
from pathlib import Path
from urllib.parse import urlsplit

import pytest

from harness.browser import Browser
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.desktop import Desktop, NewNheko, Nheko
from harness.matrix import Client
from harness.media import png_of
from harness.messages import ENCRYPTED
from harness.nio_clients import expect_ok, nio
from harness.nio_encryption import RecordingDevice, sync_until
from harness.node import free_port
from harness.wire import Connection

#: A colour that appears nowhere else on the screen.
COLOUR = (201, 13, 87)


@pytest.mark.timeout(180)
def test_nheko_sets_up_encryption_and_exchanges_text_and_an_image(context):
    desktop = Desktop(context.scratch / "desktop")
    try:
        asyncio.run(_nheko(context, desktop))
    finally:
        # For debugging: WARBLER_PICTURES is the screenshot directory, and WARBLER_KEEP=1 keeps a failed test's files.
        desktop.save(Path(os.environ.get("WARBLER_PICTURES", context.scratch)) / "nheko.png")
        desktop.close()


async def _nheko(context, desktop):
    a, b, _ = Cluster(context, 3, FEW).nodes.values()
    anna = await RecordingDevice(a, "anna", "desk").register()
    await anna.listen()
    ben = Client.register(b.port, "ben")
    created = await anna.client.room_create(name="Harbour", invite=[ben.user], initial_state=[ENCRYPTED])
    room = expect_ok(created, nio.RoomCreateResponse).room_id
    ben.join(room)
    window = Nheko(desktop, b.url, ben)

    async def repeat_until(what, holds, action, seconds=60):
        """Repeats `action` until `holds()` is true. A click has no effect before its button appears."""
        async with asyncio.timeout(seconds):
            while not holds():
                assert window.process.poll() is None, "nheko has exited"
                await asyncio.to_thread(action)
                await anna.listen(timeout=300)

    def signatures():
        keys = ben.post("/_matrix/client/v3/keys/query", {"device_keys": {ben.user: []}})["device_keys"]
        # Ben has no keys until nheko has started.
        return keys.get(ben.user, {}).get(ben.device, {}).get("signatures", {}).get(ben.user, {})

    # Expect two signatures: the device's own, and one by the self-signing key that nheko created.
    await repeat_until("nheko has cross-signed its device", lambda: len(signatures()) == 2, window.set_up_encryption)
    await sync_until("Anna knows Ben's device", lambda: ben.device in anna.client.device_store[ben.user], anna)
    await anna.send_text(room, "is this our boat?")
    rows = (b"\0" + bytes(COLOUR) * 300) * 200
    await anna.show(room, "boat.png", png_of(300, 200, rows))
    # The message contains the image's URL and key, so a visible image proves that nheko decrypted the message.
    shown = lambda: desktop.count(COLOUR) > 200 * 150  # noqa: E731
    await repeat_until("the image is displayed", shown, window.open_unread_room)
    await asyncio.to_thread(window.send, "no, ours is blue")
    await sync_until("Anna decrypts Ben's reply", lambda: "no, ours is blue" in anna.read, anna)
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
        # The first URL redirects to the login page.
        assert browser.open(address).status == 302, browser.page.body
        redirect = urlsplit(browser.log_in(browser.page.headers["location"], "anna", "a long password"))
        with Connection(redirect.port) as connection:
            connection.request("GET", f"{redirect.path}?{redirect.query}")
        window.while_running(lambda: len(anna.get("/_matrix/client/v3/devices")["devices"]) >= 2)
    finally:
        desktop.save(Path(os.environ.get("WARBLER_PICTURES", context.scratch)) / "nheko-login.png")
        desktop.close()
    anna.close()
