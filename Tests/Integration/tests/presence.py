"""Who is there, told through three nodes: to those who share a room, and while a node dies."""

import time

from harness.cluster import Cluster
from harness.matrix import Client, Refused
from harness.suite import test

#: Changes are told together, to each client once in 10 s.
TOLD_SECONDS = 20
#: A node is given up after 30 s without a word.
DEAD_NODE_SECONDS = 30 + TOLD_SECONDS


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


@test("Presence: told to who shares a room, on any node, and a dead node has nobody", seconds=180, waits=True)
def presence(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 8}})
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
