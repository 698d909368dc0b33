"""What users see after `warbler import slack`."""

import unicodedata

import pytest

from harness import media
from harness.admin_commands import cli_json
from harness.browser import Browser
from harness.matrix import Client
from harness.refusals import refusal
from harness.remote_cli import PASSWORD
from harness.team_chat import SECONDS, Imported, pack, slack_export, slack_time, slack_user, subjects, user_id
from harness.team_chat import slack_message as message

RICH_TEXT = [{"type": "text", "text": "ask ", "style": {"bold": True}}, {"type": "user", "user_id": "BEN"}]
REACTIONS = [
    {"name": "+1", "users": ["BEN"]},
    {"name": "+1::skin-tone-3", "users": ["BEN", "ANNA"]},
    {"name": "our-logo", "users": ["BEN"]},
]
EXPORT = {
    "users.json": [
        slack_user("Ben", id="BEN2"),
        slack_user("anna", is_owner=True, is_primary_owner=True, team_id="T1"),
        slack_user("ben"),
        slack_user("cleo"),
        slack_user("olga"),
        slack_user("gus", is_restricted=True),
        slack_user("partner", team_id="T2"),
        slack_user("old", deleted=True),
        {"id": "BOT", "name": "deploy", "is_bot": True, "profile": {}},
    ],
    "channels.json": [
        {"id": "C1", "name": "general", "members": ["ANNA", "BEN", "OLD", "UNLISTED"], "topic": {"value": "Q&amp;A"}},
        {"id": "C2", "name": "büro-東京", "members": ["BEN", "GUS"], "pins": [{"id": slack_time(1)}]},
        {"id": "C3", "name": "closed", "members": None, "is_archived": True},
        {"id": "C4", "name": "converted", "members": ["ANNA"], "is_private": True},
    ],
    "groups.json": [{"id": "G1", "name": "board", "members": ["ANNA"]}],
    "dms.json": [{"id": "D1", "members": ["ANNA", "OLD"]}, {"id": "D2", "members": ["ANNA", "BEN"]}],
    "mpims.json": [{"id": "G2", "name": "mpdm-1", "members": ["ANNA", "BEN", "GUS"]}],
    "general/2020-09-13.json": [
        message(2, "ask", blocks=[{"type": "rich_text", "elements": [{"type": "rich_text_section", "elements": RICH_TEXT}]}]),
        message(1, "<!here> <@BEN> <#C2> <#G1|board>", thread_ts=slack_time(1), reactions=REACTIONS, pinned_to=["C1"]),
        message(3, "joined", subtype="channel_join"),
        message(4, "bad time", ts="1600000000.1e3"),
        message(5, "deleted", subtype="message_deleted"),
        message(6, "built", user=None, bot_id="B1", subtype="bot_message"),
        message(7, "", files=[{"id": "F1", "name": "a.png"}, {"id": "F2", "mode": "tombstone"}, {"mode": "hidden_by_limit"}]),
    ],
    "general/2020-09-14.json": [
        message(90_000, "reply", "OLD", thread_ts=slack_time(1)),
        *[message(90_001, "broadcast", thread_ts=slack_time(1), subtype="thread_broadcast")] * 2,
        message(90_002, "orphan", thread_ts=slack_time(0)),
    ],
    unicodedata.normalize("NFD", "büro-東京/2020-09-13.json"): [message(1, "Grüße", "GUS")],
    "closed/2020-09-13.json": [message(1, "history")],
    "board/2020-09-13.json": [message(1, "before", "CLEO"), message(2, "after")],
    "unlisted/2020-09-13.json": [message(1, "unclear")],
    "D1/2020-09-13.json": [message(1, "bye", "OLD")],
    "mpdm-1/2020-09-13.json": [message(1, "lunch")],
    "__uploads/F1/a.png": media.png(4, 4),
}


@pytest.fixture(scope="module")
def slack(module_context):
    repacked = {f"Export/{name}": content for name, content in EXPORT.items()} | {"__MACOSX/Export/._users.json": "x"}
    return Imported(module_context, "slack", pack(module_context.scratch / "slack.zip", repacked))


@pytest.mark.ci
def test_user_signs_in_with_a_link_and_reads_the_history(context):
    slack = Imported(context, "slack", pack(context.scratch / "slack.zip", slack_export(message(1, "an old message"))))
    browser = Browser([slack.node.port])
    browser.open(cli_json(slack.node, "user", "sign-in-links", "anna")["links"][0]["link"])
    browser.fill(password=PASSWORD)
    assert "an old message" in str(Client.login(slack.node.port, "anna", PASSWORD).sync())
    assert subjects(slack.notes, "only public channels")


