"""Queries that word-based search engines cannot answer, by HTTP and through the SDK of Element Web."""

import json

import pytest

from harness import element_web, search
from harness.cluster import Cluster
from harness.matrix import Client
from harness.wire import Transport

#: Query → the only message that it finds.
EXAMPLES = {
    "数据库": "明天下午三点开会讨论数据库迁移",
    "开会": "明天下午三点开会讨论数据库迁移",
    "错误": "資料庫錯誤",
    "鈴虫": "バッタと鈴虫",
    "번역": "번역을 부탁해",
    "gen-itgc": "重跑gen-itgc后",
    "to be": "to be or not to be",
    "cafe": "Treffen im Café um drei",
    "deplo": "the deployment is running",
    "Haus": "Die Häuser sind alt",
    "datei": "Konfigurationsdatei fehlt",
    "книга": "купил новые книги",
    "warbler": "see https://git.example.org/team/warbler/issues/42",
    "commit": "two commits",
    "command": "a command with a comma",
    "10.0.1.2": "ping 10.0.1.2",
    "10.2.0.1": "ping 10.2.0.1",
    "Müller": "Frau Mueller",
    "عقد": "العَقد",
}


@pytest.mark.ci
def test_each_example_query_finds_its_message_by_http_and_with_the_element_web_sdk(context):
    node = context.node(settings={"partitions": {"count": 4}, "testing": search.NO_INDEX}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    # The first 25 messages fill three pages.
    timeline = [search.send(anna, room, "filler") for _ in range(25)]
    sent = {body: search.send(anna, room, body) for body in dict.fromkeys(EXAMPLES.values())}
    expected = {term: [sent[body]] for term, body in EXAMPLES.items()}
    fillers = timeline[::-1]
    timeline += [*sent.values(), search.send(anna, room, "end")]

    assert {term: search.event_ids(anna, term) for term in EXAMPLES} == expected
    search.await_index(search.restart(node, search.CURRENT_INDEX))
    assert {term: search.event_ids(anna, term) for term in EXAMPLES} == expected

    arguments = (node.url, anna.user, anna.token, "filler", *EXAMPLES)
    found = json.loads(element_web.run("element_web_search.cjs", *arguments, timeout=60))
    assert [result["event_id"] for result in found["filler"]["results"]] == fillers
    for term, (event_id,) in expected.items():
        position = timeline.index(event_id)
        assert found[term]["results"] == [{"event_id": event_id, "timeline": timeline[position - 1 : position + 2]}]
        # Element Web marks the highlights by looking for them in the message.
        assert found[term]["highlights"] and all(text in EXAMPLES[term] for text in found[term]["highlights"]), term


def test_polls_and_other_spellings_are_found_on_three_nodes_with_tls_and_default_limits(context):
    context.transport = Transport.TLS
    nodes = Cluster(context, 3, dict.fromkeys(("limits", "rate_limits"))).running()
    anna = Client.register(nodes[0].port, "anna")
    anna.put(f"/_matrix/client/v3/profile/{anna.user}/displayname", {"displayname": "أحمد Müller"})
    room = anna.create_room()
    start, text = "org.matrix.msc3381.poll.start", "org.matrix.msc1767.text"

    def send(event_type, transaction, content):
        return anna.put(anna.room_path(room, f"send/{event_type}/{transaction}"), content)["event_id"]

    def poll(answer):
        return {start: {"question": {text: "Lunch?"}, "answers": [{"id": "a", text: answer}]}, text: f"Lunch?\n1. {answer}"}

    edited = send(start, 1, poll("Pizza"))
    send(start, 2, {"m.new_content": poll("Döner"), "m.relates_to": {"rel_type": "m.replace", "event_id": edited}})
    question, answer = ({"m.text": [{"body": body}]} for body in ("Lunch?", "Pizza"))
    stable = send("m.poll.start", 3, {"m.poll": {"question": question, "answers": [{"m.id": "a", **answer}]}})
    for node in nodes:
        client = anna.clone(node.port)
        assert search.event_ids(client, "pizza") == [stable]
        search.await_index(node)
        assert search.event_ids(client, "lunch", order_by="recent") == [stable, edited]
        assert search.event_ids(client, "doener") == [edited]
        users = client.post("/_matrix/client/v3/user_directory/search", {"search_term": "mueller احمد"})["results"]
        assert [user["user_id"] for user in users] == [anna.user]
