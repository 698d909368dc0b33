"""The published, unmodified SDK of Element Web, with each device on a different node of three."""

import subprocess
import sys
from pathlib import Path

import pytest

from harness.cluster import Cluster
from harness.matrix import Client
from harness.prerequisites import not_installed, program

from .test_snapshots import FEW

PASSWORD = "correct horse battery"
PROGRAM = Path(__file__).resolve().parent.parent / "clients" / "element_web.cjs"


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_element_web_sdk_encrypts_and_recovers_history_on_three_nodes(context):
    sdk = Path(sys.prefix) / "element-web" / "modules" / "matrix"
    if not sdk.exists():
        raise not_installed("The SDK of Element Web (matrix-js-sdk)")
    program("node", "nodejs")
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    for node, name in ((a, "anna"), (b, "ben")):
        Client.register(node.port, name, PASSWORD).close()
    arguments = [str(sdk), PASSWORD, "anna", a.url, "ben", b.url, c.url]
    done = subprocess.run(["node", str(PROGRAM), *arguments], capture_output=True, text=True, timeout=170)
    passed = [line for line in done.stdout.splitlines() if line.startswith("held:")]
    assert done.returncode == 0, f"{done.stdout}{done.stderr[-4_000:]}"
    context.note(f"{len(passed)} steps passed")
