"""Phones that sleep are woken by whichever node is left."""

import threading

import pytest

from harness.cluster import Cluster
from harness.matrix import Client
from harness.people import PATIENCE
from harness.push_gateway import PushGateway

from .test_relations import Roamer


@pytest.mark.timeout(180)
def test_unread_messages_are_pushed_despite_node_kills(context):
    settings = {"partitions": {"count": 8}, "push": {"allowed_private_networks": ["127.0.0.1"]}}
    with PushGateway() as gateway:
        cluster = Cluster(context, 3, settings)
        ports = [node.port for node in cluster.nodes.values()]
        people = []
        for number in range(6):
            account = Client.register(ports[number % 3], f"user{number}")
            account.connection.timeout = PATIENCE
            account.post("/_matrix/client/v3/pushers/set", gateway.pusher(f"phone{number}"))
            people.append(account)
        room = people[0].create_room(preset="public_chat")
        for account in people[1:]:
            account.join(room)
        speaker = Roamer(people[0], ports)
        said = []

        def told(number):
            """Events that one phone was told of, in that order."""
            key = f"phone{number}"
            return [
                one["event_id"] for one in gateway.told
                if "event_id" in one and one["devices"][0]["pushkey"] == key
            ]  # fmt: skip

        def everybody_knows(_):
            return all(set(said) <= set(told(number)) for number in range(1, 6))

        kills = 0
        for _ in range(3):
            said += [speaker.say(room, {"msgtype": "m.text", "body": "x"}) for _ in range(10)]
            victim = cluster.busiest()
            victim.kill()
            kills += 1
            said += [speaker.say(room, {"msgtype": "m.text", "body": "x"}) for _ in range(10)]
            gateway.wait_until(everybody_knows)
            victim.start()
            cluster.wait_until(lambda seen: seen["failure_tolerance"] == 1)
        repeated = 0
        for number in range(1, 6):
            events = told(number)
            repeated += len(events) - len(set(events))
            first = list(dict.fromkeys(events))
            assert first == said, "a phone is told of events in their order"
        # Each death may come between an answer and its record, once for each phone.
        assert repeated <= kills * 5, repeated
        assert told(0) == [], "nobody is told of what they said"
        assert all(one["counts"]["unread"] == 1 for one in gateway.told if "event_id" in one)
        assert not any("content" in one for one in gateway.told)

        # One reads at another node: the number on the phone goes.
        with people[1].twin(ports[2]) as reader:
            reader.post(reader.room_path(room, f"receipt/m.read/{said[-1]}"), {})
        gateway.wait_until(
            lambda all_told: any(
                one["counts"]["unread"] == 0 and one["devices"][0]["pushkey"] == "phone1"
                for one in all_told
            )
        )
        context.note(f"{len(said)} messages to 5 phones, {repeated} told twice in {kills} deaths")


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_delayed_push_omits_erased_content(context):
    asked, is_back = threading.Event(), threading.Event()

    def answer(notification):
        status = 200 if is_back.is_set() else 503
        asked.set()
        return status

    with PushGateway(answer) as gateway:
        node = context.node(settings={"push": {"allowed_private_networks": ["127.0.0.1"], "include_content": True}}).start()
        anna, ben, cleo = (Client.register(node.port, name) for name in ("anna", "ben", "cleo"))
        room = ben.create_room(preset="public_chat")
        for other in (anna, cleo):
            other.join(room)
        ben.post("/_matrix/client/v3/pushers/set", gateway.pusher("phone") | {"data": {"url": gateway.url}})
        anna.send(room, "1", "a secret")
        assert asked.wait(30)
        node.cli("user", "deactivate", "anna", "--erase", "--yes", timeout=90)
        is_back.set()
        cleo.send(room, "1", "hello")
        gateway.wait_until(lambda told: any(one.get("content", {}).get("body") == "hello" for one in told))
        assert "a secret" not in str(gateway.told)
        node.stop()


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_unlocked_user_receives_pending_pushes_but_none_from_before_joining(context):
    with PushGateway() as gateway:
        node = context.node(settings={"push": {"allowed_private_networks": ["127.0.0.1"]}}).start()
        anna, ben, cleo = (Client.register(node.port, name) for name in ("anna", "ben", "cleo"))
        room = anna.create_room(preset="public_chat")
        anna.send(room, "1", "to nobody")
        for other in (ben, cleo):
            other.join(room)
            other.post("/_matrix/client/v3/pushers/set", gateway.pusher(other.user))

        def await_push(person, event):
            wanted = (event, person.user)
            gateway.wait_until(
                lambda told: wanted in [(one.get("event_id"), one["devices"][0]["pushkey"]) for one in told], 30
            )

        first = anna.send(room, "2", "to both")
        await_push(ben, first)
        node.cli("user", "lock", "ben")
        second = anna.send(room, "3", "to one")
        await_push(cleo, second)
        node.cli("user", "unlock", "ben")
        await_push(ben, second)
        listed = ben.get("/_matrix/client/v3/notifications")["notifications"]
        assert [one["event"]["event_id"] for one in listed] == [second, first], listed
        node.stop()
