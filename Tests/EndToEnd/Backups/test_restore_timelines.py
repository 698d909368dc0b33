"""Which later changes a restore carries over if names were reused in other timelines, or if entries are missing."""

import json

import pytest

from harness.appservices import add_service, registration, rotate_tokens
from harness.backups import FAST_RETRY, restore, restore_point, stored_files, wait_for_backup, without_parity
from harness.matrix import Client
from harness.raft_snapshots import SHORT_SNAPSHOTS, await_snapshots
from harness.refusals import refusal
from harness.remote_cli import PASSWORD

pytestmark = pytest.mark.timeout(120)

V3 = "/_matrix/client/v3"
OTHER_PASSWORD = "the password of another carol"


def _change_password(client):
    auth = {"type": "m.login.password", "identifier": {"type": "m.id.user", "user": client.user}, "password": PASSWORD}
    client.post(f"{V3}/account/password", {"new_password": OTHER_PASSWORD, "auth": auth})


class Timelines:
    """A server that is restored repeatedly from one target. `node` runs the newest timeline."""

    def __init__(self, context, settings=FAST_RETRY):
        self.context, self.settings, self.count = context, settings, 1
        self.target, self.key = context.scratch / "target", context.scratch / "recovery"
        self.node = context.node("timeline1", settings=settings).start()
        self.room = self.register("anna").create_room()
        self.start_backup()

    def register(self, name):
        return Client.register(self.node.port, name)

    def start_backup(self):
        self.node.cli("backup", "start", str(self.target), "--recovery-file", str(self.key))
        wait_for_backup(self.node)

    def restore(self, moment, lost=()):
        """Starts a new timeline after deleting the objects in `lost`, and returns the messages of the restore."""
        wait_for_backup(self.node)
        self.node.stop()
        for path in lost:
            without_parity(path).unlink()
        self.count += 1
        self.node = self.context.node(f"timeline{self.count}", settings=self.settings)
        result = restore(self.node, self.key, moment=moment)
        assert result.returncode == 0, result.stderr
        self.node.start()
        return result.stderr


def test_later_changes_apply_to_the_same_account_but_not_to_another_one_with_its_name(context):
    server, names = Timelines(context), ("alerts", "builds", "carol")
    before = restore_point()
    for name in names:
        server.register(name)
    after = restore_point()

    server.restore(before)
    for name in ("alerts", "builds"):
        server.node.cli("webhook", "add", name, "--room", server.room)
    server.node.cli("integration", "remove", "builds", "--yes")
    _change_password(server.register("carol"))
    server.start_backup()

    server.restore(after)
    for name in names:
        Client.login(server.node.port, name)
    server.node.cli("user", "deactivate", "carol", "--yes")
    server.start_backup()

    # The second timeline reused the name, but the third one deactivated the original account.
    server.restore(after)
    Client.login(server.node.port, "builds")
    assert json.loads(server.node.cli("user", "show", "carol", "--json").stdout)["locked"]


@pytest.mark.parametrize("hidden_by", ["restore", "truncation"])
def test_changes_of_another_account_are_not_carried_over_if_its_creation_is_not_read(context, hidden_by):
    # A log is then truncated only while backups are off.
    testing = FAST_RETRY["testing"] | SHORT_SNAPSHOTS["testing"] | {"truncation_wait_seconds": 600}
    server = Timelines(context, FAST_RETRY | {"testing": testing} if hidden_by == "truncation" else FAST_RETRY)
    before = restore_point()
    server.register("carol")
    after = restore_point()

    server.restore(before)
    if hidden_by == "truncation":
        # A restored server otherwise keeps its log until the backups resume.
        server.node.cli("restore", "dismiss", "backups")
        server.node.restart_as(server.node.release)
    other = server.register("carol")
    if hidden_by == "truncation":
        await_snapshots(server.node)
    server.start_backup()
    unchanged = restore_point()
    _change_password(other)
    server.node.cli("user", "lock", "carol")
    server.node.cli("user", "deactivate", "carol", "--erase", "--yes")
    if hidden_by == "restore":
        server.restore(unchanged)
        server.start_backup()

    server.restore(after)
    Client.login(server.node.port, "carol")
    assert refusal(Client.login, server.node.port, "carol", OTHER_PASSWORD).status == 403


def test_integrations_are_paused_if_a_later_rotation_may_be_lost(context):
    server, leaked = Timelines(context), registration("irc")
    add_service(context, server.node, leaked)
    moment = restore_point()

    def ship_account(name):
        server.register(name)
        wait_for_backup(server.node)
        return set(stored_files(server.target / "log"))

    earlier = ship_account("bob")
    rotate_tokens(context, server.node, registration("irc"))
    lost = ship_account("carol") - earlier
    ship_account("dave")

    assert "All integrations are paused" in server.restore(moment, lost)
    attacker = Client(server.node.port, token=leaked["as_token"])
    assert refusal(attacker.get, f"{V3}/account/whoami").status == 403
