"""Accounts and groups that follow a real OpenLDAP directory or the claim of a real OIDC provider."""

import pytest

from harness.admin_commands import call_as_root, cli_json, wait_for_audit_entry
from harness.alerts import firing
from harness.backups import control_leader
from harness.browser import Browser
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.groups import COMPANY, SMALL, assert_members, assert_refused, joined, linked_room, run, settle
from harness.ldap_server import ADA, BOB, GROUPS, SEARCHER, USERS, LDAPServer
from harness.lemonldap import Lemonldap
from harness.matrix import Client
from harness.node import free_port
from harness.oauth import App
from harness.providers import PAGES, provider_settings, visit_provider
from harness.refusals import is_locked
from harness.wire import Transport

pytestmark = pytest.mark.timeout(400)


def start_directory(context, users):
    return context.cleanup.enter_context(LDAPServer(context.scratch / "directory", users))


def syncing(directory):
    return {"ldap": directory.settings(sync_interval_seconds=1, group_base=GROUPS, group_filter="(cn=*)")}


def groups(node, source="ldap"):
    """Returns the user names in each group of a source."""
    names = [group["name"] for group in run(node, "group.list")["groups"] if group["source"] == source]
    shown = {name: call_as_root(node, "group.show", {"group": name, "limit": 1000}) for name in names}
    return {name: {user[1:].split(":")[0] for user in each["result"]["users"]} for name, each in shown.items() if each["ok"]}


def wait_for_groups(node, wanted):
    eventually(lambda: groups(node), "the groups match the directory", 90, until=lambda found: found == wanted, interval=0.2)


def locked(node):
    return {user["user_id"][1:].split(":")[0] for user in run(node, "user.list", status="locked")["users"]}


@pytest.mark.ci
def test_every_group_layout_is_read_and_no_name_is_taken_over(context):
    directory = start_directory(context, [ADA | {"mail": "lovelace@example.org"}, BOB])
    node = context.node(settings=SMALL | syncing(directory)).start()
    run(node, "user.import", csv="username,groups\ncarl,Board")
    directory.add_user(uid="carl", password="c")
    directory.set_members("Board", ["ada"])
    directory.set_members("Inner", ["bob", "carl"])
    directory.set_members("Outer", ["ada", "Inner"])
    directory.set_members("Outer", ["ada", "Inner", "Outer"])
    directory.add_group("Posix", "objectClass: posixGroup", "gidNumber: 1", "memberUid: bob")
    directory.add_group("Unique", "objectClass: groupOfUniqueNames", f"uniqueMember: UID=ADA, {USERS}")
    directory.add_group("Large", "objectClass: groupOfNames", "description: large", f"member: {directory.dns['ada']}")
    wait_for_groups(node, {"Inner": {"bob"}, "Outer": {"ada", "bob"}, "Posix": {"bob"}, "Unique": {"ada"}, "Large": {"ada"}})
    assert groups(node, "local") == {"Board": {"carl"}}
    assert run(node, "ldap.check")["not_imported"] == ["group Board", "user carl"]
    ada = run(node, "user.show", name="ada")
    assert (ada["display_name"], ada["email"]) == (ADA["name"], "lovelace@example.org")
    assert_refused(node, "add", "Inner", "carl", message="comes from LDAP")
    assert "not a local group" in str(call_as_root(node, "user.import", {"csv": "username,groups\ncarl,Inner"}))


def test_joining_moving_and_leaving_survive_leader_kills(context):
    context.transport = Transport.TLS
    names = [f"user{number}" for number in range(90)]
    directory = start_directory(context, [{"uid": name, "password": "secret"} for name in names])
    wanted = {"Red": set(names[:45]), "Blue": set(names[45:])}

    def publish():
        for team, members in wanted.items():
            directory.set_members(team, members)

    def check():
        wait_for_groups(node, wanted)
        settle(node, 90)
        assert {room: joined(node, room) for room in rooms} == {room: wanted[team] for room, team in rooms.items()}

    def kill_leader():
        leader = control_leader(cluster)
        leader.kill()
        cluster.revive(leader)

    publish()
    cluster = Cluster(context, 3, COMPANY | syncing(directory))
    node = cluster.nodes["a"]
    wait_for_groups(node, wanted)
    rooms = {linked_room(node, team): team for team in [*wanted] * 3}
    check()
    leaver = Client.login(node.port, "user0", "secret")
    directory.add_user(uid="joiner", password="secret")
    directory.set_active("user0", False)
    wanted["Red"] -= {"user0", "user1"}
    wanted["Blue"] |= {"joiner", "user1"}
    publish()
    check()
    assert is_locked(leaver)

    # The first kill interrupts the creation of accounts.
    leader = control_leader(cluster)
    new = [f"new{number}" for number in range(120)]
    directory.add_folder("new", [{"uid": name, "password": "secret"} for name in new])
    eventually(lambda: call_as_root(leader, "user.show", {"name": "new0"})["ok"], "the import has started", 60)
    leader.kill()
    wanted = {"Red": wanted["Blue"] | set(new), "Blue": wanted["Red"]}
    publish()
    cluster.revive(leader)
    wait_for_groups(node, wanted)
    kill_leader()
    eventually(lambda: ("removals_held", "") in firing(node), "the alert fires", 60)
    # user1 has already been counted in this hour.
    assert len(run(node, "group.status")["held_users"]) == 89
    assert all(joined(node, room) >= wanted["Blue"] for room, team in rooms.items() if team == "Red")
    node.cli("group", "confirm", "--yes")
    kill_leader()
    check()
    assert locked(node) == {"user0"}
    assert run(node, "group.show", group="all-staff")["members"] == 211

    for good, bad, problem in [
        ("size.prtotal=unlimited", "size.prtotal=205", "size limit"),
        ("access to * by", "access to filter=(uid=*) by * none\naccess to * by", "no LDAP entry matches"),
        ("access to * by", f'access to dn.children="{GROUPS}" by * none\naccess to * by', "no LDAP group"),
        (f'"{SEARCHER}" read', f'"{SEARCHER}" none', "`ldap.base`"),
    ]:
        directory.reconfigure(good, bad)
        wait_for_ldap_state(cluster, problem)
        assert groups(node) == wanted and locked(node) == {"user0"}
        directory.reconfigure(bad, good)
    directory.stop()
    wait_for_ldap_state(cluster, "unreachable")
    check()
    assert locked(node) == {"user0"} and run(node, "group.list")["held_removals"] == 0
    assert run(node, "detection.list")["detections"] == []


