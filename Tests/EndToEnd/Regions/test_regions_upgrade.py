"""The upgrade of a cluster with regions from the previous release. WARBLER_PREVIOUS_BIN selects its programs."""

import pytest

from harness import media
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import Release
from harness.regions import LabelledCluster, account_region
from harness.traffic import Traffic
from harness.upgrades import wait_for_upgrade


def replace(node, release):
    node.cli("cluster", "can-stop", "--wait", "--timeout", "90", timeout=120)
    node.restart_as(release)


def check_to_device_message(sender, recipient):
    content = {"to": recipient.user}
    with sender.clone() as client:
        body = {"messages": {recipient.user: {recipient.device: content}}}
        client.put(f"/_matrix/client/v3/sendToDevice/org.example.key/{recipient.device}", body)
    expected = {"type": "org.example.key", "sender": sender.user, "content": content}
    with recipient.clone() as client:
        eventually(lambda: expected in client.sync().get("to_device", {}).get("events", []), "the message arrives")


@pytest.mark.timeout(900)
def test_regions_are_upgraded_node_by_node(context):
    cluster = LabelledCluster(context, ["eu"] * 3 + ["asia"] * 3, {"partitions": {"count": 4}}, release=Release.PREVIOUS)
    cluster.place("eu", "zone")
    eu, asia, last = (cluster.nodes[name] for name in "adf")
    users = [Client.register(asia.port, "before")]
    file = media.upload(users[0], b"before the upgrade")
    traffic = Traffic(last.port, rate=5)

    for name in "daebc":
        replace(cluster.nodes[name], Release.CURRENT)
        users.append(Client.register(cluster.nodes[name].port, f"during-{name}"))
        # The last node still runs the previous release, which must find the account.
        check_to_device_message(users[-1], Client.login(last.port, users[-1].user))
        traffic.wait_for(5)
    replace(asia, Release.PREVIOUS)
    asia.cli("rebuild", timeout=180)
    Client.login(asia.port, "during-d").join(traffic.rooms[0])
    replace(asia, Release.CURRENT)
    assert not traffic.failures
    # Without a load balancer, the clients repeat their requests until their own node is back.
    replace(last, Release.CURRENT)
    wait_for_upgrade(cluster, state="pending", feature_level=2)
    users.append(Client.register(asia.port, "pending"))

    eu.cli("cluster", "finalize", "--without-backup")
    wait_for_upgrade(cluster, state="none", feature_level=3)
    after = Client.register(asia.port, "after")
    assert account_region(eu, "after") == "asia"
    assert account_region(eu, "before") == account_region(eu, "pending") == "asia"
    after.join(traffic.rooms[0])
    assert media.download(after, file) == b"before the upgrade"
    check_to_device_message(after, users[0])
    check_to_device_message(users[0], after)
    traffic.finish(allow_failures=True)
    for node in (eu, asia):
        node.cli("rebuild", timeout=180)
