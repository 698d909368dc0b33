"""A browser test of login and account recovery, from an invitation to signing out of all devices."""

import hmac
import json
import time
from base64 import b32decode

import pytest

from harness.browser import redirect_parameters
from harness.defaults import PASSWORD
from harness.login_pages import ACCOUNT_PAGE, allow, log_in, press
from harness.matrix import Refused
from harness.oauth import App, device_of
from harness.web import Web


class AuthenticatorApp:
    """A TOTP generator (RFC 6238) that simulates an authenticator app with a manually entered key."""

    def __init__(self, key):
        self.key = b32decode(key.replace(" ", ""))
        self.last = 0

    def code(self):
        """Returns an unused code. If the current one is used, returns the next, as a fast clock would."""
        self.last = max(int(time.time()) // 30, self.last + 1)
        digest = hmac.digest(self.key, self.last.to_bytes(8, "big"), "sha1")
        start = digest[-1] & 15
        return f"{(int.from_bytes(digest[start:start + 4], 'big') & 0x7FFF_FFFF) % 1_000_000:06}"


@pytest.mark.ci
@pytest.mark.timeout(240)
def test_invited_user_enrols_totp_and_a_passkey_and_recovers_from_a_lost_phone(context):
    with Web(context) as web:
        port = web.node.port
        link = json.loads(web.node.cli("user", "invite", "anna", "--json").stdout)["link"]
        anna = web.window(width=700)
        anna.plug_in_security_key()
        anna.open(link)
        web.look(anna, "1-invitation")
        log_in(anna, "Anna Berg", "password")
        web.look(anna, "2-weak-password")
        log_in(anna, PASSWORD)
        press(anna, "Manage your account")
        web.look(anna, "3-account")

        press(anna, "Set up authenticator app")
        web.look(anna, "4-authenticator")
        phone = AuthenticatorApp(anna.run("document.querySelector('code').innerText"))
        anna.click("#code")
        log_in(anna, "000000")
        web.look(anna, "5-wrong-code")
        log_in(anna, phone.code())
        web.look(anna, "6-recovery-codes")
        recovery_codes = anna.run("[...document.querySelectorAll('li code')].map(each => each.innerText)")
        press(anna, "I have saved my codes")
        press(anna, "Add a passkey or security key")
        web.look(anna, "7-passkey")
        anna.click("#name")
        log_in(anna, "The blue one")
        web.look(anna, "8-account")
        press(anna, "Sign out of this page")
        web.look(anna, "9-logged-out")

        def log_in_app(device, second_step):
            app = App([port], device, App.site)
            anna.open(app.address())
            log_in(anna, "anna", PASSWORD)
            web.look(anna, f"10-{device}")
            second_step()
            token = app.exchange(redirect_parameters(allow(anna, app))["code"])["access_token"]
            assert device_of(port, token) == device
            # Otherwise, the app's page could load late and be mistaken for the next page.
            anna.wait("Page.frameNavigated", lambda event: event["frame"]["url"].startswith(app.redirect))
            anna.open(ACCOUNT_PAGE)
            press(anna, "Sign out of this page")
            return token

        tokens = [
            log_in_app("PHONE", lambda: log_in(anna, phone.code())),
            log_in_app("LAPTOP", lambda: press(anna, "Use a passkey or security key")),
        ]

        # The user has lost both the phone and the security key.
        borrowed = web.window(width=340, dark=True)
        borrowed.open(ACCOUNT_PAGE)
        log_in(borrowed, "anna", PASSWORD)
        borrowed.choose("Use a recovery code")
        borrowed.click("#recovery")
        log_in(borrowed, recovery_codes[3])
        web.look(borrowed, "11-account")
        press(borrowed, "Sign out of all devices")
        web.look(borrowed, "12-logged-out")
        for token in tokens:
            try:
                device_of(port, token)
            except Refused as refused:
                assert refused.errcode == "M_UNKNOWN_TOKEN", refused
            else:
                raise AssertionError("a device is still logged in")
        for window in (anna, borrowed):
            window.open(ACCOUNT_PAGE)
            assert "Sign out" not in window.text, window.text
        log_in(borrowed, "anna", PASSWORD)
        borrowed.choose("Use a recovery code")
        borrowed.click("#recovery")
        log_in(borrowed, recovery_codes[3])
        assert "incorrect or has already been used" in borrowed.text, borrowed.text
