"""An independent search for event content on disk, based only on Specs/Formats and RocksDB's file formats.

It models an attacker who has all keys. It reads the files instead of the databases, so it also sees overwritten rows,
rows below a range deletion, and files that no database or manifest lists. It does not parse rows or log entries: it
computes the ciphertext of the content and searches for those bytes.
"""

import ctypes
import hashlib
import hmac
import json
import re

from cryptography.hazmat.primitives.asymmetric import mlkem, x25519

from . import content_encryption, file_encryption
from .file_encryption import AES, _Reader
from .write_ahead import BLOCK_BYTES, PIECE_HEAD_BYTES

TABLE_MAGIC = (0x88E241B785F4CFF7).to_bytes(8, "little")
TABLE_FOOTER_BYTES = 53
UNCOMPRESSED, LZ4, ZSTD = 0, 4, 7
ARCHIVE_MAGIC = b"WBLSNAP1"
SALT_BYTES = 16


class Sought:
    """The content of one event, as the byte strings by which it can be recognised."""

    def __init__(self, event_id, content, keys):
        """`keys` is the result of `content_keys`. The content must be unique and must be encrypted completely."""
        text = json.dumps(content, separators=(",", ":"), sort_keys=True).encode()
        self.patterns = [text]
        for room_key, user_key in keys:
            secret = hmac.digest(user_key, room_key, "sha256")
            key = hmac.digest(secret, b"warbler/ev/1" + event_id.encode() + b"\x01", "sha256")
            # The salt is unknown, but GCM encrypts each byte independently of the others.
            sealed = AES.new(key, AES.MODE_GCM, nonce=bytes(12)).encrypt(bytes(SALT_BYTES) + text)
            self.patterns.append(sealed[SALT_BYTES:])

    def files(self, opened):
        """Returns the paths of the files that contain the content, encrypted or not."""
        return sorted(path for path, plain in opened.items() if any(one in plain for one in self.patterns))


def content_keys(node):
    """Returns each pair of room key and user key that encrypts any content in the files of a stopped or suspended node."""
    opened = open_node(node)
    keys = content_encryption.unwrap_all(opened, content_encryption.wrap_keys(node))
    headers = {ids for plain in opened.values() for ids in content_encryption.SEALED.findall(plain)}
    return [
        (room_key, user_key)
        for room, user in headers
        for room_key in keys.get(int.from_bytes(room, "big"), ())
        for user_key in keys.get(int.from_bytes(user, "big"), ())
    ]


def open_node(node):
    """Returns path → plaintext for every file in the data directory of a stopped or suspended node."""
    root = bytes.fromhex(node.key.read_text().strip())
    keys = file_encryption.data_keys(node.data / "keys" / "KEYRING", root)
    opened = {}
    for path in _files(node.data):
        plain = file_encryption.open_file(path, keys)
        if plain is None:
            opened[path] = path.read_bytes()
        elif plain.endswith(TABLE_MAGIC):
            opened[path] = plain + b"".join(_compressed_blocks(plain))
        elif path.suffix == ".log":
            opened[path] = b"".join(_fragments(plain))
        else:
            opened[path] = plain
    return opened


def open_target(target, recovery_file):
    """Returns path → plaintext for every file in a backup target to which no server is writing."""
    seed = _recovery_seed(recovery_file.read_text())
    opened = {}
    for path in _files(target):
        data = path.read_bytes()
        # The parity of a small object is a header and a copy of the object.
        if data.startswith(b"WBLPRTY1") and ARCHIVE_MAGIC in data:
            data = data[data.index(ARCHIVE_MAGIC) :]
        opened[path] = b"".join(_frames(data, seed)) if data.startswith(ARCHIVE_MAGIC) else data
    return opened


def _files(directory):
    return sorted(path for path in directory.rglob("*") if path.is_file())


def _fragments(log):
    """Yields the data of a WAL file without the fragment headers, which can interrupt a row."""
    for start in range(0, len(log), BLOCK_BYTES):
        block, at = log[start : start + BLOCK_BYTES], 0
        while len(block) - at >= PIECE_HEAD_BYTES:
            count = int.from_bytes(block[at + 4 : at + 6], "little")
            at += PIECE_HEAD_BYTES + count
            yield block[at - count : at]


