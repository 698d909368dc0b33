"""The record against those who would fill it, slip past it, or have it say what never happened."""

import json

import pytest

from harness.browser import Browser
from harness.clock import ahead
from harness.cluster import Cluster
from harness.desk import PASSWORD, PUBLIC, Desk
from harness.matrix import Client
from harness.record import line, lines


@pytest.mark.timeout(120)
def test_replayed_login_form_does_not_flood_the_audit_log(context):
    limits = {"login_per_account_per_second": 0.001, "login_per_account_burst": 3}
    node = context.node(settings={"server": PUBLIC, "rate_limits": limits}).start()
    anna = node.create_account("anna", PASSWORD)
    browser = Browser([node.port])
    browser.open(PUBLIC["public_base_url"] + "/_matrix/client/v3/login/sso/redirect?redirectUrl=https://app.example.org/")
    while browser.page.status in (302, 303):
        browser.follow("")
    question, cookies = browser.fill(user="anna", password=PASSWORD), dict(browser.cookies)
    statuses = []
    for _ in range(10):
        browser.page, browser.cookies = question, dict(cookies)
        statuses.append(browser.fill().status)
    written = len(lines(node, "login", actor=anna))
    assert written == 3 and statuses[3:] == [429] * 7, (written, statuses)


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_audit_log_records_failed_guesses_removed_devices_and_an_invited_owner(context):
    node = context.node(settings={"server": PUBLIC}).start()
    anna = node.create_account("anna", PASSWORD)
    phone, thief = Client.login(node.port, "anna"), Client.login(node.port, "anna")
    with node.connect() as connection:
        connection.token = thief.token
        for password, status in (("a wrong one", 401), (PASSWORD, 200)):
            auth = {"type": "m.login.password", "user": "anna", "password": password}
            body = {"devices": ["DECOY"] * 64 + [phone.device], "auth": auth}
            assert connection.request("POST", "/_matrix/client/v3/delete_devices", body).status == status
    browser = Browser([node.port])
    browser.open(json.loads(node.cli("user", "invite", "olga", "--admin", "--json").stdout)["link"])
    browser.fill(password=PASSWORD)
    # It hands over what it has counted, and finds that minute over.
    node.stop()
    node.wrapper = ahead(context, 120)
    node.start()
    said = line(node, "logout", actor=anna)["device"], line(node, "account.register").get("role_assigned")
    assert said == (phone.device, "owner"), said
    line(node, "login", outcome="failed", subject=anna, count="1")


@pytest.mark.timeout(180)
def test_audit_log_omits_unused_remote_arguments_and_records_address_changes(context):
    node = Cluster(context, 3, settings={"server": PUBLIC}).nodes["a"]
    otto = Desk(context, node, "otto").hire("operator").log_in()
    otto.ask("cluster.address", {"addresses": ["nobody=127.0.0.9"], "loss_ids": "x" * 500, "force": True})
    moved = line(node, "cluster.address", outcome="started", actor=otto.user)
    said = {name: text for name, text in moved.items() if name.startswith("arg_") or name == "address"}
    assert said == {"address": "127.0.0.1", "arg_addresses": '["nobody=127.0.0.9"]'}, moved


@pytest.mark.timeout(120)
def test_audit_search_with_an_out_of_range_year_is_rejected(context):
    node = context.node(settings={"server": PUBLIC}).start()
    ida = Desk(context, node, "ida").hire("auditor").log_in()
    _, answer = ida.ask("audit.list", {"since": "2000000000-01-01"})
    assert not answer["ok"] and "Invalid --since" in json.dumps(answer), answer
