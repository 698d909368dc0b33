"""The engine of Element X, published and unmodified, each device at another node of three.

It knows no sync but the sliding one, on three connections at once, and reads state from nowhere else.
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
    """Where `fetch-element-x` has put the engine: beside the other clients."""
    folder = Path(sys.prefix) / "element-x"
    if not (folder / "packages").exists():
        raise not_installed("The SDK of Element X (matrix-rust-sdk)")
    found = {**os.environ, "PYTHONPATH": str(folder / "packages")}
    substitutes = folder / "substitutes.so"
    return found | ({"LD_PRELOAD": str(substitutes)} if substitutes.exists() else {})


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_element_x_sdk_encrypts_and_recovers_history_on_three_nodes(context):
    variables = environment()
    three = Cluster(context, 3, FEW)
    a, b, c = three.nodes.values()
    for node, name in ((a, "anna"), (b, "ben")):
        Client.register(node.port, name, PASSWORD).close()
    words = [PASSWORD, "anna", a.url, "ben", b.url, c.url]
    done = subprocess.run(
        [sys.executable, str(PROGRAM), str(context.scratch), *words],
        env=variables, capture_output=True, text=True, timeout=170,
    )  # fmt: skip
    held = [line for line in done.stdout.splitlines() if line.startswith("held:")]
    assert done.returncode == 0, f"{done.stdout}{done.stderr[-4_000:]}"
    context.note(f"{len(held)} steps held")
