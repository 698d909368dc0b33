"""Runs `warbler setup` as an ordinary user."""

import os
import pty
import subprocess

from .eventually import eventually
from .node import binary, free_port


class Machine:
    """An installation that `warbler setup` creates in its own directory."""

    def __init__(self, context, name):
        self.context, self.directory, self.port = context, context.scratch / name, free_port()
        self.environment = {**os.environ, "HOME": str(context.scratch)}
        # Root would install the programs for the whole machine.
        self.program = ["unshare", "--map-user=1000", "--map-group=1000", binary("warbler")]
        self.setup = ["setup", "--config-dir", self.directory]
        context.cleanup.callback(self.run, *self.setup, "--stop")

    def run(self, *words, **options):
        command = [*self.program, *words]
        return subprocess.run(command, env=self.environment, capture_output=True, text=True, timeout=180, **options)

    def cli(self, *words, check=True):
        return self.run(*words, "--config", self.directory / "warbler.yaml", check=check)

    def restoring(self, key):
        address = f"127.0.0.1:{self.port}"
        return [*self.setup, "--restore", key, "--listen", address, "--public-url", f"http://{address}"]

    def restore_at_terminal(self, key, prompt, answers, *more):
        """Types each answer after `prompt` has appeared, and returns the output."""
        keyboard, terminal = pty.openpty()
        for descriptor in (keyboard, terminal):
            self.context.cleanup.callback(os.close, descriptor)
        log = self.directory.with_suffix(".log")
        with log.open("w") as output:
            command = [*self.program, *self.restoring(key), *more]
            process = subprocess.Popen(command, env=self.environment, stdin=terminal, stdout=output, stderr=output)
        self.context.cleanup.callback(process.kill)
        for done, answer in enumerate(answers):
            eventually(log.read_text, "setup asks", 90, until=lambda text, done=done: text.count(prompt) > done)
            os.write(keyboard, f"{answer}\n".encode())
        assert process.wait(90) == 0, log.read_text()
        return log.read_text()
