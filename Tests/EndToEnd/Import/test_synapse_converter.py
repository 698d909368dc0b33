"""Tests of the Synapse converter with data that a closed, healthy Synapse does not produce through its API."""

import json
import sqlite3
import subprocess
from contextlib import closing
from urllib.parse import quote

import pytest

from harness import archives
from harness.matrix import Client
from harness.node import binary
from harness.synapse import Synapse

pytestmark = pytest.mark.timeout(300)

REMOTE = "@ben:remote.test"


class Source:
    """A Synapse that was killed, so that its newest rows are only in the write-ahead log."""

    def __init__(self, context):
        self.scratch, self.synapse = context.scratch, Synapse(context).start()
        with Client.register(self.synapse.port, "ana") as ana, Client.register(self.synapse.port, "ben") as ben:
            self.ana, self.ben = ana.user, ben.user
            self.room = ana.create_room(visibility="public")
            self.abandoned = ana.create_room(name="Old", visibility="public", invite=[ben.user])
            ana.create_room(preset="private_chat", visibility="public")
            ana.post(ana.room_path(self.abandoned, "leave"), {})
            ben.join(self.room)
            self.kept, self.deleted = ben.send(self.room, "1", "kept"), ana.send(self.room, "2", "deleted")
            relation = {"rel_type": "m.replace", "event_id": self.deleted}
            edit = {"msgtype": "m.text", "body": "* deleted", "m.new_content": {}, "m.relates_to": relation}
            self.edit = ana.put(ana.room_path(self.room, "send/m.room.message/3"), edit)["event_id"]
            ben.post(ben.room_path(self.room, f"receipt/m.read/{quote(self.edit)}"), {})
            self.redaction = ana.put(ana.room_path(self.room, f"redact/{quote(self.deleted)}/4"), {})["event_id"]
            ana.set_state(self.room, "m.room.power_levels", {"users": {"@typo:a b": 1, ben.user: 2}})
            ana.post(ana.room_path(self.room, "ban"), {"user_id": "@typo:a b"})
        self.synapse.process.kill()
        self.synapse.process.wait()

    def run(self, *options, sql=None, settings=""):
        """Runs the converter with further settings, and on a copy of the database if there is `sql` to apply."""
        if sql:
            folder = self.synapse.folder
            with closing(sqlite3.connect(folder / "homeserver.db")) as original:
                with closing(sqlite3.connect(folder / "a copy?.db")) as copy:
                    original.backup(copy)
                    copy.executescript(sql)
            settings += "\nbase: &base {database: 'a copy?.db'}\ndatabase: {args: {<<: *base}}"
        directory = self.scratch / "conf.d"
        directory.mkdir(exist_ok=True)
        (directory / "extra.yaml").write_text(settings)
        (directory / "extra.yaml.dpkg-old").write_text("[")
        command = [binary("warbler-convert"), "synapse", "--from", self.synapse.config, "--from", directory, *options]
        with (self.scratch / "archive.tar").open("w") as output:
            return subprocess.run(command, stdout=output, stderr=subprocess.PIPE, text=True)

    def refusal(self, *options, **changes):
        done = self.run(*options, **changes)
        assert done.returncode == 1, done.stderr
        return done.stderr

    def convert(self, *options, **changes):
        done = self.run(*options, **changes)
        assert done.returncode == 0, done.stderr
        return Result(archives.read(self.scratch / "archive.tar")[1])


class Result:
    """The records of an archive, by their identifiers."""

    def __init__(self, records):
        def index(kind, key):
            return {record.get(key): record for record in records if record["record"] == kind}

        self.accounts, self.receipts = index("account", "user_id"), index("receipt", "user_id")
        self.events, self.notes = index("event", "event_id"), index("note", "subject")
        self.published = [record["room_id"] for record in records if record.get("published")]
        self.alias_count = sum(len(record.get("aliases", [])) for record in records)
        self.state = {}
        for record in records:
            if record["record"] == "room":
                state = self.state[record["room_id"]] = {}
            elif "state_key" in record:
                state[record["state_key"] or record["type"]] = record["content"]


def _check_write_ahead_log(source):
    assert (source.synapse.folder / "homeserver.db-wal").stat().st_size > 0
    before = source.synapse.fingerprint()
    assert source.redaction in source.convert().events
    assert source.synapse.fingerprint() == before


def _check_deleted_content(source):
    result = source.convert()
    assert result.events[source.deleted]["content"] == {}
    assert source.edit not in result.events and source.edit in result.notes
    assert result.receipts[source.ben]["event_id"] == source.deleted

    foreign = f"""
        UPDATE redactions SET recheck = 1;
        UPDATE events SET sender = '{REMOTE}' WHERE event_id = '{source.redaction}';
        UPDATE event_json SET internal_metadata = '{{"recheck_redaction": true}}' WHERE event_id = '{source.redaction}'
    """
    result = source.convert("--detach-remote-users", sql=foreign)
    assert result.events[source.deleted]["content"]["body"] == "deleted" and source.redaction not in result.events

    deep = '{"content": {"a": ' + "[" * 300 + "]" * 300 + "}}"
    for sql in (
        f"INSERT INTO room_ban_redactions VALUES ('{source.room}', '{source.ben}', '$ban', NULL)",
        f"INSERT INTO event_expiry VALUES ('{source.kept}', 1)",
        f"UPDATE event_json SET json = '{deep}' WHERE event_id = '{source.kept}'",
    ):
        result = source.convert(sql=sql)
        assert result.events[source.kept]["content"] == {} and source.kept in result.notes, sql
    for sql in (
        f"INSERT INTO rejections VALUES ('{source.kept}', 'auth_error', '')",
        f"""UPDATE event_json SET internal_metadata = '{{"soft_failed": true}}' WHERE event_id = '{source.kept}'""",
        f"UPDATE events SET origin_server_ts = origin_server_ts - 25 * 3600000 WHERE event_id = '{source.kept}'",
    ):
        result = source.convert(sql=sql, settings="retention: {enabled: yes, default_policy: {max_lifetime: 1d}}")
        assert source.kept not in result.events and source.kept in result.notes and source.deleted in result.events, sql


