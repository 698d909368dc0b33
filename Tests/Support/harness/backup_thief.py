"""Reads and forges the files of a backup with the keys of a stolen node."""

import hashlib

from . import content_encryption, file_encryption
from .lazy import LazyModule

eddsa = LazyModule("Crypto.Signature.eddsa")

#: The offset of the field in an object's header that lets the nodes decrypt it (Formats/Snapshot.md).
SERVER_ACCESS = 18 + 1_120
#: The ID of the key that is the secret of the first server key generation.
FIRST_SECRET = 3


def _varint(number):
    return bytes([number]) if number < 128 else bytes([number % 128 + 128]) + _varint(number // 128)


class BackupThief:
    """An attacker who has a stopped node's disk and root key, and who can write to the backup target."""

    def __init__(self, node):
        keys = content_encryption.unwrap_all(file_encryption.open_all(node), content_encryption.wrap_keys(node))
        (secret,) = keys[FIRST_SECRET]
        self.records = file_encryption.hkdf(secret, b"", b"warbler/backup-records/1", 32)
        key = eddsa.import_private_key(file_encryption.hkdf(secret, b"", b"warbler/backup-signature/1", 32))
        self.public = key.public_key().export_key(format="raw").hex()
        self.signer = eddsa.new(key, "rfc8032")

    def can_read(self, path):
        data = path.read_bytes()
        sealed = data[SERVER_ACCESS + 1 :][:60]
        try:
            return bool(file_encryption.open_gcm(self.records, sealed[:12], sealed[12:], data[:18]))
        except ValueError:
            return False

    def sign_manifest(self, path):
        body = path.read_bytes()[:-64]
        path.write_bytes(body + self.signer.sign(body))

    def forge_manifest(self, name, data):
        """Returns the name and the contents of a copy of a manifest that supersedes all others."""
        term, number = map(int, name.split("-"))
        body = data[:-64].replace(_varint(term) + _varint(number), _varint(term + 1_000) + _varint(number), 1)
        assert body != data[:-64]
        return f"{term + 1_000:016}-{number:016}", body + self.signer.sign(body)

    def forge_object(self, path, manifest):
        """Replaces an object that has the stolen signature with a different one that is valid too."""
        data = bytearray(path.read_bytes())

        def digest(writer):
            at = SERVER_ACCESS + 1 + data[SERVER_ACCESS]
            value = hashlib.sha256(data[:at] + f"{path.parent.name}/{path.name} {writer}".encode()).digest()
            while at < len(data) - 64:
                end = at + 4 + int.from_bytes(data[at : at + 4], "big") % 2**31
                value, at = hashlib.sha256(value + data[at:end]).digest(), end
            return value

        candidates = (int.from_bytes(manifest[at : at + 8], "big") for at in range(len(manifest)))
        writer = next(one for one in candidates if self.signer.sign(digest(one)) == data[-64:])
        data[SERVER_ACCESS + 1] ^= 1
        path.write_bytes(data[:-64] + self.signer.sign(digest(writer)))
