"""What events say of each other: edits, reactions and threads, told alike by all nodes."""

from urllib.parse import quote

import pytest

from harness.cluster import Cluster
from harness.matrix import Client, Refused, now
from harness.people import PATIENCE


class Roamer:
    """One person who goes to another node where theirs does not answer, and repeats what they said."""

    def __init__(self, account, ports):
        self.account = account
        self.ports = ports
        self.number = 0

    def say(self, room, body, kind="m.room.message"):
        self.number += 1
        path = self.account.room_path(room, f"send/{kind}/{self.number}")
        deadline = now() + 60
        while True:
            with self.account.twin(self.ports[0]) as client:
                try:
                    return client.put(path, body)["event_id"]
                except OSError:
                    pass
                except Refused as refused:
                    if refused.status < 500:
                        raise
            assert now() < deadline, "nobody answers"
            self.ports = self.ports[1:] + self.ports[:1]

    def relate(self, room, kind, target, key=None):
        body = {"msgtype": "m.text", "body": "x", "m.relates_to": {"rel_type": kind, "event_id": target}}
        if kind == "m.replace":
            body["m.new_content"] = {"msgtype": "m.text", "body": f"edited {self.number}"}
        if key:
            body["m.relates_to"]["key"] = key
        return self.say(room, body, "m.reaction" if key else "m.room.message")


def _pages(client, room, path):
    """All event IDs of a list that comes in pages."""
    found, place = [], ""
    while True:
        page = client.get(f"/_matrix/client/v1/rooms/{quote(room)}/{path}limit=7{place}")
        found += [event["event_id"] for event in page["chunk"]]
        if "next_batch" not in page:
            return found
        place = f"&from={quote(page['next_batch'])}"


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_nodes_agree_on_edits_reactions_and_threads_despite_a_node_kill(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 8}})
    ports = [node.port for node in cluster.nodes.values()]
    people = []
    for number, port in enumerate(ports):
        account = Client.register(port, f"user{number}")
        account.connection.timeout = PATIENCE
        people.append(Roamer(account, ports[number:] + ports[:number]))
    anna, ben, carl = people
    room = anna.account.create_room(preset="public_chat")
    for other in (ben, carl):
        other.account.join(room)

    roots = [anna.say(room, {"msgtype": "m.text", "body": f"root {number}"}) for number in range(3)]
    replies = {root: [] for root in roots}
    edits, reactions = {}, []
    victim = None
    for number in range(45):
        if number == 15:
            victim = cluster.busiest()
            victim.kill()
        root = roots[number % 3]
        reply = ben.relate(room, "m.thread", root)
        replies[root].append(reply)
        edits[reply] = ben.relate(room, "m.replace", reply)
        reactions.append(carl.relate(room, "m.annotation", reply, "+1"))
    # The last of one thread is taken back, and another thread is the latest by that.
    gone = replies[roots[2]].pop()
    path = ben.account.room_path(room, f"redact/{quote(gone)}/gone")
    with ben.account.twin(cluster.running()[0].port) as client:
        client.put(path, {})
    victim.start()
    cluster.wait_until(lambda seen: seen["failure_tolerance"] == 1)

    for port in ports:
        with carl.account.twin(port) as client:
            assert _pages(client, room, "threads?") == [roots[1], roots[0], roots[2]]
            for root in roots:
                said = replies[root]
                direct = _pages(client, room, f"relations/{quote(root)}/m.thread?dir=f&")
                assert direct == said, (direct, said)
                # Each reply with its edit and its reaction.
                everything = _pages(client, room, f"relations/{quote(root)}?recurse=true&")
                assert len(everything) == len(set(everything)) == 3 * len(said)
                told = client.get(client.room_path(room, f"event/{quote(root)}"))["unsigned"]
                thread = told["m.relations"]["m.thread"]
                assert thread["count"] == len(said) and not thread["current_user_participated"]
                latest = thread["latest_event"]
                assert latest["event_id"] == said[-1]
                bundled = latest["unsigned"]["m.relations"]["m.replace"]
                assert bundled["event_id"] == edits[said[-1]]
            try:
                path = client.room_path(room, f"send/m.reaction/again-{port}")
                relation = {"rel_type": "m.annotation", "event_id": replies[roots[0]][0], "key": "+1"}
                client.put(path, {"m.relates_to": relation})
                raise AssertionError("somebody reacted twice")
            except Refused as refused:
                assert refused.errcode == "M_DUPLICATE_ANNOTATION", refused
    context.note(f"{len(edits)} replies, edited and reacted to")
