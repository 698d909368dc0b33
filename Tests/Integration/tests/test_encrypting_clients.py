"""Everyday use of encrypted rooms with published clients that are unaware of the cluster.

The devices are spread over three nodes.
"""

import asyncio
import io

import pytest

from harness.cluster import Cluster
from harness.commander import Commander, program
from harness.history import History
from harness.media import content, png

from .test_conversation import PASSWORD, expect_ok
from .test_encryption import ENCRYPTED, ChatUser, nio
from .test_snapshots import FEW

if nio:
    from nio.crypto import decrypt_attachment


async def until(what, holds, *devices, seconds=30):
    """Syncs all `devices` until `holds()` is true."""
    try:
        async with asyncio.timeout(seconds):
            while not holds():
                await asyncio.gather(*(one.listen(timeout=300) for one in devices))
    except TimeoutError:
        raise AssertionError(f"timed out waiting until: {what}")


class Device(ChatUser):
    """A device that records all received events by type."""

    def __init__(self, node, name, device):
        super().__init__(node, name, device)
        self.edits = {}
        self.files = {}
        self.reactions = set()
        self.redacted = set()
        self.typing = []
        client = self.client
        client.add_event_callback(self._on_edit, nio.RoomMessageText)
        client.add_event_callback(self._on_reaction, nio.ReactionEvent)
        client.add_event_callback(self._on_file, (nio.RoomEncryptedFile, nio.RoomEncryptedImage))
        client.add_event_callback(self._on_redaction, nio.RedactionEvent)
        client.add_ephemeral_callback(self._on_typing, nio.TypingNoticeEvent)
        client.add_to_device_callback(self._on_verification_start, nio.KeyVerificationStart)
        self.send_once, client.send = client.send, self._send_with_retries

    async def _send_with_retries(self, method, path, data=None, *more, **options):
        """Retries after a 503, which nodes return when they lose contact for seconds on a busy machine."""
        while True:
            response = await self.send_once(method, path, data, *more, **options)
            # A body that is streamed from a file is consumed by the first attempt.
            if response.status != 503 or not isinstance(data, (str, bytes, type(None))):
                return response
            response.release()
            await asyncio.sleep(0.2)

    async def _on_edit(self, room, event):
        content = event.source["content"]
        if "m.new_content" in content:
            self.edits[content["m.relates_to"]["event_id"]] = content["m.new_content"]["body"]

    async def _on_reaction(self, room, event):
        self.reactions.add((event.sender, event.reacts_to, event.key))

    async def _on_file(self, room, event):
        assert event.decrypted, f"{event.body} arrived unencrypted"
        self.files[event.body] = event

    async def _on_redaction(self, room, event):
        self.redacted.add(event.redacts)

    async def _on_typing(self, room, event):
        self.typing = event.users

    async def _on_verification_start(self, event):
        expect_ok(await self.client.accept_key_verification(event.transaction_id), nio.ToDeviceResponse)

    async def show(self, room, name, picture):
        """Encrypts an image on the device, uploads it and sends it to the room."""
        response, keys = await self.client.upload(io.BytesIO(picture), "image/png", name, True, filesize=len(picture))
        url = expect_ok(response, nio.UploadResponse).content_uri
        info = {"mimetype": "image/png", "size": len(picture)}
        content = {"msgtype": "m.image", "body": name, "info": info, "file": {**keys, "url": url}}
        response = await self.client.room_send(room, "m.room.message", content, ignore_unverified_devices=True)
        return expect_ok(response, nio.RoomSendResponse).event_id

    async def open(self, name):
        """Downloads a received file and returns its plaintext."""
        event = self.files[name]
        response = expect_ok(await self.client.download(event.url), nio.DownloadResponse)
        return decrypt_attachment(response.body, event.key["k"], event.hashes["sha256"], event.iv)

    @property
    def name(self):
        return self.client.user_id, self.client.device_id

    def knows(self, other):
        user, device = other.name
        return device in self.client.device_store[user]

    def trusts(self, other):
        user, device = other.name
        return self.client.device_store[user][device].verified

    def shown(self, other):
        """Returns the emoji that this device shows while it verifies `other`."""
        sas = self.client.get_active_sas(*other.name)
        return sas and sas.established_sas and sas.get_emoji()

    async def confirm(self, other):
        number = self.client.get_active_sas(*other.name).transaction_id
        expect_ok(await self.client.confirm_short_auth_string(number), nio.ToDeviceResponse)


@pytest.mark.timeout(180)
def test_nio_devices_verify_by_emoji_and_exchange_encrypted_relations(context):
    asyncio.run(_nio_devices(context))


