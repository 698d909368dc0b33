"""An independent implementation of content decryption, based only on Specs/Formats.

It models an attacker who has the whole data directory, both generations of the key rings and the root key. The attacker
searches every byte of every decrypted file for keys: live rows, overwritten rows, log entries and logs that have not
been deleted yet.
"""

import base64
import hashlib
import hmac
import re

from . import file_encryption

#: Matches the header of a wrapped key: a known kind, a key ID below 2³² and small epochs.
WRAPPED = re.compile(rb"(?=\x02[\x01-\x05]\0{4}.{4}\0{3}.\0{3}.)", re.DOTALL)
HEADER, BODY = 38, 48
SEALED = re.compile(rb"[\x01\x02]\0\x01\0\0\0\x01(.{8})(.{8})", re.DOTALL)


def wrap_keys(node):
    """Returns epoch → wrap keys, from every current or former file of the cluster's key ring."""
    root = bytes.fromhex(node.key.read_text().strip())
    found = {}
    for path in sorted((node.data / "keys").glob("CLUSTER-KEYRING*")):
        if path.read_bytes()[:8] == b"WBLRING1":
            for epoch, key in file_encryption.wrap_keys(path, root):
                found.setdefault(epoch, set()).add(key)
    return found


def _fingerprint(key):
    derived = file_encryption.hkdf(key, b"", b"warbler/fingerprint/1", 32)
    return hashlib.sha256(derived).digest()[:8]


def _unwrap(header, sealed, wraps):
    for key in wraps.get(int.from_bytes(header[14:18], "big"), ()):
        try:
            return file_encryption.open_gcm(key, header[26:], sealed, b"warbler/wrap/2" + header)
        except ValueError:
            pass
    return None


def unwrap_all(opened, wraps):
    """Returns key ID → set of keys, for every complete wrapped key in the files that can be decrypted."""
    found = {}
    for plain in opened.values():
        for match in WRAPPED.finditer(plain):
            piece = plain[match.start() : match.start() + HEADER + BODY]
            if len(piece) < HEADER + BODY:
                continue
            if (key := _unwrap(piece[:HEADER], piece[HEADER:], wraps)) is not None:
                found.setdefault(int.from_bytes(piece[2:10], "big"), set()).add(key)
    return found


def hunt(opened, wraps, key_id):
    """Searches every byte offset for one wrapped key without relying on its plaintext header, which compression may
    have shortened. Only the nonce, the key and the tag must be contiguous.
    """
    found = []
    clear = b"\x02\x01" + key_id.to_bytes(8, "big") + (1).to_bytes(4, "big")
    names = [
        clear + epoch.to_bytes(4, "big") + _fingerprint(key)
        for epoch, keys in wraps.items()
        for key in keys
    ]
    for path, plain in opened.items():
        for at in range(len(plain) - BODY - 11):
            piece = plain[at : at + 12 + BODY]
            # Random data almost never has as few distinct bytes as text and numbers do.
            if len(set(piece)) < 36:
                continue
            for name in names:
                if _unwrap(name + piece[:12], piece[12:], wraps) is not None:
                    found.append((path, at))
    return found


def bodies(opened, event_id):
    """Returns (room key ID, user key ID, encrypted content) for every occurrence of an event."""
    found = set()
    packed = base64.urlsafe_b64decode(event_id[1:] + "=")
    for plain in opened.values():
        at = plain.find(packed)
        while at >= 0:
            match = SEALED.search(plain, at, at + 2_048)
            if match:
                count = plain[match.start() - 1]
                sealed = plain[match.start() : match.start() + count]
                ids = [int.from_bytes(part, "big") for part in match.groups()]
                found.add((ids[0], ids[1], sealed))
            at = plain.find(packed, at + 1)
    return found


def open_body(sealed, room_key, user_key, room, event_id, kind, generation=None):
    """Returns the decrypted content of an event (Specs/Formats/SealedBody.md), or None. `generation` is the
    secret of the server key generation that the header names.
    """
    if generation:
        salt = hmac.digest(generation, b"warbler/content-generation/1\x01", "sha256")
        user_key = hmac.digest(salt, user_key, "sha256")
    header_end = 23 if sealed[0] == 1 else 31
    secret = hmac.digest(user_key, room_key, "sha256")
    info = b"warbler/ev/1" + event_id.encode()
    key = hmac.digest(secret, info + b"\x01", "sha256")
    associated = sealed[:header_end]
    for text in (room, event_id, kind):
        associated += len(text.encode()).to_bytes(4, "big") + text.encode()
    try:
        return file_encryption.open_gcm(key, bytes(12), sealed[header_end:], associated)
    except ValueError:
        return None
