"""The login page in a real browser: appearance, screen reader and keyboard use, and cross-site attacks."""

import html

import pytest

from harness.browser import redirect_parameters
from harness.defaults import PASSWORD
from harness.login_pages import BROWSER_PROFILES, allow, log_in
from harness.matrix import Client
from harness.oauth import App, device_of
from harness.web import ATTACKER, NEIGHBOUR, SERVER, Web


@pytest.mark.timeout(180)
def test_login_page_works_in_three_languages_by_keyboard_without_scripts(context):
    with Web(context) as web:
        Client.register(web.node.port, "anna", PASSWORD).close()
        web.sites.moved[App.site] = "https://elsewhere.example/"
        for language, window_options, redirect in BROWSER_PROFILES:
            app = App([web.node.port], language.upper(), redirect)
            window = web.window(language=language, **window_options)
            window.run_scripts(False)
            window.open(app.address())
            web.look(window, f"login-{language}")
            log_in(window, "anna", "wrong")
            web.look(window, f"login-{language}-wrong")
            # The form keeps the username and focuses the password field.
            log_in(window, PASSWORD)
            web.look(window, f"login-{language}-question")
            parameters = redirect_parameters(allow(window, app))
            if redirect in web.sites.moved:
                window.sent_to(web.sites.moved[redirect])
            assert device_of(web.node.port, app.exchange(parameters["code"])["access_token"]) == app.device


@pytest.mark.timeout(180)
def test_login_page_works_with_a_screen_reader_and_can_be_cancelled(context):
    with Web(context) as web:
        Client.register(web.node.port, "anna", PASSWORD).close()
        app = App([web.node.port], "PIGEON", App.site)
        window = web.window()
        window.open(app.address())
        assert [line for line in window.accessibility_tree() if line.startswith(("heading", "textbox", "button"))] == [
            "heading Sign in to warbler.test",
            "textbox Username or email address (focused) (required)",
            "textbox Password (required)",
            "button Sign in",
            "button Create account",
            "button Cancel",
        ]
        with window.arriving():
            window.choose("Create account")
        assert "textbox Username (focused) (required)" in window.accessibility_tree(), window.accessibility_tree()
        with window.arriving():
            window.choose("Sign in instead")
        log_in(window, "anna", "wrong")
        wrong = "Incorrect username or password."
        assert f"textbox Password {wrong} (focused) (required) (invalid)" in window.accessibility_tree(), window.accessibility_tree()
        # Cancel works although required fields are empty.
        window.press("Tab", 3)
        window.events.clear()
        window.press("Enter")
        assert redirect_parameters(window.sent_to(app.redirect))["error"] == "access_denied"


class ImpostorApp(App):
    """An attacker's app that uses the name of another app."""

    website, site, system = ATTACKER, f"{ATTACKER}/in", "example.evil:/in"


def form(action, fields):
    """Returns an attacker's page with one button that posts `fields` to `action`."""
    inputs = "".join(f'<input name="{name}" value="{html.escape(value)}">' for name, value in fields.items())
    return f'<!doctype html><form method="post" action="{action}">{inputs}<button>Win a prize</button></form>'


@pytest.mark.timeout(180)
def test_login_page_resists_cross_site_forms_frames_links_and_stolen_logins(context):
    with Web(context) as web:
        port, pages = web.node.port, web.sites.pages
        Client.register(port, "anna", PASSWORD).close()
        app = App([port], "PIGEON", App.site)
        anna = web.window()
        anna.open(app.address())
        log_in(anna, "anna", PASSWORD)
        allow(anna, app)
        anna.wait("Page.frameNavigated", lambda event: event["frame"]["url"].startswith(app.redirect))
        # Anna is now logged in, so the page only asks for consent.
        anna.open(app.address())
        assert app.redirect in anna.text, anna.text
        # Other sites cannot read this value, and it must be useless to an attacker who obtains it anyway.
        stolen = {"login": anna.run("document.querySelector('[name=login]').value"), "answer": "allow"}

        def press(window):
            with window.arriving():
                window.click("button")
            assert "page has expired" in window.text, f"{window.address} {window.text}"

        for site in (ATTACKER, NEIGHBOUR):
            pages[f"{site}/"] = form(anna.address.partition("?")[0], stolen)
            pages[f"{site}/frame"] = f'<!doctype html><iframe src="{html.escape(app.address())}"></iframe>'
            tab = web.window(beside=anna)
            tab.open(f"{site}/")
            press(tab)
            tab.open(f"{site}/frame")
            failed = [event["errorText"] for name, event in tab.events if name == "Network.loadingFailed"]
            assert failed == ["net::ERR_BLOCKED_BY_RESPONSE"], f"the page was loaded in a frame of {site}"
        attacker = web.window()
        attacker.open(app.address())
        for name, value in stolen.items():
            attacker.run(f"document.querySelector('[name={name}]').value = '{value}'")
            attacker.run("document.querySelectorAll('input').forEach(each => each.required = false)")
        press(attacker)

        # A user who follows a link is also asked for consent, and sees the redirect URI.
        pages[f"{ATTACKER}/link"] = f'<!doctype html><a href="{html.escape(ImpostorApp([port], "X", ImpostorApp.site).address())}">!</a>'
        tab.open(f"{ATTACKER}/link")
        with tab.arriving():
            tab.click("a")
        assert tab.address.startswith(SERVER) and ImpostorApp.site in tab.text, tab.text
        tab.open(app.address(redirect_uri=ImpostorApp.site))
        assert tab.address.startswith(SERVER) and ImpostorApp.site not in tab.text, tab.text
        assert not [request for request in web.sites.requests if request[1].startswith(ImpostorApp.site)], (
            "the browser was redirected to the attacker's site"
        )

        # A sibling subdomain sets a cookie with the same name for the whole domain, which must have no effect.
        name = anna.ask("Network.getCookies", urls=[SERVER])["cookies"][0]["name"]
        cookie = f"{name}={'A' * 43}; domain=example.org; path=/_matrix; secure"
        pages[f"{NEIGHBOUR}/cookie"] = f"<!doctype html><script>document.cookie = '{cookie}'</script>"
        tab.open(f"{NEIGHBOUR}/cookie")
        assert "code" in redirect_parameters(allow(anna, app))
