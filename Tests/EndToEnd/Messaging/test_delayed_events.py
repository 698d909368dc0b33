"""The API of delayed events (MSC4140) on real nodes."""

import secrets
import time
from contextlib import contextmanager

import pytest

from harness.cluster import Cluster
from harness.content_finder import open_node
from harness.defaults import FEW
from harness.delayed_events import PATH, pending, schedule, update
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client, Refused

HOUR = 3_600
DAY = 24 * HOUR


class Scene:
    """A public room that Anna created and Ben has joined."""

    def __init__(self, first, second=None):
        self.port = first.port
        self.anna, self.ben = Client.register(first.port, "anna"), Client.register((second or first).port, "ben")
        self.room = self.anna.create_room(preset="public_chat")
        self.ben.join(self.room)

    def later(self, client, text, seconds=HOUR):
        """Schedules a message whose text is also its transaction ID."""
        return schedule(client, self.room, f"send/m.room.message/{text}", {"msgtype": "m.text", "body": text}, seconds)

    def messages(self):
        return [event for event in page_to_start(self.anna, self.room) if event["type"] == "m.room.message"]

    def texts(self):
        return [event["content"].get("body") for event in self.messages()]

    def flush(self, client):
        """Waits until the room has processed the user's earlier delayed events, which arrive in order."""
        text = secrets.token_hex(4)
        update(self.port, self.later(client, text), "send")
        eventually(lambda: text in self.texts(), "the marker arrives")
        return text


@contextmanager
def refused(status, errcode):
    """Asserts that the block is refused, and then fills the yielded dictionary with the response."""
    body = {}
    with pytest.raises(Refused) as caught:
        yield body
    assert (caught.value.status, caught.value.errcode) == (status, errcode), caught.value
    body.update(caught.value.response_body)


@pytest.mark.ci
def test_delayed_event_is_listed_and_then_sent_cancelled_or_fired(context):
    node = context.node(settings=FEW).start()
    scene = Scene(node)
    anna, ben = scene.anna, scene.ben
    assert anna.get("/_matrix/client/versions")["unstable_features"]["org.matrix.msc4140"] is True
    sent, cancelled = scene.later(ben, "sent"), scene.later(ben, "cancelled", 2 * HOUR)
    topic = schedule(anna, scene.room, "state/m.room.topic/", {"topic": "later"}, HOUR)
    assert scene.texts() == []
    (listed,) = pending(anna)
    assert abs(listed.pop("running_since") / 1_000 - time.time()) < 60
    assert listed == {
        "delay_id": topic, "room_id": scene.room, "type": "m.room.topic", "state_key": "",
        "delay": HOUR * 1_000, "delay_ms": HOUR * 1_000, "content": {"topic": "later"},
    }  # fmt: skip
    assert [one["delay_id"] for one in pending(ben)] == [sent, cancelled]

    update(node.port, cancelled, "cancel")
    update(node.port, sent, "send")
    assert anna.post(f"{PATH}/{topic}", {"action": "send"}) == {}
    scheduled_at = time.time()
    on_timer = scene.later(ben, "fired", 1)
    eventually(scene.texts, "two messages arrive", until=lambda texts: texts == ["sent", "fired"])
    fired = scene.messages()[-1]
    assert fired["sender"] == ben.user and fired["origin_server_ts"] >= int(scheduled_at * 1_000) + 1_000
    eventually(lambda: any(one["content"] == {"topic": "later"} for one in page_to_start(anna, scene.room)), "the topic")
    assert pending(anna) == pending(ben) == []
    for delay_id, action in ((sent, "send"), (on_timer, "send"), (cancelled, "cancel")):
        update(node.port, delay_id, action)
    for delay_id, action, status in (
        (sent, "cancel", 409), (on_timer, "cancel", 409), (cancelled, "send", 409), (cancelled, "restart", 409),
        (on_timer, "restart", 404),
    ):  # fmt: skip
        with refused(status, "M_NOT_FOUND"):
            update(node.port, delay_id, action)
    assert scene.texts() == ["sent", "fired"]


def test_repeated_requests_on_other_nodes_schedule_and_send_once(context):
    a, b, c = Cluster(context, 3, FEW).nodes.values()
    scene = Scene(a, b)
    delay_id = scene.later(scene.ben, "once")
    assert scene.later(scene.ben.clone(c.port), "once") == delay_id
    assert len(pending(scene.ben)) == 1
    before = pending(scene.ben)[0]["running_since"]
    update(c.port, delay_id, "restart")
    assert pending(scene.ben)[0]["running_since"] > before, "the restart of a long delay is recorded"
    update(a.port, delay_id, "send")
    update(c.port, delay_id, "send")
    assert scene.later(scene.ben, "once") == delay_id
    assert pending(scene.ben) == []
    marker = scene.flush(scene.ben)
    assert scene.texts() == ["once", marker]


