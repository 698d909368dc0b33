"""Debian's HAProxy, as an ordinary process."""

import subprocess

from .prerequisites import unpacked_command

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
