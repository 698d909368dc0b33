"""Logging in on the server's login page, at any node: by hand, and with the engine of Element X."""

import asyncio
import json
import re
import secrets
import subprocess
import sys
import time
from base64 import urlsafe_b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from hashlib import sha256
from pathlib import Path
from urllib.parse import urlencode, urlsplit

import pytest

from harness import clock
from harness.browser import Browser, answer
from harness.chromium import Chromium
from harness.cluster import Cluster
from harness.desk import six_digits
from harness.matrix import Client, Refused
from harness.node import free_port
from harness.window import Window
from harness.wire import Connection

from .test_backups import _shipped
from .test_conversation import good
from .test_element_x import environment
from .test_encryption import nio
from .test_load_balancer import Balancer
from .test_snapshots import FEW, restore

PASSWORD = "correct horse battery"
PROGRAM = Path(__file__).resolve().parent.parent / "clients" / "element_x_oauth.py"
#: The engine notices an expired token only when a long poll returns, which takes 30 s by default.
SHORT_POLLS = {"long_poll_timeout_seconds": 1}
METADATA = "/_matrix/client/v1/auth_metadata"


class App:
    """An app on this device, which asks any of these nodes. The answer goes where `redirect` says."""

    website = "https://pigeon.example"
    #: To a program on this device, to a website, and to an app that the system knows.
    program, site, system = "http://127.0.0.1:4711/done", "https://pigeon.example/done", "example.pigeon:/done"

    def __init__(self, ports, device, redirect=program):
        self.ports = ports
        self.device = device
        self.redirect = redirect
        self.verifier = secrets.token_urlsafe(48)
        with Connection(ports[0]) as connection:
            self.places = connection.request("GET", METADATA).json()
        wish = {
            "client_name": "Pigeon",
            "client_uri": self.website,
            "application_type": "native",
            "redirect_uris": ["http://127.0.0.1/done", self.site, self.system],
        }
        self.id = self.post("registration_endpoint", wish, 201)["client_id"]

    def post(self, place, body, status=200):
        """Each request goes to the next node."""
        self.ports.append(self.ports.pop(0))
        path = "/" + self.places[place].split("/", 3)[3]
        body = body if place == "registration_endpoint" else urlencode(body).encode()
        with Connection(self.ports[0]) as connection:
            response = connection.request("POST", path, body)
        assert response.status == status, (response.status, response.body)
        return response.json()

    def address(self, **changes):
        """Where it sends a browser."""
        challenge = urlsafe_b64encode(sha256(self.verifier.encode()).digest()).decode().rstrip("=")
        return f"{self.places['authorization_endpoint']}?" + urlencode(
            {
                "response_type": "code",
                "client_id": self.id,
                "redirect_uri": self.redirect,
                "code_challenge": challenge,
                "code_challenge_method": "S256",
                "state": "a b",
                "scope": f"urn:matrix:client:api:* urn:matrix:client:device:{self.device}",
                **changes,
            }
        )

    def exchange(self, code, status=200):
        fields = {"grant_type": "authorization_code", "code": code, "client_id": self.id}
        more = {"redirect_uri": self.redirect, "code_verifier": self.verifier}
        return self.post("token_endpoint", fields | more, status)

    def renew(self, token, status=200):
        fields = {"grant_type": "refresh_token", "refresh_token": token, "client_id": self.id}
        return self.post("token_endpoint", fields, status)


