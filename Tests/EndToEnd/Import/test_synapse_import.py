"""A real Synapse is the oracle for the server that imported it. `synapse_differences` lists what may differ."""

from urllib.parse import quote

import pytest

from harness import archives, media, search
from harness.admin_commands import cli_json
from harness.backups import restore, wait_for_backup, wait_for_files
from harness.browser import Browser
from harness.cluster import Cluster
from harness.devices import API
from harness.eventually import eventually
from harness.lemonldap import Lemonldap
from harness.matrix import Client
from harness.messages import redact
from harness.node import SERVER_NAME, free_port
from harness.oauth import App
from harness.providers import PAGES, provider_settings, visit_provider
from harness.refusals import refusal, token_refusal
from harness.retention import DEFERRED, exported_events, message_bodies
from harness.synapse import Synapse
from harness.synapse_differences import Comparison
from harness.synapse_generator import populate
from harness.synapse_import import TARGET, convert, report, run_import
from harness.synapse_views import consume, observe
from harness.synapse_world import DELETED
from harness.wire import Transport

pytestmark = pytest.mark.timeout(600)

WHOAMI = f"{API}/account/whoami"
FAST_EXPIRY = {"testing": {"expiry_interval_seconds": 1}}
DEFAULT_LIMITS = TARGET | dict.fromkeys(("limits", "rate_limits", "detection", "passwords"))


class Migration:
    """A populated Synapse, its archive, a node that has imported it, and the responses of the restarted Synapse."""

    def __init__(self, context, database, small=False):
        synapse = Synapse(context, database).start()
        self.world = populate(synapse, small)
        synapse.stop()
        before = synapse.fingerprint()
        self.archive = convert(synapse, context.scratch / "archive.tar")
        self.node = context.node(settings=TARGET).start()
        run_import(self.node, synapse.config)
        assert synapse.fingerprint() == before, "the import changed its source"
        self.oracle = Comparison(self.world, self.view(synapse.start()), report(self.node))
        synapse.stop()

    def view(self, server, readers=None):
        return observe(self.world, server.port, readers) | consume(self.world, server.port)

    def verify(self):
        assert DELETED.encode() not in self.archive.read_bytes()
        self.oracle.assert_same(self.view(self.node))
        for name, token in self.world.dead_tokens.items():
            assert refusal(Client(self.node.port, token=token).get, WHOAMI).status == 401, name


@pytest.fixture(scope="module")
def migration(module_context):
    return Migration(module_context, "sqlite")


def _load(context, archive, settings=TARGET):
    node = context.node(settings=settings).start()
    run_import(node, archive, source="archive")
    return node


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_small_synapse_and_its_import_give_the_same_responses(context):
    Migration(context, "sqlite", small=True).verify()


def test_synapse_on_sqlite_and_its_import_give_the_same_responses(migration):
    migration.verify()


def test_synapse_hides_the_start_of_the_long_room_from_the_banned_user(migration):
    """Otherwise, the comparison would accept a server that shows it."""
    responses = [response for key, response in migration.oracle.expected.items() if key[1] == "banned"]
    assert responses and migration.world.landmarks["before the banned user"] not in repr(responses)


def test_synapse_on_postgresql_and_its_import_give_the_same_responses(context):
    Migration(context, "postgres").verify()


# Each fault returns the replacement of a record, or None to drop it.


def _no_fork_correction(record, oracle):
    return None if record.get("event_id") in oracle.inserted else record


def _no_pepper(record, _):
    return record | {"password": {"bcrypt": record["password"]["bcrypt"]}} if "password" in record else record


def _renumbered_backup(record, _):
    return record | {"version": "1"} if record["record"] == "key_backup" else record


def _order_off_by_one(record, _):
    return record | {"order": record["order"] + 1} if "order" in record else record


def _no_history_visibility(record, _):
    return None if record.get("type") == "m.room.history_visibility" else record


@pytest.mark.parametrize(
    ("fault", "reader", "symptom"),
    [
        (_no_fork_correction, "ben", "state"),
        (_no_pepper, "stranger", "login"),
        (_renumbered_backup, "ben", "room_keys/version"),
        (_order_off_by_one, "late", "saved page"),
        (_no_history_visibility, "late", "disclosure"),
    ],
)
def test_comparison_finds_a_planted_fault(migration, context, fault, reader, symptom):
    _, originals = archives.read(migration.archive)
    records = [changed for record in originals if (changed := fault(record, migration.oracle))]
    node = _load(context, archives.write(context.scratch / "faulty.tar", SERVER_NAME, records))
    assert symptom in {path[0] for path in migration.oracle.differences(migration.view(node, [reader]))}


def test_single_sign_on_opens_the_imported_account(migration, context):
    base = f"http://127.0.0.1:{free_port()}"
    with Lemonldap(context.scratch / "provider", free_port(), f"{base}{PAGES}/callback/company") as provider:
        settings = TARGET | provider_settings(provider.issuer) | {"server": {"public_base_url": base}}
        ports = [_load(context, migration.archive, settings).port]
        browser = Browser(ports)
        browser.open(App(ports, "PIGEON").address())
        assert b"@doctor:" in visit_provider(browser, provider, "dwho").body