def test_delayed_request_is_validated_like_an_ordinary_one(context):
    node = context.node(settings=FEW).start()
    scene = Scene(node)
    anna, room, outsider = scene.anna, scene.room, Client.register(node.port, "outsider")
    message = {"msgtype": "m.text", "body": "a"}
    for client, path, content in [
        (outsider, "send/m.room.message/1", message),
        (outsider, "state/m.room.topic/", {"topic": "a"}),
        (anna, "send/m.room.message/2", {"body": 1}),
        (anna, "send/m.room.message/3", {**message, "number": 1.5}),
        (anna, "send/m.room.message/4", {**message, "body": "a" * 70_000}),
        (anna, f"send/{'a' * 300}/5", {}),
        (anna, "state/m.room.power_levels/", {"ban": "high"}),
        (anna, "state/m.room.canonical_alias/", {"alias": "#absent:warbler.test"}),
        (anna, "state/m.room.redaction/", {}),
    ]:
        with pytest.raises(Refused) as ordinary:
            client.put(client.room_path(room, path), content)
        with refused(ordinary.value.status, ordinary.value.errcode):
            schedule(client, room, path, content, HOUR)
    with refused(400, "M_INVALID_PARAM"):
        schedule(anna, room, f"state/m.room.member/{anna.user}", {"membership": "leave"}, HOUR)
    assert pending(anna) == pending(outsider) == []


def test_limits_on_delay_number_size_and_rate(context):
    node = context.node(settings=FEW).start()
    scene = Scene(node)
    anna, ben = scene.anna, scene.ben
    with refused(400, "M_UNKNOWN") as error:
        scene.later(anna, "late", DAY + 0.001)
    assert error["org.matrix.msc4140.errcode"] == "M_MAX_DELAY_EXCEEDED"
    assert error["org.matrix.msc4140.max_delay"] == DAY * 1_000

    ids = [scene.later(anna, f"m{number}", DAY) for number in range(100)]
    with refused(429, "M_LIMIT_EXCEEDED") as error:
        scene.later(anna, "excess")
    assert DAY - HOUR < error["retry_after_ms"] / 1_000 <= DAY
    update(node.port, ids[0], "cancel")
    scene.later(anna, "excess")

    large = {"text": "a" * 60_000}
    for number in range(4):
        schedule(ben, scene.room, f"send/org.example.large/{number}", large, HOUR)
    with refused(429, "M_LIMIT_EXCEEDED"):
        schedule(ben, scene.room, "send/org.example.large/4", large, HOUR)

    node.stop()
    node.settings = {**FEW, "rate_limits": {"message_per_second": 0.001, "message_burst": 2}}
    node.write_config()
    node.start()
    ben.send(scene.room, "ordinary", "ordinary")
    scene.later(ben, "second")
    with refused(429, "M_LIMIT_EXCEEDED"):
        scene.later(ben, "third")
    with refused(429, "M_LIMIT_EXCEEDED"):
        schedule(ben, scene.room, "state/m.room.topic/", {"topic": "a"}, HOUR)


def test_guessing_is_limited_and_does_not_block_heartbeats_from_the_same_address(context):
    node = context.node(settings={**FEW, "rate_limits": {"other_per_second": 0.001, "other_burst": 50}}).start()
    scene = Scene(node)
    genuine = scene.later(scene.ben, "heartbeat", 60)
    statuses = []
    with node.connect() as connection:
        for number in range(51):
            # Each guess differs from the genuine ID in one character.
            at = number % len(genuine)
            guess = genuine[:at] + ("B" if genuine[at] == "A" else "A") + genuine[at + 1 :]
            statuses.append(connection.request("POST", f"{PATH}/{guess}/cancel", {}).status)
    assert set(statuses) == {404, 429} and statuses[-1] == 429, statuses
    update(node.port, genuine, "restart")


def test_room_authorizes_the_event_when_it_is_sent(context):
    # With one partition, the marker of one user cannot overtake the event of another.
    node = context.node(settings={"partitions": {"count": 1}}).start()
    scene = Scene(node)
    anna, ben, room = scene.anna, scene.ben, scene.room

    def set_ben_level(level):
        levels = anna.state(room, "m.room.power_levels")
        anna.set_state(room, "m.room.power_levels", {**levels, "users": {**levels["users"], ben.user: level}})

    def topics():
        return [one["content"]["topic"] for one in page_to_start(anna, room) if one["type"] == "m.room.topic"]

    def assert_refused(delay_id):
        with refused(403, "M_FORBIDDEN"):
            update(node.port, delay_id, "send")
        assert delay_id in [one["delay_id"] for one in pending(ben)]

    before_promotion = schedule(ben, room, "state/m.room.topic/", {"topic": "promoted"}, HOUR)
    set_ben_level(50)
    update(node.port, before_promotion, "send")
    assert topics() == ["promoted"]

    superseded = schedule(ben, room, "state/m.room.topic/", {"topic": "superseded"}, HOUR)
    anna.set_state(room, "m.room.topic", {"topic": "newer"})
    assert_refused(superseded)
    before_demotion = schedule(ben, room, "state/m.room.topic/", {"topic": "demoted"}, HOUR)
    set_ben_level(0)
    assert_refused(before_demotion)
    on_timer = schedule(ben, room, "state/m.room.topic/", {"topic": "fired"}, 0.001)
    eventually(lambda: len(pending(ben)) == 2, "the delay ends")
    markers = [scene.flush(ben)]
    update(node.port, on_timer, "cancel")
    with refused(409, "M_NOT_FOUND"):
        update(node.port, on_timer, "send")
    assert topics() == ["promoted", "newer"]

    before_ban = scene.later(ben, "banned")
    anna.post(anna.room_path(room, "ban"), {"user_id": ben.user})
    assert_refused(before_ban)
    markers.append(scene.flush(anna))
    assert scene.texts() == markers


