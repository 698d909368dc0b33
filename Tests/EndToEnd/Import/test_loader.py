"""Tests of `warbler import archive` with archives that follow the format's description, and with hostile ones."""

import hashlib
import json
import os
import signal
import subprocess

import pytest

from harness import archives
from harness.admin_commands import cli_json, wait_for_audit_entry
from harness.browser import Browser
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import binary
from harness.refusals import refusal
from harness.remote_cli import PUBLIC

V3 = "/_matrix/client/v3"
PASSWORD = "an old password"
#: The bcrypt hash of the password followed by "pepper".
HASH = "$2b$04$WoRPoP2nJImdRk8h0p9xt.6SES93PtDibTk7JnjgR5K2NkGxlxv2y"
TOKEN, EXPIRED, REFRESH = (f"{prefix}_YW5h_abcdefghijklmnopqrst" for prefix in ("syt", "syt_old", "syr"))
TIME = 1_600_000_000_000


class Source:
    """The records of a small server, and a new node to import them into."""

    def __init__(self, context, name="node", messages=20, settings=None):
        self.node = context.node(name, settings=settings)
        self.node.start()
        self.path, self.report = context.scratch / f"{name}.tar", context.scratch / "report.jsonl"
        self.server = self.node.status()["server_name"]
        self.user, self.room = f"@Ana:{self.server}", f"!old:{self.server}"
        self.records = []
        password = {"bcrypt": HASH, "pepper": "pepper"}
        self.add("account", created_ts=TIME, kind="staff", password=password, email="a@example.org")
        self.add("media", media_id="short", content_type="text/plain", created_ts=TIME, data=b"a file")
        self.add("room", room_id=self.room, version="1")
        self.event("m.room.create", {"creator": self.user}, state_key="")
        self.event("m.room.member", {"membership": "join", "displayname": "A" + "\u0301" * 99}, state_key=self.user)
        self.event("m.room.power_levels", {"users": {self.user: "100"}}, state_key="")
        for _ in range(messages):
            self.event("m.room.message", {"msgtype": "m.text", "body": str(len(self.records)), "float": 0.5})
        self.add("receipt", type="m.read", event_id="$missing", ts=TIME)
        tokens = [_token(TOKEN), _token(EXPIRED, expires_ts=TIME)]
        self.add("device", device_id="PHONE", access_tokens=tokens, refresh_tokens=[_token(REFRESH)], keys={})
        self.add("key_backup", version="1", algorithm="a", auth_data=None)
        self.add("account_data", type="t" * 300, content={})

    def add(self, record, **fields):
        self.records.append({"record": record, "user_id": self.user, **fields})

    def event(self, kind, content, **fields):
        order = len(self.records)
        fields |= {"event_id": f"${order}:{self.server}", "order": order, "origin_server_ts": TIME + order}
        self.add("event", type=kind, sender=self.user, content=content, **fields)

    def write(self):
        return archives.write(self.path, self.server, self.records)

    def words(self, owner="Ana"):
        return ["import", "archive", "--from", str(self.path), "--owner", owner, "--report", str(self.report)]

    def failure(self, *options, owner="Ana"):
        done = self.node.cli(*self.words(owner), *options, check=False)
        assert done.returncode == 1, done.stdout + done.stderr
        return done.stderr

    def refusal(self, token=TOKEN):
        with Client(self.node.port, token=token) as client:
            return refusal(client.get, f"{V3}/account/whoami")


def _token(text, **fields):
    return {"sha256": hashlib.sha256(text.encode()).hexdigest(), **fields}


