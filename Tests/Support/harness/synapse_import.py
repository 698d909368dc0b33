"""Runs `warbler import` for a Synapse."""

import json
import subprocess

from .defaults import FEW
from .node import binary
from .providers import provider_settings
from .remote_cli import PUBLIC

#: The settings of a target that knows the generator's provider and push gateway, and has Synapse's login policy.
TARGET = {
    **FEW,
    **provider_settings("http://localhost:9"),
    # The provider does not exist. Without a recipient, its alert would add a room to the owner's sync.
    "alerts": {"room_members": ["operator"]},
    "push": {"allowed_private_networks": ["127.0.0.1"]},
    "server": PUBLIC | {"mfa_required_for": "none", "refresh_token_grace_seconds": 0},
}


def run_import(node, path, *options, source="synapse", check=True):
    """Imports into a running node, with Anna as the owner, and returns the completed process."""
    words = ["import", source, "--from", str(path), "--owner", "anna", "--report", str(node.root / "report.jsonl")]
    return node.cli(*words, *options, check=check, timeout=300)


def report(node):
    """Returns the notes of the node's import."""
    return [json.loads(line) for line in (node.root / "report.jsonl").read_text().splitlines()]


def convert(synapse, path):
    """Writes the archive of a stopped Synapse, and returns its path."""
    subprocess.run([binary("warbler"), "import", "synapse", "--from", synapse.config, "--output", path], check=True)
    return path
