"""The published, unmodified SDK of Element X, with each device on a different node of three.

The SDK uses only sliding sync, on three connections at once, and has no other source of room state.
"""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from harness.cluster import Cluster
from harness.matrix import Client
from harness.prerequisites import not_installed

from .test_snapshots import FEW

PASSWORD = "correct horse battery"
PROGRAM = Path(__file__).resolve().parent.parent / "clients" / "element_x.py"


def environment():
    """Returns the environment for the SDK, which `fetch-element-x` installs next to the other clients."""
    directory = Path(sys.prefix) / "element-x"
    if not (directory / "packages").exists():
        raise not_installed("The SDK of Element X (matrix-rust-sdk)")
    variables = {**os.environ, "PYTHONPATH": str(directory / "packages")}
    substitutes = directory / "substitutes.so"
    return variables | ({"LD_PRELOAD": str(substitutes)} if substitutes.exists() else {})


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_element_x_sdk_encrypts_and_recovers_history_on_three_nodes(context):
    variables = environment()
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