@pytest.mark.ci
def test_imported_user_keeps_sessions_password_files_and_positions(context):
    source = Source(context)
    node, room = source.node, source.room
    source.write()
    assert "Nothing was changed" in source.failure(owner="nobody")
    assert json.loads(node.cli(*source.words(), "--check", "--json").stdout)["expected_disk_bytes"] > 0
    assert source.refusal().status == 503

    node.cli(*source.words())
    for reason in ("combining marks", "event of a receipt", "account_data is unusable"):
        assert reason in source.report.read_text()
    assert "E-IMPORT-REFUSED" in source.failure()

    ana = Client(node.port, source.user, TOKEN)
    assert room in ana.sync(since="s12_1_0")["rooms"]["join"]
    ana.send(room, "1", "new")
    for direction, bodies in (("b", ["24", "23"]), ("f", ["25", "new"])):
        page = ana.get(ana.room_path(room, f"messages?from=t9-24_1_0&limit=2&dir={direction}"))
        assert [event["content"]["body"] for event in page["chunk"]] == bodies
    download = f"/_matrix/client/v1/media/download/{source.server}/short"
    assert ana.connection.request("GET", download).body == b"a file"
    node.cli("media", "quarantine", "sh...")
    assert ana.connection.request("GET", download).status == 404
    assert refusal(lambda: ana.create_room(room_version="1")).errcode == "M_UNSUPPORTED_ROOM_VERSION"
    assert refusal(ana.post, ana.room_path(room, "upgrade"), {"new_version": "2"}).status == 400
    ana.post(ana.room_path(room, "upgrade"), {"new_version": "12"})

    assert refusal(Client.login, node.port, "ana", PASSWORD + "pepper\0").status == 403
    # The first login replaces the hash.
    assert [Client.login(node.port, name, PASSWORD).user for name in ("ana", "a@example.org")] == [source.user] * 2

    assert source.refusal(EXPIRED).response_body["soft_logout"]
    assert source.refusal(REFRESH).status == 401
    assert refusal(ana.post, f"{V3}/refresh", {"refresh_token": TOKEN}).status == 401
    renewed = ana.post(f"{V3}/refresh", {"refresh_token": REFRESH})
    Client(node.port, token=renewed["access_token"]).post(f"{V3}/logout", {})
    assert source.refusal().status == 401
    assert refusal(ana.post, f"{V3}/refresh", {"refresh_token": REFRESH}).status == 401


def test_hostile_archive_gets_an_error_with_file_and_line(context):
    source = Source(context)
    files = archives.files(source.server, source.records)
    rooms, lines = files[4][0], bytes(files[4][1]).splitlines(keepends=True)
    outside = context.scratch / "outside.jsonl"

    def with_line(number, text):
        return [*files[:4], (rooms, b"".join([*lines[: number - 1], text, *lines[number:]])), *files[5:]]

    cases = [
        ([*files[:2], ("../outside.jsonl", b"{}\n")], "../outside.jsonl, line 1: A file of this name"),
        ([*files[:2], ("rooms/../../1.jsonl", b"{}\n")], "A file of this name"),
        ([*files[:5], files[1]], "accounts/1.jsonl, line 1: A file of this name"),
        ([*files[:4], (rooms, b" " * (17 << 20))], f"{rooms}, line 1: The file exceeds 16 MiB"),
        (with_line(7, b"[" * 100_000 + b"\n"), f"{rooms}, line 7: Invalid JSON"),
        (with_line(7, b'{"record": "role"}\n'), f"{rooms}, line 7: The field `record`"),
        (with_line(7, lines[6].replace(b"@Ana", b"@eve")), f"{rooms}, line 7: sender names a user"),
        (with_line(4, lines[3].replace(b'"100"', b"[]")), f"{rooms}, line 4: The power levels"),
        (with_line(2, lines[5]), f"{rooms}, line 2: A room must start"),
        (with_line(7, lines[6].replace(b"0.5", b"0.6")), "summary.json, line 1: The archive does not match"),
        (files[:-1], "line 3: The next file is missing"),
        (archives.files("other.example", []), "manifest.json, line 1: The data belongs to other.example"),
    ]
    for contents, expected in cases:
        archives.pack(source.path, contents)
        assert expected in source.failure("--check")
    assert not outside.exists()

    whole = source.write().read_bytes()
    source.path.write_bytes(whole[: whole.index(lines[6]) + 5])
    message = source.failure()
    assert f"{rooms}, line 7: The archive is truncated" in message and "E-IMPORT-INCOMPLETE" in message
    assert source.refusal().status == 503


