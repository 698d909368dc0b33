"""Groups that add and remove the members of rooms."""

import pytest

from harness.admin_commands import call_as_root, cli_json, wait_for_audit_entry
from harness.backups import control_leader, restore, take_restore_point, wait_for_backup
from harness.cluster import Cluster
from harness.defaults import REMOTE_ADMIN_SETTINGS
from harness.eventually import eventually
from harness.groups import COMPANY, SMALL, assert_members, assert_refused, assign, joined, linked_room, run, settle
from harness.matrix import Client
from harness.messages import wait_for_notice
from harness.remote_cli import RemoteUser
from harness.wire import Transport

pytestmark = pytest.mark.timeout(240)


@pytest.mark.ci
def test_group_adds_and_removes_only_its_own_members(context):
    node = context.node(settings=SMALL).start()
    anna, ben = (Client.register(node.port, name) for name in ("anna", "ben"))
    room = anna.create_room(name="Sales")
    node.cli("group", "create", "Sales")
    node.cli("group", "add", "sales", "anna", "ben")
    node.cli("group", "link", "Sales", room, "--power-level", "50")
    assert_members(node, room, "anna", "ben")
    ben.set_state(room, "m.room.topic", {"topic": "Set by a moderator"})
    node.cli("group", "remove", "Sales", "anna", "ben")
    assert_members(node, room, "anna")
    assert ben.user not in anna.state(room, "m.room.power_levels")["users"]
    wait_for_audit_entry(node, action="group.leave", subject=ben.user)


def test_adoption_bans_departures_and_upgrades(context):
    node = context.node(settings=SMALL).start()
    anna, ben, cleo, dora = (Client.register(node.port, name) for name in ("anna", "ben", "cleo", "dora"))
    room = anna.create_room(name="Sales", invite=[ben.user])
    ben.join(room)
    anna.post(anna.room_path(room, "ban"), {"user_id": cleo.user})
    assign(node, {"ben": "Sales", "cleo": "Sales", "dora": "Sales;Leads"})
    preview = cli_json(node, "group", "link", "Sales", room, "--adopt", "--dry-run")
    assert preview.pop("also_opens") == []
    assert preview == {"room_id": room, "added": [dora.user], "adopted": [ben.user], "unchanged": [anna.user], "banned": [cleo.user]}
    assert_members(node, room, "anna", "ben")
    node.cli("group", "link", "Sales", room, "--adopt")
    node.cli("group", "link", "Leads", room, "--power-level", "50")
    assert_members(node, room, "anna", "ben", "dora")
    dora.post(dora.room_path(room, "leave"), {})
    assert_members(node, room, "anna", "ben", "dora")

    new = anna.post(anna.room_path(room, "upgrade"), {"new_version": "11"})["replacement_room"]
    assert_members(node, new, "anna", "ben", "dora")
    assert anna.state(new, "m.room.power_levels")["users"][dora.user] == 50
    anna.set_state(room, "m.room.tombstone", {})
    assert_refused(node, "link", "Sales", room, message="upgraded")
    node.cli("group", "add", "Leads", "anna")
    node.cli("group", "link", "Leads", new, "--power-level", "100")
    assert_members(node, new, "anna", "ben", "dora")
    anna.post(anna.room_path(new, "unban"), {"user_id": cleo.user})
    node.cli("group", "rename", "Sales", "Vertrieb Süd")
    node.cli("group", "remove", "Vertrieb Süd", "ben")
    node.cli("group", "unlink", "Leads", new)
    assert_members(node, room, "anna", "dora")
    assert_members(node, new, "anna", "cleo", "dora")
    assert anna.state(new, "m.room.power_levels")["users"] == {anna.user: 150}

    node.cli("user", "deactivate", "cleo", "--erase", "--yes")
    node.cli("user", "deactivate", "dora", "--yes")
    node.cli("user", "reactivate", "dora")
    assert cli_json(node, "group", "show", "Vertrieb Süd")["users"] == []
    eventually(lambda: joined(node, new) == {"anna"}, "the deactivated users have left")
    settle(node)
    node.cli("rebuild")


