"""A copy of a node's disk and root key is not enough to sign in, and a rotation ends what the thief may have seen."""

import hashlib
import hmac
import json
import re
import secrets
import time

import pytest

from harness import agents, file_encryption, webhooks, write_ahead
from harness.admin_api import AdminAPI
from harness.browser import Browser
from harness.cluster import Cluster, admit_clients
from harness.corruption import flip_bit_in_file
from harness.eventually import eventually
from harness.log_tools import run_log_command, verify_log
from harness.matrix import Client, Refused
from harness.push_gateway import PushGateway
from harness.remote_cli import PASSWORD, PREFIX, PUBLIC, RemoteUser, recovery_codes_on, totp_code
from harness.thief import Thief, authenticated, recovery_link
from harness.wire import Connection, Transport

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
    invitation = _json(node, "user", "invite", "ben", "--role", "owner")["link"].partition("token=")[2]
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
def test_forged_credentials_are_refused(context):
    node = context.node(settings=SETTINGS).start()
    thief, olga = _steal(context, node), RemoteUser(context, node, "olga").create_with_role("owner")
    accepted = _accepted_forgeries(thief, node, olga)
    assert not any(accepted.values()), accepted
    assert not thief.can_sign_in(node.port, olga.user)
    olga.log_in().cli("user", "list")


