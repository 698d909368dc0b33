"""Settings and checks for tests of groups and their rooms."""

from .admin_commands import call_as_root
from .eventually import eventually

SMALL = {"partitions": {"count": 2}}
COMPANY = {"partitions": {"count": 4}, "server": {"registration": "closed"}, "rate_limits": None, "limits": None, "detection": None}


def run(node, command, **arguments):
    response = call_as_root(node, command, arguments)
    assert response["ok"], response
    return response["result"]


def settle(node, seconds=30):
    """Waits until the membership job has nothing to do."""
    eventually(
        lambda: call_as_root(node, "group.status"), "the rooms match their groups", seconds,
        until=lambda status: status["ok"] and status["result"]["pending_changes"] == 0, interval=seconds / 100,
    )  # fmt: skip


def joined(node, room):
    members = run(node, "room.show", room_id=room, limit=1000)["members"]
    return {each["user_id"][1:].split(":")[0] for each in members if each["membership"] == "join"}


def assert_members(node, room, *names):
    settle(node)
    assert joined(node, room) == set(names)


def assign(node, groups):
    """Imports the users of a mapping from user name to group name."""
    run(node, "user.import", csv="\n".join(["username,groups", *(f"{name},{group}" for name, group in groups.items())]))


def linked_room(node, group):
    room = run(node, "room.create", name=group)["room_id"]
    run(node, "group.link", group=group, room_id=room)
    return room


def assert_refused(node, *words, message):
    done = node.cli("group", *words, check=False)
    assert done.returncode != 0 and message in done.stderr, done
