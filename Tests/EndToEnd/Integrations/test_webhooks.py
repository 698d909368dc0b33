"""Incoming and outgoing webhooks, with unmodified senders and the verifier of Standard Webhooks."""

import json
import subprocess
import sys
import time
from pathlib import Path
from urllib.parse import urlencode

import pytest

from harness import audit_log
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.lazy import LazyModule
from harness.matrix import Client
from harness.prerequisites import not_installed
from harness.prometheus import start_alertmanager
from harness.remote_cli import PUBLIC, RemoteUser
from harness.webhooks import SECRET_PATH, Receiver, add_incoming, add_outgoing, invite, post
from harness.wire import Connection, Transport

slack_webhook = LazyModule("slack_sdk.webhook")
standardwebhooks = LazyModule("standardwebhooks")

ENCRYPTION = {"algorithm": "m.megolm.v1.aes-sha2"}


def _start(context, settings=None):
    """Returns a node, a user and a private room of that user."""
    node = context.node(settings=settings).start()
    anna = Client.register(node.port, "anna")
    return node, anna, anna.create_room()


def _messages(member, room):
    """Returns the content of each message in a room, oldest first."""
    events = member.get(member.room_path(room, "messages?dir=f&limit=500"))["chunk"]
    return [event["content"] for event in events if event["type"] == "m.room.message"]


def _bodies(member, room):
    return [content["body"] for content in _messages(member, room)]


def _rotate(node, name):
    return json.loads(node.cli("webhook", "rotate", name, "--json").stdout)


def _update(node, name, *options):
    return json.loads(node.cli("webhook", "update", name, *options, "--json").stdout)


def _upgrade(member, room):
    return member.post(member.room_path(room, "upgrade"), {"new_version": "12"})["replacement_room"]


def _refusal(node, *words):
    done = node.cli("webhook", *words, check=False)
    assert done.returncode == 1, done
    return done.stderr


def _verify(secret, delivery):
    return standardwebhooks.Webhook(secret).verify(delivery.body, delivery.headers)


def _assert_not_recorded(node, *secrets):
    records = node.log_text() + node.metrics_text() + json.dumps(audit_log.audit(node, "list", "--count", 1000))
    records += node.cli("integration", "list", "--json").stdout
    assert not [secret for secret in secrets if secret in records]


@pytest.mark.ci
def test_message_from_slack_sdk_is_readable_and_reaches_an_outgoing_webhook(context):
    node, anna, room = _start(context, {"logging": {"access_log": True, "level": "debug"}})
    receiver = Receiver(context)
    incoming = add_incoming(node, "builds", anna, room)
    outgoing = add_outgoing(node, "archive", receiver, anna, room)

    response = slack_webhook.WebhookClient(node.url + incoming["path"]).send(
        text="only a fallback",
        blocks=[
            {"type": "header", "text": {"type": "plain_text", "text": "Build 42"}},
            {"type": "section", "text": {"type": "mrkdwn", "text": "<!channel> *failed*: <https://ci.example.org/42|log>"}},
        ],
    )
    assert (response.status_code, response.body) == (200, "ok")
    (content,) = _messages(anna, room)
    assert content == {
        "msgtype": "m.text",
        "body": "Build 42\n\n@channel *failed*: log (https://ci.example.org/42)",
        "format": "org.matrix.custom.html",
        "formatted_body": "<strong>Build 42</strong><br />\n<br />\n"
        '@channel <strong>failed</strong>: <a href="https://ci.example.org/42">log</a>',
        "m.mentions": {},
    }

    receiver.wait_until(len)
    (delivery,) = receiver.deliveries
    payload = _verify(outgoing["secret"], delivery)
    event = payload["data"]
    assert (payload["type"], event["sender"], event["room_id"]) == ("m.room.message", incoming["account"], room)
    assert (event["content"], event["event_id"]) == (content, delivery.headers["webhook-id"])

    eventually(lambda: "/_warbler/hooks/{secret}" in node.log_text(), "the access log has the request")
    assert receiver.url.removesuffix(SECRET_PATH) in json.dumps(audit_log.line(node, "webhook.add"))
    secrets = incoming["path"].rpartition("wbh_")[2], outgoing["secret"].removeprefix("whsec_").rstrip("=")
    _assert_not_recorded(node, *secrets, SECRET_PATH, "Build 42")


