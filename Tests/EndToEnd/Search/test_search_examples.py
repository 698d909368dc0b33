"""Queries that word-based search engines cannot answer, by HTTP and through the SDK of Element Web."""

import json

import pytest

from harness import element_web, search
from harness.matrix import Client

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
