"""What a point-in-time restore reports, keeps and discards of the changes after the restore point."""

import json
import subprocess

import pytest

from harness.admin_api import AdminAPI
from harness.audit_log import line
from harness.backups import FAST_RETRY, restore, restore_point, wait_for_backup
from harness.cluster import Cluster
from harness.defaults import REMOTE_ADMIN_SETTINGS
from harness.eventually import eventually
from harness.matrix import Client
from harness.media import download, upload
from harness.node import Release, binary
from harness.raft_snapshots import SHORT_SNAPSHOTS, await_snapshots
from harness.refusals import refusal
from harness.wire import Transport

pytestmark = pytest.mark.timeout(300)

V3 = "/_matrix/client/v3"
DELAYED = "/_matrix/client/unstable/org.matrix.msc4140/delayed_events"
PASSWORD = "a long password"
PUSHER = {
    "kind": "http", "app_id": "app", "pushkey": "key", "app_display_name": "App", "device_display_name": "Phone",
    "lang": "en", "data": {"url": "https://push.invalid/_matrix/push/v1/notify"},
}  # fmt: skip


class Site:
    """A server with one public room of Anna. `node` runs the newest timeline."""

    def __init__(self, context, count=1, release=Release.CURRENT, **settings):
        self.context, self.settings = context, REMOTE_ADMIN_SETTINGS | settings
        self.settings["testing"] = FAST_RETRY["testing"] | settings.get("testing", {})
        self.nodes = list(Cluster(context, count, self.settings, release=release).nodes.values())
        self.node, self.restores = self.nodes[0], 0
        self.target, self.key = context.scratch / "target", context.scratch / "recovery"
        self.anna = Client.register(self.node.port, "anna")
        self.room = self.anna.create_room(preset="public_chat")

    def member(self, name):
        self.node.create_account(name, PASSWORD)
        client = Client.login(self.node.port, name)
        client.join(self.room)
        return client

    def promote(self, client):
        levels = self.anna.state(self.room, "m.room.power_levels")
        levels.setdefault("users", {})[client.user] = 50
        self.anna.set_state(self.room, "m.room.power_levels", levels)

    def moderate(self, moderator, action, client):
        moderator.post(moderator.room_path(self.room, action), {"user_id": client.user, "reason": "spam"})

    def redact(self, moderator, event):
        moderator.put(moderator.room_path(self.room, f"redact/{event}/{event[1:]}"), {})

    def start_backup(self):
        self.node.cli("backup", "start", str(self.target), "--recovery-file", str(self.key))
        wait_for_backup(self.node)

    def restore(self, moment, *options):
        """Replaces all nodes with a restored one, and returns the report."""
        wait_for_backup(self.node)
        for node in self.nodes:
            node.kill()
        release, self.restores = self.node.release, self.restores + 1
        self.node = self.context.node(f"restored{self.restores}", settings=self.settings)
        report = _report(restore(self.node, self.key, moment=moment, options=options))
        self.node.release = release
        self.nodes = [self.node.start()]
        return report

    def client(self, client):
        return client.clone(self.node.port)

    def events(self):
        anna, events, position = self.client(self.anna), [], ""
        while True:
            page = anna.get(anna.room_path(self.room, f"messages?dir=b&limit=1000{position}"))
            events += page["chunk"]
            if "end" not in page:
                return events[::-1]
            position = f"&from={page['end']}"

    def bodies(self):
        return [event["content"].get("body") for event in self.events() if event["type"] == "m.room.message"]

    def membership(self, client):
        return self.client(self.anna).state(self.room, "m.room.member", client.user)


def _report(result):
    """Returns a mapping of (kind, actor, outcome) to the count. The actor of a local command is `unix`."""
    assert result.returncode == 0, result.stderr
    changes = json.loads(result.stdout)["result"]["later_changes"]
    return {(each["kind"], (each["actor"] or "").split(":")[0], each["outcome"]): each["count"] for each in changes}


def _search(client, term):
    found = client.post(f"{V3}/search", {"search_categories": {"room_events": {"search_term": term}}})
    return found["search_categories"]["room_events"]["results"]


