"""Push notification delivery, including failover between nodes."""

import threading
import time

import pytest

from harness.cluster import Cluster
from harness.cluster_chat import TIMEOUT_SECONDS
from harness.devices import RoamingClient
from harness.matrix import Client
from harness.push_gateway import PushGateway


@pytest.mark.timeout(180)
def test_unread_messages_are_pushed_despite_node_kills(context):
    settings = {"partitions": {"count": 8}, "push": {"allowed_private_networks": ["127.0.0.1"]}}
    arrivals = {}

    def respond(notification):
        key = (notification["devices"][0]["pushkey"], notification.get("event_id"))
        arrivals.setdefault(key, []).append(time.monotonic())
        return 200

    with PushGateway(respond) as gateway:
        cluster = Cluster(context, 3, settings)
        ports = [node.port for node in cluster.nodes.values()]
        users = []
        for number in range(6):
            account = Client.register(ports[number % 3], f"user{number}")
            account.connection.timeout = TIMEOUT_SECONDS
            account.post("/_matrix/client/v3/pushers/set", gateway.pusher(f"phone{number}"))
            users.append(account)
        room = users[0].create_room(preset="public_chat")
        for account in users[1:]:
            account.join(room)
        sender = RoamingClient(users[0], ports)
        sent = []

        def pushed(number):
            """Returns the IDs of the events pushed to one device, in order."""
            key = f"phone{number}"
            return [
                one["event_id"] for one in gateway.notifications
                if "event_id" in one and one["devices"][0]["pushkey"] == key
            ]  # fmt: skip

        def all_pushed(_):
            return all(set(sent) <= set(pushed(number)) for number in range(1, 6))

        kills = []
        for _ in range(3):
            sent += [sender.send_text(room, {"msgtype": "m.text", "body": "x"}) for _ in range(10)]
            victim = cluster.busiest()
            victim.kill()
            kills.append(time.monotonic())
            sent += [sender.send_text(room, {"msgtype": "m.text", "body": "x"}) for _ in range(10)]
            gateway.wait_until(all_pushed)
            victim.start()
            cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
        repeated = 0
        for number in range(1, 6):
            events = pushed(number)
            repeated += len(events) - len(set(events))
            first = list(dict.fromkeys(events))
            assert first == sent, "events were pushed out of order"
        # A kill repeats only the deliveries since the last commit, which happens every four seconds.
        for (key, event), times in arrivals.items():
            for earlier in times[:-1] if event else []:
                assert any(-1 < kill - earlier < 6 for kill in kills), (key, event, times, kills)
        assert pushed(0) == [], "the sender received a push for their own message"
        assert all(one["counts"]["unread"] == 1 for one in gateway.notifications if "event_id" in one)
        assert not any("content" in one for one in gateway.notifications)

        # A read receipt on another node clears the device's unread count.
        with users[1].clone(ports[2]) as reader:
            reader.post(reader.room_path(room, f"receipt/m.read/{sent[-1]}"), {})
        gateway.wait_until(
            lambda notifications: any(
                one["counts"]["unread"] == 0 and one["devices"][0]["pushkey"] == "phone1"
                for one in notifications
            )
        )
        context.note(f"{len(sent)} messages to 5 phones, {repeated} pushed twice in {len(kills)} node kills")


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_delayed_push_omits_erased_content(context):
    was_called, is_back = threading.Event(), threading.Event()

    def respond(notification):
        status = 200 if is_back.is_set() else 503
        was_called.set()
        return status

    with PushGateway(respond) as gateway:
        node = context.node(settings={"push": {"allowed_private_networks": ["127.0.0.1"], "include_content": True}}).start()
        anna, ben, cleo = (Client.register(node.port, name) for name in ("anna", "ben", "cleo"))
        room = ben.create_room(preset="public_chat")
        for other in (anna, cleo):
            other.join(room)
        ben.post("/_matrix/client/v3/pushers/set", gateway.pusher("phone") | {"data": {"url": gateway.url}})
        anna.send(room, "1", "a secret")
        assert was_called.wait(30)
        node.cli("user", "deactivate", "anna", "--erase", "--yes", timeout=90)
        is_back.set()
        cleo.send(room, "1", "hello")
        gateway.wait_until(lambda pushed: any(one.get("content", {}).get("body") == "hello" for one in pushed))
        assert "a secret" not in str(gateway.notifications)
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

        def await_push(client, event):
            wanted = (event, client.user)
            gateway.wait_until(
                lambda pushed: wanted in [(one.get("event_id"), one["devices"][0]["pushkey"]) for one in pushed], 30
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


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_slow_gateway_receives_64_requests_at_a_time_and_delays_no_other_gateway(context):
    arrived, may_respond = threading.Semaphore(0), threading.Event()

    def respond(_):
        arrived.release()
        return 200 if may_respond.wait(30) else 503

    with PushGateway(respond) as slow, PushGateway() as fast:
        node = context.node(settings={"push": {"allowed_private_networks": ["127.0.0.1"]}}).start()
        anna, ben, *others = (Client.register(node.port, f"user{number}") for number in range(6))
        crowded, quiet = (anna.create_room(preset="public_chat") for _ in range(2))
        ben.join(quiet)
        ben.post("/_matrix/client/v3/pushers/set", fast.pusher("phone"))
        for other in others:
            other.join(crowded)
            for number in range(25):
                other.post("/_matrix/client/v3/pushers/set", slow.pusher(f"{other.user} {number}"))

        to_all = anna.send(crowded, "1", "to 100 phones")
        assert all(arrived.acquire(timeout=30) for _ in range(64))
        to_one = anna.send(quiet, "2", "to one phone")
        fast.wait_until(lambda _: to_one in fast.events())
        assert len(slow.ports) == 64

        may_respond.set()
        slow.wait_until(lambda _: len(slow.events()) == 100)
        assert slow.events() == [to_all] * 100
        assert len({one["devices"][0]["pushkey"] for one in slow.notifications}) == 100
        assert len(set(slow.ports)) == 64, "the waiting requests did not reuse the connections"
        node.stop()


@pytest.mark.timeout(60)
def test_message_to_a_large_room_does_not_delay_other_rooms_at_the_same_gateway(context):
    arrived, may_respond, order = threading.Semaphore(0), threading.Semaphore(0), []

    def respond(notification):
        key = notification["devices"][0]["pushkey"]
        order.append((notification.get("event_id"), key))
        arrived.release()
        # A phone receives its notifications in order, so Ben's first one must not be held.
        return 200 if key == "ben" or may_respond.acquire(timeout=30) else 503

    with PushGateway(respond) as gateway:
        node = context.node(settings={"push": {"allowed_private_networks": ["127.0.0.1"]}}).start()
        anna, ben, *others = (Client.register(node.port, f"user{number}") for number in range(10))
        crowded, quiet = (anna.create_room(preset="public_chat") for _ in range(2))
        for other in others:
            other.join(crowded)
            for number in range(25):
                other.post("/_matrix/client/v3/pushers/set", gateway.pusher(f"{other.user} {number}"))
        for room in (crowded, quiet):
            ben.join(room)

        anna.send(crowded, "1", "to 200 phones")
        assert all(arrived.acquire(timeout=30) for _ in range(64))
        # Ben's phone waits at the end of the large room's queue when the other message arrives.
        ben.post("/_matrix/client/v3/pushers/set", gateway.pusher("ben"))
        to_all = anna.send(crowded, "2", "to 201 phones")
        to_one = anna.send(quiet, "3", "to one phone")
        while (to_one, "ben") not in order:
            assert len(order) < 200, "the message waited for the large room"
            may_respond.release()
            assert arrived.acquire(timeout=30)

        may_respond.release(402)
        gateway.wait_until(lambda _: gateway.events().count(to_all) == 201)
        node.stop()


@pytest.mark.timeout(60)
def test_user_who_replaces_pushers_cannot_occupy_a_shared_gateway(context):
    held, may_respond = threading.Semaphore(0), threading.Event()

    def respond(notification):
        if notification["devices"][0]["pushkey"] != "ben":
            held.release()
            may_respond.wait(30)
        return 200

    with PushGateway(respond) as gateway:
        node = context.node(settings={"push": {"allowed_private_networks": ["127.0.0.1"]}}).start()
        anna, ben, mallory = (Client.register(node.port, name) for name in ("anna", "ben", "mallory"))
        rooms = {user: anna.create_room(preset="public_chat") for user in (ben, mallory)}
        for user, room in rooms.items():
            user.join(room)
        ben.post("/_matrix/client/v3/pushers/set", gateway.pusher("ben"))

        pushers = []
        for generation, new_requests in enumerate((25, 7, 0)):
            for pusher in pushers:
                mallory.post("/_matrix/client/v3/pushers/set", pusher | {"kind": None})
            pushers = [gateway.pusher(f"{generation} {number}") for number in range(25)]
            for pusher in pushers:
                mallory.post("/_matrix/client/v3/pushers/set", pusher)
            last = anna.send(rooms[mallory], str(generation), "to 25 phones")
            assert all(held.acquire(timeout=30) for _ in range(new_requests))
        to_ben = anna.send(rooms[ben], "ben", "to one phone")
        gateway.wait_until(lambda _: to_ben in gateway.events())
        assert len(gateway.ports) == 32 + 1

        may_respond.set()
        gateway.wait_until(lambda _: gateway.events().count(last) == 25)
        node.stop()
