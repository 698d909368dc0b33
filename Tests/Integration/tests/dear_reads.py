"""What is cheap to write, and would be dear to read: each read has an end."""

from urllib.parse import quote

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


@test("a space of large spaces comes in pages of bounded size", seconds=60)
def large_spaces(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    top, *spaces = (anna.create_room(creation_content={"type": "m.space"}) for _ in range(4))
    via = {"via": ["warbler.test"]}
    for space in spaces:
        anna.set_state(top, "m.space.child", via, space)
        for number in range(40):
            anna.set_state(space, "m.space.child", via | {"x": LARGE}, f"!{number}:warbler.test")
    told, place = [], ""
    while place is not None:
        response = anna.connection.request("GET", f"/_matrix/client/v1/rooms/{quote(top)}/hierarchy{place}")
        assert len(response.body) < 5 << 20, len(response.body)
        page = response.json()
        told += [each["room_id"] for each in page["rooms"]]
        place = f"?from={page['next_batch']}" if "next_batch" in page else None
    assert sorted(told) == sorted([top, *spaces])
    node.stop()
