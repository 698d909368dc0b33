"""The SCIM protocol, checked with scim2-tester and with the requests that Entra ID and Okta document."""

import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from harness.admin_commands import cli_json, wait_for_audit_entry
from harness.defaults import FEW
from harness.matrix import Client
from harness.refusals import refusal, token_refusal
from harness.scim import PREFIX, SCHEMAS, SCIM, operations, path_of, references, replace

pytestmark = pytest.mark.timeout(240)

ENTERPRISE = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User"


@pytest.fixture
def scim(context):
    return SCIM.with_new_owner(context.node(settings=FEW).start())


def show(scim, name):
    return cli_json(scim.nodes[0], "user", "show", name)


def members(scim, group):
    return {member["value"] for member in scim.get(group)["members"]}


def test_scim2_tester_reports_only_successes(scim):
    command = [Path(sys.executable).with_name("scim2"), "--url", scim.nodes[0].url + PREFIX, "test"]
    environment = os.environ | {"SCIM_CLI_HEADERS": f"Authorization: Bearer {scim.token}", "NO_PROXY": "127.0.0.1"}
    done = subprocess.run(command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, text=True)
    results = [word for line in done.stdout.splitlines() if (word := line.partition(" ")[0]).isupper()]
    assert done.returncode == 0 and set(results) == {"SUCCESS"} and len(results) > 100, done.stdout + done.stderr


@pytest.mark.ci
def test_okta_creates_updates_deactivates_and_reactivates(scim):
    node = scim.nodes[0]
    assert scim.list(filter='userName eq "anna@corp.example"', startIndex=1, count=100)["Resources"] == []
    emails = [{"primary": True, "value": "Anna@corp.example", "type": "work"}]
    name = {"givenName": "Anna", "familyName": "Berg"}
    anna = scim.user("anna", name=name, emails=emails, password="a placeholder password", groups=[], locale="en-US", active=True)
    assert "password" not in anna and refusal(Client.login, node.port, "anna", "a placeholder password").status == 403
    assert {"display_name": "Anna Berg", "email": "anna@corp.example"}.items() <= show(scim, "anna").items()

    sales = scim.group("Sales")
    scim.patch(sales, replace(id=sales["id"], displayName="Retail"))
    scim.patch(sales, {"op": "add", "path": "members", "value": [{"value": anna["id"], "display": "anna"}]})
    assert show(scim, "anna")["groups"] == ["all-staff", "Retail"]
    scim.patch(sales, {"op": "remove", "path": f'members[value eq "{anna["id"]}"]'})
    assert members(scim, sales) == set()

    password = cli_json(node, "user", "reset-password", "anna", "--generate-password")["password"]
    client = Client.login(node.port, "anna", password)
    assert scim.patch(anna, replace(active=False))["active"] is False
    assert token_refusal(client.sync)
    assert cli_json(node, "user", "unlock", "anna")["locked_by_provider"]
    assert scim.expect(200, "PUT", path_of(anna), {"userName": "anna", "emails": emails})["active"] is False
    node.cli("user", "lock", "anna")
    assert scim.expect(200, "PUT", path_of(anna), anna | {"userName": "anna.ott@corp.example"})["active"] is True
    assert refusal(Client.login, node.port, "anna", password).errcode == "M_USER_LOCKED"
    node.cli("user", "unlock", "anna")
    assert Client.login(node.port, "anna@corp.example", password).user == client.user


def test_entra_id_requests_work_in_both_of_its_dialects(scim):
    anna = scim.user("anna", roles=[], meta={"resourceType": "User"}, **{ENTERPRISE: {"department": "Sales"}})
    ben, cleo = scim.user("ben"), scim.user("cleo", active=False)
    assert show(scim, "cleo")["locked"]
    changed = scim.patch(
        anna,
        {"op": "Replace", "path": 'emails[type eq "work"].value', "value": "a@corp.example"},
        {"op": "Add", "path": "name.familyName", "value": "Berg"},
        {"op": "Add", "path": f"{ENTERPRISE}:manager", "value": ben["id"]},
        {"op": "Add", "path": 'addresses[type eq "work"].country', "value": "DE"},
        {"op": "Replace", "path": "active", "value": "False"},
    )
    assert (changed["emails"], changed["active"]) == ([{"value": "a@corp.example", "type": "work"}], False)
    values = {"name.givenName": "Anna", f"{SCHEMAS}User:active": True, f"{ENTERPRISE}:employeeNumber": "7"}
    scim.expect(200, "PATCH", path_of(anna) + "?aadOptscim062020", operations(replace(**values)))
    assert {"display_name": "Anna Berg", "locked": False}.items() <= show(scim, "anna").items()

    sales = scim.group("Sales", externalId="g1")
    scim.patch(sales, {"op": "Add", "path": "members", "value": [*references(anna, ben, cleo), {"$ref": None, "value": sales["id"]}]})
    scim.patch(sales, {"op": "Remove", "path": "members", "value": [{"$ref": None, "value": ben["id"]}]})
    assert members(scim, sales) == {anna["id"], cleo["id"]}
    (found,) = scim.list("Groups", filter='displayName eq "sales"', excludedAttributes="members")["Resources"]
    assert found["externalId"] == "g1" and "members" not in found
    for user, count in (anna, 1), (ben, 0):
        assert scim.list("Groups", filter=f'id eq "{sales["id"]}" and members[value eq "{user["id"]}"]')["totalResults"] == count

    scim.delete(anna)
    scim.get(anna, 404)
    assert {"locked": True, "groups": ["all-staff"]}.items() <= show(scim, "anna").items()
    assert scim.user("anna", externalId="a namesake")["id"] != anna["id"] and not show(scim, "anna-2")["locked"]
    assert scim.user("returned", externalId="id-anna")["id"] == anna["id"] and not show(scim, "anna")["locked"]
    scim.delete(sales)
    scim.delete(sales, 404)
    wait_for_audit_entry(scim.nodes[0], action="scim.user", role="scim", token=scim.id, subject="@anna:warbler.test", after="locked")
    wait_for_audit_entry(scim.nodes[0], action="scim.group", subject="Sales", method="DELETE")


