"""The data directory, backup and snapshot of every release, which `Tests/Support/Fixtures/create` saved, stay readable."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from harness import media, webhooks
from harness.admin_commands import cli_json
from harness.api_snapshot import normalize
from harness.audit_log import audit
from harness.backups import restore
from harness.clock import ahead
from harness.matrix import Client
from harness.node import Release, binary

API = "/_matrix/client/v3"
FIXTURES = Path(__file__).resolve().parents[2] / "Support/Fixtures"
VERSIONS = sorted({"0.9.0", *(path.name.removesuffix(".tar.xz") for path in FIXTURES.glob("*.tar.xz"))})
SOURCES = ("data", "backup", "snapshot")
YEAR_SECONDS = 365 * 86_400


def _contains(actual, expected, is_ordered=False):
    """Returns whether a response has all recorded values. A later release may add fields and reorder state events."""
    if isinstance(expected, dict):
        return isinstance(actual, dict) and all(
            name in actual and _contains(actual[name], value, name == "chunk") for name, value in expected.items()
        )
    if isinstance(expected, list) and isinstance(actual, list) and len(actual) == len(expected):
        if is_ordered:
            return all(map(_contains, actual, expected))
        return all(any(_contains(one, wanted) for one in actual) for wanted in expected)
    return actual == expected


def _check_responses(node, records):
    with node.connect() as connection:
        for record in records:
            response = connection.request(*record["request"], token=record["token"])
            assert response.status == record["status"], (record["request"], response.body)
            if response.status == 200:
                assert _contains(json.loads(normalize(response.body)), record["response"]), (record, response.body)


def _check_audit_log(node, checkpoint):
    """Checks that the audit log still begins with the entries that the release signed."""
    export = node.root / "audit"
    audit(node, "export", export)
    command = [binary("warbler"), "audit", "verify", export, "--checkpoint", checkpoint]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr


def _check_fixture(context, version, source, release=Release.CURRENT):
    saved = context.scratch / "saved"
    saved.mkdir()
    subprocess.run(["tar", "-xmJf", FIXTURES / f"{version}.tar.xz", "--no-same-owner", "-C", saved], check=True)
    expected = json.loads((saved / "expected.json").read_text())
    node = context.node(settings=expected["settings"], data=saved / "data" if source == "data" else None)
    if source == "data":
        node.write_key((saved / "root.key").read_text().strip())
    else:
        done = restore(node, saved / "recovery", saved / source)
        assert done.returncode == 0, done.stderr
    node.start()
    if release is Release.NEXT:
        # An upgrade cannot skip a feature level.
        node.cli("cluster", "finalize", "--without-backup")
        node.restart_as(release)

    _check_responses(node, expected["responses"])
    author, reader = (Client(node.port, **expected[name]) for name in ("author", "reader"))
    for file, digest in expected["files"].items():
        assert media.digest(media.download(reader, file)) == digest
    for command, output in {"role list": expected["roles"], **expected.get("commands", {})}.items():
        assert _contains(cli_json(node, *command.split()), output), command
    _check_audit_log(node, saved / "audit-checkpoint")
    assert reader.sync()["to_device"]["events"] == expected["to_device"]

    # A restore discards one-time keys, because they may have been used since the backup.
    claim = {"one_time_keys": {author.user: {author.device: "signed_curve25519"}}}
    claimed = reader.post(f"{API}/keys/claim", claim)["one_time_keys"].get(author.user, {}).get(author.device)
    assert bool(claimed) == (source == "data")
    author.post(f"{API}/login", expected["login"])
    refreshed = author.post(f"{API}/refresh", {"refresh_token": expected["refresh_token"]})
    event = Client(node.port, token=refreshed["access_token"]).send(expected["room"], "later", "in a later release")
    timeline = author.sync(expected["sync_token"])["rooms"]["join"][expected["room"]]["timeline"]["events"]
    assert timeline[-1]["event_id"] == event
    if source == "data":
        assert len(timeline) == 1, "the saved sync token caused an initial sync"
    for hook in expected.get("webhooks", ()):
        assert webhooks.post(node, hook, {"text": "in a later release"}).status == 200
    node.cli("log", "verify")
    node.cli("rebuild")
    node.stop()


@pytest.mark.ci
@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("version", VERSIONS)
def test_saved_release_is_readable(context, version, source):
    _check_fixture(context, version, source)


@pytest.mark.parametrize("source", SOURCES)
def test_next_release_converts_the_newest_saved_release(context, source):
    _check_fixture(context, max(VERSIONS, key=lambda one: [*map(int, one.split("."))]), source, Release.NEXT)


@pytest.mark.parametrize("years", (-2, 20))
@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("version", VERSIONS)
def test_fixtures_do_not_depend_on_the_date(context, version, source, years):
    # The environment also reaches the restore and the CLI.
    os.environ.update(assignment.split("=", 1) for assignment in ahead(context, years * YEAR_SECONDS)[1:])
    _check_fixture(context, version, source)
