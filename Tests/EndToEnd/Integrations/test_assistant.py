"""The assistant: its answers, its limits, and its behaviour when the model or a node fails."""

import json
import threading
import time
from collections import Counter
from urllib.parse import quote

import pytest

from harness.assistant import Assistant, in_thread, private_file, question_of, say, start_assistant
from harness.audit_log import audit, lines
from harness.cluster import Cluster
from harness.cluster_chat import TIMEOUT_SECONDS
from harness.devices import RoamingClient
from harness.eventually import eventually
from harness.history import page_to_start
from harness.language_model import ModelRequest, llama_server, tool_calls
from harness.matrix import Client

TOO_SLOW = "The language model did not answer in time. Try again later."
UNAVAILABLE = "The language model is not available. Try again later."


@pytest.mark.ci
def test_assistant_answers_a_mention_with_the_room_as_context(context):
    key = private_file(context, "key", "secret-key\n")
    instructions = private_file(context, "instructions", "You are the help desk. The printer is on floor 3.")
    node, model, assistant, anna, ben = start_assistant(context, "--key-file", key, "--instructions-file", instructions)
    model.respond = lambda _: "It is on **floor 3**."
    room = assistant.shared_room(anna, ben)
    say(ben, room, "I need to print a contract.")
    say(ben, room, "A notice is never a question.", msgtype="m.notice", **assistant.mention)

    reply = assistant.ask(anna, room, "Where is the printer?")

    assert (reply["msgtype"], reply["body"]) == ("m.notice", "It is on **floor 3**.")
    assert "<strong>floor 3</strong>" in reply["formatted_body"]
    assert reply["io.warbler.ai_generated"] is True
    (request,) = model.requests
    assert (request.question, request.body["model"]) == ("Where is the printer?", "small")
    assert request.headers["Authorization"] == "Bearer secret-key"
    assert "The printer is on floor 3." in request.contents("system")[0]
    assert "I need to print a contract." in request.text
    assert not request.tools
    node.stop()


def test_changed_settings_apply_to_the_next_question(context):
    node, model, assistant, anna, _ = start_assistant(context, "--key-file", private_file(context, "key", "old-key"))
    room = assistant.shared_room(anna)
    node.cli(
        "assistant", "set", "helper", "--model", "large", "--key-file", private_file(context, "key", ""),
        "--instructions-file", private_file(context, "instructions", "Answer in French."),
    )  # fmt: skip
    assistant.ask(anna, room, "Hello")
    (request,) = model.requests
    assert request.body["model"] == "large" and "Authorization" not in request.headers
    assert "Answer in French." in request.contents("system")[0]


def test_thread_summary_uses_only_the_current_text_of_that_thread(context):
    _, model, assistant, anna, ben = start_assistant(context)
    room = assistant.shared_room(anna, ben)
    root = say(anna, room, "root-topic")
    say(ben, room, "outside-thread")
    say(ben, room, "other-thread", **in_thread(say(ben, room, "other-root")))
    edited, redacted = (say(ben, room, text, **in_thread(root)) for text in ("before-edit", "redacted-text"))
    edit = {"m.relates_to": {"rel_type": "m.replace", "event_id": edited}}
    say(ben, room, "* after-edit", **edit, **{"m.new_content": {"msgtype": "m.text", "body": "after-edit"}})
    ben.put(ben.room_path(room, f"redact/{quote(redacted)}/1"), {})

    reply = assistant.ask(anna, room, "Summarise this thread.", **in_thread(root))

    assert in_thread(root)["m.relates_to"].items() <= reply["m.relates_to"].items()
    words = ("root-topic", "after-edit", "before-edit", "redacted-text", "outside-thread", "other-thread")
    assert model.received(*words) == {"root-topic", "after-edit"}


def test_private_room_answers_from_the_history_of_the_asking_user(context):
    _, model, assistant, anna, ben = start_assistant(context)
    # The assistant is not a member of this room.
    team = ben.create_room(preset="public_chat", name="Team room")
    anna.join(team)
    say(ben, team, "The launch is on Thursday.")
    calls = tool_calls(
        ("list_rooms", {}), ("search_messages", {"query": "launch"}), ("read_messages", {"room_id": team})
    )
    model.respond = lambda request: "On Thursday." if request.contents("tool") else calls
    anna.set_account_data("m.invite_permission_config", {"default_action": "block"})
    chat = anna.create_room(is_direct=True, invite=[assistant.user])
    assistant.wait_for_membership(anna, chat, "leave")
    assert "You block all invitations" in str(anna.sync()["rooms"]["join"][chat])
    anna.set_account_data("m.invite_permission_config", {})
    room = assistant.private_room(anna)

    assert assistant.reply(anna, room, say(anna, room, "When do we start?"))["body"] == "On Thursday."

    rooms, found, read = model.requests[-1].contents("tool")
    assert team in rooms and "Team room" in rooms
    assert "The launch is on Thursday." in found and "The launch is on Thursday." in read
    anna.post(anna.room_path(room, "leave"), {})
    assert assistant.private_room(anna) == room


