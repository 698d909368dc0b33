"""Runs the commands of a how-to page."""

import re
import shlex
from pathlib import Path


class HowTo:
    """The commands of one section of a page, which a test must take in order."""

    def __init__(self, page, heading, placeholders):
        text = (Path(__file__).parents[3] / f"Specs/{page}.md").read_text()
        (section,) = re.findall(rf"^## {re.escape(heading)}\n(.*?)(?=^## |\Z)", text, re.DOTALL | re.MULTILINE)
        self.steps = []
        for block, output in re.findall(r"```sh\n\s*(.*?)\n\s*```(?:\s*```text\n(.*?)```)?", section, re.DOTALL):
            # The output that follows a block belongs to its last command.
            *earlier, last = map(str.strip, block.splitlines())
            self.steps += [(command, "") for command in earlier] + [(last, output)]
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
