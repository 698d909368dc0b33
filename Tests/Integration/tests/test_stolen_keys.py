"""A copy of a node's disk and root key is not enough to sign in, and a rotation ends what the thief may have seen."""

import json
import re

import pytest

from harness import agents, webhooks
from harness.admin_api import AdminAPI
from harness.browser import Browser
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import Release
from harness.remote_cli import PASSWORD, PREFIX, PUBLIC, RemoteUser, recovery_codes_on, totp_code
from harness.thief import Thief
from harness.wire import Connection

SETTINGS = {"server": PUBLIC, "partitions": {"count": 2}}
PAGES = PUBLIC["public_base_url"] + PREFIX
JWKS = "unstable/warbler/keys"
PERSON = "__Host-warbler-person"


def _steal(context, node, **options):
    node.stop()
    thief = Thief(context, node, **options)
    node.start()
    return thief


def _json(node, *words):
    return json.loads(node.cli(*words, "--json").stdout)


def _request(node, path, body=None, token=None):
    with Connection(node.port, token=token) as connection:
        return connection.request("POST" if body else "GET", "/_matrix/client/" + path, body)


def _enter_password(ports, name, page="account"):
    browser = Browser(ports)
    browser.open(PAGES + page)
    browser.fill(user=name, password=PASSWORD)
    return browser


def _is_signed_in(browser):
    return b'id="factors"' in browser.open(PAGES + "account").body


def _form(browser):
    return re.search(r'name="login" value="([^"]+)"', browser.page.body.decode())[1]


def _add_authenticator(browser):
    """Returns the secret and the recovery codes of a new authenticator app."""
    secret = recovery_codes_on(browser.post("account", do="beginAuthenticator"))[-1]
    page = browser.post("account", do="setAuthenticator", login=_form(browser), code=totp_code(secret))
    return secret, recovery_codes_on(page)


def _accepted_forgeries(thief, node, olga):
    """Returns, for each forgery of a credential of an owner with TOTP, whether `node` accepted it."""
    process, address = olga.begin_login()
    with process:
        olga.approve(address)
        process.kill()
    port, keys = node.port, thief.token_key
    # The disk holds all fields of an invitation.
    invitation = _json(node, "user", "invite", "ben", "--admin")["link"].partition("token=")[2]
    # The thief has guessed the password, and claims to have presented the second factor too.
    browser, forms = _enter_password([port], "olga"), keys.derive("login-form")
    payload = bytearray(forms.open(_form(browser)))
    flag = payload.index(olga.user.encode()) + len(olga.user) + 7
    assert payload[flag] == 0
    payload[flag] = 1
    return {
        "cookie": thief.forge_cookie(port, olga.user, 1),
        "form": thief.forge_form(port, olga.user, 1),
        "second factor": browser.open(f"{PAGES}continue?login={forms.seal(payload)}").status == 303,
        "code": thief.forge_code(port, olga.user, 1),
        "recovery link": thief.forge_recovery_link(port, olga.user, 1),
        "invitation": thief.forge_link(port, keys.derive("one-time-link", thief.timeline).open(invitation)),
        "CLI login": thief.forge_cli_login(port, olga.user, address.partition("user_code=")[2].replace("-", "")),
    }


def test_disk_of_a_removed_node_cannot_sign_in_as_a_later_owner(context):
    cluster = Cluster(context, 3, SETTINGS)
    a, _, c = cluster.nodes.values()
    c.stop()
    thief = Thief(context, c)
    a.cli("cluster", "remove", "c", "--force", "--yes")
    accepted = _accepted_forgeries(thief, a, RemoteUser(context, a, "olga").create_with_role("owner"))
    assert not any(accepted.values()), accepted


@pytest.mark.ci
def test_forged_credentials_are_refused_once_the_upgrade_is_finalized(context):
    node = context.node(settings=SETTINGS, release=Release.PREVIOUS).start()
    node.restart_as(Release.CURRENT)
    thief, olga = _steal(context, node), RemoteUser(context, node, "olga").create_with_role("owner")
    # The previous release stores no hashes. This also proves that the forgeries are well-formed.
    accepted = _accepted_forgeries(thief, node, olga)
    assert all(accepted.values()), accepted
    node.cli("cluster", "finalize", "--without-backup")
    accepted = _accepted_forgeries(thief, node, olga)
    assert not any(accepted.values()), accepted
    assert not thief.can_sign_in(node.port, olga.user)
    olga.log_in().cli("user", "list")


def test_token_of_an_agent_cannot_be_rebuilt_from_its_stored_grant(context):
    node = agents.start_node(context)
    thief = _steal(context, node, server=node.url)
    anna = Client.register(node.port, "anna")
    token = agents.Agent(context, node, anna, [anna.create_room()], "chat:read").token
    key = thief.token_key.derive("agent-token", thief.timeline)
    assert agents.rpc(node.port, "wag_" + key.seal(key.open(token[4:]))).status == 401
    node.cli("keys", "rotate", "--cluster")
    assert agents.rpc(node.port, token).status == 200
    node.cli("keys", "rotate", "--cluster", "--compromised", "--yes")
    assert agents.rpc(node.port, token).status == 401


