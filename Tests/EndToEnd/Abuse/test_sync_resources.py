"""One account's requests cannot occupy a node's network threads or its memory."""

from contextlib import contextmanager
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


@contextmanager
def _mostly_off_the_event_loops(node):
    before = _cpu_nanoseconds(node)
    yield
    loops, total = (end - start for start, end in zip(before, _cpu_nanoseconds(node)))
    assert 0 < loops < total / 3, f"the event loops used {loops / total:.0%} of the CPU time"


def test_large_sliding_sync_requests_are_not_parsed_on_an_event_loop(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    filters = {"not_room_types": [str(number) for number in range(1_000)]}
    body = {"lists": {str(number): {"filters": filters} for number in range(64)}}
    with _mostly_off_the_event_loops(node):
        for _ in range(10):
            anna.slide(body)
    node.stop()


def test_oversized_messages_are_not_parsed_on_an_event_loop(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    path = anna.room_path(anna.create_room(), "send/org.large/1")
    content = {str(outer): {str(inner * 7919 % 1_000): 0 for inner in range(1_000)} for outer in range(60)}
    with _mostly_off_the_event_loops(node):
        for _ in range(10):
            with pytest.raises(Refused, match="413 M_TOO_LARGE"):
                anna.put(path, content)
    node.stop()


@pytest.mark.ci
def test_sync_that_resumes_with_an_expensive_filter_leaves_the_event_loop(context):
    node = context.node().start()
    anna = Client.register(node.port, "anna")
    other_device = Client.login(node.port, "anna")
    rooms = [anna.create_room() for _ in range(8)]
    patterns = [f"*{'a' * 120}{number}*" for number in range(100)]
    definition = {"room": {"timeline": {"types": patterns[:50], "not_types": patterns[50:]}}}
    filter_id = anna.post(f"/_matrix/client/v3/user/{anna.user}/filter", definition)["filter_id"]

    def sync(device, since):
        return device.get(f"/_matrix/client/v3/sync?filter={filter_id}&timeout=1&since={since}")["next_batch"]

    # A sync can resume only from the last response to its device.
    devices = [Client.login(node.port, "anna") for _ in range(10)]
    first = anna.sync()["next_batch"]
    tokens = [sync(device, first) for device in devices]
    for room in rooms:
        for number in range(60):
            other_device.put(other_device.room_path(room, f"send/{'a' * 255}/{number}"), {})
    # This sync fills the cache of the rooms' newest events.
    other_device.sync(since=first)
    with _mostly_off_the_event_loops(node):
        for device, since in zip(devices, tokens):
            sync(device, since)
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
