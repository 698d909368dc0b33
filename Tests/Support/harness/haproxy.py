"""Debian's HAProxy, as an ordinary process."""

import re
import subprocess
from pathlib import Path

from .matrix import Client, Refused
from .prerequisites import unpacked_command
from .wire import hosts

PAGE = Path(__file__).resolve().parents[3] / "Specs" / "Install" / "Network.md"

# HAProxy drops log lines when it runs with several threads.
_BASE_CONFIG = """global
    nbthread 1
defaults
    mode http
    timeout connect 2s
    timeout client 60s
    timeout server 60s
    log stdout format raw local0
    log-format "%sp %ST %HP"
"""


class HAProxy:
    """An HAProxy process. `sections` is the configuration of its listeners and backends."""

    def __init__(self, folder, sections):
        self.command = unpacked_command("usr/sbin/haproxy", "haproxy")
        self.settings, self.log = folder / "haproxy.cfg", folder / "haproxy.log"
        self.settings.write_text(f"{_BASE_CONFIG}{sections}\n")

    def __enter__(self):
        with self.log.open("ab") as log:
            command = [*self.command, "-db", "-f", str(self.settings)]
            self.process = subprocess.Popen(command, stdout=log, stderr=subprocess.DEVNULL)
        return self

    def __exit__(self, *_):
        self.process.terminate()
        self.process.wait()

    def served(self, path):
        """Returns the ports of the backends that responded with 200 to `path`, in request order."""
        return [int(line.split()[0]) for line in self.log.read_text().splitlines() if line.endswith(f" 200 {path}")]


def _documented_configuration(nodes, port):
    """Returns the example from the page, changed to serve plain HTTP on `port` and to forward to `nodes`."""
    block = re.search(r"^```haproxy\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL).group(1)
    block, binds = re.subn(r"(?m)^( +bind) .+", rf"\1 127.0.0.1:{port}", block)
    addresses = (f"{hosts.get(node.port, '127.0.0.1')}:{node.port}" for node in nodes)
    block, servers = re.subn(r"(?m)^( +server \S+) \S+", lambda line: f"{line[1]} {next(addresses)}", block)
    assert (binds, servers) == (1, len(nodes)), "the example needs one listener and one server for each node"
    # Extend the harness's `defaults` section, because a second one would reset its log settings.
    return block.removeprefix("defaults\n")


class Balancer(HAProxy):
    """An HAProxy process that listens on `port` and forwards to `nodes`, as the reverse proxy guide describes."""

    def __init__(self, context, nodes, port):
        super().__init__(context.scratch, _documented_configuration(list(nodes), port))
        self.port = port

    def responds(self):
        try:
            with Client(self.port) as client:
                return client.get("/_matrix/client/versions")
        except (OSError, Refused):
            return None