def test_imported_rooms_accept_messages_and_upgrades(migration, context):
    anna = migration.world.client("anna", _load(context, migration.archive).port)
    for name, room in migration.world.rooms.items():
        if name != "blocked":
            anna.send(room, "new", "after the import")
            assert "after the import" in message_bodies(anna, room), name
    for version in ("1", "2"):
        assert refusal(lambda: anna.create_room(room_version=version)).errcode == "M_UNSUPPORTED_ROOM_VERSION"
        upgrade = anna.post(
            anna.room_path(migration.world.rooms[f"version {version}"], "upgrade"), {"new_version": "12"}
        )
        assert anna.state(upgrade["replacement_room"], "m.room.name") == {"name": f"version {version}"}


def test_logout_revokes_an_imported_refresh_token(migration, context):
    world, port = migration.world, _load(context, migration.archive).port
    world.client("ben unused", port).post(f"{API}/logout", {})
    assert token_refusal(lambda: Client(port).post(f"{API}/refresh", {"refresh_token": world.refresh_tokens["unused"]}))


def test_imported_files_expire_by_their_original_age(migration, context):
    node = _load(context, migration.archive, TARGET | FAST_EXPIRY | {"media": {"retention_days": 365}})
    anna, files = migration.world.client("anna", node.port), migration.world.media
    old = f"/_matrix/client/v1/media/download/{files['ownerless']}"
    eventually(lambda: anna.connection.request("GET", old).status == 404, "the old file expires", 120)
    assert media.download(anna, files["named"]) == b"{}"


def test_imported_server_grows_is_restored_and_manages_its_data(migration, context):
    world, recovery = migration.world, context.scratch / "recovery"
    context.transport = Transport.TLS
    first = _load(context, migration.archive, DEFAULT_LIMITS)
    _, second, third = Cluster(context, 3, DEFAULT_LIMITS, first_node=first).nodes.values()
    migration.oracle.assert_same(observe(world, third.port))
    second.cli("backup", "start", str(context.scratch / "backup"), "--recovery-file", str(recovery))
    wait_for_backup(second)
    for node in (first, second, third):
        node.kill()

    restored = context.node("restored", settings=DEFAULT_LIMITS | FAST_EXPIRY)
    done = restore(restored, recovery)
    assert done.returncode == 0, done.stderr
    wait_for_files(restored.start())
    differences = migration.oracle.differences(migration.view(restored))
    # Every restore discards the one-time keys, and marks the fallback keys as used.
    keys = {("sync", "ben", "", "one-time keys"), ("sync", "ben", "", "fallback keys"), ("claims", "ben", "")}
    assert differences.keys() == keys, differences
    for check in (_search, _logout, _quarantine, _hold_redaction_and_erasure, _retention):
        check(world, restored, world.client("anna", restored.port))


def _search(world, node, anna):
    roots = {event for name, event in world.landmarks.items() if name.startswith("root")}
    assert set(search.event_ids(anna, "kingfisher")) == roots
    assert search.event_ids(anna, DELETED) == []
    assert search.event_ids(world.client("stranger", node.port), "kingfisher") == []


def _logout(world, node, _):
    laptop, same_device, other = (world.client(name, node.port) for name in ("ben laptop", "ben second token", "ben"))
    laptop.post(f"{API}/logout", {})
    for client in (laptop, same_device):
        assert token_refusal(lambda: client.get(WHOAMI))
    assert other.get(f"{API}/pushers")["pushers"] == []


def _quarantine(world, node, anna):
    node.cli("media", "quarantine", f"mxc://{world.media['large']}")
    assert refusal(media.download, anna, world.media["large"]).status == 404
    node.cli("media", "release", f"mxc://{world.media['quarantined']}")
    assert media.download(anna, world.media["quarantined"]) == b"malware"


def _retention(world, node, anna):
    room = world.rooms["retention"]
    assert message_bodies(anna, room) == {"twenty days old", "recent"}
    node.cli("retention", "set", "--default", "10d", "--yes")
    eventually(lambda: message_bodies(anna, room), "the old message expires", until={"recent"}.__eq__)


def _hold_redaction_and_erasure(world, node, anna):
    def content(version):
        event = quote(world.landmarks[f"root {version}"], safe="")
        return anna.get(anna.room_path(world.rooms[f"version {version}"], f"event/{event}"))["content"]

    room, event, export = world.rooms["version 1"], world.landmarks["root 1"], node.root / "held"
    picture = world.media["picture"]
    node.cli("hold", "place", room)
    redact(anna, room, event)
    assert content(1) == {}
    assert "legal hold" in node.cli("media", "purge", f"mxc://{picture}", "--yes", check=False).stderr
    assert cli_json(node, "user", "deactivate", "ben", "--erase", "--yes")["erasure"] == DEFERRED
    node.cli("hold", "export", room, str(export))
    assert exported_events(export)[event]["content"]["body"] == "kingfisher"
    assert (export / "files" / picture.partition("/")[2]).read_bytes() == media.png(64, 48)

    node.cli("hold", "lift", room, "--yes")
    eventually(lambda: content(12) == {}, "Ben's messages are erased", 120)
    assert search.event_ids(anna, "kingfisher") == []
    assert refusal(media.download, anna, picture).status == 404
    assert token_refusal(lambda: world.client("ben", node.port).get(WHOAMI))
