"""Slack and Mattermost exports that are damaged, hostile or unusual."""

import json
import re
import struct
import zipfile

import pytest

from harness.team_chat import Conversion, mattermost_lines, pack, slack_export, slack_message, slack_user, subjects

DAY = "general/2020-09-13.json"
both_sources = pytest.mark.parametrize("source", ["slack", "mattermost"])


def export(source, text="text", name="Anna", **fields):
    """Returns the files of an export with one message."""
    if source == "slack":
        return slack_export(slack_message(1, text, **fields)) | {"users.json": [slack_user("anna", profile={"real_name": name})]}
    post = {"team": "t", "channel": "c", "user": "anna", "message": text, "create_at": 1, **fields}
    return {"import.jsonl": mattermost_lines(("user", {"username": "anna", "first_name": name}), ("post", post))}


@pytest.fixture
def path(context):
    return context.scratch / "export.zip"


@both_sources
@pytest.mark.parametrize("name", ["../escaped", "/escaped", "a\\..\\..\\escaped"])
def test_entry_outside_the_export_is_refused(path, source, name):
    assert "escaped leads outside the export" in Conversion(source, pack(path, export(source) | {name: "x"})).error()


def test_attachments_and_links_cannot_reach_other_files(context, path):
    secret, folder = context.scratch / "secret", context.scratch / "unpacked"
    secret.write_text("secret")
    names = [str(secret), "../../secret", "../import.jsonl", "import.jsonl", "link", "real"]
    files = export("mattermost", attachments=[{"path": name} for name in names]) | {"data/real": "real"}
    zipfile.ZipFile(pack(path, files)).extractall(folder)
    conversion = Conversion("mattermost", folder)
    assert [record["data"] for record in conversion.records("media")] == [b"real"]
    assert len(subjects(conversion.records("note"), "file is not available")) == 5

    (folder / "data/link").symlink_to(secret)
    link = zipfile.ZipInfo("data/link")
    link.external_attr = 0o120777 << 16
    for each in folder, pack(path, files | {link: str(secret)}):
        assert "data/link is a symbolic link" in Conversion("mattermost", each).error()


def test_zip_bomb_is_refused_even_with_a_false_size(path):
    pack(path, slack_export() | {DAY: " " * (64 << 20)})
    assert f"{DAY} expands the zip file" in Conversion("slack", path).error()
    path.write_bytes(path.read_bytes().replace(struct.pack("<I", 64 << 20), struct.pack("<I", 100)))
    assert f"{DAY}: the file does not have its declared size" in Conversion("slack", path).error()


def test_damaged_zip_file_is_refused(path):
    content = pack(path, slack_export(slack_message(1, "text"))).read_bytes()
    checksum = struct.pack("<I", zipfile.ZipFile(path).getinfo(DAY).CRC)
    path.write_bytes(content.replace(checksum, b"1234"))
    assert f"{DAY}: CRC error" in Conversion("slack", path).error()
    path.write_bytes(content[:-30])
    assert "nor a complete zip file" in Conversion("slack", path).error()


def test_truncated_export_names_file_and_line_and_leaves_the_server_usable(context, path):
    node = context.node(settings={"partitions": {"count": 2}}).start()
    options = ["--from", str(path), "--owner", "anna", "--report", str(context.scratch / "report")]
    for source, name, content in [
        ("slack", DAY, '[\n{\n"text": "cut'),
        ("mattermost", "import.jsonl", export("mattermost")["import.jsonl"][:-9]),
    ]:
        pack(path, export(source) | {name: content})
        error = node.cli("import", source, *options, check=False).stderr
        assert f"{name}, line 3: unexpected end of JSON" in error and "Nothing was changed" in error
    pack(path, export("slack"))
    node.cli("import", "slack", *options)


@both_sources
def test_text_and_names_cannot_inject_html(path, source):
    attack = "<img src=x onerror=alert(1)>"
    text = f'Hi <@ANNA> {attack} &lt;script&gt; [a](javascript:b) <javascript:c|d> <https://e.example/"onclick="f>'
    (content,) = Conversion(source, pack(path, export(source, text, name=attack))).messages()
    assert "@&lt;img" in content["formatted_body"]
    assert "<" not in re.sub(r'<a href="https://[^"<>]*">|</a>', "", content["formatted_body"])


@both_sources
def test_long_message_is_split_without_loss(path, source):
    text = '語"' * 30_000
    parts = Conversion(source, pack(path, export(source, text))).messages()
    assert "".join(part["body"] for part in parts) == text
    assert max(len(json.dumps(part, ensure_ascii=False).encode()) for part in parts) < 60_000


@both_sources
def test_text_that_the_server_rejects_is_repaired(path, source):
    files = export(source, "\ud83d 😀 \\ud83d a" + "\u0301" * 9_999, props=json.loads("[" * 200 + "]" * 200))
    conversion = Conversion(source, pack(path, files))
    assert conversion.messages()[0]["body"] == "\ufffd 😀 \\ud83d a" + "\u0301" * 30
    assert len(subjects(conversion.records("note"), "Invalid Unicode")) == 1