@pytest.mark.parametrize("is_encrypted_first", [True, False])
def test_assistant_says_once_that_it_cannot_read_an_encrypted_room(context, is_encrypted_first):
    _, model, assistant, anna, _ = start_assistant(context)
    room = anna.create_room(preset="private_chat")
    steps = [
        lambda: assistant.invite(anna, room),
        lambda: anna.set_state(room, "m.room.encryption", {"algorithm": "m.megolm.v1.aes-sha2"}),
    ]
    for step in reversed(steps) if is_encrypted_first else steps:
        step()
    eventually(lambda: assistant.messages(anna, room), "the assistant sends a notice")
    anna.set_state(room, "m.room.encryption", {"algorithm": "m.megolm.v1.aes-sha2", "rotation_period_msgs": 10})
    say(anna, room, "unencrypted-question", **assistant.mention)
    wait_until_idle(assistant, anna)

    (notice,) = assistant.messages(anna, room)
    assert "end-to-end encrypted" in notice["body"]
    assert not model.received("unencrypted-question")


def wait_until_idle(assistant, client):
    """Returns when the assistant has handled all earlier events, because it delivers one transaction at a time."""
    assistant.ask(client, assistant.shared_room(client), "Are you idle?")


def test_daily_budget_is_per_user_and_survives_a_restart(context):
    node, model, assistant, anna, ben = start_assistant(context, "--daily-requests", "3")
    room = assistant.shared_room(anna, ben)
    questions = [say(anna, room, f"question {number}", **assistant.mention) for number in range(8)]
    replies = [assistant.reply(anna, room, question)["body"] for question in questions]
    assert sum("daily limit of 3 questions" in reply for reply in replies) == 5
    assert len(model.requests) == 3
    node.stop()
    node.start()
    assert "daily limit" in assistant.ask(anna, assistant.shared_room(anna), "in another room")["body"]
    assert assistant.ask(ben, room, "another user")["body"] == "Answer to another user"


def _trickle(request):
    """Sends one byte of the response at a time, so that the connection is never idle."""
    request.connection.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 10000\r\n\r\n")
    while True:
        request.connection.sendall(b" ")
        time.sleep(0.1)


def test_slow_model_is_reported_and_does_not_delay_chat(context):
    node, model, assistant, anna, ben = start_assistant(context, "--timeout", "5")
    room = assistant.shared_room(anna, ben)
    model.respond = ModelRequest.wait_for_cancellation
    question = say(anna, room, "slow", **assistant.mention)
    request = model.request_for("slow")

    message = say(ben, room, "Chat continues.")
    assert page_to_start(anna, room)[-1]["event_id"] == message
    typing = {"type": "m.typing", "content": {"user_ids": [assistant.user]}}
    eventually(lambda: typing in anna.sync()["rooms"]["join"][room]["ephemeral"]["events"], "the assistant types", 5)
    assert assistant.reply(anna, room, question)["body"] == TOO_SLOW
    assert request.is_cancelled.wait(5)

    node.cli("assistant", "set", "helper", "--timeout", "1")
    model.respond = _trickle
    assert assistant.ask(anna, room, "trickle")["body"] == TOO_SLOW


def test_failing_model_is_reported_once_per_question(context):
    node, model, assistant, anna, _ = start_assistant(context)
    room = assistant.shared_room(anna)
    failures = {
        "closed connection": None, "server error": (500, b"internal"), "wrong key": (401, b"{}"),
        "not JSON": (200, b"<html>"), "no choices": (200, b'{"choices": []}'), "empty answer": "",
        "huge answer": "x" * 20_000_000, "deep nesting": (200, b"[" * 50_000),
    }  # fmt: skip
    model.respond = lambda request: failures.get(request.question, "Recovered.")
    for name in failures:
        assert assistant.ask(anna, room, name)["body"] == UNAVAILABLE, name
    assert assistant.ask(anna, room, "healthy")["body"] == "Recovered."
    assert len(model.requests) == len(failures) + 1
    model.stop()
    assert assistant.ask(anna, room, "dead")["body"] == UNAVAILABLE
    eventually(lambda: "model is not available" in node.cli("integration", "show", "helper").stdout, "the health changes")


def test_stop_and_pause_on_any_node_cancel_the_model_call_within_a_second(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 8}})
    _, model, assistant, anna, _ = start_assistant(context, "--timeout", "300", node=cluster.nodes["a"])
    room = assistant.shared_room(anna)
    controls = [("agent", "stop", "--all"), ("integration", "pause", "helper")]
    for name, node in cluster.nodes.items():
        for group, action, target in controls:
            text = f"{action} on {name}"
            model.respond = ModelRequest.wait_for_cancellation
            question = say(anna, room, text, **assistant.mention)
            request = model.request_for(text)
            node.cli(group, action, target)
            assert request.is_cancelled.wait(1), text
            model.respond = lambda _: "Resumed."
            node.cli(group, "resume", target)
            assert assistant.reply(anna, room, question)["body"] == "Resumed.", text


