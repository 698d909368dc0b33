"""The lifetime of Matrix sessions and browser sessions, and credentials that work only once."""

import re
import unicodedata

import pytest

from harness.audit_log import lines
from harness.browser import Browser
from harness.cluster import Cluster
from harness.defaults import FEW, PASSWORD
from harness.eventually import eventually
from harness.matrix import Client
from harness.oauth import App
from harness.remote_cli import totp_code
from harness.sessions import (
    ACCOUNT,
    BASE,
    browser_after_password,
    client_request,
    log_in_device,
    refresh_tokens,
    restart_later,
)

HOUR = 60
ANNA = {"username": "anna", "password": PASSWORD}


def _start(context, **server):
    node = context.node(settings={**FEW, "server": {"public_base_url": BASE, **server}}).start()
    node.create_account("anna", PASSWORD)
    return node


def _whoami(port, tokens):
    return client_request(port, "GET", "v3/account/whoami", token=tokens.json()["access_token"])


def _renew(port, tokens):
    """Refreshes and then uses the new tokens. Returns the response to the refresh."""
    new = refresh_tokens(port, tokens)
    if new.status == 200:
        assert _whoami(port, new).status == 200
    return new


def _is_soft_logout(response):
    return response.status == 401 and response.json().get("soft_logout") is True


def _copy(browser):
    copy = Browser(browser.ports)
    copy.cookies, copy.page, copy.address = dict(browser.cookies), browser.page, browser.address
    return copy


def _is_signed_in(browser):
    return b"Sign out of all devices" in browser.open(ACCOUNT).body


def _add_totp(browser):
    """Adds or replaces the authenticator app in My account."""
    page = browser.post("account", do="beginAuthenticator").body.decode()
    secret, form = re.findall(r"<code>([A-Z2-7 ]+)</code>", page)[0], re.findall(r'name="login" value="([^"]+)"', page)[0]
    assert browser.post("account", do="setAuthenticator", code=totp_code(secret), login=form, keep_devices="yes").status == 200


def test_two_holders_cannot_refresh_in_parallel_beyond_the_grace_period(context):
    node = _start(context)
    user = thief = log_in_device(node.port, "PHONE")
    for hours in (0, 13):
        restart_later(context, node, hours * HOUR)
        for _ in range(2):
            user, thief = _renew(node.port, user), _renew(node.port, thief)
            assert (user.status, thief.status) == (200, 200)
    restart_later(context, node, 26 * HOUR)
    assert refresh_tokens(node.port, user).status == 401, "two holders still refresh after 26 hours"
    assert refresh_tokens(node.port, thief).status == 401
    for reason in ("grace period", "parallel use"):
        eventually(lambda: reason in str(lines(node, "token.reuse")), f"the audit log shows: {reason}")


def test_app_resumes_hours_after_its_notification_process_refreshed(context):
    node = _start(context)
    app = log_in_device(node.port, "PHONE")
    for day in range(1, 4):
        assert _renew(node.port, app).status == 200, "the notification process refreshes"
        restart_later(context, node, day * 20 * HOUR)
        assert _is_soft_logout(_whoami(node.port, app))
        app = _renew(node.port, app)
        assert app.status == 200, f"the app is logged out on day {day}"


def test_without_a_grace_period_a_refresh_token_ends_when_its_successor_is_used(context):
    port = _start(context, refresh_token_grace_seconds=0).port
    first = log_in_device(port, "PHONE")
    assert refresh_tokens(port, first).status == 200, "this response is lost"
    assert _renew(port, _renew(port, first)).status == 200
    first = log_in_device(port, "PHONE")
    _renew(port, first)
    assert refresh_tokens(port, first).json()["errcode"] == "M_UNKNOWN_TOKEN"


def test_sessions_end_softly_at_their_maximum_age_and_a_new_login_restarts_it(context):
    node = _start(context, max_session_age_seconds=10 * 3_600)
    phone = log_in_device(node.port, "PHONE")
    plain = client_request(
        node.port, "POST", "v3/login", {"type": "m.login.password", "user": "anna", "password": PASSWORD}
    )
    restart_later(context, node, 10 * HOUR - 20)
    phone = _renew(node.port, phone)
    assert _whoami(node.port, plain).status == 200
    restart_later(context, node, 10 * HOUR + 1)
    for response in (_whoami(node.port, plain), _whoami(node.port, phone), refresh_tokens(node.port, phone)):
        assert _is_soft_logout(response), response.body
    again = log_in_device(node.port, "PHONE")
    assert (
        len(client_request(node.port, "GET", "v3/devices", token=again.json()["access_token"]).json()["devices"]) == 2
    )


def test_use_at_one_node_keeps_a_session_alive_at_all_nodes_while_an_idle_one_ends(context):
    cluster = Cluster(context, 3, {**FEW, "server": {"session_idle_timeout_seconds": 10}})
    ports = [node.port for node in cluster.nodes.values()]
    Client.register(ports[0], "anna", PASSWORD).close()
    # Only the idle session has never been used, and it is the younger one.
    active = log_in_device(ports[0], "ACTIVE")
    assert [_whoami(port, active).status for port in ports] == [200] * 3
    idle = log_in_device(ports[0], "IDLE")
    since = ""
    for _ in range(14):
        page = client_request(ports[0], "GET", f"v3/sync?timeout=1000{since}", token=active.json()["access_token"])
        since = "&since=" + page.json()["next_batch"]
    for port in ports:
        assert _whoami(port, active).status == 200
        assert _is_soft_logout(_whoami(port, idle)) and _is_soft_logout(refresh_tokens(port, idle))