def test_filters_and_pages_return_exactly_the_matching_users(scim):
    ids = [scim.user(f"user{n}", active=n % 2 == 0, emails=[{"value": f"{n}@mail.example", "type": "work"}])["id"] for n in range(7)]
    for text, numbers in {
        'UserName EQ "USER1@corp.example"': [1],
        'externalId eq "ID-user1"': [],
        f'externalId eq "id-user2" or id eq "{ids[3]}" or id eq "x"': [2, 3],
        'userName eq "user1@corp.example" and active eq true': [],
        'emails[type eq "work"].value eq "4@mail.example"': [4],
        'userName gt "user3" and not (active eq true)': [3, 5],
        'meta.lastModified gt "2020-01-01T00:00:00Z"': range(7),
        'userName sw "olga"': [],
    }.items():
        assert {user["id"] for user in scim.list(filter=text)["Resources"]} == {ids[n] for n in numbers}, text
    for text in "", 'title eq "x"', "userName eq", "(" * 500:
        assert scim.list(status=400, filter=text)["scimType"] == "invalidFilter"
    scim.expect(400, "GET", "/Users?filter=userName+eq+%22%ff%22")

    pages = [scim.list(startIndex=start, count=3) for start in (-1, 4, 7, 2**63 - 1)]
    assert [(page["totalResults"], page["itemsPerPage"]) for page in pages] == [(7, 3), (7, 3), (7, 1), (7, 0)]
    assert sorted(user["id"] for page in pages for user in page["Resources"]) == sorted(ids)
    assert scim.list(count=0)["Resources"] == []
    found = scim.expect(200, "POST", "/.search", {"filter": 'userName sw "user0"', "attributes": ["emails.value"]})
    assert found["Resources"] == [{"schemas": [SCHEMAS + "User"], "id": ids[0], "emails": [{"value": "0@mail.example"}]}]


def test_conflicts_change_nothing_and_concurrent_requests_keep_names_unique(scim):
    emails = [{"value": "a@corp.example"}]
    anna, ben = scim.user("anna", emails=emails), scim.user("ben")
    for taken in {"userName": "ANNA@corp.example"}, {"externalId": "id-anna"}, {"emails": emails}:
        assert scim.user("cleo", 409, **taken)["scimType"] == "uniqueness"
        scim.patch(ben, replace(displayName="Changed", **taken), status=409)
    assert scim.get(ben) == ben and scim.nodes[0].cli("user", "show", "cleo", check=False).returncode != 0
    scim.patch(anna, replace(userName="renamed"))
    scim.patch(ben, replace(userName=anna["userName"]))
    scim.group("Sales")
    scim.group("sales", status=409)

    creations = [("POST", "/Users", {"userName": "dora", "externalId": "d"})] * 6
    renames = [("PATCH", path_of(scim.user(f"user{n}")), operations(replace(userName="wanted"))) for n in range(6)]
    for requests, success in (creations, 201), (renames, 200):
        with ThreadPoolExecutor(6) as pool:
            assert sorted(pool.map(lambda request: scim.request(*request).status, requests)) == [success] + [409] * 5


def test_discarded_lock_is_not_confirmed_later(scim):
    for number in range(6):
        user = scim.patch(scim.user(f"user{number}"), replace(active=False))
    scim.nodes[0].cli("group", "discard")
    scim.nodes[0].cli("group", "confirm", "--yes")
    assert scim.get(user)["active"] and not show(scim, "user5")["locked"]


def test_many_deactivations_wait_for_a_confirmation(scim):
    users = [scim.user(f"user{number}") for number in range(8)]
    for user in users:
        assert scim.patch(user, replace(active=False))["active"] is False
    assert [show(scim, f"user{number}")["locked"] for number in range(4, 8)] == [True, False, False, False]
    scim.patch(users[7], replace(active=True))
    scim.nodes[0].cli("group", "confirm", "--yes")
    assert [show(scim, f"user{number}")["locked"] for number in range(4, 8)] == [True, True, True, False]