def test_alertmanager_posts_a_readable_alert(context):
    node, anna, room = _start(context)
    hook = add_incoming(node, "alerts", anna, room)
    slack = {"api_url": node.url + hook["path"], "text": "{{ .CommonAnnotations.summary }}"}
    config = {
        "route": {"receiver": "chat", "group_by": ["alertname"], "group_wait": "0s"},
        "receivers": [{"name": "chat", "slack_configs": [slack]}],
    }
    alert = {"labels": {"alertname": "DiskFull", "instance": "db_1"}, "annotations": {"summary": "Only *2 %* is free."}}
    with Connection(start_alertmanager(context, context.scratch, config)) as manager:
        assert manager.request("POST", "/api/v2/alerts", [alert]).status == 200

    (content,) = eventually(lambda: _messages(anna, room), "the alert arrives")
    context.note(content["body"])
    title, summary = content["body"].splitlines()[-2:]
    assert title.startswith("🔴 [FIRING:1] DiskFull (db_1) (http://") and summary == "Only *2 %* is free."
    assert ">[FIRING:1] DiskFull (db_1)</a></strong><br />\nOnly <strong>2 %</strong> is free." in content["formatted_body"]


def test_apprise_posts_readable_markdown(context):
    node, anna, room = _start(context)
    secret = add_incoming(node, "backups", anna, room)["path"].rpartition("/")[2]
    text = "**Backup** finished: [report](https://example.org/r)"
    url = f"mmost://127.0.0.1:{node.port}/_warbler/{secret}"
    command = Path(sys.executable).with_name("apprise")
    if not command.exists():
        raise not_installed("apprise")
    subprocess.run([command, "--body", text, url], check=True)

    (content,) = _messages(anna, room)
    assert content["body"].endswith("**Backup** finished: report (https://example.org/r)")
    assert content["formatted_body"].endswith(
        '<strong>Backup</strong> finished: <a href="https://example.org/r">report</a>'
    )


