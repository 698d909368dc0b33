"""What a write-ahead file of the log says, and which records a damaged byte of it may cost.

Written from `Specs/Reference/Formats` and RocksDB's `log_format.h`: blocks of 32 KiB hold pieces of writes, a
write holds rows, and a row of family 1 is a record under its partition and index.
"""

from .layer_one import HEADER_BYTES, data_keys, open_file, written

BLOCK_BYTES = 32_768
PIECE_HEAD_BYTES = 7
FULL, FIRST, LAST = 1, 2, 4
RECORDS_FAMILY = 1
NAMED_PARTITIONS = {0xFFFF: "keys", 0xFFFE: "audit"}

# Tags of a batch's rows: with a family, and with a value or an end behind the key.
PUT = 0x5
WITH_FAMILY = {0x4, PUT, 0xE}
WITH_SECOND = {0x1, PUT, 0xE, 0xF}


class Write:
    """One synced batch: the blocks it lies in, the records it holds, and the byte of the file behind it."""

    def __init__(self, blocks, records, end):
        self.blocks = blocks
        self.records = records
        self.end = end


def largest(node):
    """The file that holds most of a stopped or killed node's log, and how many bytes were written to it."""
    sizes = {path: len(written(path)) for path in (node.data / "log").glob("*.log")}
    return max(sizes.items(), key=lambda each: each[1])


def writes(node, path):
    """The writes of a file of a stopped node, in order."""
    root = bytes.fromhex(node.key.read_text().strip())
    plain = open_file(path, data_keys(node.data / "keys" / "KEYRING", root)) or b""
    found, body, first = [], b"", 0
    for start in range(0, len(plain), BLOCK_BYTES):
        block, at = plain[start : start + BLOCK_BYTES], 0
        while len(block) - at >= PIECE_HEAD_BYTES:
            count = int.from_bytes(block[at + 4 : at + 6], "little")
            kind = block[at + 6]
            at += PIECE_HEAD_BYTES
            if kind in (FULL, FIRST):
                body, first = b"", start // BLOCK_BYTES
            body += block[at : at + count]
            at += count
            if kind in (FULL, LAST):
                blocks = range(first, start // BLOCK_BYTES + 1)
                found.append(Write(blocks, set(_records(body)), HEADER_BYTES + start + at))
    return found


def at_stake(found, byte):
    """The records of the writes that reach into the block of this byte of the file."""
    block = max(0, byte - HEADER_BYTES) // BLOCK_BYTES
    return set().union(*(write.records for write in found if block in write.blocks))


def _records(batch):
    """(partition, index) of every record that a batch puts, named as `warbler log` names them."""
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


def lost(damaged):
    """(partition, index) of every record in the list that `log verify` prints."""
    return {
        (row["partition"], index)
        for row in damaged
        if row["first_index"] is not None
        for index in range(row["first_index"], row["last_index"] + 1)
    }
