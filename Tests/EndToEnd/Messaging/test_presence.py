"""Presence in a three-node cluster: delivery to users who share a room, and expiry when a node fails."""

import time

import pytest

from harness.cluster import Cluster
from harness.matrix import Client, Refused

#: A tenth of the default. Syncs are woken every two intervals, and a silent node is considered dead after six.
INTERVAL_MILLISECONDS = 500
DELIVERY_SECONDS = 20
#: Less than the 60 s after which a presence state expires even if its node is alive.
DEAD_NODE_SECONDS = 6 * INTERVAL_MILLISECONDS / 1_000 + DELIVERY_SECONDS


class Watcher:
    """A client that tracks other users' presence without marking its own user as online."""

    def __init__(self, client):
        self.client = client
        self.since = None
        self.seen = {}
        self.poll(0)

    def poll(self, milliseconds):
        path = f"/_matrix/client/v3/sync?set_presence=offline&timeout={milliseconds}"
        response = self.client.get(path + (f"&since={self.since}" if self.since else ""))
        self.since = response["next_batch"]
        for event in response.get("presence", {}).get("events", []):
            self.seen[event["sender"]] = event["content"]

    def wait_for(self, user, seconds, **content):
        """Waits until the user's presence has the given fields."""
        deadline = time.monotonic() + seconds
        while True:
            seen = self.seen.get(user, {})
            if all(seen.get(key) == value for key, value in content.items()):
                return
            remaining = deadline - time.monotonic()
            assert remaining > 0, f"{user} is not {content}, but {seen}"
            self.poll(int(remaining * 1_000) + 1)


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_presence_reaches_room_members_on_every_node_and_expires_with_a_dead_node(context):
    testing = {"presence_interval_milliseconds": INTERVAL_MILLISECONDS}
    cluster = Cluster(context, 3, {"partitions": {"count": 8}, "testing": testing})
    first, second, third = cluster.nodes.values()
    anna = Client.register(first.port, "anna")
    room = anna.create_room(preset="public_chat")
    bert = Client.register(second.port, "bert")
    bert.join(room)
    carl = Client.register(third.port, "carl")
    carl.create_room()
    bert_watcher, carl_watcher = Watcher(bert), Watcher(carl)
    status = f"/_matrix/client/v3/presence/{anna.user}/status"

    anna.sync()
    bert_watcher.wait_for(anna.user, DELIVERY_SECONDS, presence="online", currently_active=True)
    anna.put(status, {"presence": "unavailable", "status_msg": "at lunch"})
    bert_watcher.wait_for(anna.user, DELIVERY_SECONDS, presence="unavailable", status_msg="at lunch")
    assert bert.get(status)["status_msg"] == "at lunch"
    try:
        raise AssertionError(f"carl could read the presence: {carl.get(status)}")
    except Refused as refused:
        assert refused.status == 403
    # A second device, on another node, has a more active state, which takes precedence.
    desktop = Client.login(third.port, "anna")
    desktop.get("/_matrix/client/v3/sync?set_presence=online")
    bert_watcher.wait_for(anna.user, DELIVERY_SECONDS, presence="online", status_msg="at lunch")
    # A presence state expires after a minute, so set it again.
    anna.put(status, {"presence": "unavailable", "status_msg": "at lunch"})
    desktop.put(status, {"presence": "offline", "status_msg": "at lunch"})
    bert_watcher.wait_for(anna.user, DELIVERY_SECONDS, presence="unavailable")

    anna.put(status, {"presence": "online"})
    bert_watcher.wait_for(anna.user, DELIVERY_SECONDS, presence="online")
    first.kill()
    died = time.monotonic()
    bert_watcher.wait_for(anna.user, DEAD_NODE_SECONDS, presence="offline")
    context.note(f"offline {time.monotonic() - died:.0f} s after the user's node died")
    carl_watcher.poll(0)
    assert anna.user not in carl_watcher.seen, "carl received the presence of a user with whom he shares no room"

    # The restarted node has no presence data and receives it from the other nodes.
    first.start()
    desktop.get("/_matrix/client/v3/sync?set_presence=online")
    restarted_watcher = Watcher(bert.clone(first.port))
    restarted_watcher.wait_for(anna.user, DELIVERY_SECONDS, presence="online")


@pytest.mark.timeout(180)
def test_own_presence_reaches_other_devices_and_nodes(context):
    first, second, _ = Cluster(context, 3, {"partitions": {"count": 8}}).nodes.values()
    phone = Client.register(first.port, "anna")
    desktop = Watcher(Client.login(second.port, "anna"))
    phone.put(f"/_matrix/client/v3/presence/{phone.user}/status", {"presence": "online", "status_msg": "at lunch"})
    desktop.wait_for(phone.user, DELIVERY_SECONDS, presence="online", status_msg="at lunch")
