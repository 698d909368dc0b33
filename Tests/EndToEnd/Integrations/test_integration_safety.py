"""The limits on integrations that hold across nodes, network failures, password resets and restores."""

import json
import queue
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from harness.appservices import add_service, as_user, registration
from harness.assistant import say, start_assistant
from harness.audit_log import audit, line, lines
from harness.backups import control_leader, restore, restore_point, wait_for_backup
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client, Refused
from harness.network import Network
from harness.webhooks import add_incoming, post

#: The time within which a stop or the loss of the network must take effect on a node.
LIMIT_SECONDS = 1


def _status(node, hook, text="hello"):
    return post(node, hook, {"text": text}).status


def _bodies(client, room):
    return [event["content"]["body"] for event in page_to_start(client, room) if event["type"] == "m.room.message"]


def _hook_in_new_room(node):
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    return anna, room, add_incoming(node, "alerts", anna, room)


@pytest.mark.timeout(120)
def test_stop_through_any_node_cancels_a_model_call_within_a_second(context):
    nodes = list(Cluster(context, 3, FEW).nodes.values())
    _, model, assistant, anna, _ = start_assistant(context, node=nodes[0])
    room = assistant.shared_room(anna)
    cancellations = queue.Queue()

    def hang(request):
        request.wait_for_cancellation()
        cancellations.put(time.monotonic())

    for number, operator in enumerate(nodes):
        model.respond = hang
        question = say(anna, room, f"Question {number}", **assistant.mention)
        model.request_for(f"Question {number}")
        assert cancellations.empty()
        operator.cli("agent", "stop", "--all")
        stopped = time.monotonic()
        assert cancellations.get(timeout=30) - stopped < LIMIT_SECONDS
        assert len(assistant.messages(anna, room)) == number
        model.respond = lambda _: "Resumed."
        operator.cli("agent", "resume", "--all")
        assert assistant.reply(anna, room, question)["body"] == "Resumed."


@pytest.mark.timeout(180)
@pytest.mark.parametrize("role", ["follower", "leader"])
def test_cut_off_node_refuses_an_incoming_webhook(context, role):
    with Network() as network:
        cluster = Cluster(context, 3, FEW, network)
        anna, room, hook = _hook_in_new_room(cluster.nodes["a"])
        leader = control_leader(cluster)
        lost = next(node for node in cluster.running() if (node is leader) == (role == "leader"))
        assert _status(lost, hook, "before") == 200

        network.isolate(lost)
        time.sleep(LIMIT_SECONDS)
        # The body is invalid, so a node that accepted the secret would return 400 without any read or write.
        assert post(lost, hook, b"not JSON").status == 503
        assert _status(lost, hook, "cut off") == 503

        network.heal()
        eventually(lambda: post(lost, hook, b"not JSON").status == 400, "the node accepts the secret again")
        eventually(lambda: _status(lost, hook, "after") == 200, "the node posts messages again")
        assert set(_bodies(anna, room)) == {"before", "after"}


@pytest.mark.timeout(120)
def test_cut_off_leader_refuses_the_tokens_of_an_application_service(context):
    with Network() as network:
        cluster = Cluster(context, 3, FEW, network)
        service = registration("irc")
        add_service(context, cluster.nodes["a"], service)
        lost = control_leader(cluster)
        sender = as_user(lost, service)
        ghost = sender.post("/_matrix/client/v3/register", {"type": "m.login.application_service", "username": "irc_a"})
        clients = [sender, Client(lost.port, token=ghost["access_token"])]
        for client in clients:
            client.get("/_matrix/client/v3/account/whoami")

        network.isolate(lost)
        time.sleep(LIMIT_SECONDS)

        for client in clients:
            with pytest.raises(Refused, match="^503"):
                client.get("/_matrix/client/v3/account/whoami")


def test_waiting_sync_of_a_service_returns_no_event_from_after_a_pause(context):
    node = context.node(settings=FEW).start()
    service = registration("irc")
    add_service(context, node, service)
    anna, sender = Client.register(node.port, "anna"), as_user(node, service)
    ghost = sender.post("/_matrix/client/v3/register", {"type": "m.login.application_service", "username": "irc_a"})
    clients = [sender, Client(node.port, token=ghost["access_token"])]
    room = anna.create_room(preset="public_chat")
    for client in clients:
        client.join(room)
    last = anna.send(room, "before", "before the pause")

    def wait_for_secret(client):
        response = client.sync()
        assert last in json.dumps(response)
        while "after the pause" not in json.dumps(response):
            response = client.sync(response["next_batch"], timeout=20_000)

    eventually(lambda: all(last in json.dumps(client.sync()) for client in clients), "both clients are in the room")
    with ThreadPoolExecutor() as pool:
        waits = [pool.submit(wait_for_secret, client) for client in clients]
        eventually(lambda: node.metric("warbler_sync_requests_waiting") == len(clients), "both syncs wait", 10)
        node.cli("integration", "pause", "irc")
        anna.send(room, "after", "after the pause")
        for wait in waits:
            with pytest.raises(Refused, match="^403"):
                wait.result()
    node.stop()