def test_incoming_webhook_accepts_forms_and_rejects_invalid_payloads(context):
    node, anna, room = _start(context)
    hook = add_incoming(node, "script", anna, room, "--allow-room-mention")
    assert post(node, hook, urlencode({"payload": json.dumps({"text": "<!here> 1 + 1"})}).encode()).status == 200
    for body, status in [(b"", 400), (b"text=a", 400), ({"text": ""}, 400), ({"text": "a" * (256 << 10)}, 413)]:
        assert post(node, hook, body).status == status
    assert post(node, hook, {"text": "a"}, [f"Idempotency-Key: {'k' * 256}"]).status == 400
    assert [(one["body"], one["m.mentions"]) for one in _messages(anna, room)] == [("@here 1 + 1", {"room": True})]

    for pattern in ("<", "[", "*a* ", "`", "> ", "![[]()", "<!--", "\\n", " *a _b ~c", " :a", "://", "[a](", "\n>", "*"):
        for size in (15_000, 200_000):
            assert post(node, hook, {"text": "a" + pattern * (size // (len(pattern) + 1))}).status == 200, (pattern, size)


def test_requests_of_shell_scripts_are_posted_although_the_matrix_api_refuses_them(context):
    node, anna, room = _start(context)
    url = node.url + add_incoming(node, "script", anna, room)["path"]
    for option, body, text in [
        ("-d", b'{"text": "a\n\tb"}', "a\n\tb"),
        ("-d", '{"text": "Tools » nightly failed"}'.encode("latin-1"), "Tools » nightly failed"),
        ("-d", b"{'text': 'from a script'}", "from a script"),
        ("-F", b'payload={"text": "x"}', "x"),
        ("--data-urlencode", b'payload={"text": "1 + 1\n& 2"}', "1 + 1\n& 2"),
    ]:
        assert subprocess.check_output(["curl", "-sS", option, body, url]) == b"ok"
        assert _bodies(anna, room)[-1] == text
        with node.connect() as connection:
            assert connection.request("POST", "/_matrix/client/v3/login", body).json()["errcode"] == "M_NOT_JSON"


def test_bot_posts_only_while_the_room_admits_it_and_is_unencrypted(context):
    node, anna, room = _start(context)
    hook = json.loads(node.cli("webhook", "add", "private", "--room", room, "--json").stdout)
    assert hook["needs_invitation_to"] == [room]
    assert "invite the bot" in post(node, hook, {"text": "uninvited"}).json()["error"]
    invite(anna, room, hook["account"])
    assert post(node, hook, {"text": "invited"}).status == 200
    anna.set_state(room, "m.room.encryption", ENCRYPTION)
    assert "end-to-end encrypted" in post(node, hook, {"text": "encrypted"}).json()["error"]
    assert _bodies(anna, room) == ["invited"]
    assert "end-to-end encrypted" in _refusal(node, "add", "late", "--room", room)

    public = anna.create_room(preset="public_chat", room_alias_name="lobby")
    hook = json.loads(node.cli("webhook", "add", "public", "--room", "#lobby:warbler.test", "--json").stdout)
    assert "needs_invitation_to" not in hook and post(node, hook, {"text": "joined"}).status == 200
    anna.post(anna.room_path(public, "kick"), {"user_id": hook["account"]})
    assert post(node, hook, {"text": "kicked"}).status == 403
    assert _bodies(anna, public) == ["joined"]
    for target in (anna.create_room(), public):
        assert _update(node, "public", "--room", target)["needs_invitation_to"] == [target]
    _upgrade(anna, public)
    assert post(node, hook, {"text": "upgraded"}).status == 403


def test_invalid_webhooks_are_refused_without_using_the_name(context):
    node, anna, room = _start(context, {"outbound": {"allowed_hosts": ["example.org"]}})
    for options, message in [
        (["--room", "#none:warbler.test"], "does not exist"),
        (["--room", room, "--room", anna.create_room()], "one room"),
        (["--room", room, "--url", "ftp://example.org"], "URL is invalid"),
        (["--room", room, "--url", "https://example.com/"], "outbound.allowed_hosts"),
        (["--room", room, "--url", "https://example.org/", "--allow-room-mention"], "posts no messages"),
    ]:
        assert message in _refusal(node, "add", "hook", *options)
    node.cli("webhook", "add", "hook", "--room", room)
    node.cli("webhook", "add", "out", "--room", room, "--url", "https://example.org/")
    for words, message in [
        (["hook"], "Nothing to change"),
        (["hook", "--room", room, "--room", anna.create_room()], "one room"),
        (["hook", "--url", "https://example.org/"], "no receiver"),
        (["out", "--url", "https://example.com/"], "outbound.allowed_hosts"),
        (["out", "--allow-room-mention"], "posts no messages"),
    ]:
        assert message in _refusal(node, "update", *words)


def test_rate_limits_and_ip_rules_apply_to_incoming_webhooks(context):
    limits = {"message_per_second": 0.001, "message_burst": 3, "unknown_token_per_second": 0.001, "unknown_token_burst": 2}
    node, anna, room = _start(context, {"rate_limits": limits})
    noisy, quiet = (add_incoming(node, name, anna, room) for name in ("noisy", "quiet"))
    guess = {"url": "/_warbler/hooks/wbh_" + "0" * 64}
    assert [post(node, guess, {"text": "guess"}).status for _ in range(3)] == [404, 404, 429]
    responses = [post(node, noisy, {"text": "noisy"}) for _ in range(4)]
    assert [one.status for one in responses] == [200, 200, 200, 429] and "retry-after" in responses[-1].headers

    node.cli("access", "deny", "127.0.0.8")
    node.cli("access", "deny", "127.0.0.9", "--role", "bot")
    for source, status in [("127.0.0.8", 403), ("127.0.0.9", 403), ("127.0.0.10", 200)]:
        with node.connect() as connection:
            connection.source = source
            assert connection.request("POST", quiet["path"], {"text": source}).status == status
    assert _bodies(anna, room) == ["noisy"] * 3 + ["127.0.0.10"]


def test_idempotency_keys_and_rotated_urls_apply_on_every_node(context):
    nodes = list(Cluster(context, 3, {"partitions": {"count": 4}}).nodes.values())
    anna = Client.register(nodes[0].port, "anna")
    room = anna.create_room()
    first, second = (add_incoming(nodes[0], name, anna, room) for name in ("first", "second"))
    for hook, key in [(first, "1"), (first, "2"), (second, "1")]:
        assert {post(node, hook, {"text": key}, [f"Idempotency-Key: {key}"]).status for node in nodes} == {200}
    assert _bodies(anna, room) == ["1", "2", "1"]

    rotated = _rotate(nodes[1], "first")
    assert {post(node, rotated, {"text": "new"}).status for node in nodes} == {200}
    assert {post(node, first, {"text": "old"}).status for node in nodes} == {404}


def test_every_attempt_verifies_through_failures_and_a_rotation(context):
    node, anna, room = _start(context)
    receiver = Receiver(context)
    old = add_outgoing(node, "archive", receiver, anna, room)["secret"]
    receiver.status = 500
    texts = [f"消息 {number} \"é\"" for number in range(20)]
    sent = [anna.send(room, f"t{number}", text) for number, text in enumerate(texts)]
    receiver.wait_until(lambda _: len(receiver.refused) >= 2)
    receiver.status = 200
    receiver.wait_until(lambda deliveries: len(deliveries) == len(sent))
    assert receiver.bodies() == texts
    assert [one.headers["webhook-id"] for one in receiver.deliveries] == sent
    assert {one.transaction for one in receiver.refused} == {receiver.deliveries[0].transaction}
    for delivery in receiver.refused + receiver.deliveries:
        _verify(old, delivery)

    def next_delivery(text):
        anna.send(room, text, text)
        receiver.wait_until(lambda _: receiver.bodies()[-1] == text)
        return receiver.deliveries[-1]

    new = _rotate(node, "archive")["secret"]
    delivery = next_delivery("overlap")
    assert old != new and _verify(old, delivery) == _verify(new, delivery)
    newest = _rotate(node, "archive")["secret"]
    delivery = next_delivery("second rotation")
    assert _verify(newest, delivery) == _verify(new, delivery)
    with pytest.raises(standardwebhooks.WebhookVerificationError):
        _verify(old, delivery)
    _assert_not_recorded(node, SECRET_PATH, "消息")


def test_next_attempt_waits_for_retry_after(context):
    node, anna, room = _start(context)
    attempts = []

    def respond(_):
        attempts.append(time.monotonic())
        return 429 if len(attempts) == 1 else 200

    receiver = Receiver(context, respond)
    receiver.headers = {"Retry-After": "2"}
    add_outgoing(node, "archive", receiver, anna, room)
    anna.send(room, "1", "hello")
    receiver.wait_until(lambda deliveries: deliveries)
    assert attempts[1] - attempts[0] >= 2


def test_suspended_bot_forwards_nothing(context):
    node, anna, room = _start(context)
    receiver = Receiver(context)
    add_outgoing(node, "archive", receiver, anna, room)
    node.cli("user", "suspend", "archive")
    anna.send(room, "1", "held back")
    eventually(lambda: node.metric("warbler_delivery_failures_total"), "the delivery fails")
    assert not receiver.deliveries
    node.cli("user", "unsuspend", "archive")
    receiver.wait_until(len)


def test_outgoing_webhook_receives_only_unencrypted_messages_of_its_rooms(context):
    node, anna, room = _start(context)
    encrypted, other, late = (anna.create_room() for _ in range(3))
    receiver = Receiver(context)
    options = [word for one in (room, encrypted, late) for word in ("--room", one)]
    bot = json.loads(node.cli("webhook", "add", "archive", *options, "--url", receiver.url, "--json").stdout)["account"]
    anna.send(room, "early", "before the invitation")
    anna.set_state(late, "m.room.encryption", ENCRYPTION)

    def membership(room):
        return anna.state(room, "m.room.member", bot)["membership"]

    for one in (other, room, encrypted, late):
        invite(anna, one, bot)
    eventually(lambda: {membership(one) for one in (room, encrypted, late)} == {"join"}, "the bot joins its rooms")
    anna.set_state(room, "m.room.topic", {"topic": "a state event"})
    anna.send(other, "other", "in another room")
    anna.set_state(encrypted, "m.room.encryption", ENCRYPTION)
    anna.put(anna.room_path(encrypted, "send/m.room.encrypted/1"), ENCRYPTION | {"ciphertext": "AAAA"})
    for one in (encrypted, late):
        (notice,) = eventually(lambda: _bodies(anna, one), "the bot posts a notice")
        assert "cannot read encrypted messages" in notice

    # Deliveries are ordered within a room, so each room's last message shows that nothing else is on its way.
    for one in (room, encrypted, late):
        anna.send(one, "last", "last")
    receiver.wait_until(lambda _: receiver.bodies().count("last") == 3)
    assert receiver.bodies() == ["last"] * 3
    assert membership(other) == "invite"


def test_webhooks_follow_upgrades_and_changes_on_three_nodes_with_tls_and_default_limits(context):
    context.transport = Transport.TLS
    a, b, c = Cluster(context, 3, {"partitions": {"count": 4}, "limits": None, "rate_limits": None}).nodes.values()
    anna = Client.register(a.port, "anna")
    room, lobby = anna.create_room(), anna.create_room(preset="public_chat")
    old, new = Receiver(context), Receiver(context)
    hook = add_incoming(a, "alerts", anna, room)
    secret = add_outgoing(b, "archive", old, anna, room)["secret"]

    a.cli("integration", "pause", "archive")
    for node in (b, c):
        room = _upgrade(anna, room)
        assert post(node, hook, b"{'text': ':tada: upgraded'}").status == 200
        assert _bodies(anna, room) == ["🎉 upgraded"]
    a.cli("integration", "resume", "archive")
    old.wait_until(lambda _: old.bodies() == ["🎉 upgraded"] * 2)
    assert room in c.cli("integration", "show", "alerts", "--json").stdout

    old.status = 503
    anna.send(room, "1", "pending")
    old.wait_until(lambda _: old.refused)
    assert "secret" not in _update(c, "archive", "--url", new.url, "--room", room, "--room", lobby)
    new.wait_until(len)
    _update(b, "alerts", "--room", lobby, "--allow-room-mention")
    assert post(b, hook, {"text": "<!here> moved"}).status == 200
    new.wait_until(lambda _: new.bodies() == ["pending", "@here moved"])
    event = _verify(secret, new.deliveries[-1])["data"]
    assert (event["room_id"], event["content"]["m.mentions"]) == (lobby, {"room": True})
    assert _update(a, "alerts", "--room", room)["needs_invitation_to"] == [room]
    assert "needs_invitation_to" not in _update(a, "alerts", "--room", lobby)


def test_pending_event_of_a_removed_room_does_not_reach_the_new_receiver(context):
    node, anna, room = _start(context)
    kept, old, new = anna.create_room(), Receiver(context), Receiver(context)
    add_outgoing(node, "archive", old, anna, room, kept)
    old.status = 503
    anna.send(room, "1", "removed")
    old.wait_until(lambda _: old.refused)
    assert _update(node, "archive", "--room", kept, "--url", new.url)["receiver"] == f"http://127.0.0.1:{new.port}"
    anna.send(kept, "2", "kept")
    new.wait_until(len)
    eventually(lambda: json.loads(node.cli("integration", "show", "archive", "--json").stdout)["backlog"] == 0, "no backlog")
    assert new.bodies() == ["kept"]


def test_forged_tombstone_moves_no_webhook(context):
    node, anna, room = _start(context, {"partitions": {"count": 1}})
    receiver = Receiver(context)
    incoming, outgoing = add_incoming(node, "alerts", anna, room), add_outgoing(node, "archive", receiver, anna, room)
    other = anna.create_room(preset="public_chat", creation_content={"predecessor": {"room_id": room}})
    anna.set_state(room, "m.room.tombstone", {"body": "Moved", "replacement_room": other})
    for hook in (incoming, outgoing):
        invite(anna, other, hook["account"])
    assert post(node, incoming, {"text": "stays"}).status == 200
    receiver.wait_until(len)
    assert (_bodies(anna, room), _bodies(anna, other)) == (["stays"], [])
    assert "was replaced" in node.cli("integration", "show", "alerts", "--json").stdout
    assert anna.state(other, "m.room.member", outgoing["account"])["membership"] == "invite"


def test_remote_caller_needs_approval_for_exactly_the_new_receiver(context):
    node, anna, room = _start(context, {"server": PUBLIC})
    olga, otto = (RemoteUser(context, node, name).create_with_role("owner").log_in() for name in ("olga", "otto"))
    old, new = Receiver(context), Receiver(context)
    add_outgoing(node, "archive", old, anna, room)

    def request(url):
        return olga.ask("webhook.update", {"name": "archive", "url": url})[1]["result"]

    pending = request(new.url)
    assert room in pending["action"] and f":{new.port}" in pending["action"] and SECRET_PATH not in pending["action"]
    assert otto.ask("approval.approve", {"id": pending["id"], "target": "archive"})[1]["ok"]
    assert request(new.url + "/other")["state"] == "pending"
    anna.send(room, "1", "before")
    old.wait_until(len)
    request(new.url)
    anna.send(room, "2", "after")
    new.wait_until(lambda _: "after" in new.bodies())
    _assert_not_recorded(node, SECRET_PATH)


def test_update_to_a_replacement_without_the_bot_asks_for_an_invitation(context):
    node, anna, room = _start(context)
    hook = add_incoming(node, "alerts", anna, room)
    anna.post(anna.room_path(room, "kick"), {"user_id": hook["account"]})
    room = _upgrade(anna, room)
    assert _update(node, "alerts", "--room", room)["needs_invitation_to"] == [room]


def test_long_run_of_combining_marks_outside_a_string_is_refused_quickly(context):
    node, anna, room = _start(context)
    body = "{text: a" + "\u0301" * 65_000 + "\u0316" * 65_000 + "}"
    hook, start = add_incoming(node, "alerts", anna, room), time.monotonic()
    assert post(node, hook, body.encode()).status == 400
    assert time.monotonic() - start < 10
