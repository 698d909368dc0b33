"""One account's syncs cannot occupy a node's network threads or its memory."""

from pathlib import Path

import pytest

from harness.matrix import Client, Refused


def _cpu_nanoseconds(node):
    """Returns the CPU time of the node's event loops, and that of all its threads."""
    threads = [
        ((task / "comm").read_text(), int((task / "schedstat").read_text().split()[0]))
        for task in Path(f"/proc/{node.pid}/task").iterdir()
    ]
    return sum(time for name, time in threads if name.startswith("NIO-")), sum(time for _, time in threads)


def test_large_sliding_sync_requests_are_not_parsed_on_an_event_loop(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    filters = {"not_room_types": [str(number) for number in range(1_000)]}
    body = {"lists": {str(number): {"filters": filters} for number in range(64)}}
    before = _cpu_nanoseconds(node)
    for _ in range(10):
        anna.slide(body)
    loops, total = (end - start for start, end in zip(before, _cpu_nanoseconds(node)))
    assert 0 < loops < total / 3, f"the event loops used {loops / total:.0%} of the CPU time"
    node.stop()


@pytest.mark.timeout(400)
def test_a_sync_cannot_exceed_the_memory_budget(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    for _ in range(18):
        room = anna.create_room()
        for number in range(120):
            anna.set_state(room, "org.large", {"text": "a" * 63_000}, str(number))
    everything = {"lists": {"all": {"ranges": [[0, 99]], "required_state": [["*", "*"]]}}}
    for request in (anna.sync, lambda: anna.slide(everything)):
        with pytest.raises(Refused, match="413 M_TOO_LARGE"):
            request()
    assert room in anna.sync(filter={"room": {"state": {"not_types": ["org.large"]}}})["rooms"]["join"]
    node.stop()
