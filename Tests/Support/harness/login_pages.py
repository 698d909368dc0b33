"""The login, consent and account pages, as a user operates them."""

from .browser import Browser
from .oauth import App
from .remote_cli import PREFIX, PUBLIC
from .web import SERVER

ACCOUNT_PAGE = f"{SERVER}/_matrix/client/unstable/warbler/account"
#: For each user: the browser language, the window options and the app's redirect URI.
BROWSER_PROFILES = (
    ("en", {"width": 1000}, App.site),
    ("de", {"width": 340, "dark": True}, App.program),
    ("zh", {"width": 340}, App.system),
)


def press(window, label):
    """Chooses the control with this label and waits for the next page."""
    with window.arriving():
        window.choose(label)


def log_in(window, *values):
    """Fills in and submits the form with the keyboard only."""
    window.type(values[0])
    for value in values[1:]:
        window.press("Tab")
        window.type(value)
    with window.arriving():
        window.press("Enter")


def allow(window, app):
    """Authorizes an app with the first focusable control, and returns the URL that the browser is redirected to."""
    window.events.clear()
    window.press("Tab")
    window.press("Enter")
    return window.sent_to(app.redirect)


def open_my_account(node, name, password, recovery=None):
    """Logs in to the account page."""
    browser = Browser([node.port])
    browser.open(PUBLIC["public_base_url"] + PREFIX + "account")
    browser.fill(user=name, password=password)
    if recovery:
        browser.fill(recovery=recovery)
    assert browser.follow("").status == 200
    return browser
