"""Expiry dates and guests of Active Directory (Samba), OpenLDAP, OIDC and SCIM."""

import time

import pytest

from harness import samba
from harness.admin_commands import cli_json, wait_for_audit_entry
from harness.backups import backup_status, restore, restore_point
from harness.defaults import FEW, PASSWORD
from harness.eventually import eventually
from harness.groups import assert_members, linked_room
from harness.ldap_server import ADA, BOB, LDAPServer
from harness.matrix import Client
from harness.node import Release
from harness.refusals import is_locked, refusal
from harness.scim import SCIM, replace
from harness.scripted_provider import ScriptedProvider
from harness.sessions import restart_later

pytestmark = pytest.mark.timeout(400)
DAY = 86_400
EXTENSION = "urn:ietf:params:scim:schemas:extension:warbler:2.0:User"


def _kind(node, name):
    return cli_json(node, "user", "show", name)["kind"]


def _members(node, group):
    shown = node.cli("group", "show", group, "--json", check=False)
    return {name for name in ("ada", "bob", "carl") if f"@{name}:" in shown.stdout}


def _utc(seconds):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def _device(node, name):
    """Gives a provisioned account a password, and signs a device in."""
    node.cli("user", "reset-password", name, input=PASSWORD + "\n")
    return Client.login(node.port, name, PASSWORD)


def test_active_directory_account_is_locked_at_its_date_and_returns_after_an_extension(context):
    domain = samba.DomainController(context)
    for name in ("ada", "bob", "carl"):
        domain.add_user(name)
    domain.add_group("Sales", "ada", "bob", "carl")
    domain.set_expiry("carl", time.time() - DAY)
    ldap = domain.settings(sync_interval_seconds=1, group_filter="(cn=Sales)")
    node = context.node(settings={**FEW, "ldap": ldap}).start()
    ada, bob = (Client.login(node.port, name, samba.PASSWORD) for name in ("ada", "bob"))
    eventually(lambda: "ada" in _members(node, "Sales"), "the group is copied", 60)

    domain.set_expiry("ada", time.time() - DAY)
    eventually(lambda: is_locked(ada), "the expired account is locked", 30)
    eventually(lambda: _members(node, "Sales") == {"bob"}, "expired users are in no group", 30)
    assert not is_locked(bob) and "@carl:" not in node.cli("user", "list").stdout
    assert cli_json(node, "user", "unlock", "ada")["locked_by_provider"] and is_locked(ada)

    domain.set_expiry("ada", time.time() + 2 * DAY)
    eventually(lambda: not is_locked(ada), "the extended account is unlocked", 30)
    eventually(lambda: _members(node, "Sales") == {"ada", "bob"}, "the user returns to the group", 30)
    assert _kind(node, "ada") == "staff"
    wait_for_audit_entry(node, action="ldap.sync", subject=ada.user)

    # The lock needs neither a sync nor the directory.
    domain.stop()
    restart_later(context, node, 2 * 24 * 60 + 1)
    assert is_locked(ada.clone()) and not is_locked(bob.clone())


def test_active_directory_guest_is_external_from_the_first_sign_in(context):
    domain = samba.DomainController(context)
    for name in ("ada", "bob", "carl"):
        domain.add_user(name)
    domain.add_group("Partners", "bob")
    domain.add_group("Guests", "Partners")
    guests = f"(memberOf:1.2.840.113556.1.4.1941:=CN=Guests,{samba.USERS})"
    ldap = domain.settings(sync_interval_seconds=1, guest_filter=guests)
    node = context.node(settings={**FEW, "ldap": ldap}).start()
    ada, bob, carl = (Client.login(node.port, name, samba.PASSWORD) for name in ("ada", "bob", "carl"))
    assert [_kind(node, name) for name in ("ada", "bob")] == ["staff", "external"]
    room = linked_room(node, "all-staff")
    assert_members(node, room, "ada", "carl")
    refused = node.cli("user", "edit", "bob", "--kind", "staff", check=False)
    assert "guest of the directory" in refused.stderr and _kind(node, "bob") == "external"

    domain.replace("Partners", "member", f"CN=ada,{samba.USERS}")
    eventually(lambda: [_kind(node, name) for name in ("ada", "bob")] == ["external", "staff"], "the kinds follow", 30)
    assert_members(node, room, "bob", "carl")
    assert refusal(ada.get, "/_matrix/client/v3/profile/" + carl.user).status in (403, 404)
    domain.replace("bob", "userAccountControl", 514)
    eventually(lambda: is_locked(bob), "the disabled account is locked", 30)


