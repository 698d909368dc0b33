"""Attempts to keep or gain access through SCIM, LDAP and single sign-on, and to end the access of all users."""

import pytest

from harness.browser import Browser
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.groups import COMPANY, SMALL, run
from harness.ldap_server import LDAPServer
from harness.lemonldap import Lemonldap
from harness.matrix import Client
from harness.node import free_port
from harness.providers import PAGES, provider_settings, visit_provider
from harness.remote_cli import PASSWORD
from harness.scim import SCIM, path_of, replace
from harness.wire import Transport

pytestmark = pytest.mark.timeout(240)


def test_unlocking_does_not_let_scim_sign_out_more_users(context):
    context.transport = Transport.TLS
    scim = SCIM.with_new_owner(*Cluster(context, 3, COMPANY).running())
    node, locked = scim.nodes[0], []
    for number in range(7):
        user = scim.user(f"user{number}")
        scim.patch(user, replace(active=False))
        locked.append(run(node, "user.show", name=f"user{number}")["locked"])
        assert scim.patch(user, replace(active=True))["active"]
    assert locked == [True] * 5 + [False] * 2
    assert run(node, "group.status")["held_locks"] == []


def test_invalid_profile_does_not_block_a_deactivation_or_a_removal(context):
    scim = SCIM.with_new_owner(context.node(settings=SMALL).start())
    anna, ben, cleo, dora = users = [scim.user(name) for name in ("anna", "ben", "cleo", "dora")]
    sales, too_long = scim.group("Sales", anna), "名" * 86
    marks = "a" + "\u0301" * 31
    scim.patch(dora, replace(**{"a" + "\u0301\u0316" * 80_000 + end: 1 for end in "xy"}))
    scim.patch(anna, replace(displayName=too_long, active="False"), status=400)
    scim.expect(400, "PUT", path_of(ben), ben | {"name": {"givenName": too_long}, "title": marks + "\ud83d", "active": False})
    scim.patch(cleo, replace(emails=[{"value": f"{number}@corp.example"} for number in range(21)], active=False), status=400)
    scim.patch(dora, replace(displayName=marks), status=400)
    assert scim.patch(dora, replace(displayName="\ud83d😀\\ud83d"))["displayName"] == "\ufffd😀\\ud83d"
    scim.expect(400, "PUT", path_of(sales), {"members": []})
    assert scim.get(sales) == sales
    scim.expect(400, "PUT", path_of(sales), {"displayName": too_long, "members": []})
    assert ([scim.get(user)["active"] for user in users], scim.get(sales)["members"]) == ([False, False, False, True], [])


def test_scim_finds_a_reactivated_account_under_another_name(context):
    node = context.node(settings=SMALL).start()
    scim = SCIM.with_new_owner(node)
    anna = scim.user("anna")
    node.cli("user", "deactivate", "anna", "--yes")
    node.cli("user", "reactivate", "anna")
    scim.user("renamed", 409, externalId="id-anna")
    (request,) = run(node, "approval.list")["approvals"]
    run(node, "approval.approve", id=request["id"], target=request["target"])
    assert scim.user("renamed", externalId="id-anna")["id"] == anna["id"]


def test_held_locks_do_not_preserve_the_roles_of_other_ldap_users(context):
    names = [f"user{number}" for number in range(8)]
    entries = [{"uid": name, "password": "secret"} for name in names]
    directory = context.cleanup.enter_context(LDAPServer(context.scratch / "directory", entries))
    ldap = directory.settings(sync_interval_seconds=1, roles=["administrator=(!(description=demoted))"])
    node = context.node(settings=SMALL | {"ldap": ldap}).start()
    for name in names:
        Client.login(node.port, name, "secret")
    for name in names[:6]:
        directory.set_active(name, False)
    held = eventually(lambda: run(node, "group.status")["held_locks"], "a lock is held")
    assert run(node, "user.show", name="user7")["role"] == "administrator"
    directory.change("user7", "modify", "add: description", "description: demoted")
    eventually(lambda: run(node, "user.show", name="user7")["role"] == "user", "the role has ended")
    assert run(node, "user.show", name=held[0])["role"] == "administrator"


@pytest.mark.parametrize("way", ["unlink", "reactivate"])
def test_identity_of_an_external_account_gets_no_staff_account(context, way):
    base = f"http://127.0.0.1:{free_port()}"
    with Lemonldap(context.scratch / "provider", free_port(), f"{base}{PAGES}/callback/company") as provider:
        server = {"public_base_url": base, "registration": "closed"}
        settings = SMALL | {"server": server, "login": {"enforce_sso": way != "unlink"}} | provider_settings(provider.issuer)
        node = context.node(settings=settings).start()
        run(node, "user.create", name="erin", password=PASSWORD, expires="2099-01-01")
        node.cli("user", "link", "erin", "company", "dwho")

        def open_login_page():
            browser = Browser([node.port])
            browser.open(f"{base}{PAGES}/account")
            return browser

        if way == "unlink":
            browser = open_login_page()
            browser.fill(user="erin", password=PASSWORD)
            browser.open(f"{base}{PAGES}/account")
            browser.send(do="unlink", provider="company", subject="dwho")
        else:
            node.cli("user", "deactivate", "erin", "--yes")
            node.cli("user", "reactivate", "erin")
        assert not run(node, "user.show", name="erin").get("linked_identities")
        visit_provider(open_login_page(), provider, "dwho")
        assert run(node, "user.list", kind="staff")["users"] == []
