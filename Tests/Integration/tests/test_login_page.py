"""The login page in a real browser: what people see, hear and press there, and what other sites can do to them."""

import html

import pytest

from harness.browser import answer
from harness.matrix import Client
from harness.web import NEIGHBOUR, SERVER, STRANGER, Web

from .test_oauth import PASSWORD, App, device_of

#: For each, what its browser speaks, how its window is, and where its app waits for the answer.
PEOPLE = (
    ("en", {"width": 1000}, App.site),
    ("de", {"width": 340, "dark": True}, App.program),
    ("zh", {"width": 340}, App.system),
)


def log_in(window, *words):
    """Fills in the form with nothing but keys."""
    window.type(words[0])
    for word in words[1:]:
        window.press("Tab")
        window.type(word)
    with window.arriving():
        window.press("Enter")


def allow(window, app):
    """Lets an app in by the first thing that a key leads to, and returns where the browser is sent."""
    window.news.clear()
    window.press("Tab")
    window.press("Enter")
    return window.sent_to(app.redirect)


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_login_page_works_in_three_languages_by_keyboard_without_scripts(context):
    with Web(context) as web:
        Client.register(web.node.port, "anna", PASSWORD).close()
        web.sites.moved[App.site] = "https://elsewhere.example/"
        for language, look, redirect in PEOPLE:
            app = App([web.node.port], language.upper(), redirect)
            window = web.window(language=language, **look)
            window.run_scripts(False)
            window.open(app.address())
            web.look(window, f"login-{language}")
            log_in(window, "anna", "wrong")
            web.look(window, f"login-{language}-wrong")
            # The name stays, and the password is asked for at once.
            log_in(window, PASSWORD)
            web.look(window, f"login-{language}-question")
            told = answer(allow(window, app))
            if redirect in web.sites.moved:
                window.sent_to(web.sites.moved[redirect])
            assert device_of(web.node.port, app.exchange(told["code"])["access_token"]) == app.device


@pytest.mark.timeout(180)
def test_login_page_works_with_a_screen_reader_and_can_be_cancelled(context):
    with Web(context) as web:
        Client.register(web.node.port, "anna", PASSWORD).close()
        app = App([web.node.port], "PIGEON", App.site)
        window = web.window()
        window.open(app.address())
        assert [line for line in window.heard() if line.startswith(("heading", "textbox", "button"))] == [
            "heading Sign in to warbler.test",
            "textbox Username (focused) (required)",
            "textbox Password (required)",
            "button Sign in",
            "button Create account",
            "button Cancel",
        ]
        with window.arriving():
            window.choose("Create account")
        assert "textbox Username (focused) (required)" in window.heard(), window.heard()
        with window.arriving():
            window.choose("Sign in instead")
        log_in(window, "anna", "wrong")
        wrong = "Incorrect username or password."
        assert f"textbox Password {wrong} (focused) (required) (invalid)" in window.heard(), window.heard()
        # Cancel asks for nothing to be filled in.
        window.press("Tab", 3)
        window.news.clear()
        window.press("Enter")
        assert answer(window.sent_to(app.redirect))["error"] == "access_denied"


class Foreign(App):
    """Somebody's who takes the name of another app."""

    website, site, system = STRANGER, f"{STRANGER}/in", "example.evil:/in"


def form(action, fields):
    """A page of somebody else whose one button sends this to the server."""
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
        # She is logged in now, and only asked.
        anna.open(app.address())
        assert app.redirect in anna.text, anna.text
        # Nobody else can read it. Should they know it all the same, they have no use for it.
        stolen = {"login": anna.run("document.querySelector('[name=login]').value"), "answer": "allow"}

        def press(window):
            with window.arriving():
                window.click("button")
            assert "page has expired" in window.text, f"{window.address} {window.text}"

        for site in (STRANGER, NEIGHBOUR):
            pages[f"{site}/"] = form(anna.address.partition("?")[0], stolen)
            pages[f"{site}/frame"] = f'<!doctype html><iframe src="{html.escape(app.address())}"></iframe>'
            tab = web.window(beside=anna)
            tab.open(f"{site}/")
            press(tab)
            tab.open(f"{site}/frame")
            failed = [event["errorText"] for name, event in tab.news if name == "Network.loadingFailed"]
            assert failed == ["net::ERR_BLOCKED_BY_RESPONSE"], f"it stands in a frame of {site}"
        thief = web.window()
        thief.open(app.address())
        for name, value in stolen.items():
            thief.run(f"document.querySelector('[name={name}]').value = '{value}'")
            thief.run("document.querySelectorAll('input').forEach(each => each.required = false)")
        press(thief)

        # Who follows a link is asked, too, and told where the answer would go.
        pages[f"{STRANGER}/link"] = f'<!doctype html><a href="{html.escape(Foreign([port], "X", Foreign.site).address())}">!</a>'
        tab.open(f"{STRANGER}/link")
        with tab.arriving():
            tab.click("a")
        assert tab.address.startswith(SERVER) and Foreign.site in tab.text, tab.text
        tab.open(app.address(redirect_uri=Foreign.site))
        assert tab.address.startswith(SERVER) and Foreign.site not in tab.text, tab.text
        assert not [asked for asked in web.sites.asked if asked[1].startswith(Foreign.site)], "somebody got an answer"

        # A neighbour leaves a cookie of the same name for the whole site: she goes on as if there were none.
        name = anna.ask("Network.getCookies", urls=[SERVER])["cookies"][0]["name"]
        cookie = f"{name}={'A' * 43}; domain=example.org; path=/_matrix; secure"
        pages[f"{NEIGHBOUR}/cookie"] = f"<!doctype html><script>document.cookie = '{cookie}'</script>"
        tab.open(f"{NEIGHBOUR}/cookie")
        assert "code" in answer(allow(anna, app))
