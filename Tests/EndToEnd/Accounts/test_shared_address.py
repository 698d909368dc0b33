"""Many users behind one address work with the default limits, which still stop one client or one user."""

import json
import resource
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.browser import Browser, redirect_parameters
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client
from harness.network import Network
from harness.oauth import App
from harness.remote_cli import PASSWORD, PUBLIC
from harness.wire import Connection, Transport

DEFAULTS = {"server": PUBLIC, "partitions": {"count": 1}, "rate_limits": None, "limits": None, "detection": None}
WHOAMI = "/_matrix/client/v3/account/whoami"


@pytest.fixture
def office(context, monkeypatch):
    """Makes all clients connect from one address that is not loopback, and returns that address."""
    address = context.cleanup.enter_context(Network()).subnet + ".1"
    monkeypatch.setattr(Connection, "source", address)
    _, files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (files, files))
    return address


def log_in(node, name, password):
    with node.connect() as connection:
        body = {"type": "m.login.password", "user": name, "password": password}
        return connection.request("POST", "/_matrix/client/v3/login", body)


def connect(context, node, token):
    """Opens a connection until the end of the test. Returns the status of a request, or None if it is refused."""
    try:
        return context.cleanup.enter_context(node.connect()).request("GET", WHOAMI, token=token).status
    except OSError:
        return None


@pytest.mark.ci
def test_valid_logins_and_tokens_do_not_count_against_the_address(context):
    rates = {}
    for name, burst in (("login_per_address", 2), ("unknown_token", 1)):
        rates |= {f"{name}_per_second": 0.001, f"{name}_burst": burst}
    node = context.node(settings={"partitions": {"count": 1}, "rate_limits": rates}).start()
    node.create_account("anna", PASSWORD)
    tokens = [log_in(node, "anna", PASSWORD).json()["access_token"] for _ in range(4)]
    assert [log_in(node, "anna", "wrong").status for _ in range(3)] == [403, 403, 429]
    with node.connect() as connection:
        assert connection.request("POST", "/_matrix/client/v3/logout", {}, token=tokens[0]).status == 200
    assert [connect(context, node, token) for token in (tokens[0], *tokens)] == [401, 429, 200, 200, 200]


@pytest.mark.timeout(600)
def test_500_users_sign_in_and_700_devices_reconnect_after_a_restart(context, office):
    context.transport = Transport.TLS
    nodes = list(Cluster(context, 3, DEFAULTS).nodes.values())
    node = nodes[1]
    staff = context.scratch / "staff.csv"
    staff.write_text("username\n" + "".join(f"user{number}\n" for number in range(500)))
    node.cli("user", "import", str(staff))
    links = json.loads(node.cli("user", "sign-in-links", "--json").stdout)["links"]

    def first_day(number):
        ports = [nodes[(number + step) % 3].port for step in range(3)]
        browser, name = Browser(ports), links[number]["user_id"]
        assert browser.open(links[number]["link"]).status == 200, browser.page.body
        assert browser.fill(password=PASSWORD).status in (200, 303), browser.page.body
        if number % 30 == 0:
            assert log_in(node, f"mistyped{number}", PASSWORD).status == 403
        tokens = [log_in(node, name, PASSWORD).json()["access_token"]]
        if number < 200:
            app = App(ports[:], "PHONE")
            code = redirect_parameters(Browser(ports).log_in(app.address(), name, PASSWORD))["code"]
            tokens.append(app.refresh(app.exchange(code)["refresh_token"])["access_token"])
        return tokens

    with ThreadPoolExecutor(4) as pool:
        tokens = [token for own in pool.map(first_day, range(500)) for token in own]
    assert json.loads(node.cli("detection", "list", "--json").stdout)["detections"] == []
    node.stop()
    node.start()
    with ThreadPoolExecutor(190) as pool:
        assert list(pool.map(lambda token: connect(context, node, token), tokens * 2)) == [200] * 1_400


@pytest.mark.parametrize("transport", Transport)
def test_one_user_is_refused_with_an_alert_until_the_address_is_an_office(context, office, transport, monkeypatch):
    context.transport = transport
    settings = {**DEFAULTS, "limits": {"connections_per_address": 8}, "testing": {"alert_hold_seconds": 1}}
    # A connection that the node has not yet seen closing would change the counts.
    with monkeypatch.context() as patch:
        patch.setattr(Connection, "source", None)
        node = context.node(settings=settings).start()
        with Client.register(node.port, "anna", PASSWORD) as anna:
            token = anna.token
    assert [connect(context, node, token) for _ in range(11)] == [200] * 10 + [None]
    eventually(lambda: "limits.connections_per_address" in node.cli("alert", "list").stdout, "the alert fires")
    node.cli("policy", "set", "network.office_networks", office)
    eventually(lambda: connect(context, node, None), "the node applies the policy")
    assert [connect(context, node, None) for _ in range(72)] == [401] * 71 + [None]


def test_logins_of_one_user_count_against_the_address_beyond_their_own_limit(context):
    rates = {}
    for name in ("login_per_address", "login_per_account"):
        rates |= {f"{name}_per_second": 0.001, f"{name}_burst": 2}
    node = context.node(settings={**DEFAULTS, "rate_limits": rates}).start()
    browser = Browser([node.port])
    browser.open(json.loads(node.cli("user", "invite", "anna", "--json").stdout)["link"])
    assert [browser.fill(password="short").status for _ in range(5)] == [400] * 4 + [429]
