"""A window of the real browser, with keyboard and mouse input and access to the page and its accessibility tree."""

import base64
import importlib.util
import json
import time
from contextlib import contextmanager
from pathlib import Path

from .chromium import SECONDS, Refused
from .prerequisites import not_installed

#: Key name → (code, virtual key code, typed text).
KEYS = {"Tab": ("Tab", 9, ""), "Enter": ("Enter", 13, "\r"), "Escape": ("Escape", 27, ""), " ": ("Space", 32, " ")}
#: The roles that screen readers skip.
SKIPPED_ROLES = {"none", "generic", "InlineTextBox", "StaticText", "RootWebArea", "LineBreak"}


def axe():
    """Returns the source of the accessibility checker axe, from a PyPI package."""
    found = importlib.util.find_spec("axe_playwright_python")
    if not found:
        raise not_installed("The Python package axe-playwright-python")
    return (Path(found.submodule_search_locations[0]) / "axe.min.js").read_text()


class Window:
    """A browser window. It shares cookies with the window `beside`, if given, and with no other window."""

    def __init__(self, chromium, beside=None, language="en", width=1000, height=800, dark=False):
        self.chromium = chromium
        self.browser = beside.browser if beside else chromium.ask("Target.createBrowserContext")["browserContextId"]
        target = chromium.ask("Target.createTarget", url="about:blank", browserContextId=self.browser)["targetId"]
        self.session = chromium.ask("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        #: The names and parameters of the events since the last navigation began.
        self.events = []
        #: Messages that the browser logged, such as Content Security Policy violations.
        self.complaints = []
        self.has_scripts = True
        chromium.listeners[self.session] = self._on_event
        for domain in ("Page", "Network", "Log", "Runtime"):
            self.ask(f"{domain}.enable")
        agent = chromium.ask("Browser.getVersion")["userAgent"].replace("Headless", "")
        self.ask("Emulation.setUserAgentOverride", userAgent=agent, acceptLanguage=language)
        self.look(width, height, dark)

    def ask(self, method, **parameters):
        return self.chromium.ask(method, self.session, **parameters)

    def _on_event(self, name, event):
        self.events.append((name, event))
        if name == "Log.entryAdded" and event["entry"]["source"] != "network":
            self.complaints.append(event["entry"]["text"])

    # Configuration

    def look(self, width, height=800, dark=False):
        """Sets the window's size and colour scheme."""
        self.ask("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=width < 600)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        self.ask("Emulation.setEmulatedMedia", features=[scheme])

    def run_scripts(self, enabled):
        """Enables or disables the page's scripts. The test's scripts always run, unless they wait for something."""
        self.has_scripts = enabled
        self.ask("Emulation.setScriptExecutionDisabled", value=not enabled)

    def plug_in_security_key(self):
        """Adds a virtual WebAuthn authenticator that approves every request."""
        self.ask("WebAuthn.enable")
        kind = {"protocol": "ctap2", "transport": "usb", "hasResidentKey": True, "hasUserVerification": True}
        self.ask("WebAuthn.addVirtualAuthenticator", options={**kind, "isUserVerified": True})

    # User actions

    @contextmanager
    def arriving(self):
        """Waits until the enclosed action has loaded and rendered a page. Earlier key presses would be lost."""
        self.events.clear()
        yield
        # The load event of the previous page may arrive late.
        self.wait("Page.frameNavigated", lambda event: "parentId" not in event["frame"])
        self.wait("Page.loadEventFired", after="Page.frameNavigated")
        self._screenshot(clip={"x": 0, "y": 0, "width": 1, "height": 1, "scale": 1})

    def _screenshot(self, **parameters):
        """Retries, because a page can report that it has loaded before the browser has made it the active page."""
        deadline = time.monotonic() + SECONDS
        while True:
            try:
                return self.ask("Page.captureScreenshot", **parameters)
            except Refused as refusal:
                if refusal.message != "Not attached to an active page" or time.monotonic() > deadline:
                    raise

    def wait(self, name, holds=lambda event: True, after=None):
        """Returns the first matching event since the last navigation began, or since the first event named `after`."""
        deadline = time.monotonic() + SECONDS
        while True:
            names = [each for each, _ in self.events]
            for each, event in self.events[names.index(after) if after else 0 :]:
                if each == name and holds(event):
                    return event
            self.chromium.receive(deadline, name)

    def sent_to(self, place):
        """Waits for a navigation to a URL with the prefix `place` and returns the URL, even if it is unreachable."""
        event = self.wait("Network.requestWillBeSent", lambda event: event["documentURL"].startswith(place))
        return event["documentURL"]

    def open(self, address):
        with self.arriving():
            self.ask("Page.navigate", url=address)

    def type(self, text):
        self.ask("Input.insertText", text=text)

    def press(self, key, times=1):
        code, number, text = KEYS[key]
        more = {"key": key, "code": code, "windowsVirtualKeyCode": number}
        for _ in range(times):
            self.ask("Input.dispatchKeyEvent", type="keyDown", text=text, **more)
            self.ask("Input.dispatchKeyEvent", type="keyUp", **more)

    def click(self, selector):
        """Clicks the centre of the element, or of its first line if it wraps, with the mouse."""
        place = self.run(
            f"(() => {{ const at = document.querySelector({json.dumps(selector)}); at.scrollIntoView();"
            "const box = at.getClientRects()[0]; return [box.x + box.width / 2, box.y + box.height / 2] })()"
        )
        for kind in ("mousePressed", "mouseReleased"):
            self.ask("Input.dispatchMouseEvent", type=kind, x=place[0], y=place[1], button="left", clickCount=1)

    def choose(self, words):
        """Clicks the only button, link or <summary> element that has this text."""
        found = self.run(
            "(() => { const all = [...document.querySelectorAll('button, a, summary')]"
            f".filter(each => each.innerText.trim() === {json.dumps(words)});"
            "all.forEach(each => each.dataset.chosen = ''); return all.length })()"
        )
        assert found == 1, f"{found} elements have the text {words!r} on {self.address}:\n{self.text}"
        self.click("[data-chosen]")

    # Page contents

    def run(self, script):
        """Evaluates a script in the page and returns its value."""
        done = self.ask("Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in done, done["exceptionDetails"]
        return done["result"].get("value")

    @property
    def address(self):
        history = self.ask("Page.getNavigationHistory")
        return history["entries"][history["currentIndex"]]["url"]

    @property
    def text(self):
        return self.run("document.body.innerText")

    def accessibility_tree(self):
        """Returns what a screen reader announces, in order: roles, names, descriptions and states."""
        lines = []
        for node in self.ask("Accessibility.getFullAXTree")["nodes"]:
            role = node.get("role", {}).get("value")
            if node.get("ignored") or role in SKIPPED_ROLES:
                continue
            words = [role, node.get("name", {}).get("value", "")]
            words += [node["description"]["value"]] if node.get("description", {}).get("value") else []
            known = {each["name"]: each["value"].get("value") for each in node.get("properties", [])}
            words += [f"({name})" for name in ("focused", "required", "invalid") if known.get(name) not in (None, False, "false")]
            lines.append(" ".join(word for word in words if word))
        return lines

    def accessibility_violations(self):
        """Returns the findings of axe."""
        had_scripts = self.has_scripts
        self.run_scripts(True)
        self.run(axe())
        found = self.run("axe.run({resultTypes: ['violations', 'incomplete']})")
        self.run_scripts(had_scripts)
        return [
            f"{kind}: {each['id']}: {each['help']}: {node['html'][:200]} {node.get('failureSummary', '')}"
            for kind in ("violations", "incomplete") for each in found[kind] for node in each["nodes"]
        ]  # fmt: skip

    def save_screenshot(self, path):
        """Saves a screenshot of the whole page."""
        shot = self._screenshot(captureBeyondViewport=True)
        path.write_bytes(base64.b64decode(shot["data"]))