def wait_for_ldap_state(cluster, text):
    eventually(lambda: all(text in run(node, "status")["ldap"] for node in cluster.running()), f"all nodes report {text}", 60)


def test_locks_add_up_and_one_confirmation_also_clears_the_rooms(context):
    names = [f"user{number}" for number in range(20)]
    directory = start_directory(context, [{"uid": name, "password": "secret"} for name in names])
    directory.set_members("Sales", names)
    directory.set_members("Other", names[-1:])
    node = context.node(settings=SMALL | syncing(directory) | {"testing": {"alert_hold_seconds": 1}}).start()
    wait_for_groups(node, {"Sales": set(names), "Other": {"user19"}})
    room = linked_room(node, "Sales")
    for name in names[:5]:
        directory.set_active(name, False)
    wait_for_groups(node, {"Sales": set(names[5:]), "Other": {"user19"}})
    node.kill()
    node.start()
    for changed, is_active, held in [(names[5:6], False, 1), (names[6:18], False, 13), (names[17:18], True, 12)]:
        for name in changed:
            directory.set_active(name, is_active)
        eventually(lambda: len(run(node, "group.status")["held_locks"]) == held, f"{held} locks are held")
    assert_members(node, room, *names[5:])
    assert locked(node) == set(names[:5])
    node.cli("group", "confirm", "--yes")
    directory.set_active("user17", False)
    eventually(lambda: joined(node, room) == set(names[18:]), "the locked users have left")
    assert locked(node) == set(names[:18])

    directory.change("Other", "modrdn", "newrdn: cn=Renamed", "deleteoldrdn: 1")
    directory.change("Sales", "delete")
    wait_for_groups(node, {"Sales": set(), "Renamed": {"user19"}})
    assert_members(node, room)
    directory.stop()
    eventually(lambda: {"ldap_sync_failing", "removals_held"} & dict(firing(node)).keys() == {"ldap_sync_failing"}, "the alerts change", 60)


def test_oidc_claim_sets_the_groups_at_each_sign_in(context):
    base = f"http://127.0.0.1:{free_port()}"
    with Lemonldap(context.scratch / "provider", free_port(), f"{base}{PAGES}/callback/company") as provider:
        settings = SMALL | {"server": {"public_base_url": base}} | provider_settings(provider.issuer)
        settings["oidc_providers"][0] |= {"sync_groups": True, "groups_claim": "teams"}
        node = context.node(settings=settings).start()

        def sign_in(*teams):
            provider.send_teams(teams)
            browser = Browser([node.port])
            browser.open(App([node.port], "PHONE").address())
            assert visit_provider(browser, provider, "dwho").status == 200
            return {name for name, members in groups(node, "oidc").items() if members == {"dwho"}}

        node.cli("group", "create", "Board")
        assert sign_in("4711", "Board", "a|b") == {"4711", "Board (company)"}
        assert groups(node, "local") == {"Board": set()}
        node.cli("group", "rename", "4711", "Sales")
        assert_refused(node, "remove", "Sales", "dwho", message="comes from OIDC")
        room = linked_room(node, "Sales")
        assert sign_in() == set()
        assert sign_in("4711") == {"Sales"}
        assert_members(node, room, "dwho")
        node.cli("user", "unlink", "dwho", "company", "dwho")
        assert cli_json(node, "group", "show", "Sales")["users"] == []
        assert_members(node, room)
        wait_for_audit_entry(node, action="group.join", subject="@dwho:warbler.test")
