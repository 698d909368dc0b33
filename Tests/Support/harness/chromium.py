"""Debian's Chromium in headless mode, controlled through the DevTools protocol.

Only a real browser can test cross-site cookies, frames, security policies and page layout.
"""

import ctypes
import errno
import fcntl
import json
import os
import select
import signal
import socket
import struct
import subprocess
import time

from .prerequisites import program

#: The timeout for loading a page, which allows for a busy machine.
SECONDS = 60


class Refused(AssertionError):
    """An error response to a DevTools command."""

    def __init__(self, method, message):
        super().__init__(f"{method}: {message}")
        self.message = message


def _netlink_blocker():
    """Returns a function that denies netlink sockets to the calling process and its children.

    Chromium aborts its requests with ERR_NETWORK_CHANGED when netlink reports a new address, and tests that run at the
    same time create network interfaces.
    """
    seccomp = ctypes.CDLL("libseccomp.so.2")
    seccomp.seccomp_init.restype = ctypes.c_void_p
    allow, fail, equals = 0x7FFF_0000, 0x0005_0000 | errno.EAFNOSUPPORT, 4
    rules = ctypes.c_void_p(seccomp.seccomp_init(allow))
    # A `struct scmp_arg_cmp`: the argument's index, the operator, and two 64-bit operands.
    condition = struct.pack("IIQQ", 0, equals, socket.AF_NETLINK, 0)
    call = seccomp.seccomp_syscall_resolve_name(b"socket")
    assert seccomp.seccomp_rule_add_array(rules, fail, call, 1, condition) == 0
    load = seccomp.seccomp_load
    return lambda: load(rules)


class Chromium:
    """One browser process for a test. `places` maps host names to local ports; no other names resolve. `key` is the
    digest of the only public key whose certificates are accepted without a trusted signature.
    """

    def __init__(self, folder, places, key):
        executable = program("chromium")
        rules = [f"MAP {name} 127.0.0.1:{port}" for name, port in places.items()]
        rules += ["EXCLUDE 127.0.0.1", "MAP * ~NOTFOUND"]
        # Chromium reads from descriptor 3 and writes to descriptor 4. It exits when the test closes the pipe.
        reading, self.commands = os.pipe()
        self.responses, writing = os.pipe()
        ends = [fcntl.fcntl(end, fcntl.F_DUPFD, 10) for end in (reading, writing)]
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
                preexec_fn=_netlink_blocker(),
            )  # fmt: skip
        for end in (reading, writing, *ends):
            os.close(end)
        self.number = 0
        self.buffer = b""
        self.listeners = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()
        os.close(self.commands)
        os.close(self.responses)

    def ask(self, method, session=None, **parameters):
        """Sends a command and returns its result. If `session` is given, the command goes to that tab."""
        self.number += 1
        message = {"id": self.number, "method": method, "params": parameters}
        if session:
            message["sessionId"] = session
        data = memoryview(json.dumps(message).encode() + b"\0")
        while data:
            data = data[os.write(self.commands, data) :]
        deadline = time.monotonic() + SECONDS
        while True:
            response = self.receive(deadline, method)
            if response.get("id") == self.number:
                if "error" in response:
                    raise Refused(method, response["error"]["message"])
                return response["result"]

    def receive(self, deadline, what):
        """Returns the next message from the browser. A tab's events are also passed to that tab's listener."""
        while b"\0" not in self.buffer:
            ready = select.select([self.responses], [], [], max(0, deadline - time.monotonic()))[0]
            assert ready, f"the browser took too long: {what}"
            part = os.read(self.responses, 1 << 20)
            assert part, "the browser has exited"
            self.buffer += part
        message, _, self.buffer = self.buffer.partition(b"\0")
        message = json.loads(message)
        if "method" in message and (listener := self.listeners.get(message.get("sessionId"))):
            listener(message["method"], message["params"])
        return message
