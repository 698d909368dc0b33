"""The full tier tests the programs that ship, and those programs contain no planted bugs and no test release."""

import os
import subprocess

import pytest

from harness.node import binary


def _output(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


@pytest.mark.ci
@pytest.mark.parametrize("program", ["warblerd", "warbler"])
def test_tier_runs_the_intended_build(program):
    tier = os.environ.get("WARBLER_TIER")
    if tier is None:
        pytest.skip("only Deploy/test selects the build")
    symbols = _output("nm", "--defined-only", "--no-sort", binary(program))
    found = {
        "planted bugs": "PlantedBug" in symbols,
        "test release": "testRelease" in symbols,
        "static Swift runtime": " swift_retain\n" in symbols,
    }
    # The CI tier runs the test build, which shows that the check can tell the builds apart.
    assert found == {"planted bugs": tier == "ci", "test release": tier == "ci", "static Swift runtime": tier != "ci"}