async def _nio_devices(context):
    a, b, c = Cluster(context, 3, FEW).nodes.values()
    desktop = await Device(a, "anna", "desk").register()
    phone = await Device(b, "anna", "phone").login()
    ben = await Device(b, "ben", "desk").register()
    bens_phone = await Device(c, "ben", "phone").login()
    all_devices = [desktop, phone, ben, bens_phone]
    others = all_devices[1:]
    for one in all_devices:
        await one.listen()
    created = expect_ok(
        await desktop.client.room_create(invite=[ben.client.user_id], initial_state=[ENCRYPTED]),
        nio.RoomCreateResponse,
    )
    room = created.room_id
    expect_ok(await ben.client.join(room), nio.JoinResponse)
    await until(
        "all devices know each other",
        lambda: all(one.knows(other) for one in all_devices for other in all_devices if one is not other),
        *all_devices,
    )

    # The users compare the emoji on both screens and confirm that they match.
    for other in others:
        user, device = other.name
        started = await desktop.client.start_key_verification(desktop.client.device_store[user][device])
        expect_ok(started, nio.ToDeviceResponse)
    await until(
        "both devices show emoji",
        lambda: all(desktop.shown(other) and other.shown(desktop) for other in others),
        *all_devices,
    )
    for other in others:
        assert desktop.shown(other) == other.shown(desktop), "the two devices do not have the same secret"
    for other in others:
        await asyncio.gather(desktop.confirm(other), other.confirm(desktop))
    await until(
        "both devices are verified",
        lambda: all(desktop.trusts(other) and other.trusts(desktop) for other in others),
        *all_devices,
    )

    # By default, nio refuses to send to unverified devices.
    first = await desktop.send_text(room, "only to those I have seen", trusting=True)
    sent = {"only to those I have seen"}
    for one in others:
        text = f"{one.client.user} {one.device} has read it"
        await one.send_text(room, text)
        sent.add(text)
    await until("all devices decrypt all messages", lambda: all(sent <= one.read for one in all_devices), *all_devices)

    reaction = {"m.relates_to": {"rel_type": "m.annotation", "event_id": first, "key": "👍"}}
    expect_ok(await bens_phone.client.room_send(room, "m.reaction", reaction), nio.RoomSendResponse)
    edit = {
        "msgtype": "m.text", "body": "* to all of you",
        "m.new_content": {"msgtype": "m.text", "body": "to all of you"},
        "m.relates_to": {"rel_type": "m.replace", "event_id": first},
    }  # fmt: skip
    expect_ok(await phone.client.room_send(room, "m.room.message", edit, ignore_unverified_devices=True), nio.RoomSendResponse)
    mistake = await ben.send_text(room, "this was for somebody else")
    expect_ok(await ben.client.room_redact(room, mistake, "a mistake"), nio.RoomRedactResponse)
    expect_ok(await ben.client.room_typing(room, True, 30_000), nio.RoomTypingResponse)
    liked = (ben.client.user_id, first, "👍")
    await until(
        "the reaction, edit, redaction and typing notification arrive",
        lambda: all(
            liked in one.reactions
            and one.edits.get(first) == "to all of you"
            and mistake in one.redacted
            and one.typing == [ben.client.user_id]
            for one in all_devices
        ),
        *all_devices,
    )
    expect_ok(await ben.client.room_typing(room, False), nio.RoomTypingResponse)
    await until("the typing notification ends", lambda: not any(one.typing for one in all_devices), *all_devices)

    # Pagination returns the redacted form of the event.
    for one in all_devices:
        page = expect_ok(await one.client.room_messages(room, one.client.next_batch, limit=50), nio.RoomMessagesResponse)
        (redacted,) = (event for event in page.chunk if event.event_id == mistake)
        assert isinstance(redacted, nio.RedactedEvent) and "ciphertext" not in redacted.source["content"], redacted
        assert not one.unread, "a message could not be decrypted"
        await one.client.close()
    context.note(f"{len(others)} verifications, {sum(len(one.read) for one in all_devices)} decryptions")


@pytest.mark.timeout(180)
def test_commander_exchanges_encrypted_text_and_files_on_three_nodes(context):
    program()
    asyncio.run(_commander(context))


async def _commander(context):
    a, b, c = Cluster(context, 3, FEW).nodes.values()
    anna = await Device(a, "anna", "desk").register()
    await anna.listen()
    created = expect_ok(await anna.client.room_create(initial_state=[ENCRYPTED]), nio.RoomCreateResponse)
    room = created.room_id

    async def set_up(node, name):
        user = node.create_account(name, PASSWORD)
        expect_ok(await anna.client.room_invite(room, user), nio.RoomInviteResponse)
        one = Commander(context.scratch / name, node.url, user, PASSWORD, room, History())
        # The first sync publishes the device's keys.
        await one.login("--room-join", room, "--listen", "once")
        return one

    bob, carol = await asyncio.gather(set_up(b, "bob"), set_up(c, "carol"))
    devices = anna.client.device_store
    await until("Anna knows the devices of Bob and Carol", lambda: devices[bob.user] and devices[carol.user], anna)

    async def receive(one):
        """Returns the new texts and all received files, which the client stores decrypted."""
        directory = one.folder / "received"
        lines = await one.run("--listen", "once", "--download-media", str(directory))
        texts = {line["source"]["content"]["body"] for line in lines}
        return texts, {file.name: file.read_bytes() for file in directory.iterdir()}

    attachment, text = content(300_000, 1), "bob writes in cipher"
    (context.scratch / "letter.bin").write_bytes(attachment)
    await bob.run("--message", text, "--file", str(context.scratch / "letter.bin"))
    texts, files = await receive(carol)
    assert texts == {text, "letter.bin"} and files == {"letter.bin": attachment}, (texts, files.keys())
    await until("Anna decrypts the text and the file", lambda: text in anna.read and "letter.bin" in anna.files, anna)
    assert await anna.open("letter.bin") == attachment

    picture = png(640, 480)
    await anna.show(room, "harbour.png", picture)
    await anna.send_text(room, "look at this")
    both = await asyncio.gather(receive(bob), receive(carol))
    for texts, files in both:
        assert texts == {"harbour.png", "look at this"} and files["harbour.png"] == picture, (texts, files.keys())
    stored = await anna.client.download(anna.files["letter.bin"].url)
    assert expect_ok(stored, nio.DownloadResponse).body != attachment, "the server stores the file unencrypted"
    assert not anna.unread, "a message could not be decrypted"
    await anna.client.close()
