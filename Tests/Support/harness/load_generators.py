"""Builds and runs the Go programs in Tests/Benchmarks/load."""

import os
import shutil
import signal
import subprocess
from pathlib import Path

import pytest

from .checkout import ROOT

BENCHMARKS = ROOT / "Tests/Benchmarks"
CACHE = ROOT / ".build-cache"


def run(*command, cwd=None, **environment):
    """Runs a command, asserts that it succeeds, and returns its standard output and standard error."""
    environment = os.environ | {name: str(value) for name, value in environment.items()}
    with subprocess.Popen(
        command, cwd=cwd, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        try:
            output, _ = process.communicate()
        finally:
            # After a timeout, SIGINT lets a benchmark stop its nodes. SIGKILL would leave them running.
            process.send_signal(signal.SIGINT)
    print(output)
    assert process.returncode == 0, f"{Path(command[0]).name} exited with status {process.returncode}"
    return output.strip()


def go(*arguments):
    """Runs the Go tool on the load generators, or skips the test if Go is missing."""
    if shutil.which("go") is None:
        pytest.skip("Go is not installed: run `apt-get install golang-go`")
    run("go", *arguments, cwd=BENCHMARKS / "load", GOCACHE=CACHE / "go", GOFLAGS="-buildvcs=false")
