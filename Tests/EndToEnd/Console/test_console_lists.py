"""The lists of users and rooms in the console and the CLI: filters, order, bulk actions, exports and counts."""

import csv
import json
from urllib.parse import quote

import pytest

from harness.admin_commands import audit_entries, call_as_root, cli_json, wait_for_audit_entry
from harness.clock import ahead
from harness.console import ConsoleCluster
from harness.console_user import HOSTILE_MARKUP, Administrator
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import SERVER_NAME

STAFF = ["ben,Zoe Ben,ben@corp.example,Sales", "cleo,Änne Cleo,,Sales;Berlin", "dora,Dora,,"]


def import_users(context, node, rows):
    file = context.scratch / "staff.csv"
    file.write_text("\n".join(["username,display_name,email,groups", *rows]))
    node.cli("user", "import", str(file), timeout=600)


def users(node, *options):
    return [user["user_id"][1:].partition(":")[0] for user in cli_json(node, "user", "list", *options)["users"]]


def rooms(node, *options):
    return [room["room_id"] for room in cli_json(node, "room", "list", *options)["rooms"]]


def parsed(text):
    assert text.startswith("\ufeff")
    return list(csv.DictReader(text[1:].splitlines()))


def choose(administrator, action, *ids):
    """Selects rows, or all rows, and opens the confirmation page of a bulk action."""
    for selector in [f"[name=selected][value^={json.dumps(each)}]" for each in ids] or ["#select-all"]:
        administrator.window.click(selector)
    with administrator.window.arriving():
        administrator.window.click(f"[formaction$='/{action}']")


@pytest.mark.ci
def test_cli_filters_sorts_and_exports_users_and_rooms(context):
    node = context.node(settings=FEW).start()
    import_users(context, node, STAFF)
    anna = Client.register(node.port, "anna")
    node.cli("user", "lock", "dora")
    assert users(node, "--status", "never-signed-in") == ["ben", "cleo"]
    assert users(node, "--group", "Sales", "--sort", "name") == ["cleo", "ben"]
    assert users(node, "--sort", "activity")[-1] == "anna"
    assert users(node, "--search", "ben@corp.example") == ["ben"]
    page = call_as_root(node, "user.list", {"limit": 1, "descending": True})["result"]
    assert (page["total"], [user["status"] for user in page["users"]]) == (4, ["locked"])

    lobby = anna.create_room(name="=1+1", preset="public_chat")
    space = anna.create_room(name="Company", creation_content={"type": "m.space"})
    direct = anna.create_room(is_direct=True, invite=[f"@ben:{SERVER_NAME}"])
    exported = [(row["room_id"], row["name"], row["kind"]) for row in parsed(node.cli("room", "list", "--csv").stdout)]
    assert exported == [(lobby, "'=1+1", "public"), (space, "Company", "space"), (direct, "", "direct")]
    assert rooms(node, "--kind", "space") == [space]
    assert [room["room_id"] for room in cli_json(node, "user", "show", "anna")["rooms"]] == [lobby, space, direct]
    assert cli_json(node, "room", "show", lobby)["administrators"] == [anna.user]


def test_inactive_users_and_rooms_and_rooms_without_an_administrator_are_found(context):
    node = context.node(settings=FEW).start()
    anna, ben = (Client.register(node.port, name) for name in ("anna", "ben"))
    quiet, busy = (anna.create_room(name=name, preset="public_chat") for name in ("Quiet", "Busy"))
    ben.join(quiet)
    anna.post(anna.room_path(quiet, "leave"), {})
    assert rooms(node, "--without-administrator") == [quiet]
    node.stop()
    node.wrapper = ahead(context, 8 * 86_400)
    node.start()
    anna.send(busy, "1", "Hello")
    import_users(context, node, STAFF[2:])
    eventually(lambda: users(node, "--inactive-days", "7") == ["ben"], "only ben is inactive")
    assert (rooms(node, "--inactive-days", "7"), rooms(node, "--inactive-days", "9")) == ([quiet], [])
    assert rooms(node, "--sort", "activity", "--descending") == [busy, quiet]


