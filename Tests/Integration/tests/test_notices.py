"""Server notices about a user's account while nodes are killed."""

from urllib.parse import quote

import pytest

from harness.cluster import Cluster
from harness.matrix import Client

from .test_devices import Device
from .test_snapshots import FEW


def notices(response):
    """Returns the texts of the server notices in a sync response, by joined room."""
    return {
        room: [
            event["content"]["body"]
            for event in updates["timeline"]["events"]
            if event["type"] == "m.room.message" and event["sender"].startswith("@Notices:")
        ]
        for room, updates in response.get("rooms", {}).get("join", {}).items()
    }


@pytest.mark.timeout(120)
def test_kills_between_a_login_and_its_notice_leave_one_notice_room(context):
    cluster = Cluster(context, 3, {**FEW, "server": {"notices": True}})
    nodes = list(cluster.nodes.values())
    anna = Device(Client.register(nodes[0].port, "anna"), [node.port for node in nodes])
    assert notices(anna.sync()) == {}
    for number, node in enumerate(nodes):
        Client.login(node.port, anna.user, device_name=f"phone {number}").close()
        # The kill interrupts any room creation or notice that the node has begun.
        node.kill()
        node.start()
        cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
    Client.login(nodes[0].port, anna.user, device_name="the last").close()
    since, received = None, {}
    while not any("“the last”" in text for texts in received.values() for text in texts):
        response = anna.sync(since, timeout=3_000)
        since = response["next_batch"]
        for room, texts in notices(response).items():
            received.setdefault(room, []).extend(texts)
    assert len(received) == 1, received
    (room,) = received
    tags = anna.call("GET", f"/user/{quote(anna.user)}/rooms/{quote(room)}/tags")
    assert tags == {"tags": {"m.server_notice": {}}}, tags
    anna.close()