@pytest.mark.parametrize("shape", [pytest.param("one node", marks=pytest.mark.ci), "truncated logs", "production"])
def test_moderation_and_revocations_outlast_a_restore(context, shape):
    if shape == "production":
        context.transport = Transport.TLS
        site = Site(context, 3, rate_limits=None)
    elif shape == "truncated logs":
        site = Site(context, testing=SHORT_SNAPSHOTS["testing"] | {"truncation_wait_seconds": 600})
    else:
        site = Site(context)
    anna, room = site.anna, site.room
    eve, kim, bob = (site.member(name) for name in ("eve", "kim", "bob"))
    secret, file = anna.send(room, "1", "confidential"), upload(anna, b"malware")
    anna.post(f"{V3}/pushers/set", PUSHER)
    path = anna.room_path(room, "send/m.room.message/2?org.matrix.msc4140.delay=3600000")
    delay = anna.put(path, {"msgtype": "m.text", "body": "cancelled"})["delay_id"]
    assert _search(anna, "confidential")
    if shape == "truncated logs":
        await_snapshots(site.node)
    site.start_backup()
    moment = restore_point()

    # The moderator does not exist at the restore point.
    mona = site.member("mona")
    site.promote(mona)
    site.moderate(mona, "ban", eve)
    site.moderate(mona, "kick", kim)
    site.redact(mona, secret)
    site.redact(mona, anna.send(room, "3", "undone"))
    site.node.cli("media", "quarantine", f"mxc://{file}")
    site.node.cli("user", "deactivate", "bob", "--yes")
    anna.post(f"{V3}/pushers/set", PUSHER | {"kind": None})
    anna.post(f"{DELAYED}/{delay}", {"action": "cancel"})

    def check():
        owner = site.client(site.anna)
        for outsider in map(site.client, (eve, kim)):
            assert room not in outsider.get(f"{V3}/joined_rooms")["joined_rooms"]
            owner.send(room, "4", "afterwards")
            assert "afterwards" not in json.dumps(outsider.sync()) and not _search(outsider, "afterwards")
        assert room in site.client(eve).sync(filter={"room": {"include_leave": True}})["rooms"]["leave"]
        assert refusal(site.client(eve).join, room).status == 403
        assert site.membership(eve).items() >= {"membership": "ban", "reason": "spam"}.items()
        assert site.bodies() == [None, "afterwards"] and not _search(owner, "confidential")
        ids = [event["event_id"] for event in site.events()]
        assert len(ids) == len(set(ids))
        assert refusal(download, owner, file).status == 404
        assert owner.get(f"{V3}/pushers")["pushers"] == owner.get(DELAYED)["delayed_events"] == []
        assert refusal(Client.login, site.node.port, "bob").errcode == "M_USER_LOCKED"
        site.node.cli("rebuild")

    assert site.restore(moment).items() >= {
        ("ban", "@mona", "kept"): 1, ("removal", "@mona", "kept"): 1, ("redaction", "@mona", "kept"): 2,
        ("quarantine", "unix", "kept"): 1, ("deactivation", "unix", "locked"): 1, ("pusher", "", "kept"): 1,
        ("delayed-event", "", "kept"): 1, ("message", "@anna", "undone"): 1, ("account", "unix", "undone"): 1,
    }.items()  # fmt: skip
    check()
    if shape in ("truncated logs", "production"):
        site.node.kill()
        site.node.start()
        check()
        site.start_backup()
        site.restore(moment)
        check()
    site.node.cli("user", "unlock", "bob")
    assert refusal(site.client(bob).sync).errcode == "M_UNKNOWN_TOKEN"
    assert room in Client.login(site.node.port, "bob").get(f"{V3}/joined_rooms")["joined_rooms"]


def test_exclusions_from_a_replacement_room_outlast_a_restore_that_undoes_the_upgrade(context):
    context.transport = Transport.TLS
    site = Site(context, 3, rate_limits=None)
    anna, old = site.anna, site.room
    eve, kim, bob = (site.member(name) for name in ("eve", "kim", "bob"))
    site.start_backup()
    moment = restore_point()
    site.room = anna.post(anna.room_path(old, "upgrade"), {"new_version": "11"})["replacement_room"]
    for client in (eve, kim, bob):
        client.join(site.room)
    site.moderate(anna, "ban", eve)
    site.moderate(anna, "kick", kim)
    # The new name is a later join in the old room.
    kim.put(f"{V3}/profile/{kim.user}/displayname", {"displayname": "Kim"})
    eventually(lambda: anna.state(old, "m.room.member", kim.user).get("displayname") == "Kim", "the name changes")

    site.room = old
    assert site.restore(moment).items() >= {("ban", "@anna", "kept"): 1, ("removal", "@anna", "kept"): 1}.items()
    assert [site.membership(client)["membership"] for client in (eve, kim, bob)] == ["ban", "leave", "join"]
    site.client(anna).send(old, "1", "afterwards")
    assert ["afterwards" in json.dumps(site.client(client).sync()) for client in (eve, kim, bob)] == [False, False, True]
    assert refusal(site.client(eve).join, old).status == 403
    site.moderate(site.client(anna), "unban", eve)
    site.client(eve).join(old)
    site.node.cli("rebuild")