@pytest.mark.parametrize("restriction, undo", [("lock", "unlock"), ("suspend", "unsuspend")])
def test_restricted_account_sends_no_delayed_event(context, restriction, undo):
    node = context.node(settings=FEW).start()
    scene = Scene(node)
    on_request, on_timer = scene.later(scene.ben, "request"), scene.later(scene.ben, "timer", 8)
    node.cli("user", restriction, "ben")
    with refused(403, "M_FORBIDDEN"):
        update(node.port, on_request, "send")
    with refused(*{"lock": (401, "M_USER_LOCKED"), "suspend": (403, "M_USER_SUSPENDED")}[restriction]):
        scene.later(scene.ben, "new")
    with refused(403, "M_FORBIDDEN"):
        update(node.port, on_timer, "restart")
    # This delay ends after the other one.
    scene.later(scene.anna, "witness", 12)
    eventually(scene.texts, "the later event is sent")
    node.cli("user", undo, "ben")
    assert [one["delay_id"] for one in pending(scene.ben)] == [on_request]
    marker = scene.flush(scene.ben)
    assert scene.texts() == ["witness", marker]


def test_revoking_credentials_cancels_the_delayed_events_of_an_intruder(context):
    node = context.node(settings=FEW).start()
    scene = Scene(node)
    planted = [scene.later(scene.ben, "long", DAY), scene.later(scene.ben, "short", 60)]
    kept = scene.later(scene.anna, "kept")
    scene.ben.post("/_matrix/client/v3/logout/all", {})
    for delay_id in planted:
        for action in ("restart", "send"):
            with refused(404, "M_NOT_FOUND"):
                update(node.port, delay_id, action)
    assert [one["delay_id"] for one in pending(scene.anna)] == [kept]


@pytest.mark.timeout(240)
def test_delayed_events_survive_a_crash_of_all_nodes_and_stay_secret(context):
    nodes = list(Cluster(context, 3, {**FEW, "logging": {"level": "debug", "access_log": True}}).nodes.values())
    scene = Scene(*nodes[:2])
    word = secrets.token_hex(16)
    hidden = schedule(scene.ben, scene.room, "send/m.room.message/t", {"msgtype": "m.text", "body": word}, HOUR)
    short = scene.later(scene.ben, "short", 15)
    for node in nodes:
        update(node.port, hidden, "restart")
    eventually(lambda: all("delayed_events/{delayId}" in node.log_text() for node in nodes), "the access log is written")
    update(nodes[2].port, short, "restart")
    for node in nodes:
        node.kill()
    for node in nodes:
        files = open_node(node)
        assert any(scene.room.encode() in plain for plain in files.values()), "the search does not read the files"
        for secret in (word, hidden, short):
            assert not [path for path, plain in files.items() if secret.encode() in plain]
            assert secret not in node.log_text()

    started_at = time.time()
    for node in nodes:
        node.launch()
    for node in nodes:
        node.wait_ready()
    (event,) = eventually(scene.messages, "the short delay ends")
    assert event["origin_server_ts"] >= (started_at + 15) * 1_000, "a new leader starts a short delay again"
    assert [one["content"]["body"] for one in pending(scene.ben)] == [word]
    update(nodes[2].port, hidden, "send")
    marker = scene.flush(scene.ben)
    assert scene.texts() == ["short", word, marker]


def test_erasing_a_user_or_a_room_discards_its_delayed_events(context):
    node = context.node(settings=FEW).start()
    scene = Scene(node)
    anna = scene.anna
    of_erased_user = scene.later(scene.ben, "erased")
    node.cli("user", "deactivate", "ben", "--erase", "--yes", timeout=120)
    for action in ("restart", "send"):
        with refused(404, "M_NOT_FOUND"):
            update(node.port, of_erased_user, action)

    doomed = anna.create_room()
    in_erased_room = schedule(anna, doomed, "state/m.room.topic/", {"topic": "erased"}, HOUR)
    kept = scene.later(anna, "kept")
    assert len(pending(anna)) == 2
    node.cli("keys", "shred-room", doomed, "--yes", timeout=120)
    assert [one["delay_id"] for one in pending(anna)] == [kept]
    # An event whose key is destroyed must not block the user's other events.
    with refused(403, "M_FORBIDDEN"):
        update(node.port, in_erased_room, "send")
    marker = scene.flush(anna)
    assert scene.texts() == [marker]
