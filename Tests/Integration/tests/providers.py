"""Logging in with an account that people have elsewhere: at a real lemonldap-ng."""

import json
import time
from urllib.parse import urlencode

from harness.browser import Browser, answer
from harness.cluster import Cluster
from harness.lemonldap import SECRET, Lemonldap
from harness.matrix import Client
from harness.node import free_port
from harness.suite import test
from harness.wire import Connection

from .oauth import PASSWORD, App, device_of
from .snapshots import FEW

PAGES = "/_matrix/client/unstable/warbler"


def _visit(browser, provider, name, link="provider/company"):
    """Goes to the provider by the page's link, logs in there, and comes back to the page after."""
    assert browser.follow(link).status == 303, browser.page.body
    browser.open(provider.log_in(browser.page.headers["location"], name))
    assert browser.page.status == 303, browser.page.body
    return browser.follow("")


def _is_told(browser, app, provider):
    """Whether the page says that the provider is away. A node believes for a second that it is there."""
    browser.open(app.address())
    assert browser.follow("provider/company").status == 303, browser.page.body
    return not browser.page.headers["location"].startswith(provider.issuer)


@test("people log in with their account at lemonldap-ng, log out there, and go on while it is away", seconds=180)
def lemonldap(context):
    base = f"http://127.0.0.1:{free_port()}"
    provider = Lemonldap(context.scratch / "provider", free_port(), f"{base}{PAGES}/callback/company")
    settings = {
        **FEW,
        "server": {"public_base_url": base},
        "open_id_providers": [
            {
                "id": "company", "title": "Company", "issuer": provider.issuer, "inside": True,
                "client_id": "warbler", "client_secret": SECRET,
            }
        ],
    }  # fmt: skip
    with provider:
        three = Cluster(context, 3, settings)
        ports = [node.port for node in three.nodes.values()]
        Client.register(ports[0], "rtyler", PASSWORD).close()

        # Who is new gets an account; each step is at another node.
        app = App(ports[:], "PIGEON")
        browser = Browser(ports)
        browser.open(app.address())
        page = _visit(browser, provider, "dwho")
        assert page.status == 200 and b"@dwho:" in page.body, page.body
        assert browser.fill().status == 303, browser.page.body
        given = app.exchange(answer(browser.page.headers["location"])["code"])
        assert device_of(ports[0], given["access_token"]) == "PIGEON"

        # Where the name is taken, its owner links both.
        other = Browser(ports)
        other.open(app.address())
        assert _visit(other, provider, "rtyler").status == 403
        assert other.fill().status == 200
        owner = Browser(ports)
        owner.open(f"{base}{PAGES}/account")
        assert owner.fill(user="rtyler", password=PASSWORD).status == 303, owner.page.body
        owner.follow("")
        assert _visit(owner, provider, "rtyler", "link=yes").status == 200, owner.page.body
        shown = json.loads(three.nodes["b"].cli("user", "show", "rtyler", "--json").stdout)
        assert shown["linked"] == ["company rtyler"], shown
        assert b"@rtyler:" in _visit(other, provider, "rtyler").body, other.page.body

        # Whoever logs out there is logged out of these pages, and not of their apps.
        browser.open(f"{base}{PAGES}/account")
        assert b'name="password"' not in browser.page.body
        form = urlencode({"logout_token": provider.logout_token("dwho", "1")}).encode()
        with Connection(ports[1]) as connection:
            told = connection.request("POST", f"{PAGES}/logout/company", form)
        assert told.status == 200, told.body
        browser.open(f"{base}{PAGES}/account")
        assert b'name="password"' in browser.page.body
        assert device_of(ports[2], given["access_token"]) == "PIGEON"

        # While it is away, who is in stays in, and passwords work.
        provider.stop()
        end = time.monotonic() + 60
        while not _is_told(browser, app, provider):
            assert time.monotonic() < end, "people are sent to a provider that is gone"
        assert browser.follow("").status == 503, browser.page.body
        assert browser.fill().status == 200
        assert browser.fill(user="rtyler", password=PASSWORD).status == 200, browser.page.body
        assert browser.fill().status == 303, browser.page.body
        assert device_of(ports[0], app.renew(given["refresh_token"])["access_token"]) == "PIGEON"
