"""The console pages for groups in Chromium, checked with axe."""

import pytest

from harness.admin_commands import call_as_root, cli_json
from harness.console import ConsoleCluster
from harness.console_user import HOSTILE_MARKUP, Administrator
from harness.eventually import eventually
from harness.ldap_server import GROUPS, LDAPServer


@pytest.mark.timeout(600)
def test_group_is_created_linked_emptied_and_deleted(context):
    console = ConsoleCluster(context, nodes=1)
    node, admin = console.node, Administrator(console)
    names = [f"user{number}" for number in range(13)]
    assert call_as_root(node, "user.import", {"csv": "\n".join(["username", *names])})["ok"]
    room = cli_json(node, "room", "create", "Sales team")["room_id"]
    hostile = "Team " + HOSTILE_MARKUP.rstrip(";")

    def wait_for_members(count):
        eventually(lambda: cli_json(node, "room", "show", room)["joined_members"] == count, f"the room has {count} members")

    admin.open("users/groups")
    admin.act("Create group", group=hostile)
    admin.follow(hostile)
    admin.act("Rename group", to="Sales")
    admin.open("users/group?group=Sales")
    admin.act("Add to group", users=", ".join(names))
    admin.follow("Done")
    assert "13" in admin.act("Link group to room", room=room, level="50", adopt=True)
    admin.check("group-preview")
    assert cli_json(node, "group", "show", "Sales")["links"] == []
    admin.act("Save link")
    (link,) = cli_json(node, "group", "show", "Sales")["links"]
    assert (link["power_level"], link["adopt"]) == (50, True)
    wait_for_members(13)
    admin.follow("Done")
    admin.check("group")
    admin.act("Remove from group", row="@user0:")
    wait_for_members(12)
    admin.follow("Done")
    assert "needs confirmation: 12" in admin.act("Unlink room")
    eventually(lambda: cli_json(node, "group", "list")["held_removals"] == 12, "the hold is recorded")
    admin.open("users/groups")
    admin.check("groups")
    admin.act("Confirm removals")
    wait_for_members(0)
    admin.open("users/group?group=Sales")
    admin.act("Delete group", confirmation="Sales")
    assert [group["name"] for group in cli_json(node, "group", "list")["groups"]] == ["all-staff"]


@pytest.mark.timeout(600)
def test_ldap_group_is_read_only_and_its_locks_are_confirmed(context):
    users = [{"uid": f"user{number}", "password": "secret", "folder": "left" if number else "staff"} for number in range(8)]
    directory = context.cleanup.enter_context(LDAPServer(context.scratch / "directory", users))
    directory.set_members("Sales", [user["uid"] for user in users])
    ldap = directory.settings(sync_interval_seconds=1, group_base=GROUPS, group_filter="(cn=*)")
    console = ConsoleCluster(context, nodes=1, settings={"ldap": ldap})
    node, admin = console.node, Administrator(console)
    eventually(lambda: ("Sales", 8) in [(each["name"], each["members"]) for each in cli_json(node, "group", "list")["groups"]], "the group is copied")
    directory.move("left", False)
    eventually(lambda: cli_json(node, "group", "list")["held_removals"] == 7, "the locks are held")
    admin.open("users/group?group=Sales")
    page = admin.text
    assert "The members come from LDAP" in page and "Add to group" not in page and "Remove from group" not in page
    admin.check("group-ldap")
    admin.open("users/confirm-removals")
    admin.check("confirm-locks")
    admin.act("Discard SCIM locks")
    admin.open("users/groups")
    admin.check("groups-ldap")
    admin.act("Confirm removals")
    assert cli_json(node, "user", "show", "user1")["locked"]
