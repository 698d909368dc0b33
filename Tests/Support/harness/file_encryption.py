"""An independent implementation of file decryption, based only on Specs/Formats.

It models an attacker who stole a stopped node's disk and root key but has no room key or user key. That attacker can
remove the file encryption but not the content encryption.
"""

import hashlib
import hmac
import os
from pathlib import Path

from .prerequisites import not_installed

try:
    from Crypto.Cipher import AES
except ImportError:
    AES = None

HEADER_BYTES = 4_096
END_MARK = b"WBLEND1."
MAGIC = b"WBLENC1\0"
DATA_KEY = 1
TABLE_CLASS, TABLE_FRAME_BYTES = 1, 4_096
PREFIX_BYTES, TAG_BYTES = 8, 16


def hkdf(key, salt, info, count):
    secret = hmac.digest(salt or bytes(32), key, "sha256")
    output, block = b"", b""
    while len(output) < count:
        block = hmac.digest(secret, block + info + bytes([len(output) // 32 + 1]), "sha256")
        output += block
    return output[:count]


def open_gcm(key, nonce, sealed, associated):
    cipher = AES.new(key, AES.MODE_GCM, nonce=nonce)
    cipher.update(associated)
    return cipher.decrypt_and_verify(sealed[:-16], sealed[-16:])


class _Reader:
    def __init__(self, data):
        self.data = data
        self.at = 0

    def take(self, count):
        self.at += count
        assert self.at <= len(self.data), "the data is truncated"
        return self.data[self.at - count : self.at]

    def number(self, count):
        return int.from_bytes(self.take(count), "big")

    def varint(self):
        value = shift = 0
        while True:
            byte = self.number(1)
            value |= (byte & 127) << shift
            shift += 7
            if byte < 128:
                return value


class _Ring:
    """A decrypted key ring of a node or of the cluster (Specs/Formats/Keyring.md)."""

    NODE, CLUSTER = 1, 2

    def __init__(self, ring_file, root):
        if AES is None:
            raise not_installed("The Python package pycryptodome")
        data = Path(ring_file).read_bytes()
        assert hashlib.sha256(data[:-32]).digest() == data[-32:], "the key ring is corrupt"
        reader = _Reader(data[:-32])
        assert reader.take(8) == b"WBLRING1" and reader.take(4) == b"\0\2\0\1"
        self.kind = reader.number(1)
        ring_id = reader.take(16)
        reader.take(8)
        slots = []
        for _ in range(reader.number(1)):
            reader.take(1)
            fingerprint = reader.take(8)
            slots.append((fingerprint, reader.take(reader.varint())))
        self.associated = data[: reader.at]
        nonce = reader.take(12)
        sealed = reader.take(reader.number(4))
        slot_key = hkdf(root, ring_id, b"warbler/root-wrap/1", 32)
        fingerprint, wrapped = slots[0]
        ring_key = open_gcm(
            slot_key, wrapped[:12], wrapped[12:], b"warbler/slot/1" + ring_id + fingerprint
        )
        self.body_key = hkdf(ring_key, ring_id, b"warbler/ring-body/1", 32)
        self.body = bytearray(open_gcm(self.body_key, nonce, sealed, self.associated))

    def keys(self):
        """Returns (kind, epoch) → (offset of the creation time in the body, key) for a node's key ring."""
        assert self.kind == self.NODE
        body = _Reader(bytes(self.body))
        body.take(16)
        keys = {}
        for _ in range(body.varint()):
            kind, epoch = body.number(1), body.number(4)
            place = body.at
            body.take(8)
            key = body.take(32)
            keys[kind, epoch] = place, key
        return keys

    def wrap_keys(self):
        """Returns (epoch, key) for each wrap key in the cluster's key ring."""
        assert self.kind == self.CLUSTER
        body = _Reader(bytes(self.body))
        body.take(4)
        found = []
        for _ in range(body.varint()):
            epoch = body.number(4)
            body.take(9)
            found.append((epoch, body.take(32)))
        return found

    def sealed(self):
        nonce = os.urandom(12)
        cipher = AES.new(self.body_key, AES.MODE_GCM, nonce=nonce)
        cipher.update(self.associated)
        text, tag = cipher.encrypt_and_digest(bytes(self.body))
        data = self.associated + nonce + (len(text) + 16).to_bytes(4, "big") + text + tag
        return data + hashlib.sha256(data).digest()


def data_keys(ring_file, root):
    """Returns epoch → data key from a KEYRING file."""
    return {epoch: key for (kind, epoch), (_, key) in _Ring(ring_file, root).keys().items()
            if kind == DATA_KEY}  # fmt: skip


def wrap_keys(ring_file, root):
    """Returns (epoch, key) for each wrap key in a CLUSTER-KEYRING file."""
    return _Ring(ring_file, root).wrap_keys()


def backdate(node, days):
    """Makes the data keys of a stopped node older than they are."""
    path = node.data / "keys" / "KEYRING"
    ring = _Ring(path, bytes.fromhex(node.key.read_text().strip()))
    for place, _ in (found for (kind, _), found in ring.keys().items() if kind == DATA_KEY):
        created = int.from_bytes(ring.body[place : place + 8], "big") - days * 86_400_000
        ring.body[place : place + 8] = created.to_bytes(8, "big")
    path.write_bytes(ring.sealed())


def written(path):
    """Returns a file's bytes, without the preallocated space of a WAL file that was not closed."""
    data = Path(path).read_bytes()
    if Path(path).suffix != ".log" or not data.endswith(bytes(16)):
        return data
    before = data.rstrip(b"\0")
    return before[: -len(END_MARK)] if before.endswith(END_MARK) else data[: len(before) + 16]


def frames(data):
    """Yields (position of the ciphertext, data offset, size) for each frame of an intact file of version 2."""
    at, offset = HEADER_BYTES, 0
    while at + TAG_BYTES < len(data):
        if data[72] == TABLE_CLASS:
            count = min(TABLE_FRAME_BYTES, len(data) - at - TAG_BYTES)
        else:
            at += PREFIX_BYTES
            count = int.from_bytes(data[at - 2 : at], "big")
        yield at, offset, count
        at, offset = at + count + TAG_BYTES, offset + count


def open_file(path, keys):
    """Decrypts a database file (Specs/Formats/EncryptedFile.md). Returns None for other files."""
    data = written(path)
    if len(data) < HEADER_BYTES or data[:8] != MAGIC:
        return None
    header = data[:HEADER_BYTES]
    key = keys[int.from_bytes(header[12:16], "big")]
    tag = hmac.digest(hkdf(key, b"", b"hdr", 32), header[:96] + header[128:], "sha256")
    assert tag == header[96:128], f"{path}: the header's tag does not match"
    info = b"warbler/file/1" + header[16:32] + header[72:73]
    material = hkdf(key, header[32:64], info, 48)
    if header[9] == 2:
        # An attacker ignores the tags, and so also reads a torn frame. GCM's key stream begins at counter 2.
        return b"".join(
            AES.new(material[:32], AES.MODE_CTR, nonce=(offset << 16 | count).to_bytes(12, "big"), initial_value=2)
            .decrypt(data[at : at + count])
            for at, offset, count in frames(data)
        )  # fmt: skip
    start = (int.from_bytes(material[32:], "big") + HEADER_BYTES // 16) % (1 << 128)
    cipher = AES.new(
        material[:32], AES.MODE_CTR, nonce=b"", initial_value=start.to_bytes(16, "big")
    )
    return cipher.decrypt(data[HEADER_BYTES:])


def open_all(node):
    """Returns path → plaintext for every database file of a stopped node."""
    if AES is None:
        raise not_installed("The Python package pycryptodome")
    root = bytes.fromhex(node.key.read_text().strip())
    keys = data_keys(node.data / "keys" / "KEYRING", root)
    opened = {}
    for folder in ("log", "state", "search-index"):
        for path in sorted((node.data / folder).glob("*")):
            if path.is_file() and (plain := open_file(path, keys)) is not None:
                opened[path] = plain
    return opened