def test_one_administrator_cannot_open_a_private_room(context):
    node = context.node(settings=REMOTE_ADMIN_SETTINGS | {"partitions": {"count": 1}}).start()
    anna = Client.register(node.port, "anna")
    olga, otto = (RemoteUser(context, node, name).create_with_role("owner").log_in() for name in ("olga", "otto"))
    private, other = (anna.create_room(name=name) for name in ("Board", "Payroll"))
    public = anna.create_room(name="Lobby", preset="public_chat")
    olga.cli("group", "create", "Mine")
    olga.cli("group", "link", "Mine", public)
    anna.set_state(public, "m.room.join_rules", {"join_rule": "invite"})
    olga.cli("group", "add", "Mine", "olga")
    request = olga.json("group", "link", "Mine", private)
    assert [link["state"] for link in olga.json("group", "show", "Mine")["links"]] == ["paused"]
    assert_members(node, public, "anna")
    otto.cli("approval", "approve", request["id"], private)
    assert olga.json("group", "link", "Mine", private, "--power-level", "100")["state"] == "pending"
    assert_members(node, private, "anna")
    olga.cli("group", "link", "Mine", private)
    assert_members(node, private, "anna", "olga")

    anna.set_state(private, "m.room.tombstone", {"body": "Moved", "replacement_room": other})
    assert_members(node, other, "anna")
    assert_refused(node, "link", "Mine", anna.create_room(is_direct=True, invite=[otto.user]), message="direct chat")
    assert_refused(node, "remove", "Mine", "mistyped", message="does not exist")


def test_all_staff_follows_the_accounts(context):
    node = context.node(settings=COMPANY).start()
    room, archived = (linked_room(node, "all-staff") for _ in range(2))
    node.cli("room", "archive", archived)
    node.cli("webhook", "add", "hook", "--room", run(node, "room.create", name="Builds", public=True)["room_id"])
    assign(node, {"anna": "", "robot": ""})
    assert_members(node, room, "anna", "robot")
    assert_members(node, archived)
    node.cli("role", "assign", "robot", "bot")
    node.cli("room", "unarchive", archived)
    assert_members(node, room, "anna")
    assert_members(node, archived, "anna")
    assert_refused(node, "delete", "all-staff", "--yes", message="only its links")
    node.cli("keys", "shred-room", room, "--yes")
    assert_members(node, room)
    node.cli("group", "unlink", "all-staff", room)
    settle(node)


def test_large_removal_waits_for_confirmation_but_blocks_no_other_change(context):
    node = context.node(settings=SMALL | {"server": {"notices": True}}).start()
    olga = Client.register(node.port, "olga")
    node.cli("role", "assign", "olga", "owner")
    names = [f"user{number}" for number in range(40)]
    assign(node, dict.fromkeys([*names, "leaver"], "Sales"))
    room = linked_room(node, "Sales")
    settle(node)
    assert "warbler group confirm" in node.cli("group", "remove", "Sales", *names).stderr
    assert_members(node, room, *names, "leaver")
    wait_for_notice(olga, "warbler group confirm")
    node.kill()
    node.start()
    node.cli("group", "remove", "Sales", "leaver")
    node.cli("group", "add", "Sales", "user0", "olga")
    assert_members(node, room, *names, "olga")
    assert run(node, "group.list")["held_removals"] == 39
    assert not call_as_root(node, "group.confirm", {"count": 38})["ok"]
    node.cli("group", "confirm", "--yes")
    assert_members(node, room, "user0", "olga")


def test_small_imports_add_up_and_a_confirmation_covers_one_change(context):
    node = context.node(settings=SMALL).start()
    names = [f"user{number}" for number in range(24)]
    assign(node, dict.fromkeys(names, "Sales"))
    room = linked_room(node, "Sales")
    for removed in (names[:6], names[6:12]):
        settle(node)
        node.kill()
        node.start()
        assign(node, dict.fromkeys(removed, ""))
        assert_members(node, room, *names[6:])
    node.cli("group", "confirm", "--yes")
    assert_members(node, room, *names[12:])
    for group in ("Sales", ""):
        assign(node, dict.fromkeys(names, group))
        assert_members(node, room, *names)


