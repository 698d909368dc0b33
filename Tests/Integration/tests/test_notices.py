"""What the server tells people of their accounts, while nodes die."""

from urllib.parse import quote

import pytest

from harness.cluster import Cluster
from harness.matrix import Client

from .test_devices import Device
from .test_snapshots import FEW


def notices(answer):
    """The rooms of a sync in which the server speaks, with what it says."""
    return {
        room: [
            event["content"]["body"]
            for event in news["timeline"]["events"]
            if event["type"] == "m.room.message" and event["sender"].startswith("@Notices:")
        ]
        for room, news in answer.get("rooms", {}).get("join", {}).items()
    }


@pytest.mark.timeout(120)
def test_kills_between_a_login_and_its_notice_leave_one_notice_room(context):
    three = Cluster(context, 3, {**FEW, "server": {"notices": True}})
    nodes = list(three.nodes.values())
    anna = Device(Client.register(nodes[0].port, "anna"), [node.port for node in nodes])
    assert notices(anna.sync()) == {}
    for number, node in enumerate(nodes):
        Client.login(node.port, anna.user, device_name=f"phone {number}").close()
        # Whatever it had begun, a new room or what to say there, ends here.
        node.kill()
        node.start()
        three.wait_until(lambda seen: seen["failure_tolerance"] == 1)
    Client.login(nodes[0].port, anna.user, device_name="the last").close()
    since, told = None, {}
    while not any("“the last”" in text for texts in told.values() for text in texts):
        answer = anna.sync(since, timeout=3_000)
        since = answer["next_batch"]
        for room, texts in notices(answer).items():
            told.setdefault(room, []).extend(texts)
    assert len(told) == 1, told
    (room,) = told
    tags = anna.call("GET", f"/user/{quote(anna.user)}/rooms/{quote(room)}/tags")
    assert tags == {"tags": {"m.server_notice": {}}}, tags
    anna.close()
