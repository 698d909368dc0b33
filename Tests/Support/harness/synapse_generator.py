"""A seeded generator that drives a running Synapse through its APIs. WARBLER_SEED selects the seed."""

import os

from .eventually import eventually
from .synapse_accounts import Accounts
from .synapse_rooms import Rooms

_IMPORTED_TABLES = """
    users profiles user_external_ids user_threepids erased_users devices access_tokens refresh_tokens
    dehydrated_devices e2e_device_keys_json e2e_one_time_keys_json e2e_fallback_keys_json e2e_cross_signing_keys
    e2e_cross_signing_signatures e2e_room_keys_versions e2e_room_keys device_inbox account_data room_account_data
    room_tags user_filters pushers push_rules push_rules_enable rooms events event_json redactions room_aliases
    room_retention receipts_linearized blocked_rooms local_media_repository
""".split()
_STALE_COUNTS = """
    SELECT 1 FROM event_push_summary, event_push_summary_last_receipt_stream_id applied
    WHERE applied.stream_id < (SELECT max(stream_id) FROM receipts_linearized)
"""


def populate(synapse, small=False):
    """Fills Synapse with two users and two rooms or, by default, with every kind of data. Returns the `World`."""
    accounts = Accounts(synapse, int(os.environ.get("WARBLER_SEED", 1)))
    rooms, world = Rooms(accounts), accounts.world
    accounts.add_media()
    if not small:
        accounts.add_users()
        accounts.add_sessions()
    accounts.add_settings(rooms.add_conversation("12"))
    rooms.add_encrypted_room()
    if not small:
        for version in ("1", "2", "3", "11"):
            rooms.add_conversation(version)
        rooms.add_visibilities()
        rooms.add_long_history()
        rooms.add_forks()
        rooms.add_deletions()
        rooms.add_special_rooms()
        accounts.restrict_users()
        eventually(lambda: not synapse.sql("SELECT 1 FROM users_pending_deactivation"), "deactivated users have left")
        accounts.add_pusher()
    rooms.add_receipts()
    rooms.save_syncs()
    rooms.save_pages()
    accounts.add_keys()
    accounts.add_key_backups()
    eventually(lambda: not synapse.sql(_STALE_COUNTS), "Synapse has applied the receipts to its unread counts", 120)
    world.departures = synapse.sql(
        "SELECT user_id, room_id FROM local_current_membership WHERE membership IN ('leave', 'ban')"
    )
    for room, event in synapse.sql("SELECT room_id, event_id FROM events ORDER BY stream_ordering"):
        world.events.setdefault(room, []).append(event)
    if not small:
        _check_coverage(synapse, world)
    return world


def _check_coverage(synapse, world):
    assert [table for table in _IMPORTED_TABLES if not synapse.sql(f"SELECT 1 FROM {table} LIMIT 1")] == []
    merges = {event for (event,) in synapse.sql("SELECT event_id FROM event_edges GROUP BY 1 HAVING count(*) > 1")}
    for name, room in world.rooms.items():
        assert not name.startswith("fork") or merges.intersection(world.events[room]), f"{name} has no fork"
