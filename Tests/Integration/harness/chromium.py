"""Debian's Chromium without a screen, driven by a test through its DevTools protocol.

Cookies across sites, frames, policies and what a page looks like are the browser's business: here is a real one.
"""

import fcntl
import json
import os
import select
import signal
import subprocess
import time

from .prerequisites import program

#: What a busy machine may take for a page.
SECONDS = 60


class Refused(AssertionError):
    """The browser did not do what it was asked to."""

    def __init__(self, method, message):
        super().__init__(f"{method}: {message}")
        self.message = message


class Chromium:
    """One process for a test. `places` says at which ports of this machine names are found; nobody else is called.
    `key` is the digest of the one key that it takes certificates of without knowing who signed them."""

    def __init__(self, folder, places, key):
        executable = program("chromium")
        rules = [f"MAP {name} 127.0.0.1:{port}" for name, port in places.items()]
        rules += ["EXCLUDE 127.0.0.1", "MAP * ~NOTFOUND"]
        # It reads descriptor 3 and writes to 4, and ends when the test does.
        theirs, self.commands = os.pipe()
        self.answers, writing = os.pipe()
        ends = [fcntl.fcntl(end, fcntl.F_DUPFD, 10) for end in (theirs, writing)]
        command = [
            executable, "--headless", "--remote-debugging-pipe", f"--user-data-dir={folder}", "--no-sandbox",
            "--no-first-run", "--disable-dev-shm-usage", "--disable-background-networking", "--disable-sync",
            "--disable-component-update", "--disable-gpu", "--hide-scrollbars", "--disable-renderer-backgrounding",
            f"--ignore-certificate-errors-spki-list={key}", f"--host-resolver-rules={','.join(rules)}",
        ]  # fmt: skip
        folder.mkdir()
        with open(folder / "chromium.log", "wb") as log:
            self.process = subprocess.Popen(
                ["bash", "-c", 'exec "$@" 3<&"$0" 4>&"$END"', str(ends[0]), *command],
                env={**os.environ, "END": str(ends[1]), "HOME": str(folder)}, pass_fds=ends,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True,
            )  # fmt: skip
        for end in (theirs, writing, *ends):
            os.close(end)
        self.number = 0
        self.said = b""
        self.listeners = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        os.close(self.commands)
        os.close(self.answers)

    def ask(self, method, session=None, **parameters):
        """Sends a command, to a tab if its session is named, and returns the answer."""
        self.number += 1
        message = {"id": self.number, "method": method, "params": parameters}
        if session:
            message["sessionId"] = session
        data = memoryview(json.dumps(message).encode() + b"\0")
        while data:
            data = data[os.write(self.commands, data) :]
        deadline = time.monotonic() + SECONDS
        while True:
            answer = self.hear(deadline, method)
            if answer.get("id") == self.number:
                if "error" in answer:
                    raise Refused(method, answer["error"]["message"])
                return answer["result"]

    def hear(self, deadline, what):
        """The next thing that it says. What happens in a tab is also told to who listens there."""
        while b"\0" not in self.said:
            ready = select.select([self.answers], [], [], max(0, deadline - time.monotonic()))[0]
            assert ready, f"the browser took too long: {what}"
            part = os.read(self.answers, 1 << 20)
            assert part, "the browser has ended"
            self.said += part
        message, _, self.said = self.said.partition(b"\0")
        message = json.loads(message)
        if "method" in message and (listener := self.listeners.get(message.get("sessionId"))):
            listener(message["method"], message["params"])
        return message
