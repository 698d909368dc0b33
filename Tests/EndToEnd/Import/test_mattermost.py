"""What users see after `warbler import mattermost`."""

import pytest

from harness import media
from harness.admin_commands import cli_json
from harness.providers import provider_settings
from harness.refusals import refusal
from harness.team_chat import SECONDS, Imported, mattermost_lines, pack, subjects, user_id


def user(name, *channels, team="sales", **fields):
    teams = [{"name": team, "channels": [{"name": channel} for channel in channels] or None}]
    return "user", {"username": name, "email": f"{name}@corp.example", "teams": teams, **fields}


def channel(name, kind, **fields):
    return "channel", {"team": "sales", "name": name, "display_name": name.title(), "type": kind, **fields}


def reply(second, text, author="anna", **fields):
    return {"user": author, "message": text, "create_at": (SECONDS + second) * 1000, "reactions": None, **fields}


def post(*arguments, channel="town", **fields):
    return "post", reply(*arguments, team="sales", channel=channel, **fields)


def direct(members, *arguments, **fields):
    return "direct_post", reply(*arguments, channel_members=members, **fields)


RECORDS = [
    ("role", {"name": "system_user"}),
    ("team", {"name": "sales", "display_name": "Sales", "type": "O", "allow_open_invite": False}),
    channel("town", "O"),
    channel("open", "O"),
    channel("board", "P"),
    channel("odd", None),
    channel("closed", "O", deleted_at=1),
    user("anna", "town", "open", "board", "odd", "closed", roles="system_user system_admin"),
    user("b.ott", "town", "closed", first_name="Ben"),
    user("cleo", team="support"),
    user("dora"),
    user("olga", teams=None),
    user("gus", "town", roles="system_guest"),
    user("old", "town", delete_at=1),
    ("bot", {"username": "deploy"}),
    post(9, "", "deploy", props={"attachments": [{"text": "built"}]}),
    post(
        2,
        "**Hi** @b.ott. :tada: `@gus` me@gus",
        is_pinned=True,
        reactions=[{"user": "b.ott", "emoji_name": "+1_medium_light_skin_tone"}],
        replies=[reply(4, "", attachments=[{"path": "2020/plan.pdf"}]), reply(1, "ear\0ly", "old")],
    ),
    post(3, "anna joined", type="system_join_channel", replies=None),
    post(1, "no record", channel="unlisted"),
    ("direct_channel", {"members": ["anna", "b.ott", "gus"], "header": ""}),
    ("direct_channel", {"participants": [{"username": name} for name in ("gus", "anna", "b.ott")], "header": "Lunch"}),
    direct(["gus", "b.ott", "anna"], 2, "second"),
    direct(["anna", "b.ott", "gus"], 1, "first"),
    direct(["anna", "anna"], 1, "note"),
    direct(["anna", "anna"], 2, "bye", "old"),
    direct(None, 1, "lost", "b.ott"),
]
USERS = "source,username,email,sso_provider,sso_id\nb.ott,ben,ben@new.example,,\ndora,,,company,00u1\n"


@pytest.fixture(scope="module")
def mattermost(module_context):
    files = {"import.jsonl": mattermost_lines(*RECORDS), "data/2020/plan.pdf": "a plan"}
    path, users = pack(module_context.scratch / "export.zip", files), module_context.scratch / "users.csv"
    users.write_text(USERS)
    settings = provider_settings("http://127.0.0.1:2")
    return Imported(module_context, "mattermost", path, "--user-map", str(users), settings=settings)


@pytest.mark.ci
def test_posts_are_sorted_and_keep_mentions_threads_reactions_pins_and_files(mattermost):
    ben = mattermost.user("ben")
    room = ben.rooms()["Town"]
    root, _, file, bot = ben.events(room)
    assert root["origin_server_ts"] == (SECONDS + 2) * 1000
    pill = f'<a href="https://matrix.to/#/{ben.user}">@Ben</a>'
    assert root["content"]["formatted_body"] == f"<strong>Hi</strong> {pill}. 🎉 <code>@gus</code> me@gus"
    assert root["content"]["m.mentions"] == {"user_ids": [ben.user]}
    assert [each["body"] for each in ben.related(room, root, "m.thread")] == ["early", "plan.pdf"]
    assert [each["m.relates_to"]["key"] for each in ben.related(room, root, "m.annotation")] == ["👍"]
    assert ben.state(room, "m.room.pinned_events") == {"pinned": [root["event_id"]]}
    assert media.download(ben, file["content"]["url"].removeprefix("mxc://")) == b"a plan"
    assert (bot["sender"], bot["content"]["body"]) == (user_id("deploy"), "built")
    assert ben.members(room) == {"anna", "ben", "gus"}
    assert mattermost.message_counts() == (10, 1)
    assert subjects(mattermost.notes, "older than its thread") == ["import.jsonl, line 18, reply 2"]
    assert subjects(mattermost.notes, "Roles") == ["import.jsonl, line 2"]


def test_only_the_staff_of_a_team_can_join_its_public_channels(mattermost):
    rooms, ben = mattermost.user("anna").rooms(), mattermost.user("ben")
    ben.join(rooms["Open"])
    ben.send(rooms["Open"], "1", "new")
    assert refusal(ben.send, rooms["Closed"], "2", "new").status == 403
    for name in "Board", "Odd", "unlisted":
        assert refusal(ben.join, rooms[name]).status == 403
    for outsider in "cleo", "gus":
        for name in "Sales", "Open":
            assert refusal(mattermost.user(outsider).join, rooms[name]).status == 403


def test_direct_messages_with_damaged_member_lists_reach_only_their_participants(mattermost):
    anna, ben = mattermost.user("anna"), mattermost.user("ben")
    chats = anna.account_data("m.direct")
    expected = {"anna": ["note"], "old": ["bye"], "ben": ["first", "second"], "gus": ["first", "second"]}
    assert {partner: anna.bodies(*rooms) for partner, rooms in chats.items()} == {
        user_id(name): bodies for name, bodies in expected.items()
    }
    assert anna.state(*chats[ben.user], "m.room.topic") == {"topic": "Lunch"}
    recovered = ben.rooms()["Messages with unknown recipients"]
    assert (ben.members(recovered), ben.bodies(recovered)) == ({"ben"}, ["lost"])


def test_user_map_sets_names_addresses_and_identities(mattermost):
    assert cli_json(mattermost.node, "user", "show", "ben")["email"] == "ben@new.example"
    assert "00u1" in mattermost.node.cli("user", "show", "dora", "--json").stdout
