"""Remote control of the programs that run the SDKs of Element."""

import json
import subprocess


class App:
    """A running SDK, which performs the steps that its program in Tests/Support/clients defines."""

    def __init__(self, context, command, environment):
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        self.process = context.cleanup.enter_context(subprocess.Popen(command, env=environment, text=True, **pipes))
        context.cleanup.callback(self.process.kill)

    def __call__(self, *step):
        """Performs a step and returns its result."""
        print(json.dumps(step), file=self.process.stdin, flush=True)
        output = ""
        while not (line := self.process.stdout.readline()).startswith("done "):
            assert line, f"{step} failed:\n{output[-4_000:]}"
            output += line
        return json.loads(line.removeprefix("done "))
