"""The contents of a node's directories, for comparisons."""

from .backups import PARITY


def blob_names(directory):
    """Returns the names of the completely written media files in a directory, without parity files."""
    return {
        file.parent.name + file.name if len(file.parent.name) == 2 else file.name
        for file in directory.rglob("*")
        if file.is_file() and "incoming" not in file.parts and not file.name.endswith((".part", PARITY))
    }


def directory_contents(*directories):
    """Returns the modification time of every file and directory, and the bytes of every file."""
    return {
        path: (path.stat().st_mtime_ns, path.is_file() and path.read_bytes())
        for directory in directories
        for path in (directory, *directory.rglob("*"))
    }
