"""Who is there, told through three nodes: to those who share a room, and while a node dies."""

import time

import pytest

from harness.cluster import Cluster
from harness.matrix import Client, Refused

#: A tenth of the default. Syncs are woken every two intervals, and a silent node is considered dead after six.
INTERVAL_MILLISECONDS = 500
TOLD_SECONDS = 20
#: Less than the 60 s after which a presence state expires even if its node is alive.
DEAD_NODE_SECONDS = 6 * INTERVAL_MILLISECONDS / 1_000 + TOLD_SECONDS


class Watcher:
    """A client that shows who is there. It does not say that its own person is."""

    def __init__(self, client):
        self.client = client
        self.since = None
        self.seen = {}
        self.look(0)

    def look(self, milliseconds):
        path = f"/_matrix/client/v3/sync?set_presence=offline&timeout={milliseconds}"
        answer = self.client.get(path + (f"&since={self.since}" if self.since else ""))
        self.since = answer["next_batch"]
        for event in answer.get("presence", {}).get("events", []):
            self.seen[event["sender"]] = event["content"]

    def wait_for(self, user, seconds, **content):
        """Until that is what is known of somebody."""
        deadline = time.monotonic() + seconds
        while True:
            seen = self.seen.get(user, {})
            if all(seen.get(key) == value for key, value in content.items()):
                return
            left = deadline - time.monotonic()
            assert left > 0, f"{user} is not {content}, but {seen}"
            self.look(int(left * 1_000) + 1)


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
    bert_sees, carl_sees = Watcher(bert), Watcher(carl)
    status = f"/_matrix/client/v3/presence/{anna.user}/status"

    anna.sync()
    bert_sees.wait_for(anna.user, TOLD_SECONDS, presence="online", currently_active=True)
    anna.put(status, {"presence": "unavailable", "status_msg": "at lunch"})
    bert_sees.wait_for(anna.user, TOLD_SECONDS, presence="unavailable", status_msg="at lunch")
    assert bert.get(status)["status_msg"] == "at lunch"
    try:
        raise AssertionError(f"carl was told: {carl.get(status)}")
    except Refused as refused:
        assert refused.status == 403
    # Another of her devices, at another node, is busier.
    desk = Client.login(third.port, "anna")
    desk.get("/_matrix/client/v3/sync?set_presence=online")
    bert_sees.wait_for(anna.user, TOLD_SECONDS, presence="online", status_msg="at lunch")
    # Nobody's word holds for longer than a minute.
    anna.put(status, {"presence": "unavailable", "status_msg": "at lunch"})
    desk.put(status, {"presence": "offline", "status_msg": "at lunch"})
    bert_sees.wait_for(anna.user, TOLD_SECONDS, presence="unavailable")

    anna.put(status, {"presence": "online"})
    bert_sees.wait_for(anna.user, TOLD_SECONDS, presence="online")
    first.kill()
    died = time.monotonic()
    bert_sees.wait_for(anna.user, DEAD_NODE_SECONDS, presence="offline")
    context.note(f"offline {time.monotonic() - died:.0f} s after her node died")
    carl_sees.look(0)
    assert anna.user not in carl_sees.seen, "carl shares no room with her"

    # It comes back knowing nobody, and is told by the others.
    first.start()
    desk.get("/_matrix/client/v3/sync?set_presence=online")
    at_home = Watcher(bert.twin(first.port))
    at_home.wait_for(anna.user, TOLD_SECONDS, presence="online")
