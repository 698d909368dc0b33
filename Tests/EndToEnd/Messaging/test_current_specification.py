"""Recent additions to the Matrix API, on three nodes with TLS and the default limits."""

import pytest

from harness import delayed_events
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.matrix import Client
from harness.refusals import refusal
from harness.wire import Transport

UNSTABLE = "/_matrix/client/unstable"
DAY = 86_400_000


@pytest.fixture(scope="module")
def site(module_context):
    """A node, and two users on the other nodes."""
    module_context.transport = Transport.TLS
    a, b, c = Cluster(module_context, 3, FEW | {"rate_limits": None, "limits": None}).nodes.values()
    return c, Client.register(a.port, "anna"), Client.register(b.port, "ben")


def test_blocked_invitation_is_refused_on_another_node(site):
    _, anna, ben = site
    room = anna.create_room()
    setting = f"/_matrix/client/v3/user/{ben.user}/account_data/m.invite_permission_config"
    invitation = (anna.room_path(room, "invite"), {"user_id": ben.user})
    ben.put(setting, {"default_action": "block"})
    error = refusal(anna.post, *invitation)
    assert (error.status, error.errcode) == (403, "M_INVITE_BLOCKED")
    ben.put(setting, {})
    anna.post(*invitation)
    assert room in ben.sync()["rooms"]["invite"]


def test_refused_delayed_event_stays_scheduled_and_is_sent_once(site):
    node, anna, ben = site
    room = anna.create_room(preset="public_chat")
    ben.join(room)
    path = f"{UNSTABLE}/org.matrix.msc4140/rooms/{room}/delayed_event/m.room.message/1"
    delay_id = ben.put(path, {"delay_ms": DAY, "content": {"msgtype": "m.text", "body": "later"}})["delay_id"]
    anna.set_state(room, "m.room.power_levels", {"events_default": 50})
    assert refusal(delayed_events.update, node.port, delay_id, "send").status == 403
    assert ben.get(delayed_events.PATH)["scheduled"] == [ben.get(f"{delayed_events.PATH}/{delay_id}")]
    anna.set_state(room, "m.room.power_levels", {})
    for _ in range(2):
        delayed_events.update(node.port, delay_id, "send")
    last = anna.get(anna.room_path(room, "messages?dir=b&limit=2"))["chunk"]
    assert [event["type"] for event in last] == ["m.room.message", "m.room.power_levels"]


def test_clients_read_the_retention_policy(site):
    node, anna, _ = site
    path = f"{UNSTABLE}/org.matrix.msc1763/retention/configuration"
    assert anna.get(path) == {"policies": {}, "limits": {}}
    for options, limits in [
        (("--default", "30d"), {"min": 30 * DAY, "max": 30 * DAY}),
        (("--room-min", "1d", "--room-max", "forever"), {"min": DAY}),
        (("--room-max", "90d"), {"min": DAY, "max": 90 * DAY}),
    ]:
        node.cli("retention", "set", *options, "--yes")
        assert anna.get(path) == {"policies": {"*": {"max_lifetime": 30 * DAY}}, "limits": {"max_lifetime": limits}}
