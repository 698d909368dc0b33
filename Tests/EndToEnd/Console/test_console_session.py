"""Signing in to the admin console, and the end of its sessions."""

import json

import pytest

from harness.browser import Browser
from harness.clock import ahead
from harness.console import CONSOLE, LOGIN, ConsoleCluster, Session
from harness.ldap_server import ADA, LDAPServer
from harness.lemonldap import Lemonldap
from harness.login_pages import log_in, press
from harness.node import free_port
from harness.providers import provider_settings, visit_provider
from harness.remote_cli import PASSWORD, PREFIX, RemoteUser, recovery_codes_on, totp_code
from harness.web import SERVER


def _heading(window):
    return window.run("document.querySelector('h1')?.innerText")


def _has_ended(session):
    return all(session.get("overview", node=node).asks_for_login for node in session.console.running())


def _enrol(browser):
    """Sets up TOTP on the page that demands it, and follows the redirect to the console."""
    browser.fill(code=totp_code(recovery_codes_on(browser.page)[-1]))
    assert browser.fill().status == 303, browser.page.body
    browser.follow("")
    return browser.follow("")


def test_invited_owner_reaches_the_console_and_signs_out(context):
    console = ConsoleCluster(context, nodes=1)
    window = console.web.window(width=1280)
    window.open(json.loads(console.node.cli("user", "invite", "olga", "--role", "owner", "--json").stdout)["link"])
    log_in(window, "Olga", PASSWORD)
    window.click("#code")
    log_in(window, totp_code(window.run("document.querySelector('code').innerText")))
    press(window, "I have saved my codes")
    assert window.address == f"{CONSOLE}/overview"
    assert all(text in window.text for text in ("All nodes respond", "Backups are not set up", "First steps"))
    assert "no open alerts." not in window.text, "no green banner appears above the failed checks"
    console.look(window, "first-overview")

    cookies = {each["name"]: each["value"] for each in window.ask("Network.getCookies")["cookies"]}
    copy = Session(console, RemoteUser(context, console.node, "olga"), cookies)
    assert copy.get("users").status == 200
    window.click("#user-menu summary")
    press(window, "Sign out")
    assert window.address == LOGIN and _has_ended(copy)


@pytest.mark.timeout(300)
def test_session_works_on_every_node_until_the_account_changes(context):
    console = ConsoleCluster(context)
    console.create("owner")
    changes = {
        "lock": [("user", "lock", "NAME")],
        "unlock": [("user", "lock", "NAME"), ("user", "unlock", "NAME")],
        "suspend": [("user", "suspend", "NAME")],
        "reset": [("user", "reset-password", "NAME", "--generate-password")],
        "logout": [("user", "logout", "NAME")],
        "demote": [("role", "assign", "NAME", "user")],
        # Neither another role nor the former role revives a session.
        "promote": [("role", "assign", "NAME", "administrator")],
        "restore": [("role", "assign", "NAME", "user"), ("role", "assign", "NAME", "operator")],
    }
    for name, commands in changes.items():
        session = console.sign_in("operator", name)
        assert [session.get("cluster", node=node).status for node in console.running()] == [200] * 3
        assert session.token
        for words in commands:
            console.nodes["b"].cli(*[name if word == "NAME" else word for word in words])
        assert _has_ended(session), name
        assert session.post("cluster/drain?name=c").asks_for_login, name
    assert [node["state"] for node in console.status()["nodes"]] == ["up"] * 3

    session = console.sign_in("operator", "leaver")
    second = console.session(session.account)
    assert session.post("sign-out").asks_for_login and _has_ended(session)
    assert second.get("cluster").status == 200, "signing out ended the session of another browser"

    # An open page notices the end of its session, whether it is live or not.
    windows = [console.window(second, path) for path in ("cluster", "settings")]
    console.node.cli("user", "lock", "leaver")
    for window in windows:
        assert window.sent_to(LOGIN) == LOGIN