def test_restore_gives_no_access_back(context):
    node = context.node("old", settings=SMALL).start()
    key = context.scratch / "recovery.key"
    node.cli("backup", "start", str(context.scratch / "backups"), "--recovery-file", str(key))
    assign(node, {"anna": "Sales", "ben": "Sales", "cleo": ""})
    kept, unlinked = (linked_room(node, "Sales") for _ in range(2))
    settle(node)
    wait_for_backup(node)
    moment = take_restore_point()
    assign(node, {"ben": "", "cleo": "Sales"})
    node.cli("group", "unlink", "Sales", unlinked)
    settle(node)
    wait_for_backup(node)
    node.stop()
    for name, options, in_kept, in_unlinked in [("new", [], ["anna"], []), ("undone", ["--discard", "group"], ["anna", "ben"], ["anna", "ben"])]:
        node = context.node(name, settings=SMALL)
        done = restore(node, key, moment=moment, options=options)
        assert done.returncode == 0, done.stderr
        node.start()
        assert_members(node, kept, *in_kept)
        assert_members(node, unlinked, *in_unlinked)
        node.stop()


def test_leader_kills_during_changes_end_in_exactly_the_intended_memberships(context):
    context.transport = Transport.TLS
    cluster = Cluster(context, 3, COMPANY)
    node = cluster.nodes["a"]
    teams = ["Red", "Blue", "Green"]
    for team in teams:
        run(node, "group.create", group=team)
    rooms = {linked_room(node, team): team for team in teams * 6}
    for shift in range(2):
        leader = control_leader(cluster)
        node = next(each for each in cluster.running() if each is not leader)
        wanted = {f"user{number}": teams[(number + shift) % 3] for number in range(210)}
        assign(node, wanted)
        run(node, "group.confirm", count=len(wanted))
        before = run(node, "group.status")["pending_changes"]
        eventually(lambda: run(node, "group.status")["pending_changes"] < before, "the job has started")
        leader.kill()
        status = eventually(lambda: call_as_root(node, "group.status").get("result"), "there is a new leader")
        assert status["pending_changes"] > 0, "the kill came too late"
        cluster.revive(leader)
        settle(node, 90)
        for room, team in rooms.items():
            assert joined(node, room) == {name for name in wanted if wanted[name] == team}
    assert run(node, "detection.list")["detections"] == []


@pytest.mark.timeout(1_800)
def test_a_removal_overtakes_100000_joins(context):
    node = context.node(settings=COMPANY).start()
    assign(node, {"leaver": "Board"})
    board = linked_room(node, "Board")
    assert_members(node, board, "leaver")
    assign(node, {f"user{number}": f"Team {number % 20}" for number in range(10_000)})
    rooms = [linked_room(node, f"Team {number % 20}") for number in range(200)]
    run(node, "group.remove", group="Board", users=["leaver"])
    eventually(lambda: not joined(node, board), "the removal takes effect", 60)
    assert run(node, "group.status")["pending_changes"] > 50_000
    # Polling the status would compete with the job, because each request computes a plan.
    for room in rooms:
        eventually(lambda: run(node, "room.show", room_id=room, limit=1)["joined_members"] == 500, "the room is complete", 900, interval=1)


def test_erased_room_stays_empty_and_does_not_block_its_group(context):
    node = context.node(settings=SMALL).start()
    assign(node, {"anna": "Sales", "ben": "Sales"})
    erased, other = linked_room(node, "Sales"), linked_room(node, "Sales")
    run(node, "group.link", group="Sales", room_id=erased, power_level=50)
    assert_members(node, erased, "anna", "ben")
    assert [each["group"] for each in run(node, "room.show", room_id=erased)["members"]] == ["Sales", "Sales"]
    node.cli("keys", "shred-room", erased, "--yes")
    assign(node, {"ben": "Support", "carl": "Sales"})
    assert_members(node, other, "anna", "carl")
    assert joined(node, erased) == set()
    states = {each["room_id"]: each["state"] for each in run(node, "group.show", group="Sales")["links"]}
    assert states == {erased: "unavailable", other: "active"}
    assert_refused(node, "link", "Support", erased, message="was erased")
    node.cli("group", "unlink", "Sales", erased)
    assert_members(node, erased)
