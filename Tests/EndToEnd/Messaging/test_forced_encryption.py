"""A user cannot obtain a new unencrypted private room if `server.encrypt_new_rooms` is `private`."""

import pytest

from harness.matrix import Client, Refused


@pytest.mark.ci
def test_public_room_needs_encryption_before_it_is_restricted(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    existing = anna.create_room(preset="private_chat")
    node.stop()
    node.settings = {"server": {"encrypt_new_rooms": "private"}}
    node.write_config()
    anna = anna.clone(node.start().port)

    room = anna.create_room(preset="public_chat")
    for query in ("", "?org.matrix.msc4140.delay=1000"):
        for rule in ("invite", "knock", "private"):
            with pytest.raises(Refused, match="403"):
                anna.put(anna.room_path(room, f"state/m.room.join_rules{query}"), {"join_rule": rule})
    anna.set_state(room, "m.room.encryption", {"algorithm": "m.megolm.v1.aes-sha2"})
    anna.set_state(room, "m.room.join_rules", {"join_rule": "invite"})
    with pytest.raises(Refused, match="403"):
        anna.send(anna.create_room(preset="private_chat", creation_content={"type": "m.space"}), "1", "in a space")

    anna.set_state(existing, "m.room.join_rules", {"join_rule": "knock"})
    anna.send(existing, "2", "still unencrypted")
    upgraded = anna.post(anna.room_path(existing, "upgrade"), {"new_version": "12"})["replacement_room"]
    assert anna.state(upgraded, "m.room.encryption")
