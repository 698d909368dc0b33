"""The published, unmodified SDK of Element X (matrix-rust-sdk)."""

import os
import sys
from pathlib import Path

from .prerequisites import not_installed


def sdk_environment():
    """Returns the environment for the SDK, which `fetch-element-x` installs next to the other clients."""
    directory = Path(sys.prefix) / "element-x"
    if not (directory / "packages").exists():
        raise not_installed("The SDK of Element X (matrix-rust-sdk)")
    variables = {**os.environ, "PYTHONPATH": str(directory / "packages")}
    substitutes = directory / "substitutes.so"
    return variables | ({"LD_PRELOAD": str(substitutes)} if substitutes.exists() else {})
