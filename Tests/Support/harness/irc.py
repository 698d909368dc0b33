"""The IRC server ngIRCd, a minimal IRC client, and the bridge heisenbridge."""

import os
import socket
import subprocess
import sys
from pathlib import Path

from .eventually import eventually
from .node import free_port
from .prerequisites import not_installed, unpacked_command

_CONFIG = """[Global]
Name = irc.test.local
Info = Test
Listen = 127.0.0.1
Ports = {port}
MotdPhrase = Test
[Limits]
MaxConnectionsIP = 0
MaxPenaltyTime = 0
[Options]
PAM = no
Ident = no
DNS = no
"""


def _start(context, name, command, ready, **options):
    """Starts a program, waits until its output contains `ready`, and returns the process."""
    log = context.scratch / f"{name}.log"
    with log.open("wb") as output:
        process = subprocess.Popen(command, cwd=context.scratch, stdout=output, stderr=output, **options)
    context.cleanup.enter_context(process)
    context.cleanup.callback(process.kill)

    def output():
        assert process.poll() is None, log.read_text()
        return log.read_text()

    eventually(output, f"{name} is ready", until=lambda text: ready in text)
    return process


def start_irc_server(context):
    """Starts ngIRCd and returns its port."""
    port, config = free_port(), context.scratch / "ngircd.conf"
    config.write_text(_CONFIG.format(port=port))
    command = [*unpacked_command("usr/sbin/ngircd", "ngircd"), "--nodaemon", "--config", config]
    _start(context, "ngircd", command, "Now listening on")
    return port


class IRCUser:
    """A connection to an IRC server that has joined one channel."""

    def __init__(self, context, port, nick, channel):
        self.channel = channel
        self._socket = context.cleanup.enter_context(socket.create_connection(("127.0.0.1", port), 60))
        self._lines = context.cleanup.enter_context(self._socket.makefile(encoding="utf-8"))
        self._send(f"NICK {nick}\r\nUSER {nick} 0 * :{nick}")
        self.receive("001")
        self._send(f"JOIN {channel}")
        self.receive("JOIN")

    def _send(self, line):
        self._socket.sendall(f"{line}\r\n".encode())

    def say(self, text):
        self._send(f"PRIVMSG {self.channel} :{text}")

    def receive(self, command):
        """Waits for the next line with this command, and returns the sender's nick and the last parameter."""
        for line in self._lines:
            prefix, found, rest = (line.rstrip("\n").split(" ", 2) + [""])[:3]
            if prefix == "PING":
                self._send(f"PONG {found}")
            elif found == command:
                return prefix.removeprefix(":").partition("!")[0], rest.partition(":")[2]
        raise AssertionError("the IRC server closed the connection")


class Heisenbridge:
    """The bridge, and the registration file that it generates. The bridge listens on `address`."""

    def __init__(self, context, address="127.0.0.1"):
        folder = Path(sys.prefix) / "heisenbridge"
        if not folder.exists():
            raise not_installed("heisenbridge")
        self.context, self.registration, self.process = context, context.scratch / "heisenbridge.yaml", None
        self._environment = {**os.environ, "PYTHONPATH": str(folder)}
        self._command = [sys.executable, "-m", "heisenbridge", "-v", "--config", self.registration]
        generate = [*self._command, "--generate", "--listen-address", address, "--listen-port", str(free_port())]
        subprocess.run(generate, env=self._environment, check=True, capture_output=True)

    def start(self, homeserver, owner):
        command = [*self._command, "--owner", owner, homeserver]
        self.process = _start(self.context, "heisenbridge", command, "bridge is now running", env=self._environment)
