"""Attacks on the admin console with a stolen session or a crafted link."""

import re
import threading
from concurrent.futures import ThreadPoolExecutor
from urllib.parse import urlencode

import pytest

from harness.admin_api import AdminAPI
from harness.cluster import admit_clients
from harness.console import ConsoleCluster
from harness.console_data import ConsoleData
from harness.eventually import eventually


@pytest.mark.timeout(400)
def test_stolen_session_obtains_no_token_that_outlasts_its_revocation(context):
    console = ConsoleCluster(context)
    console.create("owner")
    owner = AdminAPI.with_new_token(console.running(), "owner", "owner")
    session = console.sign_in("operator")
    secrets, has_started = [], threading.Event()

    def create_tokens(_):
        while not (page := session.post("security/create-token", name="stolen", role="operator")).asks_for_login:
            secrets.extend(re.findall(r'id="secret">([^<]+)', page.html))
            has_started.set()

    assert session.token
    with ThreadPoolExecutor(10) as threads:
        attack = threads.map(create_tokens, range(10))
        has_started.wait(60)
        owner.ok("user.logout", name="operator")
        list(attack)
    assert secrets
    assert {AdminAPI([console.node], secret).status("status") for secret in secrets} == {401}


@pytest.mark.timeout(300)
def test_link_can_neither_confirm_an_action_nor_override_an_unchecked_box(context):
    console = ConsoleCluster(context, nodes=1)
    owner, data = console.sign_in("owner"), ConsoleData(console)
    anna = data.user("anna").user
    link = "users/deactivate?" + urlencode({"name": anna, "erase": "yes", "confirmation": anna})
    assert re.search(r'name="confirmation"[^>]* value=""', owner.get(link).html)
    assert "does not match" in owner.post(link).text
    assert "has been deactivated" in owner.submit(link, confirmation=anna).text
    assert data.json("approval", "list")["approvals"] == []


@pytest.mark.timeout(500)
def test_recovery_from_quorum_loss_revives_no_session_and_no_token(context):
    console = ConsoleCluster(context)
    session = console.sign_in("owner")
    api = AdminAPI.with_new_token([console.node], "owner", "owner")
    assert session.get("users", node=console.node).status == api.status("status") == 200

    # The surviving node misses the revocation.
    console.node.stop()
    eventually(lambda: console.nodes["b"].cli("user", "logout", "owner", check=False).returncode == 0, "the logout succeeds", 90)
    for node in console.running():
        node.kill()
    console.node.launch()
    eventually(
        lambda: console.node.cli("cluster", "recover", "--yes", "--not-compromised", "--force", check=False, timeout=120).returncode == 0,
        "the node recovers", 180, interval=1,
    )  # fmt: skip
    console.wait_until(lambda status: status["quorum"] == "yes", console.node, 120)
    admit_clients(console.node)
    page = eventually(lambda: session.get("users"), "the console returns", 90, until=lambda page: page.status != 503)
    assert page.asks_for_login
    assert api.status("status") == 401
    assert console.session(session.account).get("users").status == 200