def test_registration_returns_no_token_before_mandatory_mfa(context):
    port = context.node(settings={**FEW, "server": {"public_base_url": BASE, "mfa_required_for": "all"}}).start().port
    response = client_request(
        port, "POST", "v3/register", ANNA | {"auth": {"type": "m.login.dummy"}, "refresh_token": True}
    )
    assert response.status == 200 and set(response.json()) == {"user_id", "home_server"}, set(response.json())
    assert b"<svg" in browser_after_password([port]).page.body, "the login page offers enrolment"


def test_changing_a_second_factor_ends_the_other_browser_sessions(context):
    owner = browser_after_password([_start(context).port])
    _add_totp(owner)
    thief = _copy(owner)
    _add_totp(owner)
    assert _is_signed_in(owner) and not _is_signed_in(thief)
    thief = _copy(owner)
    assert owner.post("account", do="removeAuthenticator").status == 200
    assert _is_signed_in(owner) and not _is_signed_in(thief)


def test_confirmation_in_the_browser_is_valid_once_and_for_one_request_body(context):
    port = _start(context).port
    token = log_in_device(port, "PHONE").json()["access_token"]
    browser = browser_after_password([port])
    _add_totp(browser)

    def delete(device, **auth):
        return client_request(port, "POST", "v3/delete_devices", {"devices": [device], **auth}, token)

    challenge = delete("OLD").json()
    auth = {"session": challenge["session"]}
    browser.open(ACCOUNT.replace("account", "confirm") + "?session=" + auth["session"])
    assert browser.fill().status == 200
    assert delete("OTHER", auth=auth).status == 401, "the confirmation is valid for another body"
    assert [delete("OLD", auth=auth).status for _ in range(2)] == [200, 401]
    assert "errcode" not in challenge and "error" not in challenge


def test_login_replaces_a_planted_browser_secret(context):
    victim = Browser([_start(context).port])
    victim.open(ACCOUNT)
    planted = victim.cookies["warbler-login"]
    victim.fill(user="anna", password=PASSWORD)
    assert victim.cookies["warbler-login"] != planted and _is_signed_in(victim)


def test_signing_out_ends_copies_of_the_cookies_on_every_node(context):
    ports = [node.port for node in Cluster(context, 3, {**FEW, "server": {"public_base_url": BASE}}).nodes.values()]
    Client.register(ports[0], "anna", PASSWORD).close()
    browser, other = browser_after_password(ports), browser_after_password(ports)
    copy, form = _copy(browser), _copy(browser)
    form.open(App(ports, "THIEF").address())
    assert browser.post("account", do="leave").status == 200
    assert not any(_is_signed_in(copy) for _ in ports)
    assert form.fill().status != 303, "an open consent form outlives the session"
    assert _is_signed_in(other)


@pytest.mark.parametrize("first_button", [0, 1], ids=["allow", "refuse"])
def test_consent_form_works_once(context, first_button):
    browser = Browser([_start(context).port])
    browser.open(App(browser.ports, "PHONE").address())
    browser.fill(user="anna", password=PASSWORD)
    copy = _copy(browser)
    assert browser.fill(button=first_button).status == 303
    assert copy.fill().status == 400


def test_replayed_registration_form_needs_the_password(context):
    browser = Browser([_start(context).port])
    browser.open(App(browser.ports, "PHONE").address(prompt="create"))
    thief, retry = _copy(browser), _copy(browser)
    assert browser.fill(user="ben", password=PASSWORD).status == 200
    assert thief.fill(user="ben", password="another long password").status == 403
    assert retry.fill(user="ben", password=PASSWORD).status == 200


def test_password_matches_in_every_unicode_normalisation_form(context):
    port = context.node(settings=FEW).start().port
    password = "très long pässword 71"
    Client.register(port, "anna", unicodedata.normalize("NFD", password)).close()
    for typed in (password, unicodedata.normalize("NFD", password), password.replace("71", "\uff17\uff11")):
        assert log_in_device(port, "PHONE", typed).status == 200
    # In full-width letters, this is one of the most common passwords.
    wide = "".join(chr(ord(letter) + 0xFEE0) for letter in "password")
    assert (
        client_request(port, "POST", "v3/register", {"username": "ben", "password": wide}).json()["errcode"]
        == "M_WEAK_PASSWORD"
    )


@pytest.mark.parametrize("url, expected", [("https://chat.example.org", "max-age=31536000"), (BASE, None)])
def test_responses_carry_hsts_only_if_the_public_url_uses_https(context, url, expected):
    port = context.node(settings={**FEW, "server": {"public_base_url": url}}).start().port
    for path in ("versions", "unstable/warbler/account", "v3/unknown"):
        assert client_request(port, "GET", path).headers.get("strict-transport-security") == expected


def test_error_for_a_token_in_the_url_names_the_setting(context):
    response = client_request(context.node(settings=FEW).start().port, "GET", "v3/account/whoami?access_token=x")
    assert response.status == 401 and "network.token_in_query" in response.json()["error"]
