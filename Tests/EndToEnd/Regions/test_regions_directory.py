"""The account directory: competing registrations, and both sides of a cut."""

from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.backups import backup_status, restore, take_restore_point, wait_for_backup
from harness.defaults import FEW, PASSWORD
from harness.eventually import eventually
from harness.groups import assert_members, joined, linked_room, run
from harness.matrix import Client, Refused
from harness.refusals import refusal
from harness.regions import RegionalCluster, account_region

pytestmark = pytest.mark.timeout(600)


@pytest.fixture(scope="module")
def cluster(module_context):
    cluster = RegionalCluster(module_context, {"eu": 3, "asia": 3}, 20, FEW)
    cluster.set_policy("eu", "zone")
    return cluster


def _rooms(client):
    return set(client.get("/_matrix/client/v3/joined_rooms")["joined_rooms"])


def test_one_of_the_competing_registrations_gets_a_name(cluster):
    nodes = cluster.running()

    def register(node, name):
        try:
            return Client.register(node.port, name)
        except Refused as error:
            assert error.errcode == "M_USER_IN_USE", error

    with ThreadPoolExecutor(len(nodes)) as pool:
        for name in ("race1", "race2", "race3"):
            [winner] = filter(None, pool.map(register, nodes, [name] * len(nodes)))
            for node in nodes:
                with winner.clone(node.port) as client:
                    assert client.get("/_matrix/client/v3/account/whoami")["user_id"] == winner.user
            assert len({account_region(node, name) for node in nodes}) == 1


def test_memberships_administration_and_restores_work_during_a_cut(cluster, context):
    home, remote, key = cluster.nodes["eu1"], cluster.nodes["asia1"], context.scratch / "recovery"
    home.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key), timeout=120)
    anna = Client.register(home.port, "anna")
    mei, li = (Client.register(remote.port, name, PASSWORD) for name in ("mei", "li"))
    for name in ("anna", "li"):
        home.cli("role", "assign", name, "owner")
    lobby, office = anna.create_room(preset="public_chat"), mei.create_room()
    mei.join(lobby)
    moment = take_restore_point()
    wait_for_backup(home)

    cluster.cut("asia")
    eventually(lambda: "(region asia)" in (backup_status(home)["targets"][0]["error"] or ""), "the cut is detected", 90)
    mei.post(mei.room_path(office, "invite"), {"user_id": li.user})
    eventually(lambda: office in li.sync().get("rooms", {}).get("invite", {}), "the invitation arrives")
    li.join(office)
    assert office in _rooms(li)

    anna.put(anna.room_path(lobby, f"state/m.room.member/{mei.user}"), {"membership": "ban"})
    anna.post(anna.room_path(lobby, "invite"), {"user_id": li.user})
    assert anna.get(f"/_matrix/client/v3/profile/{mei.user}")["displayname"] == "mei"
    Client.register(home.port, "ben")
    assert {mei.user, li.user} <= {user["user_id"] for user in run(home, "user.list")["users"]}
    assert li.user in home.cli("role", "list").stdout
    assert "last owner" in home.cli("user", "lock", "anna", check=False).stderr
    home.cli("group", "create", "Sales")
    home.cli("group", "add", "Sales", "anna", "mei")
    sales = linked_room(home, "Sales")
    assert_members(home, sales, "anna", "mei")
    home.cli("hold", "place", lobby)

    eventually(lambda: backup_status(home)["targets"][0]["pending_entries"] == 0, "the ban is in the backup")
    restored = context.node("restored", settings=FEW)
    done = restore(restored, key, moment=moment)
    assert done.returncode == 0, done
    assert _rooms(anna.clone(restored.start().port)) >= {lobby}
    assert refusal(mei.clone(restored.port).sync).errcode == "M_UNKNOWN_TOKEN"
    assert _rooms(Client.login(restored.port, "mei", PASSWORD)) & {office, lobby} == {office}
    restored.stop()

    cluster.heal()
    eventually(lambda: _rooms(mei) & {office, sales, lobby} == {office, sales}, "the memberships arrive", 60)
    # Each link reconnects by itself, so the memberships can arrive before this node accepts writes to the other region.
    eventually(lambda: li.connection.request("POST", li.room_path(lobby, "join"), {}).status != 503, "the cut ends", 10)
    assert joined(home, lobby) == {"anna", "li"}
