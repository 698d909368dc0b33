"""What people do every day in encrypted rooms, with published clients that know nothing of a cluster.

Each device is at another node of three.
"""

import asyncio
import io

import pytest

from harness.cluster import Cluster
from harness.commander import Commander, program
from harness.history import History
from harness.media import content, png

from .test_conversation import PASSWORD, good
from .test_encryption import ENCRYPTED, Person, nio
from .test_snapshots import FEW

if nio:
    from nio.crypto import decrypt_attachment


async def until(what, holds, *people, seconds=30):
    """Everybody listens until it holds."""
    try:
        async with asyncio.timeout(seconds):
            while not holds():
                await asyncio.gather(*(one.listen(timeout=300) for one in people))
    except TimeoutError:
        raise AssertionError(f"does not come about: {what}")


class Device(Person):
    """Notes everything that reaches it, by what it is."""

    def __init__(self, node, name, device):
        super().__init__(node, name, device)
        self.edits = {}
        self.files = {}
        self.reactions = set()
        self.redacted = set()
        self.typing = []
        client = self.client
        client.add_event_callback(self._hear_edit, nio.RoomMessageText)
        client.add_event_callback(self._hear_reaction, nio.ReactionEvent)
        client.add_event_callback(self._hear_file, (nio.RoomEncryptedFile, nio.RoomEncryptedImage))
        client.add_event_callback(self._hear_redaction, nio.RedactionEvent)
        client.add_ephemeral_callback(self._hear_typing, nio.TypingNoticeEvent)
        client.add_to_device_callback(self._hear_start, nio.KeyVerificationStart)
        self.ask, client.send = client.send, self._ask

    async def _ask(self, method, path, data=None, *more, **options):
        """Nodes lose touch for seconds on a machine that is busy with others. They answer 503, which says: later."""
        while True:
            answer = await self.ask(method, path, data, *more, **options)
            # What was read from a file is gone with the first attempt.
            if answer.status != 503 or not isinstance(data, (str, bytes, type(None))):
                return answer
            answer.release()
            await asyncio.sleep(0.2)

    async def _hear_edit(self, room, event):
        content = event.source["content"]
        if "m.new_content" in content:
            self.edits[content["m.relates_to"]["event_id"]] = content["m.new_content"]["body"]

    async def _hear_reaction(self, room, event):
        self.reactions.add((event.sender, event.reacts_to, event.key))

    async def _hear_file(self, room, event):
        assert event.decrypted, f"{event.body} came in the clear"
        self.files[event.body] = event

    async def _hear_redaction(self, room, event):
        self.redacted.add(event.redacts)

    async def _hear_typing(self, room, event):
        self.typing = event.users

    async def _hear_start(self, event):
        good(await self.client.accept_key_verification(event.transaction_id), nio.ToDeviceResponse)

    async def show(self, room, name, picture):
        """Sends a picture as people do: encrypted before it leaves the device."""
        answer, keys = await self.client.upload(io.BytesIO(picture), "image/png", name, True, filesize=len(picture))
        url = good(answer, nio.UploadResponse).content_uri
        info = {"mimetype": "image/png", "size": len(picture)}
        content = {"msgtype": "m.image", "body": name, "info": info, "file": {**keys, "url": url}}
        answer = await self.client.room_send(room, "m.room.message", content, ignore_unverified_devices=True)
        return good(answer, nio.RoomSendResponse).event_id

    async def open(self, name):
        """A file that came, as it was before it was encrypted."""
        event = self.files[name]
        answer = good(await self.client.download(event.url), nio.DownloadResponse)
        return decrypt_attachment(answer.body, event.key["k"], event.hashes["sha256"], event.iv)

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
        """The emoji that it shows while it and the other are verified."""
        sas = self.client.get_active_sas(*other.name)
        return sas and sas.established_sas and sas.get_emoji()

    async def confirm(self, other):
        number = self.client.get_active_sas(*other.name).transaction_id
        good(await self.client.confirm_short_auth_string(number), nio.ToDeviceResponse)


@pytest.mark.timeout(180)
def test_nio_devices_verify_by_emoji_and_exchange_encrypted_relations(context):
    asyncio.run(_nio_devices(context))