def test_messages_keep_times_mentions_threads_reactions_pins_and_files(slack):
    ben = slack.user("ben")
    room = ben.rooms()["general"]
    root, rich, bot, image, deleted, hidden, _, _, orphan = ben.events(room)
    assert (root["origin_server_ts"], root["sender"]) == ((SECONDS + 1) * 1000, user_id("anna"))
    assert root["content"]["body"] == "@here @Ben #büro-東京 #private-channel"
    assert root["content"]["m.mentions"] == {"room": True, "user_ids": [ben.user]}
    assert rich["content"]["formatted_body"] == f'<strong>ask </strong><a href="https://matrix.to/#/{ben.user}">@Ben</a>'
    assert [reply["body"] for reply in ben.related(room, root, "m.thread")] == ["reply", "broadcast"]
    assert [each["m.relates_to"]["key"] for each in ben.related(room, root, "m.annotation")] == ["👍", "👍", ":our-logo:"]
    assert "m.relates_to" not in orphan["content"] and bot["sender"] == user_id("b1")
    assert ben.state(room, "m.room.pinned_events") == {"pinned": [root["event_id"]]}
    assert ben.state(room, "m.room.topic") == {"topic": "Q&A"}
    assert media.download(ben, image["content"]["url"].removeprefix("mxc://")) == media.png(4, 4)
    assert all("File not imported" in event["content"]["body"] for event in (deleted, hidden))
    assert ben.members(room) == {"anna", "ben"}
    assert ben.sync()["rooms"]["join"][room]["unread_notifications"]["notification_count"] == 0


def test_report_accounts_for_every_message_and_renamed_user(slack):
    total = sum(len(content) for name, content in EXPORT.items() if "/2020" in name)
    assert slack.message_counts() == (total - 4, 4)
    assert subjects(slack.notes, "no valid time") == ["Export/general/2020-09-13.json, message 4"]
    for reason in "name was invalid or taken", "no valid and unique email":
        assert subjects(slack.notes, reason) == [f"BEN2 (Ben) {user_id('ben-2')}"]


def test_guests_reach_only_their_own_channels(slack):
    gus, rooms = slack.user("gus"), slack.user("ben").rooms()
    assert gus.rooms().keys() == {"büro-東京"} and gus.bodies(rooms["büro-東京"]) == ["Grüße"]
    assert len(gus.state(rooms["büro-東京"], "m.room.pinned_events")["pinned"]) == 1
    for guest in gus, slack.user("partner"):
        for name in "general", "Slack":
            assert refusal(guest.join, rooms[name]).status == 403
            assert refusal(guest.events, rooms[name]).status == 403


def test_private_and_unclear_channels_are_closed_to_other_staff_and_former_members(slack):
    anna, cleo = slack.user("anna"), slack.user("cleo")
    rooms = anna.rooms()
    for name in "board", "converted", "unlisted":
        assert anna.members(rooms[name]) == {"anna"}
        assert refusal(cleo.join, rooms[name]).status == 403
    after = anna.events(rooms["board"])[1]["event_id"]
    assert refusal(cleo.get, cleo.room_path(rooms["board"], f"event/{after}")).status in (403, 404)


def test_staff_find_and_read_an_archived_channel_without_members(slack):
    cleo = slack.user("cleo")
    listed = cleo.get(f"/_matrix/client/v1/rooms/{cleo.rooms()['Slack']}/hierarchy")["rooms"]
    rooms = {room["name"]: room["room_id"] for room in listed}
    assert rooms.keys() == {"Slack", "general", "büro-東京", "closed"}
    cleo.join(rooms["closed"])
    assert cleo.bodies(rooms["closed"]) == ["history"]
    assert refusal(cleo.send, rooms["closed"], "1", "new").status == 403


def test_member_of_a_room_without_administrator_has_no_power_until_appointed(slack):
    ben = slack.user("ben")
    room = ben.rooms()["büro-東京"]
    assert refusal(ben.set_state, room, "m.room.topic", {"topic": "new"}).status == 403
    slack.node.cli("room", "appoint", room, "ben")
    ben.set_state(room, "m.room.topic", {"topic": "new"})


def test_direct_chats_are_marked_and_continue(slack):
    anna = slack.user("anna")
    chats = anna.account_data("m.direct")
    (former,), (group,) = chats[user_id("old")], chats[user_id("ben")]
    assert anna.bodies(former) == ["bye"]
    slack.user("gus").send(group, "1", "yes")
    assert anna.bodies(group) == ["lunch", "yes"]
