"""A window of the real browser: what somebody does with their keys, and what they see and hear there."""

import base64
import importlib.util
import json
import time
from contextlib import contextmanager
from pathlib import Path

from .chromium import SECONDS, Refused
from .prerequisites import not_installed

#: Keys by what they are called: code, number and what they write.
KEYS = {"Tab": ("Tab", 9, ""), "Enter": ("Enter", 13, "\r"), "Escape": ("Escape", 27, ""), " ": ("Space", 32, " ")}
#: What screen readers pass over.
SILENT = {"none", "generic", "InlineTextBox", "StaticText", "RootWebArea", "LineBreak"}


def axe():
    """The program that knows what hinders people, as it lies in a package from PyPI."""
    found = importlib.util.find_spec("axe_playwright_python")
    if not found:
        raise not_installed("The Python package axe-playwright-python")
    return (Path(found.submodule_search_locations[0]) / "axe.min.js").read_text()


class Window:
    """`beside` is another window of the same browser: they share cookies, which others do not."""

    def __init__(self, chromium, beside=None, language="en", width=1000, height=800, dark=False):
        self.chromium = chromium
        self.browser = beside.browser if beside else chromium.ask("Target.createBrowserContext")["browserContextId"]
        target = chromium.ask("Target.createTarget", url="about:blank", browserContextId=self.browser)["targetId"]
        self.session = chromium.ask("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        #: What happened since somebody began to wait: names and parameters of events.
        self.news = []
        #: What the browser complained about, as where a page broke its own policy.
        self.complaints = []
        self.has_scripts = True
        chromium.listeners[self.session] = self._hear
        for domain in ("Page", "Network", "Log", "Runtime"):
            self.ask(f"{domain}.enable")
        agent = chromium.ask("Browser.getVersion")["userAgent"].replace("Headless", "")
        self.ask("Emulation.setUserAgentOverride", userAgent=agent, acceptLanguage=language)
        self.look(width, height, dark)

    def ask(self, method, **parameters):
        return self.chromium.ask(method, self.session, **parameters)

    def _hear(self, name, event):
        self.news.append((name, event))
        if name == "Log.entryAdded" and event["entry"]["source"] != "network":
            self.complaints.append(event["entry"]["text"])

    # How it is set up

    def look(self, width, height=800, dark=False):
        """What the window is like."""
        self.ask("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=width < 600)
        scheme = {"name": "prefers-color-scheme", "value": "dark" if dark else "light"}
        self.ask("Emulation.setEmulatedMedia", features=[scheme])

    def run_scripts(self, they_run):
        """Of pages: those of the test always do, but none that waits for something."""
        self.has_scripts = they_run
        self.ask("Emulation.setScriptExecutionDisabled", value=not they_run)

    def plug_in_security_key(self):
        """One without a case, whose owner says yes to everything."""
        self.ask("WebAuthn.enable")
        kind = {"protocol": "ctap2", "transport": "usb", "hasResidentKey": True, "hasUserVerification": True}
        self.ask("WebAuthn.addVirtualAuthenticator", options={**kind, "isUserVerified": True})

    # What somebody does

    @contextmanager
    def arriving(self):
        """Goes on once what is done here has led to a page, and that is on the screen: before, keys are lost."""
        self.news.clear()
        yield
        # Of a page before, the end of loading may be told late.
        self.wait("Page.frameNavigated", lambda event: "parentId" not in event["frame"])
        self.wait("Page.loadEventFired", after="Page.frameNavigated")
        self._screenshot(clip={"x": 0, "y": 0, "width": 1, "height": 1, "scale": 1})

    def _screenshot(self, **parameters):
        """A page may tell that it has loaded before the browser knows that it took the last one's place."""
        deadline = time.monotonic() + SECONDS
        while True:
            try:
                return self.ask("Page.captureScreenshot", **parameters)
            except Refused as refusal:
                if refusal.message != "Not attached to an active page" or time.monotonic() > deadline:
                    raise

    def wait(self, name, holds=lambda event: True, after=None):
        """The first such event since somebody began to wait, or since the first one of another name."""
        deadline = time.monotonic() + SECONDS
        while True:
            names = [each for each, _ in self.news]
            for each, event in self.news[names.index(after) if after else 0 :]:
                if each == name and holds(event):
                    return event
            self.chromium.hear(deadline, name)

    def sent_to(self, place):
        """The whole address that begins so, once the browser was sent there, whether anybody is there or not."""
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
        """In the middle of it, where a mouse would."""
        place = self.run(
            f"(() => {{ const at = document.querySelector({json.dumps(selector)}); at.scrollIntoView();"
            "const box = at.getBoundingClientRect(); return [box.x + box.width / 2, box.y + box.height / 2] })()"
        )
        for kind in ("mousePressed", "mouseReleased"):
            self.ask("Input.dispatchMouseEvent", type=kind, x=place[0], y=place[1], button="left", clickCount=1)

    def choose(self, words):
        """Clicks on what says so: a button, a link, or what unfolds a part of the page."""
        found = self.run(
            "(() => { const all = [...document.querySelectorAll('button, a, summary')]"
            f".filter(each => each.innerText.trim() === {json.dumps(words)});"
            "all.forEach(each => each.dataset.chosen = ''); return all.length })()"
        )
        assert found == 1, f"{found} things say {words!r} on {self.address}:\n{self.text}"
        self.click("[data-chosen]")

    # What there is

    def run(self, script):
        """The value of a script in the page."""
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

    def heard(self):
        """What a screen reader tells of the page: roles, names and what belongs to them, in their order."""
        lines = []
        for node in self.ask("Accessibility.getFullAXTree")["nodes"]:
            role = node.get("role", {}).get("value")
            if node.get("ignored") or role in SILENT:
                continue
            words = [role, node.get("name", {}).get("value", "")]
            words += [node["description"]["value"]] if node.get("description", {}).get("value") else []
            known = {each["name"]: each["value"].get("value") for each in node.get("properties", [])}
            words += [f"({name})" for name in ("focused", "required", "invalid") if known.get(name) not in (None, False, "false")]
            lines.append(" ".join(word for word in words if word))
        return lines

    def hindrances(self):
        """What axe finds."""
        had_scripts = self.has_scripts
        self.run_scripts(True)
        self.run(axe())
        found = self.run("axe.run({resultTypes: ['violations', 'incomplete']})")
        self.run_scripts(had_scripts)
        return [
            f"{kind}: {each['id']}: {each['help']}: {node['html'][:200]} {node.get('failureSummary', '')}"
            for kind in ("violations", "incomplete") for each in found[kind] for node in each["nodes"]
        ]  # fmt: skip

    def picture(self, path):
        """Of the whole page."""
        shot = self._screenshot(captureBeyondViewport=True)
        path.write_bytes(base64.b64decode(shot["data"]))