def test_erasure_of_a_user_erases_the_private_room_and_the_context(context):
    node, model, assistant, anna, ben = start_assistant(context)
    shared, private = assistant.shared_room(ben, anna), assistant.private_room(anna)
    model.respond = lambda _: "An answer."
    assistant.ask(anna, private, "private-question")
    say(anna, shared, "erased-text")
    say(ben, shared, "remaining-text")

    node.cli("user", "deactivate", "anna", "--erase", "--yes", timeout=90)

    eventually(lambda: json.loads(node.cli("room", "show", private, "--json").stdout)["erased"], "the room is erased")
    assistant.ask(ben, shared, "What was said?")
    assert model.received("erased-text", "remaining-text") == {"remaining-text"}


@pytest.mark.timeout(180)
def test_logs_and_audit_log_contain_no_prompt_answer_or_key(context):
    node = context.node(settings={"logging": {"level": "trace", "access_log": True}}).start()
    key = private_file(context, "key", "canary-key")
    instructions = private_file(context, "instructions", "canary-instructions")
    options = ("--key-file", key, "--instructions-file", instructions)
    _, model, assistant, anna, _ = start_assistant(context, *options, node=node)
    node.cli("assistant", "set", "helper", *options)
    room = assistant.private_room(anna)
    search = tool_calls(("search_messages", {"query": "canary-query"}), ("canary-tool", {}))
    model.respond = lambda request: "canary-answer" if request.contents("tool") else search
    assert assistant.ask(anna, room, "canary-question")["body"] == "canary-answer"
    # Model servers quote the request in their error messages.
    for status in (400, 200):
        model.respond = lambda request: (status, f'{{"error": {{"message": {request.text}}}}} canary-key'.encode())
        assert assistant.ask(anna, room, "canary-failure")["body"] == UNAVAILABLE
    shown = [node.cli("integration", *words, "--json").stdout for words in (["list"], ["show", "helper"])]

    # Frequent actions are aggregated for a minute.
    for action in ("assistant.add", "assistant.set", "assistant.model-call", "assistant.tool-call", "integration.send"):
        eventually(lambda: lines(node, action), f"an audit entry for {action}", 120, interval=1)
    assert "route=assistant" in node.log_text()
    assert "canary" not in f"{audit(node, 'list', '--count', 10_000)} {node.log_text()}"
    assert "canary-key" not in str(shown)


@pytest.mark.timeout(300)
def test_100_mentions_during_leader_kills_receive_exactly_100_replies(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 8}})
    # The budget is exact, so a question that is charged twice would cause a refusal.
    _, model, assistant, anna, ben = start_assistant(context, "--daily-requests", "100", node=cluster.nodes["a"])
    rooms = [assistant.shared_room(anna) for _ in range(4)]
    anna.connection.timeout = TIMEOUT_SECONDS
    sender = RoamingClient(anna, [node.port for node in cluster.nodes.values()])
    may_answer = threading.Event()

    def respond(request):
        may_answer.wait()
        # A repeated request receives a different answer, as from a real model.
        return f"Answer to {request.question} in request {model.requests.index(request)}"

    model.respond = respond
    questions = {}

    def mention(count):
        for number in range(len(questions), len(questions) + count):
            room, text = rooms[number % len(rooms)], f"question {number:03}"
            questions[sender.send_text(room, {"msgtype": "m.text", "body": text} | assistant.mention)] = room, text

    for number in range(10):
        may_answer.clear()
        mention(5)
        victim = model.request_for(f"question {number:02}").sender(cluster.running())
        # In every other round, the kill races with the replies instead of interrupting the model calls.
        if number % 2:
            may_answer.set()
            mention(1)
        victim.kill()
        may_answer.set()
        mention(10 * (number + 1) - len(questions))
        victim.start()
        cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
        for question, (room, _) in list(questions.items())[-10:]:
            assistant.reply(anna, room, question)

    wait_until_idle(assistant, ben)
    for node in cluster.nodes.values():
        replies = [reply for room in rooms for reply in assistant.messages(anna.clone(node.port), room)]
        assert len(replies) == 100 and Counter(map(question_of, replies)) == Counter(list(questions))
        for reply in replies:
            assert reply["body"].startswith(f"Answer to {questions[question_of(reply)][1]}")
    repeated = len(model.requests) - 101
    assert repeated >= 5, "the kills must interrupt model calls"
    context.note(f"100 replies after 10 leader kills and {repeated} repeated model calls")


@pytest.mark.timeout(300)
def test_assistant_answers_through_llama_cpp(context):
    key = private_file(context, "key", "secret-key\n")
    with llama_server(context, key) as url:
        node = context.node().start()
        assistant = Assistant(node, f"{url}/v1", "--key-file", key, "--timeout", "120")
        anna = Client.register(node.port, "anna")
        # In the private room, the request also contains the definitions of the tools.
        for room in (assistant.shared_room(anna), assistant.private_room(anna)):
            question = say(anna, room, "What is the capital of France?", **assistant.mention)
            answer = assistant.reply(anna, room, question, seconds=130)["body"]
            assert "Paris" in answer
            context.note(answer[:80])
