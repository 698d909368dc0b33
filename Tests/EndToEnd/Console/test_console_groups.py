"""The console pages for groups in Chromium, checked with axe."""

import pytest

from harness.admin_commands import call_as_root, cli_json
from harness.console import ConsoleCluster
from harness.console_user import HOSTILE_MARKUP, Administrator
from harness.eventually import eventually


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
