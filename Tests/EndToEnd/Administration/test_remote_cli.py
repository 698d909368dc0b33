"""Remote CLI login (`warbler login`): running the commands of a role from another machine."""

import json

import pytest

from harness import clock
from harness.browser import Browser
from harness.cluster import Cluster
from harness.device_grant import DEVICE_GRANT_SETTINGS, assert_cli_fails, post_form, redeem
from harness.eventually import eventually
from harness.login_pages import BROWSER_PROFILES, log_in
from harness.matrix import Client
from harness.network import Network
from harness.node import free_port
from harness.remote_cli import PASSWORD, PREFIX, PUBLIC, RemoteUser, ask, recovery_codes_on
from harness.sites import Certificate
from harness.web import Web


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_support_auditor_and_moderator_administer_remotely_over_tls(context):
    with Network() as network:
        host, port = f"{network.subnet}.1", free_port()
        certificate = Certificate(context.scratch, [host, "127.0.0.1"])
        other = Certificate(context.scratch, ["other.example"])
        node = context.node(settings={**DEVICE_GRANT_SETTINGS, "server": {"public_base_url": f"https://{host}:{port}"}})
        tls = {"port": port, "tls_certificate_file": str(certificate.chain), "tls_key_file": str(certificate.key)}
        node.listen += [{"address": host, **tls}, {"address": "127.0.0.1", **tls}]
        node.write_config()
        node.start()
        machine, address = network.machine("office")
        server = [f"{host}:{port}", "--ca", str(certificate.chain)]
        roles = {"sam": "support", "aud": "auditor", "mod": "moderator", "adam": "administrator"}
        sam, aud, mod, adam = (RemoteUser(context, node, name, server, machine).create_with_role(role) for name, role in roles.items())
        anna = Client.register(node.port, "anna")
        anna.post(anna.room_path(anna.create_room(), "report"), {"reason": "unkind"})
        for name in ("anna", "adam"):
            node.cli("user", "lock", name)

        assert_cli_fails(sam, "login", server[0], saying="--ca", status=69)
        assert_cli_fails(sam, "login", server[0], "--ca", str(other.chain), saying="not trusted", status=69)
        # The certificate must match the host name. An attacker who spoofs DNS can have one for the address.
        assert_cli_fails(
            RemoteUser(context, node, "near"),
            "login",
            f"localhost:{port}",
            *server[1:],
            saying="does not match the host name",
            status=69,
        )
        assert_cli_fails(sam, "login", f"http://{host}:{node.port}", saying="only for loopback", status=64)

        stderr = sam.log_in().cli("user", "unlock", "anna").stderr
        assert f"Using https://{host}:{port} as {sam.user} (support)." in stderr, stderr
        anna.sync()
        assert_cli_fails(sam, "user", "unlock", "adam", saying="E-ACCESS-DENIED")

        def found(*words):
            return aud.json("audit", "list", "--user", "sam", "--action", *words)["entries"]

        aud.log_in()
        lines = eventually(lambda: found("user.unlock"), "both unlocks are logged", until=lambda lines: len(lines) >= 2)
        assert {(line["outcome"], line["subject"], line["role"], line["address"]) for line in lines} == {
            ("succeeded", anna.user, "support", address),
            ("denied", adam.user, "support", address),
        }, lines
        lines = eventually(lambda: [one for one in found("login") if one.get("method") == "cli"], "the login is logged")
        assert [(line["role"], line["address"]) for line in lines] == [("support", address)], lines

        (report,) = mod.log_in().json("report", "list")["reports"]
        for words in ("user unlock adam", "user lock anna", "role assign anna support", "keys rotate",
                      "access deny 10.0.0.0/8", f"report close {report['id']}"):  # fmt: skip
            assert_cli_fails(aud, *words.split(), saying="E-ACCESS-DENIED")
        mod.cli("report", "close", report["id"])
        assert json.loads(node.cli("report", "list", "--json").stdout)["reports"] == []

        # A long-running command reports its progress.
        node.cli("user", "unlock", "adam")
        stderr = adam.log_in().cli("log", "verify").stderr
        assert "partitions done" in stderr, stderr
        assert not [remote_user.name for remote_user in (sam, aud, mod, adam) if remote_user.token in node.log_text()]
        node.stop()


