"""Abuse reports, which only the server's administrators can read."""

import json
from urllib.parse import quote

import pytest

from harness.matrix import Client
from harness.messages import wait_for_notice


def _reports(node):
    return json.loads(node.cli("report", "list", "--json").stdout)["reports"]


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_reports_are_listed_until_closed_and_survive_a_kill(context):
    node = context.node(settings={"partitions": {"count": 4}}).start()
    anna = Client.register(node.port, "anna")
    ben = Client.register(node.port, "ben")
    room = anna.create_room(preset="public_chat")
    ben.join(room)
    event = anna.send(room, "m0", "unkind words")
    anna.post(anna.room_path(room, "report"), {"reason": ""})
    ben.post(ben.room_path(room, f"report/{quote(event)}"), {"reason": "these words hurt"})
    path = f"/_matrix/client/v3/users/{quote(ben.user)}/report"
    anna.post(path, {"reason": "he wrote them"})
    node.kill()
    node.start()

    # The oldest report comes first, but reports in different partitions can have the same millisecond.
    listed = _reports(node)
    room_report, event_report, user_report = sorted(listed, key=lambda report: report["user_id"] is not None)
    times = [report["reported_at"] for report in (room_report, event_report, user_report)]
    assert [report["reported_at"] for report in listed] == times == sorted(times), listed
    assert (room_report["reported_by"], room_report["room_id"], room_report["event_id"]) == ("@anna:warbler.test", room, None)
    assert room_report["reason"] is None, room_report
    assert (event_report["reported_by"], event_report["event_id"], event_report["sender"]) == (
        "@ben:warbler.test",
        event,
        "@anna:warbler.test",
    ), event_report
    assert event_report["reason"] == "these words hurt", event_report
    assert "these words hurt" in node.cli("report", "list").stdout

    assert (user_report["user_id"], user_report["room_id"]) == ("@ben:warbler.test", None), user_report
    assert user_report["reason"] == "he wrote them", user_report

    node.cli("report", "close", user_report["id"])
    node.cli("report", "close", room_report["id"])
    assert _reports(node) == [event_report]
    node.cli("user", "deactivate", "ben", "--erase", "--yes", timeout=90)
    assert _reports(node) == [event_report | {"reason": None}], "the report's reason survived the erasure of its author"
    node.cli("report", "close", event_report["id"])
    assert _reports(node) == []
    node.stop()


@pytest.mark.timeout(120)
def test_moderators_are_notified_and_lists_name_the_room(context):
    node = context.node(settings={"partitions": {"count": 2}, "server": {"notices": True}}).start()
    anna, _ = (Client.register(node.port, name) for name in ("anna", "mona"))
    node.cli("role", "assign", "mona", "moderator")
    rooms = [anna.create_room(), anna.create_room(name="Sales")]
    for room in rooms:
        anna.post(anna.room_path(room, "report"), {"reason": "spam"})
        node.cli("hold", "place", room)
    assert "Sales" in node.cli("report", "list").stdout and "Sales" in node.cli("hold", "list").stdout
    wait_for_notice(Client.login(node.port, "mona"), "has reported abuse")