def test_openldap_expiry_locks_a_running_session_but_not_the_last_owner(context):
    directory = context.cleanup.enter_context(LDAPServer(context.scratch / "directory", [ADA, BOB]))
    node = context.node(settings={**FEW, "ldap": directory.settings(sync_interval_seconds=1)}).start()
    ada, bob = (Client.login(node.port, user["uid"], user["password"]) for user in (ADA, BOB))
    node.cli("role", "assign", "ada", "owner")
    for name in ("ada", "bob"):
        directory.change(name, "modify", "add: objectClass", "objectClass: shadowAccount", "-", "add: shadowExpire",
                         f"shadowExpire: {int(time.time()) // DAY}")  # fmt: skip
    eventually(lambda: is_locked(bob), "the expired account is locked", 30)
    # OpenLDAP itself still accepts the password.
    assert refusal(Client.login, node.port, "bob", BOB["password"]).errcode == "M_USER_LOCKED"
    assert not is_locked(ada)
    node.cli("user", "create", "olga", "--role", "owner", "--generate-password")
    eventually(lambda: is_locked(ada), "the second owner is locked", 30)
    directory.change("bob", "modify", "replace: shadowExpire", "shadowExpire: -1")
    assert not is_locked(Client.login(node.port, "bob", BOB["password"]))
    (identity,) = cli_json(node, "user", "show", "ada")["linked_identities"]
    node.cli("user", "unlink", "ada", *identity.split())
    assert not is_locked(ada)


def test_entra_id_guest_is_external_at_a_sign_in_and_at_a_revalidation(context):
    provider = ScriptedProvider(context, {"roles": ["support=helpdesk"]})
    node = provider.start_node()
    member = {"tid": "t1", "idp": "https://sts.windows.net/t1/", "groups": ["helpdesk"]}
    provider.claims = {"ada": member, "bob": member | {"acct": 1}, "carl": member | {"idp": "https://sts.windows.net/t2/"}}
    for name in ("ada", "bob", "carl"):
        provider.visit(name)
    assert [_kind(node, name) for name in ("ada", "bob", "carl")] == ["staff", "external", "external"]
    assert [user for user in ("ada", "bob", "carl") if f"@{user}:" in node.cli("role", "list").stdout] == ["ada"]
    provider.claims = {"ada": member | {"acct": 1}, "bob": member | {"acct": 0}}
    eventually(lambda: [_kind(node, name) for name in ("ada", "bob")] == ["external", "staff"], "the kinds follow", 30)
    provider.wait_for_rounds("carl")
    assert _kind(node, "carl") == "external", "a token without the claims made a guest staff"


def test_oidc_expiry_claim_locks_a_cached_session_at_its_time(context):
    provider = ScriptedProvider(context, {"expiry_claim": "ends"})
    provider.start_node()
    ada = provider.sign_in("ada")
    assert not is_locked(ada)
    provider.claims["ada"] = {"ends": int(time.time()) + 8}
    provider.wait_for_rounds("ada", 1)
    provider.errors["ada"] = (503, {})
    eventually(lambda: is_locked(ada), "the account is locked", 30)
    assert time.time() >= provider.claims["ada"]["ends"]
    provider.claims = {"ada": {"ends": _utc(time.time() + DAY)}, "bob": {"ends": "2020-01-31"}, "carl": {"ends": "soon"}}
    provider.errors.clear()
    eventually(lambda: not is_locked(ada), "the extended account is unlocked", 30)
    assert [provider.visit(name).page.status for name in ("bob", "carl")] == [403, 403]


def test_scim_guest_is_external(context):
    node = context.node(settings=FEW).start()
    scim = SCIM.with_new_owner(node)
    room = linked_room(node, "all-staff")
    ada, bob = scim.user("ada"), scim.user("bob", userType="Guest")
    assert [_kind(node, name) for name in ("ada", "bob")] == ["staff", "external"]
    scim.user("carl", userName="carl_partner.example#EXT#@corp.onmicrosoft.example")
    assert _kind(node, "carl_partner.example") == "external"
    assert_members(node, room, "ada", "olga")
    scim.patch(ada, replace(userType="guest"))
    assert scim.patch(bob, replace(userType="Member"))["userType"] == "Member"
    assert_members(node, room, "bob", "olga")


