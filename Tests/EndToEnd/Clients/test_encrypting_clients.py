"""Everyday use of encrypted rooms with published clients that are unaware of the cluster.

The devices are spread over three nodes.
"""

import asyncio

import pytest

from harness.cluster import Cluster
from harness.commander import ALIAS, Commander, program
from harness.defaults import FEW, PASSWORD
from harness.history import History
from harness.media import content, png
from harness.messages import ENCRYPTED
from harness.nio_clients import expect_ok, nio
from harness.nio_encryption import RecordingDevice, sync_until


@pytest.mark.timeout(180)
def test_nio_devices_verify_by_emoji_and_exchange_encrypted_relations(context):
    asyncio.run(_nio_devices(context))


async def _nio_devices(context):
    a, b, c = Cluster(context, 3, FEW).nodes.values()
    desktop = await RecordingDevice(a, "anna", "desk").register()
    phone = await RecordingDevice(b, "anna", "phone").login()
    ben = await RecordingDevice(b, "ben", "desk").register()
    bens_phone = await RecordingDevice(c, "ben", "phone").login()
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
    await sync_until(
        "all devices know each other",
        lambda: all(one.knows(other) for one in all_devices for other in all_devices if one is not other),
        *all_devices,
    )

    # The users compare the emoji on both screens and confirm that they match.
    for other in others:
        user, device = other.name
        started = await desktop.client.start_key_verification(desktop.client.device_store[user][device])
        expect_ok(started, nio.ToDeviceResponse)
    await sync_until(
        "both devices show emoji",
        lambda: all(desktop.shown(other) and other.shown(desktop) for other in others),
        *all_devices,
    )
    for other in others:
        assert desktop.shown(other) == other.shown(desktop), "the two devices do not have the same secret"
    for other in others:
        await asyncio.gather(desktop.confirm(other), other.confirm(desktop))
    await sync_until(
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
    await sync_until(
        "all devices decrypt all messages", lambda: all(sent <= one.read for one in all_devices), *all_devices
    )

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
    await sync_until(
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
    await sync_until("the typing notification ends", lambda: not any(one.typing for one in all_devices), *all_devices)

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
    anna = await RecordingDevice(a, "anna", "desk").register()
    await anna.listen()
    created = expect_ok(await anna.client.room_create(alias=ALIAS, initial_state=[ENCRYPTED]), nio.RoomCreateResponse)
    room = created.room_id

    async def set_up(node, name):
        user = node.create_account(name, PASSWORD)
        expect_ok(await anna.client.room_invite(room, user), nio.RoomInviteResponse)
        one = Commander(context.scratch / name, node.url, user, PASSWORD, room, History())
        # The first sync publishes the device's keys.
        await one.login("--room-join", ALIAS, "--listen", "once")
        return one

    bob, carol = await asyncio.gather(set_up(b, "bob"), set_up(c, "carol"))
    devices = anna.client.device_store
    await sync_until("Anna knows the devices of Bob and Carol", lambda: devices[bob.user] and devices[carol.user], anna)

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
    await sync_until(
        "Anna decrypts the text and the file", lambda: text in anna.read and "letter.bin" in anna.files, anna
    )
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
