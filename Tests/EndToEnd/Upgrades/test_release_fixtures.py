"""The data directory, backup and snapshot of every release, which `Tests/Support/Fixtures/create` saved, stay readable."""

import json
import os
import subprocess

import pytest

from harness import media, webhooks
from harness.admin_commands import cli_json
from harness.audit_log import audit
from harness.backups import restore
from harness.clock import ahead
from harness.fixtures import FIXTURES, check_responses, contains, migrate, node_on, recorded_level, unpack
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import Release, binary

API = "/_matrix/client/v3"
#: The fixtures that the CI tier opens.
RELEASES = ("0.9.0", "0.10.0")
#: The fixtures whose data directories have feature level 1.
NEED_MIGRATION = ("0.9.0", "0.10.0-pending")
NAMES = sorted(
    {*RELEASES, *NEED_MIGRATION, "0.10.0-15ecfe9e", "0.10.0-8b5feb7c", "0.10.0-finalized"}
    | {path.name.removesuffix(".tar.xz") for path in FIXTURES.glob("*.tar.xz") if "-cluster" not in path.name}
)
SOURCES = ("data", "backup", "snapshot")
YEAR_SECONDS = 365 * 86_400


def _check_audit_log(node, checkpoint):
    """Checks that the audit log still begins with the entries that the release signed."""
    export = node.root / "audit"
    audit(node, "export", export)
    command = [binary("warbler"), "audit", "verify", export, "--checkpoint", checkpoint]
    done = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stdout + done.stderr


def _check_fixture(context, version, source, release=Release.CURRENT):
    saved, expected = unpack(context, version)
    if source == "data":
        node = node_on(context, "node", saved, expected)
        if version in NEED_MIGRATION:
            migrate(node)
    else:
        node = context.node(settings=expected["settings"])
        done = restore(node, saved / "recovery", saved / source)
        assert done.returncode == 0, done.stderr
    node.start()
    assert recorded_level(node) == cli_json(node, "cluster", "status")["upgrade"]["feature_level"] >= 2
    if release is Release.NEXT:
        # An upgrade cannot skip a feature level.
        node.cli("cluster", "finalize", "--without-backup")
        node.restart_as(release)

    check_responses(node, expected["responses"])
    author, reader = (Client(node.port, **expected[name]) for name in ("author", "reader"))
    for file, digest in expected["files"].items():
        assert media.digest(media.download(reader, file)) == digest
    for command, output in {"role list": expected["roles"], **expected.get("commands", {})}.items():
        assert contains(cli_json(node, *command.split()), output), command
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


@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize(
    "version", [pytest.param(name, marks=[pytest.mark.ci] if name in RELEASES else []) for name in NAMES]
)
def test_saved_release_is_readable(context, version, source):
    _check_fixture(context, version, source)


@pytest.mark.parametrize("source", SOURCES)
def test_next_release_converts_the_newest_saved_release(context, source):
    newest = max((name for name in NAMES if "-" not in name), key=lambda name: [*map(int, name.split("."))])
    _check_fixture(context, newest, source, Release.NEXT)


def test_restore_to_a_time_before_the_finalization_keeps_the_level(context):
    saved, expected = unpack(context, "0.10.0-finalized")
    node = context.node(settings=expected["settings"])
    done = restore(node, saved / "recovery", saved / "backup", moment=expected["before_upgrade"])
    assert done.returncode == 0, done.stderr
    assert recorded_level(node) == 2
    bodies = json.dumps(read_messages(Client(node.start().port, **expected["reader"]), expected["room"]))
    assert "in-snapshot" in bodies and "in-log: " not in bodies
    _check_audit_log(node, saved / "audit-checkpoint")
    node.cli("rebuild")


@pytest.mark.parametrize("years", (-2, 20))
@pytest.mark.parametrize("source", SOURCES)
@pytest.mark.parametrize("version", RELEASES)
def test_fixtures_do_not_depend_on_the_date(context, version, source, years):
    # The environment also reaches the restore and the CLI.
    os.environ.update(assignment.split("=", 1) for assignment in ahead(context, years * YEAR_SECONDS)[1:])
    _check_fixture(context, version, source)
