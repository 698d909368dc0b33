"""The sources of a new account's region, with one node in each of three regions."""

import re

import pytest

from harness.admin_commands import call_as_root, cli_json, wait_for_audit_entry
from harness.browser import Browser
from harness.console import ConsoleCluster
from harness.eventually import eventually
from harness.groups import run
from harness.ldap_server import GROUPS, LDAPServer
from harness.lemonldap import Lemonldap
from harness.mail import MailServer
from harness.matrix import Client
from harness.node import free_port
from harness.providers import PAGES, provider_settings, visit_provider
from harness.refusals import refusal
from harness.regions import LabelledCluster, account_region
from harness.remote_cli import PASSWORD, PUBLIC
from harness.scim import SCIM, replace

pytestmark = pytest.mark.timeout(400)

REGIONS = ["eu", "us", "asia"]
CHOICES = "asia, eu, us"
EXTENSION = "urn:ietf:params:scim:schemas:extension:warbler:2.0:User"
BASE = PUBLIC["public_base_url"]


@pytest.fixture(scope="module")
def directory(module_context):
    users = [{"uid": "ada", "password": PASSWORD}]
    return module_context.cleanup.enter_context(LDAPServer(module_context.scratch / "directory", users))


@pytest.fixture(scope="module")
def provider(module_context):
    server = Lemonldap(module_context.scratch / "provider", free_port(), f"{BASE}{PAGES}/callback/company")
    return module_context.cleanup.enter_context(server)


@pytest.fixture(scope="module")
def mail(module_context):
    return MailServer(module_context)


@pytest.fixture(scope="module")
def nodes(module_context, directory, provider, mail):
    settings = provider_settings(provider.issuer) | mail.settings | {"server": PUBLIC}
    settings["oidc_providers"][0]["region_claim"] = "teams"
    settings["ldap"] = directory.settings(region_attribute="l", sync_interval_seconds=2, group_base=GROUPS, group_filter="(cn=*)")
    cluster = LabelledCluster(module_context, REGIONS, settings)
    assert "warbler cluster placement" in failure(cluster.nodes["a"], "user.invite", name="early", region="asia")
    cluster.place("eu", "region")
    return cluster.running()


def failure(node, command, **arguments):
    response = call_as_root(node, command, arguments)
    assert not response["ok"], response
    return str(response)


def redeem(node, link):
    browser = Browser([node.port])
    assert browser.open(link).status == 200, browser.page.body
    assert browser.fill(password=PASSWORD).status == 303, browser.page.body


def test_administrator_chooses_the_region_or_leaves_it_to_the_node(nodes):
    eu, us, asia = nodes
    for name, options, region in (("anna", ["--region", "eu"], "eu"), ("li", ["--region", "Asia"], "asia"), ("sam", [], "us")):
        us.cli("user", "create", name, "--generate-password", *options)
        redeem(us, cli_json(asia, "user", "invite", f"{name}2", *options)["link"])
        assert account_region(eu, name) == account_region(eu, f"{name}2") == region
    wait_for_audit_entry(eu, action="user.create", arg_region="eu")
    assert re.search(r"@li:.* asia ", eu.cli("user", "list").stdout)
    assert CHOICES in failure(eu, "user.create", name="mia", password=PASSWORD, region="mars")
    assert CHOICES in failure(eu, "user.invite", name="mia", region="mars")
    failure(eu, "user.create", name="li", password=PASSWORD, region="us")
    assert account_region(eu, "li") == "asia"


def test_emailed_invitation_fixes_the_region(nodes, mail):
    eu, us, _ = nodes
    for name, region in (("erik", "eu"), ("en", "asia")):
        run(us, "user.invite", name=name, email=f"{name}@corp.example", region=region)
        assert f"to the region {region}." in failure(eu, "user.invite", name=name, region="us")
        redeem(us, mail.wait_for(f"{name}@corp.example").link("invite"))
        assert account_region(eu, name) == region


def test_import_places_new_accounts_and_reports_those_that_cannot_move(nodes):
    eu, us, _ = nodes
    assert re.search(f"Line 3: .*{CHOICES}", failure(us, "user.import", csv="username,region\ncai,asia\ncarl,mars"))
    rows = "username,display_name,region\ncai,Cai,asia\ncarl,Carl,eu\ncleo,Cleo,"
    assert run(us, "user.import", csv=rows.replace("asia", "us"), dry_run=True)["created"] == 3
    assert run(us, "user.import", csv=rows)["created"] == 3
    moved = run(us, "user.import", csv=rows.replace("Cai,asia", "Cai Wen,eu"))
    assert (moved["updated"], moved["region_unchanged"]) == (1, [run(eu, "user.show", name="cai")["user_id"]])
    assert [account_region(eu, name) for name in ("cai", "carl", "cleo")] == ["asia", "eu", "us"]
    exported = eu.cli("user", "list", "--csv").stdout
    assert re.search(r'"cai",.*,"asia"', exported) and "region_unchanged" not in run(eu, "user.import", csv=exported)


