"""Logins and token refreshes of the user `anna`, for tests of session lifetimes."""

import re

from . import clock
from .browser import Browser
from .defaults import PASSWORD
from .wire import Connection

BASE = "http://127.0.0.1:8008"
ACCOUNT = f"{BASE}/_matrix/client/unstable/warbler/account"


def client_request(port, method, path, body=None, token=None):
    """Sends one Client-Server API request on a new connection."""
    with Connection(port) as connection:
        return connection.request(method, f"/_matrix/client/{path}", body, token=token)


def log_in_device(port, device, password=PASSWORD):
    """Logs in with a password and requests a refresh token."""
    body = {"type": "m.login.password", "user": "anna", "password": password}
    return client_request(port, "POST", "v3/login", body | {"device_id": device, "refresh_token": True})


def refresh_tokens(port, tokens):
    """Uses the refresh token in the response `tokens`."""
    return client_request(port, "POST", "v3/refresh", {"refresh_token": tokens.json()["refresh_token"]})


def browser_after_password(ports):
    """Returns a browser that has submitted the password on the account page."""
    browser = Browser(ports)
    browser.open(ACCOUNT)
    assert browser.fill(user="anna", password=PASSWORD).status in (200, 303), browser.page.body
    return browser


def restart_later(context, node, minutes):
    """Restarts the node with its clock `minutes` ahead of real time."""
    node.stop()
    node.wrapper = clock.ahead(context, minutes * 60)
    node.start()


def create_app_password(browser):
    page = browser.post("account", do="addAppPassword", name="bot")
    return re.findall(r"<code>(wap-[a-z2-7-]+)</code>", page.body.decode())[0]
