"""What is cheap to write, and would be dear to read: each read has an end."""

from harness.matrix import Client, now
from harness.suite import test

API = "/_matrix/client/v3"
LARGE = "a" * 60_000


@test("a search is quick, whatever is looked for in whatever", seconds=60)
def searches(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    topic = "Tea for all " + LARGE[:30_000]
    room = anna.create_room(visibility="public", preset="public_chat", topic=topic)

    def found(term):
        begun = now()
        page = anna.post(f"{API}/publicRooms", {"filter": {"generic_search_term": term}})
        assert now() - begun < 1, f"{len(term)} characters took {now() - begun:.1f} s"
        return [each["room_id"] for each in page["chunk"]]

    assert found("FOR all") == [room]
    for length in (100, 5_000):
        assert found("a" * length + "b" + "a" * length) == []
    node.stop()