def device_of(port, token):
    with Client(port, token=token) as client:
        return client.get("/_matrix/client/v3/account/whoami")["device_id"]


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_oauth_login_survives_a_node_kill_and_its_code_works_once(context):
    port = free_port()
    three = Cluster(context, 3, {**FEW, "server": {"public_base_url": f"http://127.0.0.1:{port}"}})
    Client.register(three.nodes["a"].port, "anna", PASSWORD).close()
    app = App([node.port for node in three.nodes.values()], "PIGEON")
    browser = Browser(app.ports)
    browser.open(app.address())
    three.busiest().kill()
    alive = [node.port for node in three.nodes.values() if node.is_running()]
    app.ports, browser.ports = alive[:], alive[:]
    assert browser.fill(user="anna", password="wrong").status == 403
    assert browser.fill(user="anna", password=PASSWORD).status == 200, browser.page.body
    assert browser.fill().status == 303, browser.page.body
    told = answer(browser.page.headers["location"])
    assert told["state"] == "a b", told
    given = app.exchange(told["code"])
    for _ in alive:
        assert app.exchange(told["code"], 400)["error"] == "invalid_grant"
    assert device_of(alive[0], given["access_token"]) == "PIGEON"

    for node in three.nodes.values():
        node.close()
    for node in three.nodes.values():
        node.launch()
    for node in three.nodes.values():
        node.wait_ready()
    app.ports = [node.port for node in three.nodes.values()]
    assert app.exchange(told["code"], 400)["error"] == "invalid_grant", "a code came back to life"
    renewed = app.renew(given["refresh_token"])
    assert device_of(app.ports[0], renewed["access_token"]) == "PIGEON"
    app.post("revocation_endpoint", {"token": renewed["refresh_token"]})
    for _ in app.ports:
        assert app.renew(renewed["refresh_token"], 400)["error"] == "invalid_grant"


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_bot_logs_in_with_an_app_password_when_mfa_is_required(context):
    port = free_port()
    server = {"public_base_url": f"http://127.0.0.1:{port}", "mfa_required_for": "all"}
    node = context.node("node", settings={**FEW, "server": server}, port=port).start()
    Client.register(port, "anna", PASSWORD).close()
    browser = Browser([port])
    assert browser.open(f"http://127.0.0.1:{port}/_matrix/client/unstable/warbler/account").status == 200
    browser.fill(user="anna", password=PASSWORD)
    secret = re.findall(r"<code>([A-Z2-7 ]+)</code>", browser.page.body.decode())[0]
    browser.fill(code=six_digits(secret))
    assert browser.page.status == 200, browser.page.body
    browser.fill()
    browser.post("account", do="addAppPassword", name="bot")
    password = re.findall(r"<code>(wap-[a-z2-7-]+)</code>", browser.page.body.decode())[0]
    asyncio.run(_bot(node, password))
    with Client(port) as client:
        try:
            client.post("/_matrix/client/v3/login", {"type": "m.login.password", "user": "anna", "password": PASSWORD})
        except Refused as refused:
            assert refused.status == 403, refused
        else:
            raise AssertionError("a password was enough")


async def _bot(node, password):
    client = nio.AsyncClient(node.url, "@anna:warbler.test")
    good(await client.login(password, device_name="bot"), nio.LoginResponse)
    good(await client.whoami(), nio.WhoamiResponse)
    await client.close()


@pytest.mark.timeout(180)
def test_oauth_login_works_on_a_node_whose_clock_is_an_hour_off(context):
    port = free_port()
    three = Cluster(context, 3, {**FEW, "server": {"public_base_url": f"http://127.0.0.1:{port}"}})
    Client.register(three.nodes["a"].port, "anna", PASSWORD).close()
    ports = [node.port for node in three.nodes.values()]
    for hours in (1, -1):
        clock.restart_off(three, three.nodes["b"], hours * 3_600)
        for first in range(3):
            # Each step at the next node, and at each of them first.
            turn = ports[first:] + ports[:first]
            app, browser = App(turn[:], f"DEVICE{hours}{first}"), Browser(turn[1:] + turn[:1])
            given = app.exchange(answer(browser.log_in(app.address(), "anna", PASSWORD))["code"])
            for _ in ports:
                given = app.renew(given["refresh_token"])
                for place in ports:
                    assert device_of(place, given["access_token"]) == app.device


@pytest.mark.timeout(240)
def test_element_x_sdk_logs_in_by_oauth_and_refreshes_tokens_across_a_node_kill(context):
    port = free_port()
    # Its tokens end soon: it renews them all the time.
    server = {"public_base_url": f"http://127.0.0.1:{port}", "refreshable_access_token_lifetime_seconds": 5}
    three = Cluster(context, 3, {**FEW, "server": server, "limits": SHORT_POLLS})
    Client.register(three.nodes["a"].port, "anna", PASSWORD).close()
    with Balancer(context, three.nodes.values(), port) as balancer:
        three.wait_until(lambda _: balancer.answers())
        with _engine(context, port) as engine, Chromium(context.scratch / "chromium", {}, "") as chromium:
            _stay_in(three, balancer, engine, _Visitor(chromium))


@contextmanager
def _engine(context, port):
    """Element X's, with what it keeps in the test's folder."""
    folder = context.scratch / "engine"
    folder.mkdir()
    engine = subprocess.Popen(
        [sys.executable, str(PROGRAM), str(folder), f"http://127.0.0.1:{port}"],
        env=environment(), stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True,
    )  # fmt: skip
    try:
        yield engine
    finally:
        engine.kill()
        engine.wait()


