"""What users report reaches the person who runs the server, and nobody else reads it."""

import json
from urllib.parse import quote

import pytest

from harness.matrix import Client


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
    person = f"/_matrix/client/v3/users/{quote(ben.user)}/report"
    anna.post(person, {"reason": "he wrote them"})
    node.kill()
    node.start()

    # The oldest report comes first, but reports in different partitions can have the same millisecond.
    listed = _reports(node)
    whole, one, person = sorted(listed, key=lambda report: report["user_id"] is not None)
    times = [report["reported_at"] for report in (whole, one, person)]
    assert [report["reported_at"] for report in listed] == times == sorted(times), listed
    assert (whole["reported_by"], whole["room_id"], whole["event_id"]) == ("@anna:warbler.test", room, None)
    assert whole["reason"] is None, whole
    assert (one["reported_by"], one["event_id"], one["sender"]) == (
        "@ben:warbler.test",
        event,
        "@anna:warbler.test",
    ), one
    assert one["reason"] == "these words hurt", one
    assert "these words hurt" in node.cli("report", "list").stdout

    assert (person["user_id"], person["room_id"]) == ("@ben:warbler.test", None), person
    assert person["reason"] == "he wrote them", person

    node.cli("report", "close", person["id"])
    node.cli("report", "close", whole["id"])
    assert _reports(node) == [one]
    node.cli("user", "deactivate", "ben", "--erase", "--yes", timeout=90)
    assert _reports(node) == [one | {"reason": None}], "what he wrote outlives him"
    node.cli("report", "close", one["id"])
    assert _reports(node) == []
    node.stop()