def test_forgeries_have_the_layout_of_real_credentials(context):
    """A malformed forgery would be refused even by a server that stores no hashes."""
    node = context.node(settings=SETTINGS).start()
    thief, user = _steal(context, node), RemoteUser(context, node, "anna").create_with_role("owner")
    process, address = user.begin_login()
    with process:
        user.approve(address)
        process.kill()
    began = time.time_ns() // 1_000_000
    browser = _enter_password([node.port], "anna")
    browser.fill(recovery=user.recovery_codes.pop())
    logins = {authenticated(user.user, 1, moment) for moment in range(began, time.time_ns() // 1_000_000 + 1)}
    cookie = thief.token_key.derive("browser-session").open(browser.cookies[PERSON])
    assert cookie[:32] == hashlib.sha256(browser.cookies["__Host-warbler-login"].encode()).digest()
    assert cookie[32:] in logins

    ben = Client.register(node.port, "ben")
    token = _json(node, "user", "recover", "ben", "--yes")["link"].partition("token=")[2]
    payload = thief.token_key.derive("one-time-link", thief.timeline).open(token)
    assert payload in {recovery_link(ben.user, version) for version in range(3)}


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
    assert _json(node, "integration", "list")["grants"] == []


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
    assert _json(first, "user", "show", "anna")["app_passwords"] == []
    assert _json(first, "token", "list")["tokens"] == _json(first, "invitation", "list")["invitations"] == []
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


def test_exposed_authenticator_is_refused_for_an_administrator_and_from_a_new_network(context):
    node = context.node(settings=SETTINGS).start()
    ports, factors = [node.port], {}
    for name in ("anna", "ben", "olga"):
        node.create_account(name, PASSWORD)
        if name != "ben":
            Client.login(node.port, name)
        factors[name] = _add_authenticator(_enter_password(ports, name))
    node.cli("role", "assign", "olga", "owner")
    node.cli("keys", "rotate", "--cluster", "--compromised", "--yes")
    for name, status in (("anna", 303), ("ben", 403), ("olga", 403)):
        browser = _enter_password(ports, name)
        assert b"may have been stolen" in browser.page.body
        assert browser.fill(code=totp_code(factors[name][0], 1)).status == status
    assert browser.fill(recovery=factors["olga"][1][0]).status == 303
    secret, _ = _add_authenticator(browser)
    browser = _enter_password(ports, "olga")
    assert b"may have been stolen" not in browser.page.body
    assert browser.fill(code=totp_code(secret, 1)).status == 303


def test_exposed_accounts_are_listed_until_their_passwords_are_replaced(context):
    node = context.node(settings=SETTINGS).start()

    def exposed():
        return [user["user_id"][1:].partition(":")[0] for user in _json(node, "user", "list", "--exposed")["users"]]

    node.create_account("anna", PASSWORD)
    node.cli("keys", "rotate", "--cluster")
    node.create_account("ben", PASSWORD)
    assert exposed() == []
    assert "user recover --exposed" in node.cli("keys", "rotate", "--cluster", "--compromised", "--yes").stdout
    node.create_account("carl", PASSWORD)
    browser = _enter_password([node.port], "anna")
    assert browser.post("account", do="changePassword", new=PASSWORD).status == 400
    assert exposed() == ["anna", "ben"]
    browser.post("account", do="changePassword", new="four other unrelated words")
    assert exposed() == ["ben"]
    assert "of 1 account?" in node.cli("user", "recover", "--exposed", input="no\n", check=False).stderr
    assert node.cli("user", "recover", "--exposed", "--yes").stdout.count("link?token=") == 1
    assert exposed() == []
    with pytest.raises(Refused, match="M_FORBIDDEN"):
        Client.login(node.port, "ben")
    Client.login(node.port, "carl")


def test_compromise_ends_a_pusher_until_its_client_sets_it_again(context):
    node = context.node(settings={**SETTINGS, "push": {"allowed_private_networks": ["127.0.0.1"]}}).start()
    old, witness = (context.cleanup.enter_context(PushGateway()) for _ in range(2))
    anna, ben, carl = (Client.register(node.port, name) for name in ("anna", "ben", "carl"))
    room = ben.create_room(preset="public_chat")
    anna.join(room)
    carl.join(room)
    device = _request(node, "v3/account/whoami", token=anna.token).json()["device_id"]

    def push_to(gateway, token, name):
        assert _request(node, "v3/pushers/set", gateway.pusher(gateway.url), token).status == 200
        event = ben.send(room, name, name)
        gateway.wait_until(lambda _: event in gateway.events())
        return event

    first = push_to(old, anna.token, "first")
    node.cli("keys", "rotate", "--cluster", "--compromised", "--yes")
    ben = Client.login(node.port, "ben")
    push_to(witness, Client.login(node.port, "carl").token, "second")
    login = {"type": "m.login.password", "user": "anna", "password": PASSWORD, "device_id": device}
    token = _request(node, "v3/login", login).json()["access_token"]
    assert _request(node, "v3/pushers", token=token).json()["pushers"] == [] and old.events() == [first]
    push_to(old, token, "third")


@pytest.mark.timeout(180)
def test_compromise_ends_uploads_on_other_nodes_and_names_a_node_that_is_down(context):
    context.transport = Transport.TLS
    cluster = Cluster(context, 3, {**SETTINGS, "limits": None})
    a, b, c = cluster.nodes.values()
    anna = Client.register(a.port, "anna")
    head = f"POST /_matrix/media/v3/upload HTTP/1.1\r\nHost: b\r\nAuthorization: Bearer {anna.token}\r\n"

    def upload_during(*options):
        with b.connect() as connection:
            connection.open()
            connection.socket.sendall(f"{head}Content-Length: 100001\r\n\r\n".encode() + b"a" * 100_000)
            result = _json(a, "keys", "rotate", "--cluster", *options)
            connection.socket.sendall(b"a")
            return result, connection.read_response()

    uri = upload_during()[1].json()["content_uri"]
    assert _request(a, "v1/media/download/" + uri.removeprefix("mxc://"), token=anna.token).body == b"a" * 100_001
    result, response = upload_during("--compromised", "--yes")
    assert response.status == 401 and response.json()["soft_logout"]
    assert "warnings" not in result["compromise"] and _json(c, "keys", "status")["compromised_generations"] == 2
    c.stop()
    (warning,) = _json(a, "keys", "rotate", "--cluster", "--compromised", "--yes")["compromise"]["warnings"]
    assert warning.startswith("Node c has not confirmed")


def test_waiting_sync_receives_no_message_after_a_compromise(context):
    node = context.node(settings=SETTINGS).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    path = f"/_matrix/client/v3/sync?timeout=30000&set_presence=offline&since={anna.sync()['next_batch']}"
    with node.connect() as connection:
        connection.open()
        connection.socket.sendall(f"GET {path} HTTP/1.1\r\nHost: a\r\nAuthorization: Bearer {anna.token}\r\n\r\n".encode())
        node.cli("keys", "rotate", "--cluster", "--compromised", "--yes")
        Client.login(node.port, "anna").send(room, "1", "later")
        response = connection.read_response()
    assert response.status == 401 and response.json()["soft_logout"]


def _lose_newest_keys(node, *options):
    """Kills the node, accepts the loss of the key partition's entries since its start, and starts it."""
    node.kill()
    wal, _ = write_ahead.largest(node)
    writes = [write for write in write_ahead.writes(node, wal) if "keys" in dict(write.records)]
    for write in writes:
        flip_bit_in_file(wal, write.end - 1)
    loss_ids = [row["loss_id"] for row in verify_log(node, status=2)["corrupt"]]
    assert any(word.startswith("keys:") for word in loss_ids), loss_ids
    run_log_command(node, "accept-loss", "--confirm-loss", *loss_ids, *options, status=0)
    node.start()


def test_compromise_outlives_the_loss_of_its_log_entry(context):
    node = context.node(settings=SETTINGS).start()
    node.cli("keys", "rotate", "--cluster", "--compromised", "--yes")
    anna = Client.register(node.port, "anna")
    # An erasure that continued after the restart would empty the write-ahead log.
    eventually(lambda: "key erasure completed" in node.log_text(), "the old wrap key is erased")
    node.stop()
    # The command stores its entry in a table file, beside the first server keys. A seal that demands the next
    # generation makes the node write one to the write-ahead log, where it can be lost alone.
    seal = (node.data / "seal").read_bytes()
    assert seal[-36:-32] == (1).to_bytes(4, "big")
    ring = file_encryption._Ring(node.data / "keys" / "KEYRING", bytes.fromhex(node.key.read_text().strip()))
    keys = [file_encryption.hkdf(key, None, b"warbler/node-file/1", 32) for _, key in ring.keys().values()]
    (key,) = (key for key in keys if hmac.digest(key, b"seal\0" + seal[:-32], "sha256") == seal[-32:])
    seal = seal[:-36] + (2).to_bytes(4, "big")
    for name in ("seal", "keys/SEAL"):
        (node.data / name).write_bytes(seal + hmac.digest(key, b"seal\0" + seal, "sha256"))
    Client.login(node.start().port, "anna")
    _lose_newest_keys(node, "--keep-sessions")
    assert node.log_text().count("lost server keys replaced") == 2
    assert _request(node, "v3/account/whoami", token=anna.token).status == 401
    Client.login(node.port, "anna").create_room()


def test_password_alone_does_not_sign_in_after_the_loss_of_the_second_factors_key(context):
    node = context.node(settings=SETTINGS).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    node.stop()
    node.start().cli("keys", "rotate", "--cluster")
    # The factors must not be in a corrupt block of the file.
    for number in range(10):
        anna.send(room, str(number), secrets.token_hex(8_000))
    # The start after the loss must pause this integration without its key.
    webhooks.add_incoming(node, "builds", anna, room)
    _add_authenticator(_enter_password([node.port], "anna"))
    _lose_newest_keys(node)
    admit_clients(node)
    assert _json(node, "keys", "status")["server_key_generation"] == 0
    with pytest.raises(Refused, match="M_FORBIDDEN"):
        Client.login(node.port, "anna")
    assert _json(node, "user", "recover", "anna")["link"]