def _check_state(source):
    state = source.convert().state
    assert state[source.room]["m.room.power_levels"] == {"users": {source.ben: 2}}
    assert "@typo:a b" not in state[source.room]
    assert state[source.abandoned]["m.room.name"] == {"name": "Old"}
    assert state[source.abandoned]["m.room.join_rules"] == {"join_rule": "invite"}
    assert source.convert().published == [source.room]
    assert state[source.abandoned][source.ben]["membership"] == "leave"
    assert state[source.abandoned][source.ana]["membership"] == "leave"
    assert source.convert(sql="DELETE FROM current_state_delta_stream").state == state
    # After a join over federation, the earlier state consists of outliers with negative positions.
    joined = f"""
        CREATE TEMP TABLE joined AS SELECT room_id, stream_ordering AS n FROM events
            WHERE state_key = '{source.ben}' AND sender = state_key;
        UPDATE events SET outlier = 1, stream_ordering = -stream_ordering
            FROM joined WHERE joined.room_id = events.room_id AND stream_ordering < n;
        UPDATE current_state_delta_stream AS d SET stream_id = n FROM joined WHERE joined.room_id = d.room_id
            AND stream_id < n
    """
    assert source.convert(sql=joined).state == state
    assert source.room in source.refusal(sql=f"DELETE FROM current_state_events WHERE state_key = '{source.ben}'")


def _check_identities(source):
    links = f"INSERT INTO user_external_ids VALUES ('oidc', 'a', '{source.ana}'), ('saml', 'b', '{source.ben}')"
    assert "identities" not in source.convert(sql=links).accounts[source.ana], "Synapse has no such provider"
    accounts = source.convert(sql=links, settings="oidc_config: {enabled: yes}").accounts
    assert accounts[source.ana]["identities"] == [{"provider": "oidc", "subject": "a"}]
    assert "identities" not in accounts[source.ben] and "password" in accounts[source.ben]

    file = source.scratch / "identities.csv"
    file.write_text(f"user_id,provider,subject\n{source.ben},ldap,c\n")
    provider = json.dumps({"user_mapping_provider": {"config": {"subject_claim": "email"}}})
    settings = f"oidc_providers: [{provider}]\npassword_config: {{localdb_enabled: no}}"
    accounts = source.convert("--identities", file, sql=links, settings=settings).accounts
    assert accounts[source.ben]["identities"] == [{"provider": "ldap", "subject": "c"}]
    assert "identities" not in accounts[source.ana] and "password" not in accounts[source.ana]
    addresses = f"INSERT INTO user_threepids VALUES ('{source.ana}', 'email', 'a@x', 1, 1), ('{source.ben}', 'email', 'b@x', 1, 1)"
    accounts = source.convert("--identities", file, sql=addresses, settings=settings).accounts
    assert "email" in accounts[source.ben] and "email" not in accounts[source.ana], "a link would bypass the provider"
    file.write_text("user_id,provider,subject\nben,ldap,c\n")
    assert "line 2" in source.refusal("--identities", file)


def _check_media(source):
    row = "INSERT INTO local_media_repository (media_id, media_length, sha256) VALUES ('abcdef', 1, '00')"
    assert "media_store_path" in source.refusal(sql=row)
    (source.synapse.folder / "media_store/local_content").mkdir()
    assert "missing" in source.convert(sql=row).notes["abcdef"]["reason"]
    assert "storage provider" in source.refusal(sql=row, settings="media_storage_providers: [{module: s3}]")
    file = source.synapse.folder / "media_store/local_content/ab/cd/ef"
    file.parent.mkdir(parents=True)
    file.write_text("x")
    assert "digest" in source.convert(sql=row).notes["abcdef"]["reason"]


def _check_aliases(source):
    rows = ",".join(f"('#{number}{'a' * 200}:x', '{source.room}', '{source.ana}')" for number in range(9_000))
    result = source.convert(sql=f"INSERT INTO room_aliases (room_alias, room_id, creator) VALUES {rows}")
    omitted = [note for note in result.notes.values() if "too many aliases" in note["reason"]]
    assert omitted and len(omitted) + result.alias_count == 9_000


def test_converter_handles_unusual_databases_and_configurations(context):
    # The checks share one Synapse, whose start takes longer than all of them.
    source = Source(context)
    for check in (_check_write_ahead_log, _check_deleted_content, _check_state, _check_identities, _check_media, _check_aliases):
        check(source)