def _compressed_blocks(table):
    """Yields the contents of the compressed data blocks of a table file."""
    footer = _Reader(table[1 - TABLE_FOOTER_BYTES :])
    *_, index_offset, index_size = (footer.varint() for _ in range(4))
    index = _block(table, index_offset, index_size)
    restarts = int.from_bytes(index[-4:], "little")
    entries = _Reader(index[: -4 * (restarts + 1)])
    while entries.at < len(entries.data):
        assert entries.varint() == 0, "each index entry must have a complete key and block position"
        entries.take(entries.varint())
        offset, size = entries.varint(), entries.varint()
        if table[offset + size] != UNCOMPRESSED:
            yield _block(table, offset, size)


def _block(table, offset, size):
    data, compression = table[offset : offset + size], table[offset + size]
    if compression == UNCOMPRESSED:
        return data
    reader = _Reader(data)
    count = reader.varint()
    packed, plain = data[reader.at :], ctypes.create_string_buffer(count)
    if compression == LZ4:
        written = ctypes.CDLL("liblz4.so.1").LZ4_decompress_safe(packed, plain, len(packed), count)
    else:
        assert compression == ZSTD, f"unknown compression {compression}"
        sizes = ctypes.c_size_t(count), ctypes.c_size_t(len(packed))
        written = ctypes.CDLL("libzstd.so.1").ZSTD_decompress(plain, sizes[0], packed, sizes[1])
    assert written == count, "a block cannot be decompressed"
    return plain.raw


def _recovery_seed(text):
    (words,) = re.findall(r"^(?:\w{4}-){13}\w{4}$", text, re.MULTILINE)
    number = 0
    for letter in words.replace("-", ""):
        number = number << 5 | "0123456789abcdefghjkmnpqrstvwxyz".index(letter)
    return number.to_bytes(35, "big")[1:33]


def _frames(archive, seed):
    """Yields the decrypted frames of a backup object (Specs/Formats/Snapshot.md)."""
    reader = _Reader(archive)
    key = _archive_key(seed, info=reader.take(18), encapsulated=reader.take(1_120))
    reader.take(reader.number(1))
    number, is_last = 0, False
    while not is_last and reader.at < len(archive):
        is_last, size = divmod(reader.number(4), 1 << 31)
        # An upload that is in progress can end within a frame.
        if reader.at + size > len(archive):
            return
        yield file_encryption.open_gcm(key, number.to_bytes(12, "big"), reader.take(size), bytes([is_last]))
        number += 1


def _archive_key(seed, info, encapsulated):
    """Returns the secret that HPKE (RFC 9180) exports with X-Wing, HKDF-SHA-256 and AES-256-GCM."""
    expanded = hashlib.shake_256(seed).digest(96)
    curve_key = x25519.X25519PrivateKey.from_private_bytes(expanded[64:])
    lattice_part, curve_part = encapsulated[:-32], encapsulated[-32:]
    shared = hashlib.sha3_256(
        mlkem.MLKEM768PrivateKey.from_seed_bytes(expanded[:64]).decapsulate(lattice_part)
        + curve_key.exchange(x25519.X25519PublicKey.from_public_bytes(curve_part))
        + curve_part
        + curve_key.public_key().public_bytes_raw()
        + b"\\.//^\\"
    ).digest()
    suite = b"HPKE-v1HPKE\x64\x7a\x00\x01\x00\x02"

    def extract(salt, label, data):
        return hmac.digest(salt, suite + label + data, "sha256")

    def expand(secret, label, data):
        return hmac.digest(secret, b"\x00\x20" + suite + label + data + b"\x01", "sha256")

    schedule = b"\x00" + extract(b"", b"psk_id_hash", b"") + extract(b"", b"info_hash", info)
    exporter = expand(extract(shared, b"secret", b""), b"exp", schedule)
    return expand(exporter, b"sec", b"warbler/archive-content/1")