def test_scim_expiry_date_locks_the_account_and_outlasts_a_restore(context):
    node = context.node(settings={**FEW, "testing": {"backup_retry_seconds": 1}}).start()
    key, target = context.scratch / "recovery", str(context.scratch / "target")
    node.cli("backup", "start", target, "--recovery-file", str(key))
    scim = SCIM.with_new_owner(node)
    ada = scim.user("ada")
    device = _device(node, "ada")
    past, future = ({EXTENSION: {"expires": _utc(time.time() + days * DAY)}} for days in (-1, 1))
    scim.patch(ada, replace(**past))
    assert is_locked(device)
    assert scim.patch(ada, replace(**future))[EXTENSION] == future[EXTENSION] and not is_locked(device)
    scim.patch(ada, replace(**{EXTENSION: {"expires": "tomorrow"}}), status=400)

    # A former administrator who knows the token must not extend their own access.
    node.cli("role", "assign", "ada", "support")
    point = restore_point()
    scim.patch(ada, replace(**past))
    scim.patch(ada, replace(**future), status=403)
    eventually(lambda: backup_status(node), "the backup is complete",
               until=lambda status: status["healthy"] and not status["targets"][0]["pending_entries"])  # fmt: skip
    node.stop()
    restored = context.node("restored", settings=FEW)
    restore(restored, key, target, point).check_returncode()
    assert cli_json(restored.start(), "user", "show", "ada")["status"] == "expired"


def test_refused_scim_update_restricts_an_account_but_lifts_nothing(context):
    node = context.node(settings=FEW).start()
    scim = SCIM.with_new_owner(node)
    restricted = {"userType": "Guest", EXTENSION: {"expires": "2020-01-01"}}
    lifted = {"userType": "Member", EXTENSION: {"expires": "2999-01-01"}}
    ada, bob, taken = scim.user("ada", **restricted), scim.user("bob"), scim.user("carl")["userName"]

    def state(name):
        shown = cli_json(node, "user", "show", name)
        return shown["kind"], shown["status"] == "expired"

    scim.patch(ada, replace(userName=taken, **lifted), status=409)
    scim.patch(bob, replace(userName=taken, **restricted), status=409)
    assert state("ada") == state("bob") == ("external", True)
    scim.patch(ada, replace(**lifted))
    assert state("ada") == ("staff", False)


def test_expiry_date_without_separators_is_not_read_as_a_unix_time(context):
    node = context.node(settings=FEW).start()
    scim = SCIM.with_new_owner(node)
    ada, stored = scim.user("ada"), []
    for text in "20400630", "20200630120000":
        scim.patch(ada, replace(**{EXTENSION: {"expires": text}}))
        stored.append(cli_json(node, "user", "show", "ada")["directory_expires_at"])
    assert stored == [2_224_627_200_000, 1_593_518_400_000]
    for text in "2040", "20401330":
        scim.patch(ada, replace(**{EXTENSION: {"expires": text}}), status=400)


# Only the real previous release creates a guest as staff.
@pytest.mark.long
def test_scim_guests_of_the_previous_release_become_external_after_the_upgrade(context):
    node = context.node(settings=FEW, release=Release.PREVIOUS).start()
    SCIM.with_new_owner(node).user("carl", userName="carl#EXT#@corp.onmicrosoft.example")
    name = "carl=23ext=23"
    assert _kind(node, name) == "staff"
    node.restart_as(Release.CURRENT).cli("cluster", "finalize", "--without-backup")
    eventually(lambda: _kind(node, name) == "external", "the guest is external", 60)


def _assert_five_locks_until_confirmed(node, clients, codes):
    eventually(lambda: len(cli_json(node, "group", "status")["held_locks"]) == 2, "two locks wait", 30)
    assert sum(map(is_locked, clients)) == 5
    node.cli("group", "confirm", "--yes")
    assert {refusal(client.sync).errcode for client in clients} <= codes


def test_many_past_dates_from_scim_wait_for_a_confirmation(context):
    node = context.node(settings=FEW).start()
    scim = SCIM.with_new_owner(node)
    users = [scim.user(f"user{number}") for number in range(7)]
    clients = [_device(node, f"user{number}") for number in range(7)]
    for user in users:
        scim.patch(user, replace(**{EXTENSION: {"expires": "2020-01-01"}}))
    # A confirmed lock of SCIM also ends the sessions.
    _assert_five_locks_until_confirmed(node, clients, {"M_USER_LOCKED", "M_UNKNOWN_TOKEN"})


def test_many_past_dates_from_ldap_wait_for_a_confirmation(context):
    domain, names = samba.DomainController(context), [f"user{number}" for number in range(7)]
    for name in names:
        domain.add_user(name)
    node = context.node(settings={**FEW, "ldap": domain.settings(sync_interval_seconds=1)}).start()
    clients = [Client.login(node.port, name, samba.PASSWORD) for name in names]
    for name in names:
        domain.set_expiry(name, time.time() - DAY)
    _assert_five_locks_until_confirmed(node, clients, {"M_USER_LOCKED"})
    domain.set_expiry(names[0], time.time() + DAY)
    eventually(lambda: not is_locked(clients[0]), "the extended account is unlocked", 30)
    assert all(map(is_locked, clients[1:])), "a later sync keeps the confirmed locks"
    for name in names:
        domain.set_expiry(name, time.time() + DAY)
    eventually(lambda: not any(map(is_locked, clients)), "all accounts are unlocked", 30)