def test_forged_ticket_does_not_replace_the_approval_of_an_export(context):
    node = context.node(settings=SETTINGS).start()
    thief, olga = _steal(context, node), RemoteUser(context, node, "olga").create_with_role("owner").log_in()
    room = Client.register(node.port, "anna").create_room()
    hold = _json(node, "hold", "place", room)
    for scope in (f"{1 << 40}", f"{1 << 40}~guess"):
        ticket = thief.export_ticket(olga.user, hold, scope)
        response = olga.ask("hold.read", {"room_id": room, "ticket": ticket, "from": 0})[1]
        assert response.get("code") == "E-ACCESS-DENIED", response


def test_routine_rotation_keeps_every_credential_and_a_compromise_ends_them(context):
    first = context.node("a", settings=SETTINGS).start()
    thief = _steal(context, first)
    nodes = Cluster(context, 3, SETTINGS, first_node=first).running()
    ports = [node.port for node in nodes]
    anna, olga = Client.register(first.port, "anna"), RemoteUser(context, first, "olga").create_with_role("owner")
    olga.log_in()
    login = {"type": "m.login.password", "user": "anna", "password": PASSWORD, "refresh_token": True}
    tokens, browser = _request(first, "v3/login", login).json(), _enter_password(ports, "anna")
    app_login = {**login, "password": recovery_codes_on(browser.post("account", do="addAppPassword", name="bot"))[0]}
    link = _json(first, "user", "invite", "ben")["link"]
    service = AdminAPI.with_new_token(nodes, "olga", "administrator")
    hook = webhooks.add_incoming(first, "alerts", anna, anna.create_room())
    (signer,) = _request(first, JWKS).json()["keys"]

    def sessions(node):
        return {
            "access token": _request(node, "v3/account/whoami", token=anna.token),
            "expiring token": _request(node, "v3/account/whoami", token=tokens["access_token"]),
            "refresh token": _request(node, "v3/refresh", {"refresh_token": tokens["refresh_token"]}),
        }

    def accepted(node):
        return {
            **{name: response.status == 200 for name, response in sessions(node).items()},
            "app password": _request(node, "v3/login", app_login).status == 200,
            "cookie": _is_signed_in(browser),
            "link": Browser([node.port]).open(link).status == 200,
            "CLI login": olga.ask("user.list", node=node)[0] == 200,
            "service token": service.status("user.list") == 200,
            "webhook": webhooks.post(node, hook, {"text": "hello"}).status == 200,
            "ID token": signer in _request(node, JWKS).json()["keys"],
        }

    def rotate(*options):
        first.cli("keys", "rotate", "--cluster", *options)
        eventually(lambda: len({_request(node, JWKS).body for node in nodes}) == 1, "all nodes have the new key")

    rotate()
    for node in nodes:
        assert all((found := accepted(node)).values()), found
    cookies = thief.token_key.derive("browser-session")
    cookies.open(browser.cookies[PERSON])
    with pytest.raises(ValueError):
        cookies.open(_enter_password(ports, "anna").cookies[PERSON])

    rotate("--compromised", "--yes")
    for node in nodes:
        assert not any((found := accepted(node)).values()), found
        assert all(response.json()["soft_logout"] for response in sessions(node).values())
    tokens = _request(first, "v3/login", {**login, "device_id": tokens["device_id"]}).json()
    assert sessions(nodes[1])["expiring token"].status == 200 and _is_signed_in(_enter_password(ports, "anna"))
    hook = _json(first, "webhook", "rotate", "alerts")
    assert _json(first, "integration", "list")["integrations"][0]["state"] == "paused"
    first.cli("integration", "resume", "alerts")
    assert webhooks.post(nodes[1], hook, {"text": "hello"}).status == 200


def test_compromise_holds_back_deliveries_until_the_integration_is_resumed(context):
    node = context.node(settings=SETTINGS).start()
    anna, receiver = Client.register(node.port, "anna"), webhooks.Receiver(context)
    room = anna.create_room()
    webhooks.add_outgoing(node, "archive", receiver, anna, room)
    node.cli("keys", "rotate", "--cluster", "--compromised", "--yes")
    anna, witness = Client.login(node.port, "anna"), webhooks.Receiver(context)
    anna.send(room, "1", "first")
    webhooks.add_outgoing(node, "witness", witness, anna, room)
    anna.send(room, "2", "second")
    witness.wait_until(lambda _: "second" in witness.bodies())
    assert not any(receiver.bodies())
    node.cli("integration", "resume", "archive")
    receiver.wait_until(lambda _: {"first", "second"} <= set(receiver.bodies()))


def test_exposed_authenticator_is_refused_for_an_administrator_until_it_is_replaced(context):
    node = context.node(settings=SETTINGS).start()
    ports, factors = [node.port], {}
    for name in ("anna", "olga"):
        node.create_account(name, PASSWORD)
        factors[name] = _add_authenticator(_enter_password(ports, name))
    node.cli("role", "assign", "olga", "owner")
    node.cli("keys", "rotate", "--cluster", "--compromised", "--yes")
    for name, status in (("anna", 303), ("olga", 403)):
        browser = _enter_password(ports, name)
        assert b"may have been stolen" in browser.page.body
        assert browser.fill(code=totp_code(factors[name][0], 1)).status == status
    assert browser.fill(recovery=factors["olga"][1][0]).status == 303
    secret, _ = _add_authenticator(browser)
    browser = _enter_password(ports, "olga")
    assert b"may have been stolen" not in browser.page.body
    assert browser.fill(code=totp_code(secret, 1)).status == 303
