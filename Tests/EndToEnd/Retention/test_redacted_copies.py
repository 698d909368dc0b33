"""A redaction also removes the copies of a message: its edits, and the answers of an assistant that quote it."""

import pytest

from harness import search
from harness.assistant import say, start_assistant
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client, Refused


@pytest.mark.parametrize("is_held", [pytest.param(False, marks=pytest.mark.ci), True])
def test_redaction_covers_the_edits_of_the_sender(context, tmp_path, is_held):
    node = context.node().start()
    anna, ben, carl = (Client.register(node.port, name) for name in ("anna", "ben", "carl"))
    room = anna.create_room(preset="public_chat", room_version="10" if is_held else "12")
    ben.join(room)
    if is_held:
        node.cli("hold", "place", room)
    original = search.send(ben, room, "the pasword is hunter2")
    for text in ("the password is hunter2", "The password is hunter2"):
        search.edit(ben, room, original, text)
    search.edit(anna, room, original, "the text of another user")
    assert "hunter2" in str(page_to_start(anna, room))
    search.redact(anna if is_held else ben, room, original)
    carl.join(room)
    visible = str([page_to_start(carl, room), carl.sync()])
    assert "hunter2" not in visible and "the text of another user" in visible
    with pytest.raises(Refused, match="400"):
        search.edit(ben, room, original, "a late edit with hunter2")
    if is_held:
        node.cli("hold", "export", room, str(tmp_path / "held"))
        assert any("The password is hunter2" in one.read_text() for one in (tmp_path / "held").iterdir() if one.is_file())


@pytest.mark.timeout(300)
def test_second_redaction_covers_the_edits_that_exceed_one_log_entry(context):
    anna = Client.register(context.node().start().port, "anna")
    room = anna.create_room()
    original = search.send(anna, room, "status")
    for _ in range(1_025):
        search.edit(anna, room, original, "hunter2")
    for remaining in (2, 0):
        search.redact(anna, room, original)
        assert str(page_to_start(anna, room)).count("hunter2") == remaining


@pytest.mark.timeout(120)
def test_assistant_redacts_the_answers_that_quote_a_redacted_message(context):
    _, model, assistant, anna, ben = start_assistant(context)
    room = assistant.shared_room(anna, ben)
    secret = say(ben, room, "The password is hunter2")
    model.respond = lambda request: "Use hunter2." if "password" in request.question else "At noon."
    assistant.ask(anna, room, "What is the password?")
    question = say(anna, room, "When is lunch?", **assistant.mention)
    assistant.reply(anna, room, question)
    for event, expected in ((secret, [None, "At noon."]), (question, [None, None])):
        search.redact(anna, room, event)
        eventually(
            lambda: [one.get("body") for one in assistant.messages(anna, room)], "the answer is redacted",
            until=expected.__eq__,
        )  # fmt: skip
