"""Members of a group call stay while they send heartbeats, and leave when the heartbeats stop."""

import json
import subprocess
import threading
import time
from collections import Counter
from urllib.parse import quote

import pytest

from harness import element_web
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.delayed_events import pending, schedule, update
from harness.eventually import eventually
from harness.history import page_to_start
from harness.matrix import Client, Refused

MEMBER_EVENT = "org.matrix.msc3401.call.member"
# The timing of matrix-js-sdk, in seconds.
DELAY, HEARTBEAT, RETRY = 8, 5, 3


def _call_room(creator):
    return creator.create_room(preset="public_chat", power_level_content_override={"events": {MEMBER_EVENT: 0}})


def _departures(client, room):
    """Returns the events with which members left the call."""
    return [event for event in page_to_start(client, room) if event["type"] == MEMBER_EVENT and not event["content"]]


class Member(threading.Thread):
    """A call member who sends heartbeats like matrix-js-sdk. After a failure it waits and uses the next node."""

    def __init__(self, number, ports):
        super().__init__(daemon=True)
        self.number, self.ports, self.node_index = number, ports, number % len(ports)
        # Only the registration uses another address, because its rate limit is low.
        with Client(ports[self.node_index]) as client:
            client.connection.source = f"127.0.1.{number + 1}"
            body = {"username": f"member{number}", "password": "a long password", "auth": {"type": "m.login.dummy"}}
            login = client.post("/_matrix/client/v3/register", body)
        self.client = Client(ports[self.node_index], login["user_id"], login["access_token"], login["device_id"])
        self.partition = login["access_token"].split("_")[1]
        self.silenced = threading.Event()
        self.heartbeats, self.retries, self.error = 0, 0, None
        #: The time at which the last acknowledged heartbeat was sent.
        self.last_heartbeat = None

    def join_call(self, room):
        key = f"_{self.client.user}_{self.client.device}"
        self.delay_id = schedule(self.client, room, f"state/{MEMBER_EVENT}/{quote(key)}", {}, DELAY)
        self.client.set_state(room, MEMBER_EVENT, {"application": "m.call", "device_id": self.client.device}, key)
        self.start()

    def run(self):
        pause = 0
        while not self.silenced.wait(pause):
            sent_at = time.time()
            try:
                update(self.ports[self.node_index], self.delay_id, "restart")
            except (OSError, Refused) as problem:
                if isinstance(problem, Refused) and problem.status < 500:
                    self.error = problem
                    return
                self.retries += 1
                self.node_index = (self.node_index + 1) % len(self.ports)
                pause = RETRY
            else:
                # The first pause spreads the members' heartbeats over the interval.
                pause = HEARTBEAT if self.heartbeats else HEARTBEAT * (self.number % 10 + 1) / 10
                self.last_heartbeat = sent_at
                self.heartbeats += 1

    def go_silent(self):
        self.silenced.set()
        self.join()


def _await_heartbeats(members, count):
    """Waits until every member has sent `count` further heartbeats, and asserts that none was refused."""
    goals = {member: member.heartbeats + count for member in members}

    def remaining():
        assert not [(member.client.user, member.error) for member in members if member.error]
        return sum(member.heartbeats < goal for member, goal in goals.items())

    eventually(remaining, "all members send heartbeats", until=lambda left: left == 0)


def _logs(cluster):
    """Returns partition → (term, last log index)."""
    partitions = [one for node in cluster.running() for one in node.status()["partitions"] if one["leader"]]
    return {one["partition"]: (one["term"], one["last_index"]) for one in partitions}