def test_scim_sets_the_region_once_and_returns_the_actual_one(nodes):
    scim = SCIM.with_new_owner(nodes[1])
    assert scim.expect(200, "GET", "/ResourceTypes/User")["schemaExtensions"] == [{"schema": EXTENSION, "required": False}]
    assert [one["name"] for one in scim.expect(200, "GET", f"/Schemas/{EXTENSION}")["attributes"]] == ["region", "expires"]
    assert CHOICES in scim.user("shen", status=400, **{EXTENSION: {"region": "mars"}})["detail"]
    shen = scim.user("shen", **{EXTENSION: {"region": "asia"}})
    assert EXTENSION in shen["schemas"] and account_region(nodes[0], "shen") == "asia"
    assert scim.user("sue")[EXTENSION] == {"region": "us"}
    for region in ("eu", "mars"):
        changed = scim.patch(shen, {"op": "replace", "path": f"{EXTENSION}:region", "value": region}, replace(displayName=region))
        assert (changed["displayName"], changed[EXTENSION]) == (region, {"region": "asia"})
    assert [one["id"] for one in scim.list(filter=f'{EXTENSION}:region eq "asia"')["Resources"]] == [shen["id"]]
    scim.patch(shen, replace(active=False))
    assert run(nodes[0], "user.show", name="shen")["locked"]


def test_ldap_attribute_names_the_region(nodes, directory):
    eu, us, _ = nodes
    directory.set_members("Staff", ["ada"])
    directory.add_user(uid="lost", password=PASSWORD, l="Mars")
    directory.add_user(uid="lan", password=PASSWORD, l="Asia")
    eventually(lambda: run(eu, "ldap.check")["not_imported"] == ["user lost (unknown region)"], "the sync has run", 60)
    assert "region" in str(refusal(Client.login, us.port, "lost", PASSWORD))
    for name, region in (("lan", "Mars"), ("lost", "us")):
        directory.change(name, "modify", "replace: l", f"l: {region}")
        Client.login(eu.port, name, PASSWORD)
    assert [account_region(eu, name) for name in ("lan", "lost")] == ["asia", "us"]


def test_oidc_claim_names_the_region(nodes, provider):
    def sign_in(name):
        browser = Browser([nodes[1].port])
        browser.open(f"{BASE}{PAGES}/account")
        return visit_provider(browser, provider, name)

    assert sign_in("msmith").status == 303
    provider.send_teams(["asia"])
    assert sign_in("dwho").status == 303
    provider.send_teams(["mars"])
    assert sign_in("dwho").status == 303
    assert b"the region in your Company profile" in sign_in("rtyler").body
    assert [account_region(nodes[0], name) for name in ("msmith", "dwho")] == ["us", "asia"]
    assert "does not exist" in failure(nodes[0], "user.show", name="rtyler")


def test_console_invites_to_a_region_and_shows_the_regions(context):
    def label(name, node):
        node.settings = node.settings | {"cluster": {"region": REGIONS["abc".index(name)]}}

    console = ConsoleCluster(context, settings={"partitions": {"count": 6}}, prepare=label)
    owner = console.sign_in("owner")
    assert 'name="region"' not in owner.get("users/invite").html
    console.wait_until(lambda status: all("region" in node for node in status["nodes"]))
    console.node.cli("cluster", "placement", "--home-region", "eu", "--survive", "region")
    for node in console.running():
        console.wait_until(lambda status: "regions" in status, node)
    assert '<option value="asia">' in owner.get("users/invite").html
    page = owner.submit("users/invite", name="li", role="user", region="asia")
    redeem(console.node, re.search(r'https://[^"<]*invite\?token=[^"<]*', page.html)[0])
    assert "Region asia" in owner.get("users/show?name=li").text and "Region: asia" in owner.get("users").text

    console.nodes["c"].stop()
    console.wait_until(lambda status: status["regions"][2]["state"] == "unreachable")
    text = owner.get("cluster", node=console.node).text
    assert "Status Connected Sending messages Yes" in text and "Status Unreachable Sending messages Unknown" in text, text
    console.look(console.window(owner, "cluster"), "regions")