def test_bans_that_an_upgrade_copied_can_be_discarded_and_ended(context):
    site = Site(context)
    anna, old = site.anna, site.room
    mona, *others = (site.member(name) for name in ("mona", "victim", "pardoned", "returned", "banned"))
    victim, pardoned, returned, banned = others
    site.promote(mona)
    site.start_backup()
    moment = restore_point()
    site.moderate(mona, "ban", victim)
    for action, client in (("ban", pardoned), ("kick", returned), ("ban", banned)):
        site.moderate(anna, action, client)
    for version in ("12", "10"):
        site.room = anna.post(anna.room_path(site.room, "upgrade"), {"new_version": version})["replacement_room"]
    site.moderate(anna, "unban", pardoned)
    for client in (pardoned, returned):
        client.join(site.room)

    site.room = old
    report = site.restore(moment, "--discard", f"ban:{mona.user}")
    assert report.items() >= {("ban", "@mona", "discarded"): 1, ("ban", "@anna", "kept"): 1}.items()
    assert [site.membership(client)["membership"] for client in others] == ["join", "join", "join", "ban"]


def test_one_restore_undoes_the_vandalism_of_an_administrator_and_a_moderator(context):
    site = Site(context)
    adam, mona, leaver, erased = (site.member(name) for name in ("adam", "mona", "leaver", "erased"))
    site.node.cli("role", "assign", "adam", "administrator")
    api = AdminAPI.with_new_token(site.nodes, "adam", "administrator")
    site.promote(mona)
    users = [site.member(f"user{number}") for number in range(50)]
    backup = users[0].post(f"{V3}/room_keys/version", {"algorithm": "m.megolm_backup.v1.curve25519-aes-sha2", "auth_data": {}})
    texts = [f"message {number}" for number in range(500)]
    events = [site.anna.send(site.room, str(number), text) for number, text in enumerate([*texts, "mistake"])]
    site.start_backup()
    moment = restore_point()

    site.redact(site.anna, events.pop())
    site.node.cli("user", "deactivate", "leaver", "--yes")
    for user in [*users, erased]:
        api.ok("user.deactivate", name=user.user)
    site.node.cli("user", "deactivate", "erased", "--erase", "--yes")
    for event in events:
        site.redact(mona, event)
    wait_for_backup(site.node)

    # A dry run works beside the running node, and on a machine without an installation.
    options = ["--discard", f"deactivation:{adam.user}", "--discard", f"redaction:{mona.user}"]
    planned = _report(restore(site.node, site.key, moment=moment, options=[*options, "--dry-run"]))
    home = context.scratch / "home"
    home.mkdir()
    setup = [binary("warbler"), "setup", "--config-dir", home / "warbler", "--restore", site.key, "--to", moment, "--dry-run"]
    shown = subprocess.run(setup, capture_output=True, text=True, timeout=120, env={"HOME": str(home)})
    assert shown.returncode == 0 and "Nothing was changed" in shown.stdout and not list(home.iterdir()), shown
    assert ["redaction", mona.user, "500", "kept"] in [row.split()[:4] for row in shown.stderr.splitlines()]

    unused = context.node("unused", settings=site.settings)
    for selector, reason in [(f"redaction:{adam.user}", "matches no change"), ("erasure", "--restore-keys-as-of")]:
        refused = restore(unused, site.key, moment=moment, options=["--discard", selector])
        assert refused.returncode == 64 and reason in refused.stderr, refused.stderr

    assert site.restore(moment, *options).items() & planned.items() >= {
        ("deactivation", "@adam", "discarded"): 50, ("deactivation", "@adam", "kept"): 1,
        ("deactivation", "unix", "locked"): 1, ("erasure", "unix", "kept"): 1,
        ("redaction", "@mona", "discarded"): 500, ("redaction", "@anna", "kept"): 1,
    }.items()  # fmt: skip
    assert site.bodies() == [*texts, None]
    for user in users:
        with site.client(user) as client:
            client.send(site.room, "back", "I am back")
    assert Client.login(site.node.port, "user0").get(f"{V3}/room_keys/version")["version"] == backup["version"]
    assert [refusal(site.client(user).sync).status for user in (leaver, erased)] == [401, 401]
    eventually(lambda: site.membership(erased)["membership"] == "leave", "the erased user has left")
    line(site.node, "backup.restore", arg_discard="deactivation:(concealed) redaction:(concealed)", arg_keep_sessions="true")
    site.node.cli("rebuild")


def test_undoing_a_restore_does_not_repeat_the_events_that_it_kept(context):
    site = Site(context)
    eve, secret = site.member("eve"), site.anna.send(site.room, "1", "confidential")
    site.start_backup()
    before = restore_point()
    site.moderate(site.anna, "kick", eve)
    site.moderate(site.anna, "invite", eve)
    site.redact(site.anna, secret)
    after, original = restore_point(), [event["event_id"] for event in site.events()]

    site.restore(before)
    site.start_backup()
    site.restore(after)
    assert [event["event_id"] for event in site.events()] == original
