"""A cluster whose admin console can be used through Chromium or through plain HTTP requests.

    console = ConsoleCluster(context)
    owner = console.sign_in("owner")
    assert "Node b is drained" in owner.submit("cluster/drain?name=b").text
    window = console.window(owner, "cluster")
    console.look(window, "cluster")
"""

import html
import re
from urllib.parse import urlencode, urljoin

from .browser import Browser
from .cluster import Cluster
from .remote_cli import PREFIX, RemoteUser, recovery_codes_on, totp_code
from .web import SERVER, Web
from .wire import Connection

CONSOLE = f"{SERVER}/console"
LOGIN = f"{SERVER}{PREFIX}console"
ROLES = "owner administrator operator moderator auditor support".split()


class Page:
    """A response of the console. `text` is the visible text of the main part, and `links` are its addresses."""

    def __init__(self, response):
        self.status, self.headers, self.html = response.status, response.headers, response.body.decode()
        main = self.html.partition("<main")[2].partition(">")[2].partition("</main>")[0]
        main = main.partition('<div id="content">')[2] or main
        self.text = " ".join(html.unescape(re.sub(r"<[^>]*>", " ", main.replace("<wbr>", ""))).split())
        self.links = [html.unescape(link) for link in re.findall(r'href="([^"]*)"', main)]

    @property
    def menu(self):
        """The labels of the sidebar."""
        sidebar = re.search(r'(?s)<nav class="sidebar".*?</nav>', self.html)[0]
        return re.findall(r"</svg>([^<]+)</a>", sidebar)

    @property
    def asks_for_login(self):
        return self.status == 303 and self.headers["location"] == f"{PREFIX}console"


class Session:
    """A console session without a browser. Successive requests go to successive running nodes."""

    def __init__(self, console, account, cookies):
        self.console, self.account, self.cookies = console, account, dict(cookies)
        self.user = account.user
        self._requests = 0
        self._token = None

    def request(self, method, path, body=None, headers=(), node=None, source=None):
        """Sends a request for a path below /console/."""
        self._requests += 1
        running = self.console.running()
        node = node or running[self._requests % len(running)]
        cookies = "; ".join(f"{name}={value}" for name, value in self.cookies.items())
        with Connection(node.port, timeout=60) as connection:
            connection.source = source
            headers = [f"Cookie: {cookies}", *headers]
            return Page(connection.request(method, f"/console/{path}", body, headers=headers))

    def get(self, path, **options):
        return self.request("GET", path, **options)

    @property
    def token(self):
        """The CSRF token of the session's forms."""
        self._token = self._token or re.search(r'name="csrf" value="([^"]+)"', self.get("none").html)[1]
        return self._token

    def post(self, path, source=None, **fields):
        """Sends a form as a page of the console would, optionally from the IP address `source`."""
        body = urlencode({"csrf": self.token, **fields}).encode()
        return self.request("POST", path, body, [f"Origin: {SERVER}"], source=source)

    def submit(self, path, **fields):
        """Sends a form, which must succeed or wait for approval."""
        page = self.post(path, **fields)
        assert page.status in (200, 202), f"{path}: {page.status} {page.text}"
        return page


class ConsoleCluster(Cluster):
    """Up to three nodes and Chromium, which reaches the first node, `node`, as chat.example.org. The first node has the
    machine's name, and the others are named b and c. `prepare` can change each node before its first start.
    """

    def __init__(self, context, nodes=3, settings=None, prepare=None):
        self.prepare = prepare
        self.web = Web(context, {"partitions": {"count": 4}, **(settings or {})})
        self.node = self.web.node
        settings = self.node.settings
        self._prepare("a", self.node)
        context.cleanup.enter_context(self.web)
        super().__init__(context, nodes, settings, first_node=self.node)

    def make(self, name):
        return self._prepare(name, super().make(name))

    def _prepare(self, name, node):
        if self.prepare:
            self.prepare(name, node)
        node.write_config()
        return node

    def create(self, role, name=None):
        """Creates an account with a role. Its name is the role's unless `name` is given."""
        return RemoteUser(self.context, self.node, name or role).create_with_role(role)

    def sign_in(self, role, name=None):
        """Creates an account with a role, and signs it in."""
        return self.session(self.create(role, name))

    def session(self, account):
        """Signs an account in with its password and a second factor. The first call sets up TOTP."""
        browser = Browser([node.port for node in self.running()])
        assert browser.open(LOGIN).status == 200, browser.page.body
        assert browser.fill(user=account.name, password=account.password).status == 200, browser.page.body
        if account.recovery_codes:
            browser.fill(recovery=account.recovery_codes.pop())
        else:
            account.totp_secret = recovery_codes_on(browser.page)[-1]
            account.recovery_codes = recovery_codes_on(browser.fill(code=totp_code(account.totp_secret), keep_devices="yes"))
            browser.fill()
        assert browser.page.status == 303, browser.page.body
        assert urljoin(LOGIN, browser.page.headers["location"]) == CONSOLE
        return Session(self, account, browser.cookies)

    def window(self, session, path=None, **look):
        """Returns a Chromium window that has the session's cookies, and opens a path below /console/ in it."""
        window = self.web.window(**{"width": 1280, **look})
        for name, value in session.cookies.items():
            window.ask("Network.setCookie", name=name, value=value, url=SERVER, path="/", secure=True, httpOnly=True,
                       sameSite="Lax")  # fmt: skip
        if path is not None:
            window.open(f"{CONSOLE}/{path}")
        return window

    def look(self, window, name):
        """Like `Web.look`, and also checks that the page fits the window and has contacted no other host."""
        self.web.look(window, name)
        width, needed = window.run("[visualViewport.width * visualViewport.scale, document.documentElement.scrollWidth]")
        assert needed <= round(width), f"{name} needs {needed} pixels in a window of {width}"
        requests = [event["request"]["url"] for each, event in window.events if each == "Network.requestWillBeSent"]
        # Chromium draws the icon of a date field from a data URL.
        assert all(url.startswith((f"{SERVER}/", "data:")) for url in requests), requests
