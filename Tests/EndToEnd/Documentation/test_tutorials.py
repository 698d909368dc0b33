"""Runs the shell commands of the tutorials exactly as they are written.

Every `sh` block must succeed. If a `text` block comes next, its lines must appear in the output in the same order.
In those lines, `…` matches any text. The only command that is not run is `Deploy/test`, which would start this test
again. The test checks that the script is executable instead.
"""

import re
import subprocess

import pytest

from harness.checkout import Checkout
from harness.prerequisites import needs_root, program

import pages
from reference import ROOT

TUTORIALS = [
    pytest.param(page, id=page.stem, marks=[pytest.mark.ci] if page.stem == "README" else [])
    for page in (ROOT / "README.md", *sorted((ROOT / "Specs" / "Start").glob("*.md")))
    if page.stem != "Limits"
]
_END_OF_STEP = "--- end of step ---"
_TEST_COMMAND = re.compile(r"^Deploy/test(?= *(#.*)?$)", re.MULTILINE)


def _steps(page):
    """Returns the commands and the expected output of each step."""
    steps = []
    for block in pages.FENCE.finditer(page.read_text()):
        if block["language"] == "sh":
            steps.append([block["code"], ""])
        elif block["language"] == "text":
            steps[-1][1] += block["code"]
    return steps


def _missing_line(expected, output):
    """Returns the first expected line that the output lacks, or None."""
    lines = (" ".join(line.split()) for line in output.splitlines())
    for wanted in expected.splitlines():
        pattern = ".*".join(map(re.escape, " ".join(wanted.split()).split("…")))
        if wanted.strip("… ") and not any(re.fullmatch(pattern, line) for line in lines):
            return wanted
    return None


@pytest.mark.timeout(600)
@pytest.mark.parametrize("page", TUTORIALS)
def test_tutorial_commands_produce_the_documented_output(context, page):
    program("jq")
    checkout, steps = Checkout(context), _steps(page)
    assert steps
    # The tutorials use fixed ports, which are free in a new network namespace. When the shell exits, the PID
    # namespace ends every server that it started.
    isolate = ["unshare", "--net", "--pid", "--mount-proc", "--kill-child"]
    if (probe := subprocess.run([*isolate, "true"], capture_output=True, text=True)).returncode:
        raise needs_root("create namespaces", probe.stderr)
    script = "".join(f"{commands}\nprintf '\\n%s\\n' '{_END_OF_STEP}'\n" for commands, _ in steps)
    script = _TEST_COMMAND.sub("test -x Deploy/test", script)
    done = subprocess.run(
        [*isolate, "sh", "-c", 'ip link set lo up && exec "$@"', "-", *checkout.as_user, "bash", "-euc", script],
        cwd=checkout.root, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
    )  # fmt: skip
    outputs = done.stdout.split(_END_OF_STEP)
    for (commands, expected), output in zip(steps, outputs):
        missing = _missing_line(expected, output)
        assert missing is None, f"{commands}\ndid not print\n{missing}\nThe output was:\n{output}"
    assert done.returncode == 0, f"{steps[len(outputs) - 1][0]}\nfailed:\n{outputs[-1]}"


def _untranslated_steps(page):
    """Returns the steps with each shell comment reduced to its numbers, which a translation must keep."""
    return [
        (re.sub(r" +# .*", lambda comment: str(re.findall(r"\d+", comment[0])), commands), expected)
        for commands, expected in _steps(page)
    ]


@pytest.mark.ci
@pytest.mark.parametrize(
    "translation, original", [("README.md", "README.md"), ("QuickStart.md", "Specs/Start/QuickStart.md")]
)
def test_chinese_page_has_the_same_commands_and_output(translation, original):
    assert _untranslated_steps(ROOT / "Specs" / "zh-CN" / translation) == _untranslated_steps(ROOT / original)