class _Visitor:
    """Somebody whom the app has sent to the phone's real browser."""

    def __init__(self, chromium):
        self.window = Window(chromium)

    def log_in(self, address, user, password):
        window = self.window
        window.open(address)
        window.type(user)
        window.press("Tab")
        window.type(password)
        with window.arriving():
            window.press("Enter")
        window.news.clear()
        window.press("Tab")
        window.press("Enter")
        return window.sent_to("io.element.android:")


def _hear(engine, wanted):
    """The next line that begins so. The test's own time is the limit."""
    for line in engine.stdout:
        assert "logged out" not in line, "the app would delete its keys here"
        if line.startswith(wanted):
            return line.strip()
    raise AssertionError(f"the engine ended before it said: {wanted}")


def _log_in(engine, browser):
    engine.stdin.write(browser.log_in(_hear(engine, "http"), "anna", PASSWORD) + "\n")
    engine.stdin.flush()
    assert _hear(engine, "in as") == "in as @anna:warbler.test"


def _say(engine, text):
    """In an encrypted room, where everything said before is read as well."""
    engine.stdin.write(text + "\n")
    engine.stdin.flush()
    _hear(engine, "held: all is read")


def _end(engine):
    engine.stdin.write("end\n")
    engine.stdin.flush()
    assert engine.wait(30) == 0


def _stay_in(three, balancer, engine, browser):
    _log_in(engine, browser)
    _hear(engine, "renewed")
    with Connection(balancer.port) as connection:
        tokens = urlsplit(connection.request("GET", METADATA).json()["token_endpoint"]).path
    # The one that gave it its first tokens.
    (first,) = (node for node in three.running() if node.port == balancer.served(tokens)[0])
    first.kill()
    for _ in range(2):
        _hear(engine, "renewed")
    _end(engine)


@pytest.mark.timeout(120)
def test_locked_user_is_refused_after_a_delay_and_a_sync_after_its_timeout(context):
    node = context.node(settings=FEW).start()
    with Client.register(node.port, "anna", PASSWORD) as anna:
        token = anna.connection.token
    node.cli("user", "lock", "anna")

    def late(seconds, method, path, body=None):
        """A slow machine only makes it later."""
        begun = time.monotonic()
        with Connection(node.port, token=token, timeout=90) as connection:
            told = connection.request(method, f"/_matrix/client/{path}", body)
        assert told.status == 401 and told.json()["errcode"] == "M_USER_LOCKED", (path, told.body)
        assert time.monotonic() - begun > seconds - 0.3, f"{path} was refused sooner than after {seconds} s"

    sliding = "unstable/org.matrix.simplified_msc3575/sync"
    asked = [
        (1, "GET", "v3/account/whoami"),
        (10, "GET", "v3/sync"),
        (12, "GET", "v3/sync?timeout=12000"),
        (10, "POST", sliding, {}),
        (12, "POST", f"{sliding}?timeout=12000", {}),
    ]
    with ThreadPoolExecutor(len(asked)) as pool:
        list(pool.map(lambda each: late(*each), asked))


@pytest.mark.timeout(420)
def test_element_x_sdk_stays_logged_in_after_an_account_lock_and_a_restore(context):
    port = free_port()
    server = {"public_base_url": f"http://127.0.0.1:{port}", "refreshable_access_token_lifetime_seconds": 5}
    settings = {**FEW, "server": server, "limits": SHORT_POLLS}
    three = Cluster(context, 3, settings)
    one = three.nodes["a"]
    Client.register(one.port, "anna", PASSWORD).close()
    key = context.scratch / "recovery"
    one.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    with ExitStack() as app:
        with Balancer(context, three.nodes.values(), port) as balancer:
            three.wait_until(lambda _: balancer.answers())
            engine = app.enter_context(_engine(context, port))
            _log_in(engine, Browser([port]))
            _hear(engine, "renewed")
            _say(engine, "before")
            assert json.loads(one.cli("user", "lock", "anna", "--json").stdout)["locked"]
            # Its token ends meanwhile, and it may get another one.
            _hear(engine, "renewed")
            one.cli("user", "unlock", "anna")
            # This also consumes the engine's reports of earlier renewals.
            _say(engine, "unlocked")
            moment = time.strftime("%Y-%m-%d %H:%M:%S", time.gmtime())
            # The restore includes the whole second of `moment`, so at least two of these renewals are lost.
            for _ in range(3):
                _hear(engine, "renewed")
            _shipped(one)
            for node in three.nodes.values():
                node.kill()
        new = context.node("new", settings=settings, port=port)
        done = restore(new, key, moment=moment)
        assert done.returncode == 0, done.stderr
        new.start()
        for _ in range(2):
            _hear(engine, "renewed")
        _say(engine, "afterwards")
        _end(engine)
