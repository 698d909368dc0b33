"""Measures the disk usage of a running server."""

from contextlib import suppress


def directory_size(directory):
    """Returns the total size of the files in `directory` and its subdirectories, in bytes."""
    total = 0
    for path in directory.rglob("*"):
        # A compaction can delete the file at any time.
        with suppress(FileNotFoundError):
            total += path.stat().st_size if path.is_file() else 0
    return total
