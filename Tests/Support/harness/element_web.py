"""Programs in `clients` that use the published, unmodified SDK of Element Web (matrix-js-sdk)."""

import subprocess
import sys
from pathlib import Path

from .prerequisites import not_installed, program

_CLIENTS = Path(__file__).resolve().parent.parent / "clients"


def command(script, *arguments):
    """Returns the command that runs a program with the SDK's folder as its first argument."""
    sdk = Path(sys.prefix) / "element-web" / "modules" / "matrix"
    if not sdk.exists():
        raise not_installed("The SDK of Element Web (matrix-js-sdk)")
    return [program("node", "nodejs"), _CLIENTS / script, sdk, *arguments]


def run(script, *arguments, timeout):
    """Runs a program, asserts that it succeeds, and returns its output."""
    done = subprocess.run(command(script, *arguments), capture_output=True, text=True, timeout=timeout)
    assert done.returncode == 0, f"{done.stdout}{done.stderr[-4_000:]}"
    return done.stdout