@pytest.mark.timeout(90)
def test_phished_device_code_gives_the_attacker_no_access(context):
    guesses = {"failed_login_per_second": 0.001, "failed_login_burst": 5}
    server = {**PUBLIC, "mfa_required_for": "none"}
    node = context.node(settings={**DEVICE_GRANT_SETTINGS, "server": server, "rate_limits": guesses}).start()
    olga, sam = RemoteUser(context, node, "olga").create_with_role("owner"), RemoteUser(context, node, "sam").create_with_role("support")
    # The attacker is first on another network, then on the same one. The victim ignores the warning.
    for source in ("127.0.0.9", None):
        codes = post_form(node, "device", source).json()
        link, before = codes["verification_uri_complete"], redeem(node, codes).json()
        assert before["error"] == "authorization_pending", before
        own, browser = sam.prove(link), olga.prove(link)
        assert (b"a different network" in browser.page.body) == bool(source), browser.page.body
        (confirmation,) = recovery_codes_on(browser.fill())
        assert own.fill().status == 400, "two users approved the same device code"
        assert redeem(node, codes).json() == before
        for guess in range(5):
            assert redeem(node, codes, confirmation_code=f"AAAA-AAA{guess}").json() == before
        assert redeem(node, codes, confirmation_code=confirmation).status == 503, "guesses are not rate-limited"

    # An existing browser session, a password alone and an account without a role give no access either.
    link = post_form(node, "device").json()["verification_uri_complete"]
    browser.open(f"{PUBLIC['public_base_url']}{PREFIX}account")
    browser.fill(user="olga", password=PASSWORD)
    assert browser.fill(recovery=olga.recovery_codes.pop()).status == 303
    assert b'name="password"' in browser.open(link).body
    assert b'name="recovery"' in browser.fill(user="olga", password=PASSWORD).body
    node.create_account("anna", PASSWORD)
    browser.open(link)
    assert b"has no administrative role" in browser.fill(user="anna", password=PASSWORD).body
    node.stop()


@pytest.mark.timeout(120)
def test_cli_session_is_not_a_device_and_ends_when_access_is_revoked(context):
    node = context.node(settings={**DEVICE_GRANT_SETTINGS, "server": {**PUBLIC, "mfa_required_for": "none"}}).start()
    adam = RemoteUser(context, node, "adam").create_with_role("administrator")
    chat = Client.login(node.port, "adam")
    process, address = adam.begin_login()
    with process:
        done = adam.finish(process, f"a slip\n{adam.approve(address).lower()}\n")
    assert "confirmation code is incorrect" in done.stderr, done
    assert adam.state.stat().st_mode & 0o777 == 0o700 and (adam.state / "login").stat().st_mode & 0o777 == 0o600
    assert [device["device_id"] for device in chat.get("/_matrix/client/v3/devices")["devices"]] == [chat.device]
    assert chat.connection.request("GET", "/_matrix/client/v3/sync", token=adam.token).status == 401
    assert [ask(node, token, "status")[0] for token in (chat.token, None, adam.token[:-2])] == [401] * 3
    for body in (b"", b"[" * 100_000, b'{"command":"status","arguments":7}'):
        response = chat.connection.request("POST", PREFIX + "command", body, token=adam.token).json()
        assert response["code"] == "E-ADMIN-ARGUMENT", response

    for name, end in {
        "logout": lambda: adam.cli("logout"),
        "another login": adam.log_in,
        "everywhere": lambda: chat.post("/_matrix/client/v3/logout/all", {}),
        "lock": lambda: [node.cli("user", verb, "adam") for verb in ("lock", "unlock")],
        "role": lambda: [node.cli("role", "assign", "adam", role) for role in ("user", "administrator")],
        "password": lambda: node.cli("user", "reset-password", "adam", input=PASSWORD + "\n"),
        "close": lambda: node.cli("user", "deactivate", "adam", "--yes"),
    }.items():
        token = adam.log_in().token
        assert ask(node, token, "status")[1]["ok"], name
        end()
        assert ask(node, token, "status")[0] == 401, name

    # This machine also has a local node. Commands for the remote server must not fall back to it.
    (adam.home / ".config").mkdir()
    (adam.home / ".config/warbler").symlink_to(node.config_folder)
    assert_cli_fails(adam, "status", saying="warbler login")
    assert "Using " not in adam.cli("status", "--socket", node.socket).stderr
    node.stop()
    assert_cli_fails(adam, "log", "verify", saying="Cannot connect to", status=69)
    assert_cli_fails(adam, "logout", saying="remains valid", status=69)
    assert [one.name for one in adam.state.iterdir()] == [f"127.0.0.1_{node.port}"]