def test_bridged_user_cannot_log_in_after_a_password_reset(context):
    node = context.node(settings=FEW).start()
    service = registration("irc")
    add_service(context, node, service)
    ghost = as_user(node, service).register_user("irc_a")
    for command in ("reset-password", "recover"):
        assert "belongs to an integration" in node.cli("user", command, "irc_a", input="a long password\n", check=False).stderr

    with pytest.raises(Refused, match="M_FORBIDDEN"):
        Client.login(node.port, ghost.user, "a long password")
    node.stop()


@pytest.mark.ci
def test_bot_cannot_log_in_after_a_password_reset(context):
    node = context.node(settings=FEW).start()
    _, _, hook = _hook_in_new_room(node)
    for command in ("reset-password", "recover"):
        assert "belongs to an integration" in node.cli("user", command, "alerts", input="a long password\n", check=False).stderr
    node.cli("user", "unlock", "alerts", check=False)

    with pytest.raises(Refused, match="M_FORBIDDEN"):
        Client.login(node.port, hook["account"], "a long password")

    assert _status(node, hook) == 200
    node.stop()


@pytest.mark.timeout(120)
def test_point_in_time_restore_does_not_undo_a_removal_pause_rotation_or_stop(context):
    node, _, _, anna, _ = start_assistant(context, node=context.node("old", settings=FEW).start())
    room = anna.create_room()
    hooks = {name: add_incoming(node, name, anna, room) for name in ("paused", "removed", "rotated", "unchanged")}
    key = context.scratch / "recovery"
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    moment = restore_point()
    anna.send(room, "late", "undone")
    add_incoming(node, "later", anna, room)
    node.cli("integration", "pause", "paused")
    node.cli("integration", "remove", "removed", "--yes")
    rotated = json.loads(node.cli("webhook", "rotate", "rotated", "--json").stdout)
    node.cli("agent", "stop", "--all")
    wait_for_backup(node)
    node.stop()

    new = context.node("new", settings=FEW)
    result = restore(new, key, moment=moment)
    assert result.returncode == 0, result.stderr
    new.start()

    listed = json.loads(new.cli("integration", "list", "--json").stdout)["integrations"]
    states = {one["name"]: one["state"] for one in listed}
    assert states == {"helper": "stopped", "paused": "paused", "rotated": "active", "unchanged": "active"}
    assert [name for name, hook in hooks.items() if _status(new, hook, name) == 200] == ["unchanged"]
    assert _status(new, rotated, "new secret") == 200
    with anna.clone(new.port) as client:
        assert _bodies(client, room) == ["unchanged", "new secret"]
    new.stop()


@pytest.mark.timeout(180)
def test_changes_and_writes_are_audited_without_secrets_or_text(context):
    node = context.node(settings=FEW).start()
    anna, _, hook = _hook_in_new_room(node)
    service = registration("puppet", namespaces={"users": [{"regex": "@anna:", "exclusive": False}]})
    add_service(context, node, service)
    as_user(node, service, anna.user).get("/_matrix/client/v3/account/whoami")
    assert _status(node, hook, "planted text") == 200
    commands = [
        ("integration", "pause", "alerts"),
        ("integration", "resume", "alerts"),
        ("agent", "stop", "--all"),
        ("agent", "resume", "--all"),
        ("integration", "remove", "alerts", "--yes"),
    ]
    for words in commands:
        node.cli(*words)

    for action in ["webhook.add", *(f"{noun}.{verb}" for noun, verb, *_ in commands)]:
        assert line(node, action, outcome="succeeded")["actor"].startswith("unix:")
        assert len(lines(node, action)) == 1
    line(node, "integration.create-bot", subject=hook["account"])
    # The count of a minute is written 15 seconds after the minute has ended.
    eventually(lambda: lines(node, "integration.send", subject=hook["account"]), "the message is counted", 100, interval=1)
    line(node, "appservice.act", subject=anna.user)
    everything = json.dumps(audit(node, "list", "--count", 10_000)) + node.log_text()
    assert "planted text" not in everything and hook["path"].rpartition("/")[2] not in everything
    node.stop()
