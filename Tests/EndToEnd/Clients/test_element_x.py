"""The published, unmodified SDK of Element X, with each device on a different node of three.

The SDK uses only sliding sync, on three connections at once, and has no other source of room state.
"""

import subprocess
import sys
from pathlib import Path

import pytest

from harness.cluster import Cluster
from harness.defaults import FEW
from harness.element_x import sdk_environment
from harness.matrix import Client

PASSWORD = "correct horse battery"
PROGRAM = Path(__file__).resolve().parents[2] / "Support/clients/element_x.py"


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_element_x_sdk_encrypts_and_recovers_history_on_three_nodes(context):
    variables = sdk_environment()
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    for node, name in ((a, "anna"), (b, "ben")):
        Client.register(node.port, name, PASSWORD).close()
    arguments = [PASSWORD, "anna", a.url, "ben", b.url, c.url]
    done = subprocess.run(
        [sys.executable, str(PROGRAM), str(context.scratch), *arguments],
        env=variables, capture_output=True, text=True, timeout=170,
    )  # fmt: skip
    passed = [line for line in done.stdout.splitlines() if line.startswith("held:")]
    assert done.returncode == 0, f"{done.stdout}{done.stderr[-4_000:]}"
    context.note(f"{len(passed)} steps passed")