def test_unknown_rich_text_falls_back_to_the_text(path):
    blocks = [{"type": "rich_text", "elements": [{"type": "text", "text": "Hi "}, {"type": "usergroup"}]}]
    pack(path, export("slack", "Hi <!subteam^S1|@sales>", blocks=blocks))
    assert Conversion("slack", path).messages()[0]["body"] == "Hi @sales"


def test_file_share_from_before_2018_keeps_its_reactions_and_its_pin(path):
    file = {"id": "F1", "name": "a.png", "reactions": [{"name": "simple_smile", "users": ["OLGA"]}]}
    files = slack_export(slack_message(1, "uploaded", subtype="file_share", username="<@ANNA|anna>", file=file))
    files["channels.json"][0] |= {"pins": [{"id": "F1"}], "topic": {"value": "twice"}, "purpose": {"value": "twice"}}
    conversion = Conversion("slack", pack(path, files))
    contents = {event["type"]: event["content"] for event in conversion.records("event")}
    assert conversion.messages()[0]["body"] == "uploaded" and contents["m.room.topic"] == {"topic": "twice"}
    assert contents["m.reaction"]["m.relates_to"]["key"] == "🙂" and len(contents["m.room.pinned_events"]["pinned"]) == 1


def _rich_text(*elements):
    return [{"type": "rich_text", "elements": list(elements)}]


def _section(text):
    return {"type": "rich_text_section", "elements": [{"type": "text", "text": text}]}


@pytest.mark.parametrize(
    ("fields", "body"),
    [
        ({"text": "<tel:123|call> <ftp://a.example> <!group>"}, "call (tel:123) ftp://a.example @group"),
        ({"attachments": [{"title": "T", "title_link": "https://a.example/?a&amp;b"}]}, "T (https://a.example/?a&b)"),
        ({"blocks": _rich_text(_section("Plan:\n"), {"type": "rich_text_list", "elements": [_section("a")]})}, "Plan:\n• a"),
        ({"text": "<@U9|zoe>", "blocks": _rich_text({"type": "user", "user_id": "U9"})}, "@zoe"),
        ({"text": "built", "user": None, "bot_id": "B1", "subtype": "bot_message", "username": "CI"}, "built"),
    ],
)
def test_slack_markup_becomes_readable_text(path, fields, body):
    pack(path, slack_export(slack_message(1, "") | fields))
    assert Conversion("slack", path).messages()[0]["body"] == body


def test_guest_keeps_the_end_of_access(path):
    guest = slack_user("gus", is_restricted=True, profile={"guest_expiration_ts": 1_700_000_000})
    accounts = Conversion("slack", pack(path, {"users.json": [guest]})).records("account")
    assert accounts[0]["expires_ts"] == 1_700_000_000_000


@pytest.mark.filterwarnings("ignore:Duplicate name")
@pytest.mark.parametrize("name", ["..\\..\\a.txt", "a" + "\u0301" * 99], ids=["backslashes", "marks"])
def test_attachment_with_an_unusual_name_is_imported_even_if_it_occurs_twice(path, name):
    pack(path, export("mattermost", attachments=[{"path": f"1/{name}"}]) | {f"data/1/{name}": "x"})
    with zipfile.ZipFile(path, "a") as archive:
        archive.writestr(f"data/1/{name}", "x")
    assert [record["data"] for record in Conversion("mattermost", path).records("media")] == [b"x"]


def test_folder_name_is_utf8_although_slack_does_not_set_the_zip_flag(path):
    files = {"users.json": [], "channels.json": [{"name": "東京"}], "XXXXXX/2020-09-13.json": [slack_message(1, "a")]}
    path.write_bytes(pack(path, files).read_bytes().replace(b"XXXXXX", "東京".encode()))
    conversion = Conversion("slack", path)
    assert conversion.messages() and not subjects(conversion.records("note"), "privacy is unclear")


def test_extreme_numbers_do_not_stop_the_conversion(path):
    lines = export("mattermost", create_at=2**53 - 1, props={"attachments": [{"ts": "N"}]})["import.jsonl"]
    conversion = Conversion("mattermost", pack(path, {"import.jsonl": lines.replace('"N"', "1e308")}))
    assert conversion.messages() and subjects(conversion.records("note"), "in the future")


def test_event_ids_do_not_depend_on_the_export(path):
    pack(path, export("slack"))
    first, second = ({event["event_id"] for event in Conversion("slack", path).records("event")} for _ in range(2))
    assert first and not first & second


@pytest.mark.parametrize(
    "text, error",
    [
        ("source,role\nANNA,owner", "line 1: the columns"),
        ("source,username\nTYPO,anna", "line 2: the export has no such user"),
        ("source,username\nANNA,a b", "line 2: a user name"),
        ("source,username\nANNA,a\nBEN,A", "line 3: an earlier line has the same username"),
        ("source,sso_id\nANNA,1", "line 2: sso_provider and sso_id"),
    ],
)
def test_mistake_in_the_user_map_names_its_line(context, path, text, error):
    users = context.scratch / "users.csv"
    users.write_text(text)
    assert f"users.csv, {error}" in Conversion("slack", pack(path, export("slack")), "--user-map", users).error()