async def _nio_devices(context):
    a, b, c = Cluster(context, 3, FEW).nodes.values()
    desk = await Device(a, "anna", "desk").register()
    phone = await Device(b, "anna", "phone").login()
    ben = await Device(b, "ben", "desk").register()
    bens_phone = await Device(c, "ben", "phone").login()
    everybody = [desk, phone, ben, bens_phone]
    others = everybody[1:]
    for one in everybody:
        await one.listen()
    made = good(
        await desk.client.room_create(invite=[ben.client.user_id], initial_state=[ENCRYPTED]),
        nio.RoomCreateResponse,
    )
    room = made.room_id
    good(await ben.client.join(room), nio.JoinResponse)
    await until(
        "all know each other",
        lambda: all(one.knows(other) for one in everybody for other in everybody if one is not other),
        *everybody,
    )

    # People look at both screens, and say that it is the same.
    for other in others:
        user, device = other.name
        started = await desk.client.start_key_verification(desk.client.device_store[user][device])
        good(started, nio.ToDeviceResponse)
    await until(
        "both show emoji",
        lambda: all(desk.shown(other) and other.shown(desk) for other in others),
        *everybody,
    )
    for other in others:
        assert desk.shown(other) == other.shown(desk), "the two devices do not have the same secret"
    for other in others:
        await asyncio.gather(desk.confirm(other), other.confirm(desk))
    await until(
        "both are verified",
        lambda: all(desk.trusts(other) and other.trusts(desk) for other in others),
        *everybody,
    )

    # nio refuses to send to whom it was not told to trust, if nobody says otherwise.
    first = await desk.say(room, "only to those I have seen", trusting=True)
    said = {"only to those I have seen"}
    for one in others:
        text = f"{one.client.user} {one.device} has read it"
        await one.say(room, text)
        said.add(text)
    await until("everybody reads everything", lambda: all(said <= one.read for one in everybody), *everybody)

    reaction = {"m.relates_to": {"rel_type": "m.annotation", "event_id": first, "key": "👍"}}
    good(await bens_phone.client.room_send(room, "m.reaction", reaction), nio.RoomSendResponse)
    edit = {
        "msgtype": "m.text", "body": "* to all of you",
        "m.new_content": {"msgtype": "m.text", "body": "to all of you"},
        "m.relates_to": {"rel_type": "m.replace", "event_id": first},
    }  # fmt: skip
    good(await phone.client.room_send(room, "m.room.message", edit, ignore_unverified_devices=True), nio.RoomSendResponse)
    mistake = await ben.say(room, "this was for somebody else")
    good(await ben.client.room_redact(room, mistake, "a mistake"), nio.RoomRedactResponse)
    good(await ben.client.room_typing(room, True, 30_000), nio.RoomTypingResponse)
    liked = (ben.client.user_id, first, "👍")
    await until(
        "a reaction, an edit, a redaction, and who is typing",
        lambda: all(
            liked in one.reactions
            and one.edits.get(first) == "to all of you"
            and mistake in one.redacted
            and one.typing == [ben.client.user_id]
            for one in everybody
        ),
        *everybody,
    )
    good(await ben.client.room_typing(room, False), nio.RoomTypingResponse)
    await until("he has stopped", lambda: not any(one.typing for one in everybody), *everybody)

    # Whoever scrolls up finds it as it is now.
    for one in everybody:
        page = good(await one.client.room_messages(room, one.client.next_batch, limit=50), nio.RoomMessagesResponse)
        (gone,) = (event for event in page.chunk if event.event_id == mistake)
        assert isinstance(gone, nio.RedactedEvent) and "ciphertext" not in gone.source["content"], gone
        assert not one.unread, "a message could not be decrypted"
        await one.client.close()
    context.note(f"{len(others)} verifications, {sum(len(one.read) for one in everybody)} times read")


@pytest.mark.timeout(180)
def test_commander_exchanges_encrypted_text_and_files_on_three_nodes(context):
    program()
    asyncio.run(_commander(context))


async def _commander(context):
    a, b, c = Cluster(context, 3, FEW).nodes.values()
    anna = await Device(a, "anna", "desk").register()
    await anna.listen()
    made = good(await anna.client.room_create(initial_state=[ENCRYPTED]), nio.RoomCreateResponse)
    room = made.room_id

    async def set_up(node, name):
        user = node.create_account(name, PASSWORD)
        good(await anna.client.room_invite(room, user), nio.RoomInviteResponse)
        one = Commander(context.scratch / name, node.url, user, PASSWORD, room, History())
        # Its first look publishes its keys.
        await one.login("--room-join", room, "--listen", "once")
        return one

    bob, carol = await asyncio.gather(set_up(b, "bob"), set_up(c, "carol"))
    devices = anna.client.device_store
    await until("she knows their devices", lambda: devices[bob.user] and devices[carol.user], anna)

    async def receive(one):
        """The texts that are new to it, and the files: it stores them as they were before they were encrypted."""
        folder = one.folder / "received"
        lines = await one.run("--listen", "once", "--download-media", str(folder))
        texts = {line["source"]["content"]["body"] for line in lines}
        return texts, {file.name: file.read_bytes() for file in folder.iterdir()}

    letter, word = content(300_000, 1), "bob writes in cipher"
    (context.scratch / "letter.bin").write_bytes(letter)
    await bob.run("--message", word, "--file", str(context.scratch / "letter.bin"))
    texts, files = await receive(carol)
    assert texts == {word, "letter.bin"} and files == {"letter.bin": letter}, (texts, files.keys())
    await until("she reads both", lambda: word in anna.read and "letter.bin" in anna.files, anna)
    assert await anna.open("letter.bin") == letter

    picture = png(640, 480)
    await anna.show(room, "harbour.png", picture)
    await anna.say(room, "look at this")
    both = await asyncio.gather(receive(bob), receive(carol))
    for texts, files in both:
        assert texts == {"harbour.png", "look at this"} and files["harbour.png"] == picture, (texts, files.keys())
    stored = await anna.client.download(anna.files["letter.bin"].url)
    assert good(stored, nio.DownloadResponse).body != letter, "the server has it in the clear"
    assert not anna.unread, "a message could not be decrypted"
    await anna.client.close()
