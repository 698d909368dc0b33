"""An administrator who operates the console in Chromium."""

import json

from .console import CONSOLE

#: Markup that would add an element of the class `injected`, inside or outside an attribute.
HOSTILE_MARKUP = "\"'><img class=injected src=x>&amp;"


class Administrator:
    """A signed-in user with a browser window."""

    def __init__(self, console, role="owner", name=None):
        self.console = console
        self.session = console.sign_in(role, name)
        self.window = console.window(self.session)

    @property
    def text(self):
        return self.window.run("document.querySelector('main').innerText")

    @property
    def rows(self):
        return self.window.run("[...document.querySelectorAll('main tbody tr')].map(row => row.innerText)")

    @property
    def secret(self):
        return self.window.run("document.querySelector('#secret').innerText")

    def open(self, path):
        self.window.open(f"{CONSOLE}/{path}")

    def follow(self, label, row=""):
        """Clicks the only link with this label, in the row that contains `row` if that is given."""
        found = self.window.run(
            "[...document.querySelectorAll('main a')]"
            f".filter(link => link.innerText.trim() === {json.dumps(label)}"
            f" && (link.closest('tr, li') ?? link).innerText.includes({json.dumps(row)}))"
            ".map(link => link.dataset.chosen = '').length"
        )
        assert found == 1, f"{found} links are labelled {label!r}:\n{self.text}"
        with self.window.arriving():
            self.window.click("[data-chosen]")

    def submit(self, **values):
        """Fills in the page's form and sends it. True checks a box. Returns the text of the next page."""
        for name, value in values.items():
            attribute = "checked" if value is True else "value"
            self.window.run(f"document.querySelector('main [name={name}]').{attribute} = {json.dumps(value)}")
        with self.window.arriving():
            self.window.click("main form button")
        return self.text

    def act(self, label, row="", **values):
        """Opens the form of an action, checks it, and sends it. Returns the text of the result."""
        self.follow(label, row)
        self.check("form-" + self.window.address.removeprefix(f"{CONSOLE}/").partition("?")[0].replace("/", "-"))
        return self.submit(**values)

    def check(self, name):
        assert self.window.run("document.querySelectorAll('.injected').length") == 0, name
        for width, dark in ((390, False), (390, True), (1280, True), (1280, False)):
            self.window.look(width, dark=dark)
            self.console.look(self.window, f"{name}-{width}-{'dark' if dark else 'light'}")
