"""Corrupts data for tests of integrity checks."""


def with_flipped_bit(data, index):
    """Returns a copy of `data` in which the lowest bit of the byte at `index` is inverted.

    Unlike a fixed replacement byte, this always changes encrypted or random data.
    """
    changed = bytearray(data)
    changed[index] ^= 1
    return bytes(changed)
