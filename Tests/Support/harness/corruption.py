"""Corrupts data for tests of integrity checks."""

from contextlib import suppress

from .eventually import eventually
from .node import NotReady


def with_flipped_bit(data, index):
    """Returns a copy of `data` in which the lowest bit of the byte at `index` is inverted.

    Unlike a fixed replacement byte, this always changes encrypted or random data.
    """
    changed = bytearray(data)
    changed[index] ^= 1
    return bytes(changed)


def flip_bit_in_file(path, byte):
    """Flips the lowest bit at the offset `byte`."""
    with open(path, "r+b") as file:
        file.seek(byte)
        original = file.read(1)[0]
        file.seek(byte)
        file.write(bytes([original ^ 1]))


def corrupt_snapshot(node):
    """Flips a bit in the largest table of a truncated log, which holds the snapshot. Returns the table.

    The first chunk shares a block with the control partition's snapshot. To damage only the data partition, store
    more than two chunks.
    """
    table = max((node.data / "log").glob("*.sst"), key=lambda path: path.stat().st_size)
    content = bytearray(table.read_bytes())
    content[len(content) // 2] ^= 1
    table.write_bytes(content)
    return table


def await_repair(node, table):
    """Runs a node as a service manager does, until the corrupt table is gone."""

    def is_repaired():
        # A compaction that reaches the block stops the node, and the next start drops the block.
        if not node.is_running():
            with suppress(NotReady):
                node.start()
        return node.is_running() and not table.exists()

    eventually(is_repaired, "the corrupt table is gone")
