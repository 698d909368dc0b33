"""A bridge of Synapse continues with its sender, its users and its aliases after an import."""

import pytest

from harness.appservices import add_service, as_user
from harness.devices import API
from harness.matrix import Client
from harness.refusals import refusal
from harness.synapse import BRIDGE, BRIDGE_TOKEN, Synapse
from harness.synapse_import import TARGET, run_import
from harness.team_chat import user_id


@pytest.mark.timeout(300)
def test_bridge_takes_over_its_imported_accounts_with_its_old_registration(context):
    synapse = Synapse(context, "postgres").start()
    Client.register(synapse.port, "anna")
    sender, ghosts = Client(synapse.port, token=BRIDGE_TOKEN), ("irc_Joe", "irc_joe")
    room = sender.create_room(preset="public_chat", room_alias_name="irc_lobby")
    for name in ghosts:
        sender.post(f"{API}/register", {"type": "m.login.application_service", "username": name, "inhibit_login": True})
        sender.post(f"{API}/join/{room}?user_id={user_id(name)}", {})
    # Synapse stores a retention policy for each state key, which PostgreSQL does not accept as one value.
    for key in ("", "/other"):
        sender.put(sender.room_path(room, f"state/m.room.retention{key}"), {"max_lifetime": 10**10})
    synapse.stop()
    node = context.node(settings=TARGET).start()
    run_import(node, synapse.config)
    assert refusal(Client(node.port, token=BRIDGE_TOKEN).get, f"{API}/account/whoami").status == 401

    service = BRIDGE | {"hs_token": "a token for the homeserver"}
    added = add_service(context, node, service)
    assert added["broad"] and "Takes over" in added["reach"], "a remote caller needs approval"
    as_user(node, service).set_state(room, "m.room.topic", {"topic": "The sender still has its power."})
    for name in ghosts:
        ghost = as_user(node, service, user_id(name))
        event = ghost.send(room, name, "after the import")
        assert ghost.get(ghost.room_path(room, f"event/{event}"))["sender"] == user_id(name)
