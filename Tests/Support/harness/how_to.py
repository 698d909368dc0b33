"""Runs the commands of a how-to page."""

import re
import shlex
from pathlib import Path


class HowTo:
    """The commands of a how-to page, which a test must take in order."""

    def __init__(self, name, placeholders):
        path = Path(__file__).parents[3] / f"Specs/HowTo/{name}.md"
        blocks = re.findall(r"```sh\n\s*(.*?)\n\s*```(?:\s*```text\n(.*?)```)?", path.read_text(), re.DOTALL)
        self.steps = list(blocks)
        self.placeholders = placeholders

    def take(self, beginning):
        """Returns the next command, which must start with `beginning`, and the output that the page shows."""
        command, output = self.steps.pop(0)
        assert command.startswith(beginning), f"the page continues with `{command}`"
        return command, output

    def run(self, node, beginning, *options):
        """Runs the next command with `options` on `node`, checks its output against the page, and returns the output."""
        command, expected = self.take(f"warbler {beginning}")
        words = [str(self.placeholders.get(word, word)) for word in shlex.split(command)[1:]]
        output = node.cli(*words, *options, timeout=180).stdout
        for line in filter(str.strip, expected.splitlines()):
            pattern = ".*".join(re.escape(part) for part in " ".join(line.split()).split("…"))
            assert re.search(pattern, " ".join(output.split())), f"`{command}` did not print `{line}`:\n{output}"
        return output
