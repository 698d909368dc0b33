"""Server notices about a user's account while nodes are killed."""

from urllib.parse import quote

import pytest

from harness.cluster import Cluster
from harness.defaults import FEW
from harness.devices import Device
from harness.matrix import Client
from harness.messages import notices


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
