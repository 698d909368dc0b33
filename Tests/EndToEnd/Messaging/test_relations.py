"""Event relations: all nodes return the same edits, reactions and threads."""

from urllib.parse import quote

import pytest

from harness.cluster import Cluster
from harness.cluster_chat import TIMEOUT_SECONDS
from harness.devices import RoamingClient
from harness.matrix import Client, Refused


def _pages(client, room, path):
    """Returns all event IDs from a paginated endpoint."""
    found, cursor = [], ""
    while True:
        page = client.get(f"/_matrix/client/v1/rooms/{quote(room)}/{path}limit=7{cursor}")
        found += [event["event_id"] for event in page["chunk"]]
        if "next_batch" not in page:
            return found
        cursor = f"&from={quote(page['next_batch'])}"


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_nodes_agree_on_edits_reactions_and_threads_despite_a_node_kill(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 8}})
    ports = [node.port for node in cluster.nodes.values()]
    users = []
    for number, port in enumerate(ports):
        account = Client.register(port, f"user{number}")
        account.connection.timeout = TIMEOUT_SECONDS
        users.append(RoamingClient(account, ports[number:] + ports[:number]))
    anna, ben, carl = users
    room = anna.account.create_room(preset="public_chat")
    for other in (ben, carl):
        other.account.join(room)

    roots = [anna.send_text(room, {"msgtype": "m.text", "body": f"root {number}"}) for number in range(3)]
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
    # Redacting the last reply of one thread makes another thread the most recent.
    redacted = replies[roots[2]].pop()
    path = ben.account.room_path(room, f"redact/{quote(redacted)}/gone")
    with ben.account.clone(cluster.running()[0].port) as client:
        client.put(path, {})
    victim.start()
    cluster.wait_until(lambda status: status["failure_tolerance"] == 1)

    for port in ports:
        with carl.account.clone(port) as client:
            assert _pages(client, room, "threads?") == [roots[1], roots[0], roots[2]]
            for root in roots:
                expected = replies[root]
                direct = _pages(client, room, f"relations/{quote(root)}/m.thread?dir=f&")
                assert direct == expected, (direct, expected)
                # Each reply with its edit and its reaction.
                everything = _pages(client, room, f"relations/{quote(root)}?recurse=true&")
                assert len(everything) == len(set(everything)) == 3 * len(expected)
                unsigned = client.get(client.room_path(room, f"event/{quote(root)}"))["unsigned"]
                thread = unsigned["m.relations"]["m.thread"]
                assert thread["count"] == len(expected) and not thread["current_user_participated"]
                latest = thread["latest_event"]
                assert latest["event_id"] == expected[-1]
                bundled = latest["unsigned"]["m.relations"]["m.replace"]
                assert bundled["event_id"] == edits[expected[-1]]
            try:
                path = client.room_path(room, f"send/m.reaction/again-{port}")
                relation = {"rel_type": "m.annotation", "event_id": replies[roots[0]][0], "key": "+1"}
                client.put(path, {"m.relates_to": relation})
                raise AssertionError("a duplicate reaction was accepted")
            except Refused as refused:
                assert refused.errcode == "M_DUPLICATE_ANNOTATION", refused
    context.note(f"{len(edits)} replies, edited and reacted to")
