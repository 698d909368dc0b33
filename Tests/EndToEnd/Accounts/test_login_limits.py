"""With the default limits, an attacker who guesses passwords can neither lock a user out nor get the user blamed."""

import json

import pytest

from harness.browser import Browser
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.remote_cli import PASSWORD, PREFIX, PUBLIC, recovery_codes_on, totp_code
from harness.wire import Transport

HOME, HOTEL, OFFICE, ATTACKER = "192.0.2.10", "198.51.100.7", "198.51.100.8", "203.0.113.66"
SETTINGS = {
    "server": PUBLIC, "network": {"trusted_proxies": ["127.0.0.1"]}, "partitions": {"count": 1},
    "rate_limits": None, "limits": None, "detection": None,
}  # fmt: skip


@pytest.fixture
def node(context):
    context.transport = Transport.HTTP2
    node = Cluster(context, 3, SETTINGS).nodes["b"]
    node.create_account("anna", PASSWORD)
    return node


def log_in(node, name, password, source, *headers):
    body = {"type": "m.login.password", "user": name, "password": password}
    with node.connect() as connection:
        headers = [f"X-Forwarded-For: {source}", *headers]
        return connection.request("POST", "/_matrix/client/v3/login", body, headers=headers).status


def log_in_on_page(node, source, cookies=(), **fields):
    browser = Browser([node.port])
    browser.headers, browser.cookies = [f"X-Forwarded-For: {source}"], dict(cookies)
    browser.open(PUBLIC["public_base_url"] + PREFIX + "account")
    browser.fill(user="anna", password=PASSWORD, **fields)
    return browser


def exhaust_shared_limit(node):
    assert [log_in(node, "anna", "wrong", f"203.0.113.{host}") for host in range(1, 13)][-1] == 429


def spray(node, source, *headers):
    """Tries invented names until that is detected, and returns all detections."""
    for number in range(12):
        log_in(node, f"invented{number}", "wrong", source, *headers)
    return eventually(
        lambda: json.loads(node.cli("detection", "list", "--json").stdout)["detections"],
        "the spraying is detected",
        until=lambda found: any(detection.get("network") == source for detection in found),
    )


def test_known_browser_logs_in_from_a_new_network_during_an_attack(node):
    known = {name: value for name, value in log_in_on_page(node, HOME).cookies.items() if name.endswith("known")}
    exhaust_shared_limit(node)
    assert log_in_on_page(node, HOTEL, dict.fromkeys(known, "1")).page.status == 429
    assert log_in_on_page(node, HOTEL, known).page.status == 303


def test_second_factor_passes_the_shared_limit_but_does_not_complete_the_login(node):
    browser = log_in_on_page(node, HOME)
    secret = recovery_codes_on(browser.post("account", do="beginAuthenticator"))[-1]
    recovery = recovery_codes_on(browser.fill(code=totp_code(secret)))[0]
    exhaust_shared_limit(node)
    assert log_in_on_page(node, HOTEL, proof="wrong").page.status == 429
    code = totp_code(secret, 1)
    browser = log_in_on_page(node, HOTEL, proof=code)
    assert browser.page.status == 200
    assert browser.fill(code=code).status == 403
    assert log_in_on_page(node, OFFICE, proof=recovery).fill(recovery=recovery).status == 303


def test_refused_logins_of_the_victim_raise_no_detection(node):
    exhaust_shared_limit(node)
    assert {log_in(node, "anna", PASSWORD, HOTEL) for _ in range(19)} == {429}
    # The detectors process logins in order, so the later detection proves that they have seen the refusals.
    assert [detection.get("network") for detection in spray(node, ATTACKER)] == [ATTACKER]


def test_web_page_cannot_block_the_logins_of_an_office(node):
    origin = "Origin: https://hostile.example"
    spray(node, OFFICE, origin)
    assert [log_in(node, "anna", "wrong", OFFICE, origin) for _ in range(30)][-1] == 429
    assert log_in(node, "anna", PASSWORD, OFFICE) == 200
