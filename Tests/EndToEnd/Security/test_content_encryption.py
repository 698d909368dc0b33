"""Tests that the disk and the root key do not reveal user content without the room and user keys."""

import hashlib
import json
from urllib.parse import quote

import pytest

from harness import content_encryption, file_encryption, traces
from harness.matrix import Client
from harness.traces import new_marker

CANDIDATES = 10_000


@pytest.mark.timeout(60)
def test_content_stays_encrypted_when_the_outer_layer_is_decrypted(context):
    node = context.node(settings={"partitions": {"count": 4}}).start()
    names = ("body", "room name", "display name", "account data", "password", "device name")
    markers = {name: new_marker(name.replace(" ", "")) for name in names}
    anna = Client.register(node.port, "anna", markers["password"])
    Client.login(node.port, anna.user, markers["password"], markers["device name"]).close()
    anna.put(
        f"/_matrix/client/v3/profile/{anna.user}/displayname",
        {"displayname": markers["display name"]},
    )
    rooms = [anna.create_room(name=markers["room name"]) for _ in range(2)]
    secret = f"candidate {CANDIDATES // 3}"
    for room in rooms:
        for number in range(20):
            anna.send(room, f"{room}{number}", "." * number + markers["body"])
        anna.send(room, f"{room}secret", secret)
    anna.set_account_data("org.warbler.note", {"note": markers["account data"]})
    markers["token"] = anna.token
    # Run twice, so that there are table files as well as write-ahead logs.
    node.stop()
    node.start()
    anna.close()
    anna.send(rooms[0], "again", markers["body"])
    node.stop()

    decrypted = file_encryption.open_all(node)
    everything = b"\n".join(decrypted.values())
    # Make sure that this is not a search of ciphertext: content encryption leaves IDs in plaintext.
    assert anna.user.encode() in everything, "the file encryption was not removed"
    found = [
        f"{path.relative_to(node.data)}: {what}"
        for path, plain in decrypted.items()
        for what in traces.find(plain, markers)
    ]
    assert not found, "readable with only the file encryption keys:\n" + "\n".join(found[:20])

    # No digest may confirm a guess of a short text, either before or after its key is destroyed.
    assert not _confirmed_guesses(decrypted), "a digest confirms a guess"
    node.start()
    node.cli("keys", "shred-room", rooms[0], "--yes")
    node.stop()
    decrypted = file_encryption.open_all(node)
    assert not _confirmed_guesses(decrypted), "a digest confirms a guess at an erased text"
    size = sum(len(plain) for plain in decrypted.values())
    context.note(f"{len(decrypted)} files, {size >> 10} KiB decrypted, {CANDIDATES} candidates")


@pytest.mark.timeout(360)
def test_destroyed_key_cannot_be_recovered_from_any_file(context):
    node = context.node(settings={"partitions": {"count": 2}}).start()
    anna = Client.register(node.port, "anna")
    gone, kept = anna.create_room(name="gone"), anna.create_room(name="kept")
    text = {room: f"what was said in {room[:6]}" for room in (gone, kept)}
    event = {room: anna.send(room, "t1", text[room]) for room in (gone, kept)}
    # Restart twice, so that there are table files and logs with both live and superseded data.
    for _ in range(2):
        node.stop()
        node.start()
    anna.close()
    anna.send(gone, "t2", "more")
    node.stop()

    # A positive control: the attack must first succeed on both rooms.
    ids = {}
    for room in (gone, kept):
        ids[room], content = _decrypt_from_disk(node, room, event[room])
        assert content and text[room].encode() in content, f"the attack fails on {room}"
    decrypted, wrap_keys = file_encryption.open_all(node), content_encryption.wrap_keys(node)
    tables = {path: plain for path, plain in decrypted.items() if path.suffix == ".sst"}
    assert content_encryption.hunt(tables, wrap_keys, ids[gone][0]), "the search of table files does not find the key"

    node.start()
    result = json.loads(node.cli("keys", "shred-room", gone, "--yes", "--json").stdout)
    assert result["erasure"] == "unrecoverable", result
    status = json.loads(node.cli("keys", "status", "--json").stdout)
    assert [row["epoch"] for row in status["wrap_epochs"]] == [2], status
    assert status["wrap_epochs"][0]["current"] and status["erasure"] == "complete", status
    for stop in (node.kill, node.stop):
        stop()
        decrypted, wrap_keys = file_encryption.open_all(node), content_encryption.wrap_keys(node)
        assert list(wrap_keys) == [2], f"epochs in the key ring files: {list(wrap_keys)}"
        keys = content_encryption.unwrap_all(decrypted, wrap_keys)
        assert len(keys) > 100, f"only {len(keys)} keys were decrypted"
        assert ids[gone][0] not in keys, "the destroyed key can be decrypted"
        assert not content_encryption.hunt(decrypted, wrap_keys, ids[gone][0]), "the destroyed key is still on disk"
        # Other bytes may look like a body by chance, but no user key exists for those.
        sealed = [one for one in content_encryption.bodies(decrypted, event[gone]) if one[1] in keys]
        assert sealed, "the encrypted body should remain in the log"
        all_keys = {key for found in keys.values() for key in found}
        for _, user, body in sealed:
            for user_key in keys[user]:
                for key in all_keys:
                    found = content_encryption.open_body(
                        body, key, user_key, gone, event[gone], "m.room.message"
                    )
                    assert found is None, f"decrypted: {found}"
        _, content = _decrypt_from_disk(node, kept, event[kept])
        assert text[kept].encode() in content, "the other room should still be decryptable"
        node.start()
    assert node.cli("log", "verify").returncode == 0
    assert node.cli("rebuild").returncode == 0
    anna.close()
    found = anna.get(anna.room_path(kept, f"event/{quote(event[kept])}"))
    assert found["content"]["body"] == text[kept]
    node.stop()
    size = sum(len(plain) for plain in decrypted.values())
    context.note(f"{len(keys)} keys decrypted, {size >> 10} KiB searched at every byte")


def _decrypt_from_disk(node, room, event):
    """Returns ((room key ID, user key ID), content or None) for an event, using only the disk."""
    decrypted, wrap_keys = file_encryption.open_all(node), content_encryption.wrap_keys(node)
    keys = content_encryption.unwrap_all(decrypted, wrap_keys)
    ids, content = None, None
    for room_id, user_id, sealed in content_encryption.bodies(decrypted, event):
        ids = (room_id, user_id)
        for room_key in keys.get(room_id, ()):
            for user_key in keys.get(user_id, ()):
                content = content_encryption.open_body(
                    sealed, room_key, user_key, room, event, "m.room.message"
                )
                if content is not None:
                    # An earlier candidate near the event ID may have been the body of another
                    # event.
                    return ids, content
    assert ids, f"event {event} was not found"
    return ids, content


def _confirmed_guesses(decrypted):
    """Returns the candidates for which the raw SHA-256 of the text or content appears in any file."""
    digests = {}
    for number in range(CANDIDATES):
        text = f"candidate {number}"
        content = json.dumps(
            {"body": text, "msgtype": "m.text"}, separators=(",", ":"), sort_keys=True
        )
        for form in (text, content):
            digests[hashlib.sha256(form.encode()).digest()] = text
    return [
        digests[plain[at : at + 32]]
        for plain in decrypted.values()
        for at in range(len(plain) - 31)
        if plain[at : at + 32] in digests
    ]
