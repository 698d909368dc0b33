"""A parser for the WAL files of the Raft log, which finds the log entries that a corrupt byte can destroy.

It is based on `Specs/Formats` and RocksDB's `log_format.h`. Blocks of 32 KiB contain fragments of write
batches, and a batch contains rows. A row in column family 1 is a log entry, keyed by partition and index.
"""

from bisect import bisect_right

from .file_encryption import HEADER_BYTES, PREFIX_BYTES, data_keys, frames, open_file, written

BLOCK_BYTES = 32_768
PIECE_HEAD_BYTES = 7
FULL, FIRST, LAST = 1, 2, 4
RECORDS_FAMILY = 1
NAMED_PARTITIONS = {0xFFFF: "keys", 0xFFFE: "audit"}

# Row tags in a batch: those with a column family, and those with a value or a range end after the key.
PUT = 0x5
WITH_FAMILY = {0x4, PUT, 0xE}
WITH_SECOND = {0x1, PUT, 0xE, 0xF}


class Write:
    """One synced batch: the file offsets of the blocks that it spans, its log entries and its end offset in the file."""

    def __init__(self, blocks, records, end):
        self.blocks = blocks
        self.records = records
        self.end = end


def largest(node):
    """Returns the largest WAL file of a stopped or killed node, and the number of bytes written to it."""
    sizes = {path: len(written(path)) for path in (node.data / "log").glob("*.log")}
    return max(sizes.items(), key=lambda each: each[1])


def writes(node, path):
    """Returns the write batches in a stopped node's WAL file, in order."""
    root = bytes.fromhex(node.key.read_text().strip())
    plain = open_file(path, data_keys(node.data / "keys" / "KEYRING", root)) or b""
    stored = list(frames(written(path)))

    def position(offset):
        """Returns the file offset of a byte of data."""
        at, begin, _ = stored[bisect_right(stored, offset, key=lambda frame: frame[1]) - 1]
        return at + offset - begin

    found, body, first = [], b"", 0
    for start in range(0, len(plain), BLOCK_BYTES):
        block, at = plain[start : start + BLOCK_BYTES], 0
        while len(block) - at >= PIECE_HEAD_BYTES:
            count = int.from_bytes(block[at + 4 : at + 6], "little")
            kind = block[at + 6]
            at += PIECE_HEAD_BYTES
            if kind in (FULL, FIRST):
                body, first = b"", start
            body += block[at : at + count]
            at += count
            if kind in (FULL, LAST):
                blocks = range(position(first) - PREFIX_BYTES, position(start + BLOCK_BYTES) - PREFIX_BYTES)
                found.append(Write(blocks, set(_records(body)), position(start + at - 1) + 1))
    return found


def records_at_risk(found, byte):
    """Returns the log entries of all batches that overlap the block containing the offset `byte`."""
    return set().union(*(write.records for write in found if max(byte, HEADER_BYTES) in write.blocks))


def _records(batch):
    """Yields (partition, index) for every log entry in a batch, with the partition names of `warbler log`."""
    at = 12

    def varint():
        nonlocal at
        value = shift = 0
        while True:
            byte = batch[at]
            at += 1
            value |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return value

    def blob():
        nonlocal at
        count = varint()
        at += count
        return batch[at - count : at]

    while at < len(batch):
        tag = batch[at]
        at += 1
        family = varint() if tag in WITH_FAMILY else 0
        key = blob()
        if tag in WITH_SECOND:
            blob()
        if tag == PUT and family == RECORDS_FAMILY:
            partition = int.from_bytes(key[:2], "big")
            name = NAMED_PARTITIONS.get(partition, str(partition))
            yield name, int.from_bytes(key[2:10], "big")


def lost(corrupt):
    """Returns (partition, index) for every log entry in the list that `log verify` prints."""
    return {
        (row["partition"], index)
        for row in corrupt
        if row["first_index"] is not None
        for index in range(row["first_index"], row["last_index"] + 1)
    }
