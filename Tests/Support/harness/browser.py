"""A minimal browser for the server's pages. It supports cookies and forms, but not JavaScript."""

from html.parser import HTMLParser
from urllib.parse import parse_qs, urlencode, urljoin, urlsplit

from .wire import Connection


class _Form(HTMLParser):
    """A parser for a page's links and for the action, default values and buttons of its form."""

    def __init__(self, text):
        super().__init__()
        self.action, self.fields, self.buttons, self.links = None, {}, [], []
        self.feed(text)

    def handle_starttag(self, tag, attributes):
        named = dict(attributes)
        if tag == "form":
            self.action = named.get("action", "")
        elif tag == "a":
            self.links.append(named.get("href", ""))
        elif tag == "input" and "name" in named:
            self.fields[named["name"]] = named.get("value", "")
        elif tag == "button":
            self.buttons.append({named["name"]: named["value"]} if "name" in named else {})


class Browser:
    """A browser that sends requests to `ports` in rotation, regardless of the host in the URL."""

    def __init__(self, ports):
        self.ports = list(ports)
        self.cookies = {}
        #: Further header lines for every request.
        self.headers = []
        self.address = None
        self.page = None

    def open(self, address):
        """Follows a link."""
        return self._request("GET", address)

    def follow(self, part):
        """Follows the current redirect, or otherwise the only link whose URL contains `part`."""
        if self.page.status in (302, 303):
            return self.open(urljoin(self.address, self.page.headers["location"]))
        links = [link for link in _Form(self.page.body.decode()).links if part in link]
        assert len(links) == 1, (part, self.page.body)
        return self.open(urljoin(self.address, links[0]))

    def fill(self, button=0, **values):
        """Fills in the form and presses a button. The first button is the one that continues."""
        form = _Form(self.page.body.decode())
        fields = {**form.fields, **values, **form.buttons[button]}
        return self._request("POST", urljoin(self.address, form.action), urlencode(fields).encode())

    def post(self, page, **fields):
        """Presses a button of a page that has several forms."""
        return self._request("POST", urljoin(self.address, page), urlencode(fields).encode())

    def send(self, **fields):
        """Posts the fields of one of the page's forms to the page's own URL."""
        return self._request("POST", self.address, urlencode(fields).encode())

    def _request(self, method, address, body=None):
        parts = urlsplit(address)
        self.ports.append(self.ports.pop(0))
        cookies = "; ".join(f"{name}={value}" for name, value in self.cookies.items())
        headers = self.headers + ([f"Cookie: {cookies}"] if cookies else [])
        if method == "POST":
            headers.append(f"Origin: {parts.scheme}://{parts.netloc}")
        with Connection(self.ports[0]) as connection:
            path = f"{parts.path}?{parts.query}" if parts.query else parts.path
            self.page = connection.request(method, path, body, headers=headers)
        self.address = address
        for cookie in filter(None, self.page.headers.get("set-cookie", "").split("\n")):
            name, _, value = cookie.partition(";")[0].partition("=")
            self.cookies[name] = value
        return self.page

    def log_in(self, address, user, password):
        """Logs in, authorizes an app and returns the redirect URL."""
        assert self.open(address).status == 200, self.page.body
        assert self.fill(user=user, password=password).status == 200, self.page.body
        assert self.fill().status == 303, self.page.body
        return self.page.headers["location"]


def redirect_parameters(address):
    """Returns the query parameters of a redirect URL."""
    return {name: values[0] for name, values in parse_qs(urlsplit(address).query).items()}