@pytest.mark.serial
@pytest.mark.timeout(400)
def test_killing_leaders_drops_none_of_50_members_and_silent_members_leave_once(context):
    # The rate limits and the attack detection have their defaults, and all heartbeats come from one address.
    cluster = Cluster(context, 3, {**FEW, "rate_limits": None, "detection": None})
    nodes = list(cluster.nodes.values())
    all_members = [Member(number, [node.port for node in nodes]) for number in range(63)]
    host = all_members[0].client
    room = _call_room(host)
    for member in all_members[1:]:
        member.client.join(room)
    for member in all_members:
        member.join_call(room)
    active, silent, waits = list(all_members), [], []

    def silence(members):
        for member in members:
            member.go_silent()
            active.remove(member)
            silent.append(member)

    def check_departures():
        expected = Counter(member.client.user for member in silent)
        events = eventually(lambda: _departures(host, room), "silent members leave", until=lambda found: len(found) >= len(silent))
        assert Counter(event["sender"] for event in events) == expected
        left_at = {event["sender"]: event["origin_server_ts"] / 1_000 for event in events}
        waits[:] = [left_at[member.client.user] - member.last_heartbeat for member in silent]
        assert min(waits) >= DELAY, "a member left early"

    _await_heartbeats(active, 1)
    before = _logs(cluster)
    _await_heartbeats(active, 3)
    assert _logs(cluster) == before, "heartbeats were written to a log"
    silence(active[-1:])
    check_departures()
    assert _logs(cluster) != before, "the comparison does not detect new log entries"

    killed_timers = 0
    for node in nodes:
        led = {one["partition"] for one in node.status()["partitions"] if one["leader"]}
        # Up to three members whose timers are lost with the node go silent, together with at least one other member.
        candidates = sorted(active[1:], key=lambda member: member.partition not in led)
        doomed = [*candidates[:3], candidates[-1]]
        killed_timers += sum(member.partition in led for member in doomed)
        silence(doomed)
        node.kill()
        _await_heartbeats(active, 3)
        node.start()
        cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
        check_departures()
    _await_heartbeats(active, 2)
    check_departures()
    assert len(active) == 50 and killed_timers >= 3
    retries = sum(member.retries for member in active)
    assert retries >= 50, "the members did not use the killed nodes"
    context.note(
        f"{sum(member.heartbeats for member in all_members)} heartbeats and {retries} retries; {len(silent)} silent members "
        f"left {min(waits):.1f} to {max(waits):.1f} s after their last heartbeat, {killed_timers} of them under a new leader"
    )


@pytest.mark.timeout(240)
def test_killed_element_web_client_leaves_the_call_within_seconds(context):
    service = "https://rtc.warbler.test/livekit/jwt"
    nodes = list(Cluster(context, 3, {**FEW, "calls": {"livekit_service_url": service}}).nodes.values())
    anna, ben = Client.register(nodes[0].port, "anna"), Client.register(nodes[1].port, "ben")
    room = _call_room(anna)
    ben.join(room)

    def join_call(client, node):
        command = element_web.command("element_web_call.cjs", node.url, client.user, client.device, client.token, room)
        process = context.cleanup.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE, text=True))
        context.cleanup.callback(process.kill)
        return process

    def await_members(process, *clients):
        expected = [client.user for client in clients]
        assert any(json.loads(line) == expected for line in process.stdout), "the client has exited"

    annas, bens = join_call(anna, nodes[0]), join_call(ben, nodes[1])
    await_members(annas, anna, ben)
    await_members(bens, anna, ben)
    (leave,) = pending(ben)
    assert (leave["type"], leave["delay"], leave["content"]) == (MEMBER_EVENT, DELAY * 1_000, {})
    assert ben.state(room, MEMBER_EVENT, leave["state_key"])["foci_preferred"] == [{"type": "livekit", "livekit_service_url": service}]

    # Without heartbeats, both clients would leave before this message is sent.
    schedule(anna, room, "send/m.room.message/1", {"msgtype": "m.text", "body": "later"}, 2 * DELAY)
    eventually(lambda: page_to_start(anna, room)[-1]["type"] == "m.room.message", "twice the delay passes")
    assert _departures(anna, room) == []

    bens.kill()
    killed_at = time.monotonic()
    await_members(annas, anna)
    seconds = time.monotonic() - killed_at
    assert seconds < 2 * DELAY

    annas.terminate()
    assert annas.wait(60) == 0
    assert pending(anna) == pending(ben) == []
    events = eventually(lambda: _departures(anna, room), "both have left", until=lambda found: len(found) >= 2)
    assert [event["sender"] for event in events] == [ben.user, anna.user]
    context.note(f"the other client saw the departure {seconds:.1f} s after the kill")
