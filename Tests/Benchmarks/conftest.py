"""Fixtures of the tests that run benchmarks."""

import fcntl

import pytest

from harness.load_generators import CACHE, go


@pytest.fixture(scope="module")
def load_generators():
    """The directory that contains mxload and logload. Go rebuilds them only when their sources change."""
    directory = CACHE / "benchmarks"
    directory.mkdir(parents=True, exist_ok=True)
    with open(directory / ".lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        go("build", "-o", directory, "./mxload", "./logload")
    return directory
