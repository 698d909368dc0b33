"""Reads and writes archives as Specs/Formats/Archive.md describes them.

A record is a dictionary. A `media` record also has its content under the key `data`.
"""

import collections
import hashlib
import io
import json
import tarfile

SECTIONS = {"account": "accounts", "media": "media", "room": "rooms", "event": "rooms", "receipt": "rooms"}


def read(path):
    """Return the manifest and the records of an archive."""
    manifest, records = None, []
    with tarfile.open(path) as archive:
        for member in archive:
            content = archive.extractfile(member).read()
            if member.name == "manifest.json":
                manifest = json.loads(content)
            elif member.name.endswith(".bin"):
                records[-1]["data"] = content
            elif member.name.endswith(".jsonl"):
                records += map(json.loads, content.splitlines())
    return manifest, records


def files(server_name, records):
    """Return the names and contents of an archive's files."""
    manifest = {"format": "warbler-archive", "version": 1, "server_name": server_name, "source": "test"}
    result = [("manifest.json", json.dumps(manifest).encode())]
    section = "accounts"
    for record in map(dict, records):
        if record["record"] != "note":
            section = SECTIONS.get(record["record"], "account-items")
        name, content = result[-1]
        if not (name.startswith(section + "/") and name.endswith(".jsonl")) or len(content) > 1 << 20:
            result.append((f"{section}/{len(result)}.jsonl", bytearray()))
        data = record.pop("data", None)
        if data is not None:
            record["size"] = len(data)
        result[-1][1].extend(json.dumps(record).encode() + b"\n")
        if data is not None:
            result.append((f"media/{len(result) - 1}.bin", data))
    summary = {
        "records": collections.Counter(record["record"] for record in records),
        "sha256": hashlib.sha256(b"".join(content for _, content in result)).hexdigest(),
    }
    return [*result, ("summary.json", json.dumps(summary).encode())]


def pack(path, contents):
    """Write a tar file with the given names and contents, and return its path."""
    with tarfile.open(path, "w", format=tarfile.USTAR_FORMAT) as archive:
        for name, content in contents:
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return path


def write(path, server_name, records):
    """Write an archive, and return its path."""
    return pack(path, files(server_name, records))