def test_large_message_with_excessive_nesting_does_not_prevent_the_import(context):
    source = Source(context)
    nested = [[]] * 19_000
    for _ in range(61):
        nested = [nested]
    source.records[9]["content"]["nested"] = nested
    source.write()
    source.node.cli(*source.words())
    assert source.records[9]["event_id"] in source.report.read_text()


def test_import_revokes_the_link_for_the_first_owner(context):
    source = Source(context, settings={"server": PUBLIC})
    link = cli_json(source.node, "user", "invite", "admin", "--role", "owner")["link"]
    assert Browser([source.node.port]).open(link).status == 200
    source.write()
    source.node.cli(*source.words())
    assert Browser([source.node.port]).open(link).status >= 400


def test_names_may_differ_only_by_case_if_at_most_one_can_sign_in(context):
    source = Source(context)
    twin = {"record": "account", "user_id": source.user.lower(), "created_ts": TIME, "kind": "staff"}
    source.records[:0] = [twin, twin | {"user_id": "@Notices:remote.test", "deactivated": True}]
    source.write()
    assert "Deactivate one of them" in source.failure()
    twin["deactivated"] = True
    source.write()
    source.node.cli(*source.words())
    assert Client.login(source.node.port, "ana", PASSWORD).user == source.user


@pytest.mark.parametrize("number", [signal.SIGHUP, signal.SIGKILL])
def test_import_survives_its_terminal_but_not_its_command(context, number):
    source = Source(context, messages=8_000)
    node, whole = source.node, source.write().read_bytes()
    source.path.unlink()
    os.mkfifo(source.path)
    with (
        subprocess.Popen([binary("warbler"), *source.words(), "--socket", node.socket]) as command,
        source.path.open("wb", buffering=0) as pipe,
    ):
        pipe.write(whole[: len(whole) * 3 // 4])
        eventually(lambda: source.room in node.cli("room", "list", "--json").stdout, "the room is being imported")
        command.send_signal(number)
        if number == signal.SIGHUP:
            pipe.write(whole[len(whole) * 3 // 4 :])
        else:
            wait_for_audit_entry(node, action="archive.import", outcome="failed")
    is_complete = "E-IMPORT-INCOMPLETE" not in node.cli("status", check=False).stdout
    assert is_complete == source.report.exists() == (number == signal.SIGHUP)


def test_repeated_event_id_fails_the_import(context):
    source = Source(context)
    source.records[9]["event_id"] = source.records[8]["event_id"]
    source.write()
    assert "occurs twice" in source.failure()


def test_node_that_is_killed_during_an_import_signs_nobody_out_and_accepts_no_change(context):
    source = Source(context, messages=8_000)
    node, whole = source.node, source.write().read_bytes()
    source.path.unlink()
    os.mkfifo(source.path)
    with (
        subprocess.Popen([binary("warbler"), *source.words(), "--socket", node.socket]) as command,
        source.path.open("wb") as pipe,
    ):
        pipe.write(whole[: len(whole) * 3 // 4])
        eventually(lambda: source.room in node.cli("room", "list", "--json").stdout, "the room is being imported")
        assert source.refusal().status == 503
        node.kill()
    assert command.returncode != 0

    node.start()
    assert source.refusal().status == 503
    assert refusal(Client.login, node.port, "ana", PASSWORD).status == 503
    assert "E-IMPORT-INCOMPLETE" in node.cli("cluster", "add", "second", check=False).stderr

    again = Source(context, "new", messages=8_000)
    again.write()
    again.node.cli(*again.words())
    timeline = Client(again.node.port, token=TOKEN).sync()["rooms"]["join"][again.room]["timeline"]
    assert timeline["events"][-1]["content"]["body"] == "8005"