@pytest.mark.timeout(600)
def test_first_steps_filters_export_and_bulk_actions(context):
    console = ConsoleCluster(context, nodes=1)
    node, adam = console.node, Administrator(console, "administrator", "adam")
    adam.open("overview")
    assert "First steps" in adam.text and "Import users" in adam.text
    console.look(adam.window, "first-steps")
    import_users(context, node, STAFF)
    assert "Import users Invite" not in adam.session.get("overview").text
    console.create("owner")
    anna = Client.register(node.port, "anna")
    assert "First steps" not in adam.session.get("overview").text

    adam.open("users")
    assert "Total: 2" in adam.submit(group="Sales", status="never-signed-in", sort="name")
    export = adam.window.run("document.querySelector('a[href*=csv]').search")
    rows = parsed(adam.session.get(f"users{export}").html)
    assert [(row["username"], row["email"]) for row in rows] == [("cleo", ""), ("ben", "ben@corp.example")]
    adam.window.click("[name=selected]")
    adam.check("users-selected")
    choose(adam, "add-to-group")
    assert "Completed: 2 of 2" in adam.submit(group="Berlin")
    assert users(node, "--group", "Berlin") == ["ben", "cleo"]

    # An administrator can lock neither their own account nor an owner.
    adam.open("users")
    choose(adam, "lock", "@adam:", "@ben:", "@owner:")
    console.look(adam.window, "bulk-form")
    assert "Completed: 1 of 3" in adam.submit()
    console.look(adam.window, "bulk-result")
    assert users(node, "--status", "locked") == ["ben"]
    wait_for_audit_entry(node, action="user.lock", outcome="denied")
    assert adam.session.post("users/lock?bulk=users" + "&selected=dora" * 51).status == 400

    adam.open("users")
    choose(adam, "deactivate", "@cleo:", "@dora:")
    assert "does not match" in adam.submit(confirmation="1")
    assert adam.submit(erase=True, confirmation="2").count("Waiting for approval") == 2
    assert users(node, "--status", "deactivated") == []

    room = anna.create_room(name=HOSTILE_MARKUP, preset="public_chat", room_alias_name="lobby")
    node.cli("group", "link", "Sales", room, "--power-level", "10")
    adam.open("users/show?name=anna")
    adam.follow(HOSTILE_MARKUP)
    assert all(part in adam.text for part in ("Public room", f"Administrators\n{anna.user}", "Power level 10")), adam.text
    adam.open("rooms")
    console.look(adam.window, "rooms-selectable")
    choose(adam, "archive", room)
    assert "Completed: 1 of 1" in adam.submit() and cli_json(node, "room", "show", room)["archived"]

    # The menu shows only the counts that the role may see, and a user's rooms need the permission for rooms.
    anna.post(f"/_matrix/client/v3/users/{quote(adam.session.user)}/report", {"reason": "Locks accounts"})
    adam.open("settings")
    counts = adam.window.run("[...document.querySelectorAll('.sidebar .count')].map(each => each.textContent)")
    assert counts == ["Reports 1", "Approvals 2"]
    support = console.sign_in("support")
    page = support.get("users/show?name=anna")
    assert page.status == 200 and 'class="count"' not in page.html and "injected" not in page.html
    assert support.get("rooms?format=csv").status == support.post("users/lock?bulk=users&selected=anna").status == 403
    wait_for_audit_entry(node, actor=support.user, outcome="denied")
    assert not {"report.list", "approval.list", "pending.count"} & {entry["action"] for entry in audit_entries(node)}


@pytest.mark.timeout(900)
def test_lists_of_ten_thousand_users_are_complete(context):
    console = ConsoleCluster(context, nodes=1)
    owner = console.sign_in("owner")
    import_users(context, console.node, [f"u{n},Üser {n},u{n}@corp.example,Team{n % 20}" for n in range(10_000)])
    totals = {
        "": 10_001, "sort=name": 10_001, "sort=-activity": 10_001, "q=user+9999": 1, "q=u9999@corp.example": 1,
        "group=Team7": 500, "status=never-signed-in": 10_000, "mfa=off": 10_000,
    }  # fmt: skip
    for query, total in totals.items():
        assert f"Total: {total:,} " in owner.get(f"users?{query}").text, query
    assert len({row["username"] for row in parsed(owner.get("users?format=csv&sort=name").html)}) == 10_001
