"""A cluster's media store: its commands, its objects and the copies on the nodes."""

import json
import re
from contextlib import suppress

from .eventually import eventually

_OBJECT = re.compile(r"/[0-9a-f]{2}/([0-9a-f]{64})-[0-9a-f]+$")


class Bucket:
    """A new bucket on a server from `start_minio`. `target` is the argument for `warbler media store add`.

    The methods bypass the server's proxy, and identify an object by its name in `blob_names`.
    """

    def __init__(self, minio, name="media"):
        self.name, self.proxy, self.client = name, minio.proxy, minio.client()
        self.target = f"{minio.name}:{name}/files"
        self.client.create_bucket(Bucket=name)

    def listing(self):
        """Returns the ETag and the modification time of every key, including the marker."""
        pages = self.client.get_paginator("list_objects_v2").paginate(Bucket=self.name)
        return {item["Key"]: (item["ETag"], item["LastModified"]) for page in pages for item in page.get("Contents", [])}

    def objects(self):
        """Returns the key of each blob."""
        return {match[1]: key for key in self.listing() if (match := _OBJECT.search(key))}

    def read(self, blob):
        return self.client.get_object(Bucket=self.name, Key=self.objects()[blob])["Body"].read()

    def replace(self, blob, data):
        self.client.put_object(Bucket=self.name, Key=self.objects()[blob], Body=data)

    def delete(self, blob):
        self.client.delete_object(Bucket=self.name, Key=self.objects()[blob])


def add_store(node, target, cache_bytes):
    node.cli("media", "store", "add", str(target), "--cache", str(cache_bytes))


def store_status(node):
    """Returns the status, even of an unhealthy store."""
    done = node.cli("media", "store", "status", "--json", check=False)
    assert done.returncode in (0, 2), done.stderr
    return json.loads(done.stdout)


def wait_for_offload(node, seconds=120):
    """Waits until the store has every file, and returns the status."""
    return eventually(
        lambda: store_status(node), "all files are in the media store", seconds,
        until=lambda status: status.get("pending_files") == 0, interval=0.3,
    )  # fmt: skip


def local_bytes(node):
    """Returns the size of a node's media directory, including incomplete files."""
    total = 0
    for path in (node.data / "media").rglob("*"):
        with suppress(FileNotFoundError):
            total += path.stat().st_size if path.is_file() else 0
    return total


def wait_for_eviction(nodes, limit, seconds=60):
    """Waits until no node has more than `limit` bytes of files."""
    eventually(
        lambda: [local_bytes(node) for node in nodes], f"each node has at most {limit} bytes of files", seconds,
        until=lambda sizes: max(sizes) <= limit,
    )  # fmt: skip
