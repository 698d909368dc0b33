"""A region that starts without the home region serves no older state than before, and no empty syncs."""

import pytest

from harness.eventually import eventually
from harness.matrix import Client
from harness.refusals import refusal
from harness.regions import RegionalCluster

pytestmark = pytest.mark.timeout(600)


def _start_regions(context):
    cluster = RegionalCluster(context, {"eu": 3, "asia": 3}, round_trip_ms=10, settings={"partitions": {"count": 4}})
    cluster.set_policy("eu", "zone")
    return cluster, cluster.in_region("eu"), cluster.in_region("asia")


def _start(nodes):
    for node in nodes:
        node.launch()
    for node in nodes:
        node.wait_ready(120)


def _status_of_whoami(client, node):
    with client.clone(node.port) as there:
        return there.connection.request("GET", "/_matrix/client/v3/account/whoami").status


def test_revoked_token_stays_revoked_after_a_crash_during_a_cut(context):
    _, europe, asia = _start_regions(context)
    anna = Client.register(europe[0].port, "anna")
    revoked = Client.login(europe[0].port, "anna")
    assert [_status_of_whoami(revoked, node) for node in asia] == [200] * 3
    revoked.post("/_matrix/client/v3/logout", {})
    for node in asia:
        eventually(lambda: _status_of_whoami(revoked, node) == 401, "the node refuses the token", interval=0.01)
    for node in asia + europe:
        node.kill()
    _start(asia)
    assert [_status_of_whoami(anna, node) for node in asia] == [200] * 3
    # During a cut, a node cannot tell a revoked token from a new one.
    assert [_status_of_whoami(revoked, node) for node in asia] == [503] * 3


def test_sync_with_a_newer_account_continues_its_rooms_or_fails(context):
    cluster, europe, asia = _start_regions(context)
    anna, mei = Client.register(europe[0].port, "anna"), Client.register(asia[0].port, "mei")
    ben = Client.register(europe[0].port, "ben")
    room = mei.create_room(preset="public_chat")
    anna.join(room)
    cluster.wait_until(lambda status: all(one["lag_entries"] == 0 for one in status["nodes"]))
    lists = {"lists": {"all": {"ranges": [[0, 9]], "timeline_limit": 10, "required_state": []}}}
    position = anna.slide(lists)["pos"]
    for node in asia:
        node.kill()
    for client in anna, ben:
        client.set_account_data("org.example", {"newer": True})
    since, idle = anna.sync()["next_batch"], ben.sync()["next_batch"]
    position = anna.slide(lists | {"extensions": {"account_data": {"enabled": True}}}, position)["pos"]
    for node in europe:
        node.kill()
    _start(asia)

    mei.clone().send(room, "1", "during the cut")
    anna = anna.clone(asia[0].port)
    response = anna.sync(since)
    assert "during the cut" in str(response["rooms"]["join"][room])
    assert "during the cut" in str(anna.slide(lists, position)["rooms"][room])
    assert refusal(ben.clone(asia[0].port).sync, idle).status == 503

    _start(europe)
    eventually(lambda: mei.clone().send(room, "2", "after the cut"), "the region is connected")
    later = str(anna.sync(response["next_batch"], 10_000))
    assert "after the cut" in later and "during the cut" not in later
