"""Somebody with a role at their own desk: a home folder, a browser, an authenticator app, and `warbler`.

    node = context.node(settings={"server": PUBLIC}).start()
    sam = Desk(context, node, "sam").hire("support").log_in()
    sam.cli("user", "unlock", "anna")
"""

import hmac
import json
import os
import re
import subprocess
import time
from base64 import b32decode

from .browser import Browser
from .node import SERVER_NAME, binary
from .wire import Connection

PASSWORD = "a long password"
#: For the section `server` of the nodes: without a public address there is no login page.
PUBLIC = {"public_base_url": "https://chat.example.org"}
PREFIX = "/_matrix/client/unstable/warbler/"


def six_digits(secret, steps=0):
    """What an authenticator app shows that has read this secret, so many half-minutes from now (RFC 6238)."""
    key = b32decode(secret.replace(" ", "").ljust(32, "="))
    digest = hmac.digest(key, (int(time.time() // 30) + steps).to_bytes(8, "big"), "sha1")
    start = digest[-1] & 15
    number = int.from_bytes(digest[start : start + 4], "big") & 0x7FFFFFFF
    return f"{number % 10**6:06}"


def codes_on(page):
    """What a page shows to be copied."""
    return re.findall(r"<code[^>]*>([^<]*)</code>", page.body.decode())


class Desk:
    """`server` is what follows `warbler login`, `wrapper` what stands before `warbler`."""

    def __init__(self, context, node, name, server=None, wrapper=()):
        self.node, self.name, self.password = node, name, PASSWORD
        self.user = f"@{name}:{SERVER_NAME}"
        self.server, self.wrapper = server, list(wrapper)
        self.home = context.scratch / f"home-{name}"
        self.home.mkdir(exist_ok=True)
        #: The login, and a folder for each server.
        self.state = self.home / ".local/state/warbler"
        #: For logins after the first: the app's next code is half a minute away.
        self.recovery_codes = []

    def hire(self, role):
        """Makes the account and gives it its role, on the machine."""
        self.node.create_account(self.name, self.password)
        self.node.cli("role", "assign", self.name, role)
        return self

    def start(self, *words):
        """`warbler`, running."""
        return subprocess.Popen(
            [*self.wrapper, binary("warbler"), *words], env={"HOME": str(self.home), "PATH": os.environ["PATH"]},
            cwd=self.home, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
        )  # fmt: skip

    @staticmethod
    def finish(process, input=None, check=True, timeout=60):
        try:
            out, errors = process.communicate(input, timeout)
        finally:
            process.kill()
        assert not check or process.returncode == 0, f"{process.args} ended with {process.returncode}\n{out}{errors}"
        return subprocess.CompletedProcess(process.args, process.returncode, out, errors)

    def cli(self, *words, **how):
        """As `Node.cli`, with no socket."""
        return self.finish(self.start(*words), **how)

    def json(self, *words, **how):
        return json.loads(self.cli(*words, "--json", **how).stdout)

    # Logging in

    def begin_login(self):
        """`warbler login` that waits for the page's answer, and the address that it shows."""
        process = self.start("login", *(self.server or [self.node.url]))
        for line in process.stdout:
            if "user_code=" in line:
                return process, line.strip()
        raise AssertionError(f"warbler login shows no address\n{self.finish(process, check=False).stderr}")

    def prove(self, address, ports=None):
        """A browser that has shown the password and a second factor, which is set up the first time."""
        browser = Browser(ports or [self.node.port])
        assert browser.open(address).status == 200, browser.page.body
        assert browser.fill(user=self.name, password=self.password).status == 200, browser.page.body
        if secrets := codes_on(browser.page):
            self.recovery_codes = codes_on(browser.fill(code=six_digits(secrets[-1])))
            browser.fill()
        else:
            browser.fill(recovery=self.recovery_codes.pop())
        assert browser.page.status == 200, browser.page.body
        return browser

    def approve(self, address, ports=None):
        """Says yes on the page, and returns what that shows to be typed into the terminal."""
        page = self.prove(address, ports).fill()
        assert page.status == 200, page.body
        return codes_on(page)[0]

    def log_in(self):
        process, address = self.begin_login()
        with process:
            #: The finished `warbler login`.
            self.login = self.finish(process, self.approve(address) + "\n")
        return self

    # Without the program

    @property
    def token(self):
        return json.loads((self.state / "login").read_text())["token"]

    def ask(self, command, arguments=None, node=None, **how):
        return ask(node or self.node, self.token, command, arguments, **how)


def ask(node, token, command, arguments=None, source=None, headers=()):
    """One command as `warbler` sends it, from this address: the status, and the last line of the answer. What got as
    far as the command has 200, and says itself whether it is `ok`."""
    with Connection(node.port, token=token, timeout=60) as connection:
        connection.source = source
        body = {"command": command, "arguments": arguments or {}}
        response = connection.request("POST", PREFIX + "command", body, headers=headers)
    return response.status, json.loads(response.body.splitlines()[-1])