@pytest.mark.timeout(300)
def test_console_needs_a_role_a_second_factor_and_an_allowed_address(context):
    console = ConsoleCluster(context, nodes=1, settings={"server": {"mfa_required_for": "none"}})
    node = console.node
    node.create_account("anna", PASSWORD)
    browser = Browser([node.port])
    browser.open(LOGIN)
    assert b"no administrative role" in browser.fill(user="anna", password=PASSWORD).body

    # A session of My account is not enough, and neither is the password.
    owner = console.create("owner")
    browser.open(f"{SERVER}{PREFIX}account")
    assert browser.fill(user="owner", password=PASSWORD).status == 303
    assert _has_ended(Session(console, owner, browser.cookies))
    browser.open(LOGIN)
    assert b'name="code"' in browser.fill(user="owner", password=PASSWORD).body
    assert _has_ended(Session(console, owner, browser.cookies))

    # The console's cookie is useless together with another user's browser session.
    session, operator = console.session(owner), console.sign_in("operator")
    name = "__Host-warbler-console"
    assert _has_ended(Session(console, owner, {**session.cookies, name: operator.cookies[name]}))

    node.cli("access", "allow", "127.0.0.1", "--role", "owner", "--listener", "admin")
    node.cli("access", "deny", "127.0.0.66", "--listener", "admin")
    statuses = [
        each.get("cluster", source=source).status
        for source in ("127.0.0.1", "127.0.0.9", "127.0.0.66") for each in (session, operator)
    ]  # fmt: skip
    assert statuses == [200, 200, 403, 200, 403, 403]

    # Use does not extend a session beyond eight hours.
    for hours, status in [(7.9, 200), (8.1, 303)]:
        node.stop()
        node.wrapper = ahead(context, int(hours * 3600))
        node.start()
        page = session.get("cluster")
        assert page.status == status and "set-cookie" not in page.headers, hours


@pytest.mark.timeout(300)
def test_passkey_opens_the_console_in_the_chosen_language(context):
    console = ConsoleCluster(context, nodes=1)
    console.create("operator")
    window = console.web.window(width=1280)
    window.plug_in_security_key()
    window.open(CONSOLE)
    console.look(window, "login")
    log_in(window, "operator", PASSWORD)
    window.run("document.querySelectorAll('details').forEach(each => each.open = true)")
    window.click("#name")
    log_in(window, "My key")
    press(window, "I have saved my codes")
    assert _heading(window) == "Overview"

    window.click(".menu summary")
    press(window, "Deutsch")
    window.open(f"{CONSOLE}/settings")
    assert _heading(window) == "Einstellungen"
    window.click("#user-menu summary")
    press(window, "Abmelden")
    assert "Verwaltungskonsole" in window.text
    log_in(window, "operator", PASSWORD)
    with window.arriving():
        window.click("form button")
    assert _heading(window) == "Übersicht"


@pytest.mark.timeout(300)
def test_ldap_and_oidc_users_reach_the_console_with_a_second_factor(context):
    port = free_port()
    base = f"http://127.0.0.1:{port}"
    provider = Lemonldap(context.scratch / "provider", free_port(), f"{base}{PREFIX}callback/company")
    with provider, LDAPServer(context.scratch / "directory", [ADA]) as directory:
        settings = {"server": {"public_base_url": base}, "partitions": {"count": 4}, "ldap": directory.settings()}
        node = context.node(settings={**settings, **provider_settings(provider.issuer)}, port=port).start()
        for name, first_factor in [
            ("ada", lambda browser: browser.fill(user="ada", password=ADA["password"])),
            ("dwho", lambda browser: visit_provider(browser, provider, "dwho")),
        ]:
            # The first login creates the account.
            browser = Browser([port])
            browser.open(f"{base}{PREFIX}account")
            first_factor(browser)
            node.cli("role", "assign", name, "operator")
            browser = Browser([port])
            browser.open(f"{base}/console")
            browser.follow("")
            assert first_factor(browser).status == 200, browser.page.body
            page = _enrol(browser)
            assert page.status == 200 and b"<h1>Overview</h1>" in page.body and f"@{name}:".encode() in page.body
