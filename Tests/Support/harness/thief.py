"""An attacker who copied a stopped node's data directory and root key, and forges credentials with the server keys.

Specs/Formats/AccessToken.md describes the credentials.

    thief = Thief(context, node)
    assert not thief.can_sign_in(other.port, "@olga:example.org")
"""

import base64
import hashlib
import hmac
import os
import shutil
import time
from urllib.parse import urlencode

from . import content_encryption, file_encryption
from .browser import Browser
from .remote_cli import PREFIX, PUBLIC
from .wire import Connection

PEPPER_ID, TOKEN_KEY_ID = 2, 3


def varint(number):
    return bytes([number]) if number < 128 else bytes([number & 127 | 128]) + varint(number >> 7)


def string(text):
    return varint(len(text.encode())) + text.encode()


def _base64(data):
    return base64.urlsafe_b64encode(data).decode().rstrip("=")


def _sha256(text):
    return hashlib.sha256(text.encode()).digest()


def _now():
    return int(time.time() * 1_000)


def authenticated(user, version, milliseconds=None):
    """Returns the record of a login that a cookie, a login form and an authorization code contain."""
    return string(user) + varint(version) + varint(milliseconds or _now()) + b"\1"


def recovery_link(user, version):
    """Returns the payload of an account recovery link."""
    return b"\2" + string(user) + b"\0" + varint(version)


class Key:
    """A server key, or a key that is derived from one."""

    def __init__(self, secret):
        self.secret = secret

    def derive(self, purpose, number=None):
        info = f"warbler/{purpose}/1".encode() + (b"" if number is None else number.to_bytes(8, "big"))
        return Key(hmac.digest(self.secret, info + b"\1", "sha256"))

    def seal(self, payload):
        """Returns an envelope that expires in five minutes."""
        nonce, aes = os.urandom(12), file_encryption.AES
        plain = (_now() + 300_000).to_bytes(8, "big") + payload
        return _base64(nonce + b"".join(aes.new(self.secret, aes.MODE_GCM, nonce=nonce).encrypt_and_digest(plain)))

    def open(self, envelope):
        """Returns the payload of an envelope. Raises `ValueError` if it was encrypted with another key."""
        data = base64.urlsafe_b64decode(envelope + "==")
        return file_encryption.open_gcm(self.secret, data[:12], data[12:], b"")[8:]


class Thief:
    """The holder of a copy of `node`. Like a node, it has the paths `data` and `key`."""

    def __init__(self, context, node, server=PUBLIC["public_base_url"], timeline=1):
        self.data, self.key = context.scratch / "stolen", context.scratch / "stolen.key"
        shutil.copytree(node.data, self.data, ignore=shutil.ignore_patterns("*.sock"))
        shutil.copy(node.key, self.key)
        #: Key ID → set of keys, for all keys on the disk.
        self.keys = content_encryption.unwrap_all(file_encryption.open_all(self), content_encryption.wrap_keys(self))
        (secret,) = self.keys[TOKEN_KEY_ID]
        self.token_key, self.timeline, self.pages = Key(secret), timeline, server + PREFIX
        self.cookie_prefix = "__Host-warbler-" if server.startswith("https:") else "warbler-"

    def can_sign_in(self, port, user):
        """Returns whether any forged credential is accepted for a user with one of the first password versions."""
        attacks = self.forge_cookie, self.forge_form, self.forge_code, self.forge_recovery_link
        return any(attack(port, user, version) for attack in attacks for version in range(3))

    # Each of these attacks returns whether the server accepted the forgery.

    def forge_cookie(self, port, user, version):
        browser, digest = self._browser(port)
        cookie = self.token_key.derive("browser-session").seal(digest + authenticated(user, version))
        browser.cookies[self.cookie_prefix + "person"] = cookie
        return self._succeeded(browser.open(self.pages + "account"), 200) and user.encode() in browser.page.body

    def forge_form(self, port, user, version):
        browser, digest = self._browser(port)
        payload = digest + string("en") + b"\3\0\1" + authenticated(user, version) + b"\0\0"
        form = self.token_key.derive("login-form").seal(payload)
        return self._succeeded(browser.open(f"{self.pages}continue?login={form}"), 303)

    def forge_code(self, port, user, version):
        fields = {"client_id": "thief", "redirect_uri": "https://evil.example/", "code_verifier": "v" * 43}
        request = _sha256(fields["client_id"]) + string(fields["redirect_uri"]) + b"\0\0"
        request += _sha256(fields["code_verifier"])
        request += string("urn:matrix:client:api:* urn:matrix:client:device:THIEFTHIEF") + b"\0"
        payload = os.urandom(16) + authenticated(user, version) + string("Thief") + request
        code = "wac_" + self.token_key.derive("authorization-code").seal(payload)
        return self._gets_token(port, grant_type="authorization_code", code=code, **fields)

    def forge_recovery_link(self, port, user, version):
        return self.forge_link(port, recovery_link(user, version))

    def forge_link(self, port, payload):
        token = self.token_key.derive("one-time-link", self.timeline).seal(payload)
        return self._succeeded(Browser([port]).open(f"{self.pages}link?token={token}"), 200)

    def forge_cli_login(self, port, user, user_code):
        """Takes over a remote CLI login that `user` has approved."""
        key = self.token_key.derive("cli-login", self.timeline)
        mac = hmac.digest(key.secret, f"warbler/cli-confirmation-code/1{user_code} {user}".encode(), "sha256")
        return self._gets_token(
            port,
            grant_type="urn:ietf:params:oauth:grant-type:device_code",
            device_code=key.derive("cli-device-code").seal(user_code.encode()),
            confirmation_code=base64.b32encode(mac[:5]),
        )

    def export_ticket(self, user, hold, scope):
        """Returns a ticket for the export of a room. `hold` is the result of `warbler hold place`."""
        (pepper,) = self.keys[PEPPER_ID]
        key = file_encryption.hkdf(pepper, b"", b"warbler/hold-export-ticket/1", 32)
        claim = f"{_now() + 300_000}.{scope}"
        fields = user, hold["room_id"], str(hold["placed_at"]), claim
        return f"{claim}.{hmac.digest(key, varint(4) + b''.join(map(string, fields)), 'sha256').hex()}"

    def _browser(self, port):
        browser, secret = Browser([port]), _base64(os.urandom(32))
        browser.cookies[self.cookie_prefix + "login"] = secret
        return browser, _sha256(secret)

    def _gets_token(self, port, **fields):
        with Connection(port) as connection:
            return self._succeeded(connection.request("POST", PREFIX + "token", urlencode(fields).encode()), 200)

    @staticmethod
    def _succeeded(response, status):
        assert response.status in (200, 303, 400), f"the forgery was not examined: {response.status} {response.body}"
        return response.status == status