@pytest.mark.timeout(180)
def test_cli_login_works_on_every_node_despite_clock_skew(context):
    three = Cluster(context, 3, DEVICE_GRANT_SETTINGS)
    a, b, skewed = three.nodes.values()
    olga = RemoteUser(context, a, "olga").create_with_role("owner")
    for seconds in (3_600, -3_600):
        skewed.stop()
        skewed.wrapper = clock.ahead(context, seconds)
        skewed.start()
        # Wait until the node has learned the other nodes' time.
        three.wait_until(
            lambda _: (
                Browser([a.port]).open(post_form(skewed, "device").json()["verification_uri_complete"]).status == 200
            )
        )
        for first, last in ((skewed, a), (b, skewed)):
            codes = post_form(first, "device").json()
            confirmation = olga.approve(codes["verification_uri_complete"], [a.port, b.port, skewed.port])
            tokens = redeem(last, codes, confirmation_code=confirmation).json()
            assert tokens.get("expires_in") == 8 * 3_600, tokens
            assert redeem(first, codes, confirmation_code=confirmation).json()["error"] == "invalid_grant"
            assert Browser([first.port]).open(codes["verification_uri_complete"]).status == 400
            token = tokens["access_token"]
            # On the skewed node, the confirmation period neither expires immediately nor lasts an hour.
            assert ask(skewed, token, "access.change", {"edit": "deny", "networks": ["127.0.0.9"]}, "127.0.0.9")[1]["ok"]
            for node in (a, b, skewed):
                assert ask(node, token, "access.list")[1]["result"]["confirm_within_seconds"] <= 60
            assert ask(skewed, token, "status", source="127.0.0.9")[0] == 403
            a.cli("access", "clear")
            assert ask(skewed, token, "access.list")[1]["result"].keys() == {"rules", "client_address"}
            assert post_form(first, "revoke", token=token).status == 200
            assert [ask(node, token, "status")[0] for node in (a, b, skewed)] == [401] * 3


@pytest.mark.long
@pytest.mark.timeout(180)
def test_remote_command_keeps_its_connection_through_a_silent_minute(context):
    a, _, c = Cluster(context, 3, DEVICE_GRANT_SETTINGS).nodes.values()
    olga, otto = (RemoteUser(context, a, name).create_with_role("owner").log_in() for name in ("olga", "otto"))
    user = a.create_account("anna", PASSWORD)
    request = olga.json("user", "deactivate", "anna", "--erase", "--yes")
    # The erasure waits for the killed node.
    c.kill()
    body = {"command": "approval.approve", "arguments": {"id": request["id"], "target": user}}
    with a.connect(timeout=40) as connection:
        lines = connection.request("POST", PREFIX + "command", body, token=otto.token).body.splitlines()
    assert b"" in lines and json.loads(lines[-1])["ok"], lines


@pytest.mark.timeout(120)
def test_cli_login_pages_work_by_keyboard_in_three_languages(context):
    with Web(context) as web:
        server = [f"localhost:{web.port}", "--ca", str(web.certificate.chain)]
        sam = RemoteUser(context, web.node, "sam", server).create_with_role("support").log_in()
        for language, look, _ in BROWSER_PROFILES:
            codes = post_form(web.node, "device", None if language == "en" else "127.0.0.9").json()
            window = web.window(language=language, **look)
            window.run_scripts(False)
            window.open(codes["verification_uri"])
            log_in(window, "wrong")
            web.look(window, f"desk-{language}-code")
            log_in(window, codes["user_code"].lower())
            log_in(window, "sam", PASSWORD)
            # Move to the recovery code field.
            window.press("Tab", 2)
            window.press("Enter")
            window.press("Tab")
            log_in(window, sam.recovery_codes.pop())
            assert codes["user_code"] in window.text, window.text
            web.look(window, f"desk-{language}-question")
            window.press("Tab")
            with window.arriving():
                window.press("Enter")
            web.look(window, f"desk-{language}-answer")
            assert window.run("document.documentElement.lang") == language
            assert redeem(web.node, codes, confirmation_code=window.run("document.querySelector('code').innerText")).status == 200
