"""Logging in with an account that people have elsewhere: at a real lemonldap-ng."""

import json
from urllib.parse import urlencode

import pytest

from harness.browser import Browser, answer
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.haproxy import HAProxy
from harness.lemonldap import SECRET, Lemonldap
from harness.matrix import Client
from harness.node import free_port
from harness.web import SERVER, Web
from harness.wire import Connection, is_listening

from .test_login_page import allow, log_in
from .test_oauth import PASSWORD, App, device_of
from .test_snapshots import FEW

PAGES = "/_matrix/client/unstable/warbler"


def _company(issuer):
    """Settings of a node."""
    client = {"client_id": "warbler", "client_secret": SECRET}
    return {"oidc_providers": [{"idp_id": "company", "idp_name": "Company", "issuer": issuer, "allow_private_address": True, **client}]}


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


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_oidc_login_logout_and_provider_outage_work_with_lemonldap(context):
    base = f"http://127.0.0.1:{free_port()}"
    provider = Lemonldap(context.scratch / "provider", free_port(), f"{base}{PAGES}/callback/company")
    settings = {**FEW, "server": {"public_base_url": base}, **_company(provider.issuer)}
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
        assert shown["linked_identities"] == ["company rtyler"], shown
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
        eventually(lambda: _is_told(browser, app, provider), "the login page reports the provider's outage")
        assert browser.follow("").status == 503, browser.page.body
        assert browser.fill().status == 200
        assert browser.fill(user="rtyler", password=PASSWORD).status == 200, browser.page.body
        assert browser.fill().status == 303, browser.page.body
        assert device_of(ports[0], app.renew(given["refresh_token"])["access_token"]) == "PIGEON"


@pytest.mark.timeout(240)
def test_cross_site_oidc_callback_works_only_in_the_browser_that_started_it(context):
    name, port, callback = "login.company.example", free_port(), f"{SERVER}{PAGES}/callback/company"
    issuer = f"https://{name}:{port}"
    web = Web(context, _company(issuer), {name: port})
    web.show_places_to_node()
    both, inner = context.scratch / "both.pem", free_port()
    both.write_text(web.certificate.chain.read_text() + web.certificate.key.read_text())
    front = f"listen provider\n    bind 127.0.0.1:{port} ssl crt {both}\n    server portal 127.0.0.1:{inner}"

    def sent_there(app):
        window = web.window()
        # The provider's would move the focus while somebody types.
        window.run_scripts(False)
        window.open(app.address())
        web.look(window, "provider-offered")
        with window.arriving():
            window.click("a[href*='provider/company']")
        assert window.address.startswith(issuer), window.text
        return window

    with HAProxy(context.scratch, front), Lemonldap(context.scratch / "provider", inner, callback, issuer) as provider, web:
        eventually(lambda: is_listening(port), "HAProxy listens")
        app = App([web.node.port], "PIGEON", App.site)
        window = sent_there(app)

        # Somebody else logs in there, and has this browser bring their answer.
        other = sent_there(app)
        theirs = provider.log_in(other.address, "rtyler")
        lured = web.window(beside=window)
        lured.open(theirs)
        assert "@rtyler:" not in lured.text, lured.text
        web.look(lured, "provider-foreign-answer")
        other.open(theirs)
        assert "@rtyler:" in other.text, f"the answer was good for nobody: {other.text}"

        # The way back begins on the other site, and the cookie has to come along.
        window.ask("Page.bringToFront")
        window.click("input[name=user]")
        log_in(window, "dwho", "dwho")
        assert window.address.startswith(SERVER) and "@dwho:" in window.text, window.text
        # What the provider's pages do wrong is not ours.
        window.complaints.clear()
        web.look(window, "provider-back")
        given = app.exchange(answer(allow(window, app))["code"])
        assert device_of(web.node.port, given["access_token"]) == "PIGEON"
