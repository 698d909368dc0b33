"""Tests that the search index follows the rooms, survives damage, and never loses a hit.

The node runs with the smallest work limit, at which a request examines one block or 32 events. The number of
requests that a search needs therefore shows whether it used the index.
"""

import json
import random
import shutil
import subprocess

import pytest

from harness import file_encryption, loop_disk, search, search_corpus
from harness.bulk_rooms import in_parallel
from harness.eventually import eventually
from harness.matrix import Client

#: With the room's first events, this many messages fill two blocks and part of a third.
MESSAGES = 600
BLOCKS = 3
REBUILDING = "search index is unusable; rebuilding it"
#: A text whose tokens take several hundred bytes of a filter.
LONG_TEXT = "".join(map(chr, range(0x4E00, 0x4F00)))


class Chat:
    """A node with one room, whose first message is the only one that contains the word `needle`."""

    def __init__(self, context, testing=search.CURRENT_INDEX):
        testing = {"search_work_limit": 1, "expiry_interval_seconds": 1, "room_retention_delay_seconds": 1, **testing}
        self.node = context.node(settings={"partitions": {"count": 2}, "testing": testing}).start()
        self.directory = self.node.data / search.INDEX_DIRECTORY
        self.anna = Client.register(self.node.port, "anna")
        self.room = search.create_room(self.anna)
        self.needle = self.send("a needle")

    def send(self, text):
        return search.send(self.anna, self.room, text)

    def fill(self, count=MESSAGES):
        def send(numbers):
            with self.anna.clone() as client:
                for number in numbers:
                    search.send(client, self.room, f"hay {number}")

        in_parallel([lambda first=first: send(range(first, count, 8)) for first in range(8)])
        return self

    def start(self, testing=None):
        """Restarts the node, or starts it if it is not running."""
        self.anna.close()
        if not self.node.is_running():
            self.node.settings["testing"] |= testing or {}
            self.node.write_config()
            return self.node.start()
        return search.restart(self.node, testing or {})

    def find(self, term):
        return search.event_ids(self.anna, term, order_by="recent")

    def requests(self):
        """Returns the number of requests that a search for an absent word needs."""
        return len(list(search.responses(self.anna, "absent", order_by="recent")))

    def size(self):
        search.await_index(self.node)
        return self.node.metric("warbler_search_index_bytes")

    def rebuilt_size(self):
        """Deletes the index, and returns the size of the one that replaces it."""
        self.node.stop()
        shutil.rmtree(self.directory)
        self.start()
        return self.size()

    def check(self, blocks=BLOCKS):
        search.await_index(self.node)
        assert self.requests() <= blocks + 1, "the search did not use the index"
        assert self.find("needle") == [self.needle]


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_index_is_rebuilt_after_its_directory_is_deleted(context):
    chat = Chat(context).fill()
    chat.check()
    size = chat.size()
    assert chat.rebuilt_size() == size
    chat.check()
    assert REBUILDING not in chat.node.log_text()

    shutil.rmtree(chat.directory)
    assert chat.find("needle") == [chat.needle]
    eventually(lambda: REBUILDING in chat.node.log_text(), "the node notices the deletion")
    chat.check()
    assert chat.size() == size and (chat.directory / "CURRENT").exists()


@pytest.mark.timeout(120)
def test_search_without_an_index_scans_and_finds_the_same(context):
    chat = Chat(context, search.NO_INDEX).fill()
    assert chat.requests() >= MESSAGES // 32
    assert chat.find("needle") == [chat.needle]
    assert not chat.directory.exists()
    chat.start(search.CURRENT_INDEX)
    chat.check()


@pytest.mark.timeout(300)
def test_corrupt_index_file_loses_no_hit_and_is_replaced(context):
    chat = Chat(context).fill()
    # The filter of this message makes the blocks larger than the part of the table that is read at startup.
    for first in range(0x4E00, 0x9E00, 0x1000):
        chat.send("".join(map(chr, range(first, first + 0x1000))))
    chat.fill(300)
    size = chat.size()
    for pattern, fraction in (("*.sst", 0), ("*.sst", 0.1), ("*.sst", 0.9), ("*.sst", 0.999), ("MANIFEST-*", 0), ("CURRENT", 0)):
        chat.node.stop()
        warnings = chat.node.log_text().count(REBUILDING)
        path = max(chat.directory.glob(pattern), key=lambda path: path.stat().st_size)
        data = bytearray(path.read_bytes())
        data[int(len(data) * fraction)] ^= 1
        path.write_bytes(data)
        chat.start()

        def is_replaced():
            assert chat.find("needle") == [chat.needle]
            return chat.node.log_text().count(REBUILDING) > warnings

        eventually(is_replaced, f"the corruption at {fraction} of {path.name} is noticed")
        chat.check(blocks=BLOCKS + 1)
        assert chat.size() == size


@pytest.mark.timeout(120)
@pytest.mark.parametrize("is_running", [True, False], ids=["at once", "after a pause"])
def test_redacted_message_and_redacted_edit_leave_their_blocks(context, is_running):
    chat = Chat(context)
    message = chat.send(LONG_TEXT)
    chat.fill()
    edit = search.edit(chat.anna, chat.room, chat.needle, LONG_TEXT.translate({code: code + 0x1000 for code in map(ord, LONG_TEXT)}))
    sizes = [chat.size()]
    for event in (message, edit):
        if not is_running:
            chat.start(search.NO_INDEX)
        search.redact(chat.anna, chat.room, event)
        if not is_running:
            chat.start(search.CURRENT_INDEX)
        sizes.append(chat.size())
        assert sizes[-1] < sizes[-2] - 500, sizes
    chat.check()
    assert chat.rebuilt_size() == sizes[-1]


@pytest.mark.timeout(180)
@pytest.mark.parametrize("is_running", [True, False], ids=["at once", "after a pause"])
def test_blocks_of_expired_messages_are_deleted(context, is_running):
    chat = Chat(context).fill()
    before = chat.size()
    if not is_running:
        chat.start(search.NO_INDEX)
    search.expire_messages(chat.node, chat.anna, chat.room)
    chat.needle = chat.send("another needle")
    if not is_running:
        chat.start(search.CURRENT_INDEX)
    assert chat.size() < 500 < before
    chat.check(blocks=2)


@pytest.mark.timeout(120)
def test_late_edit_is_found_before_it_is_indexed_and_after_a_kill(context):
    chat = Chat(context).fill()
    size = chat.size()
    chat.start(search.STALE_INDEX)
    search.await_index(chat.node)
    search.edit(chat.anna, chat.room, chat.needle, "a thimble")
    assert (chat.find("thimble"), chat.find("needle")) == ([chat.needle], [])
    assert chat.requests() <= BLOCKS + 2, "the search did not use the index"
    assert chat.node.metric(search.PENDING_ROOMS) == 1 and chat.node.metric("warbler_search_index_bytes") == size
    chat.node.kill()
    chat.start()
    assert chat.find("thimble") == [chat.needle]
    assert chat.size() > size
    assert (chat.find("thimble"), chat.find("needle")) == ([chat.needle], [])


@pytest.mark.timeout(180)
def test_index_catches_up_after_kills(context):
    chat = Chat(context)
    expected = []
    for number in range(4):
        chat.fill(200)
        expected.insert(0, chat.send(f"pin {number}"))
        # A clean stop saves the index, so later kills leave an index that is merely behind.
        (chat.node.stop if number == 1 else chat.node.kill)()
        chat.start()
        assert chat.find("pin") == expected
    chat.check(blocks=4)
    assert chat.find("pin") == expected
    assert chat.size() == chat.rebuilt_size()


@pytest.mark.timeout(120)
def test_index_files_are_encrypted_and_keep_no_old_data_key_in_use(context):
    chat = Chat(context).fill()
    size = chat.size()
    chat.start()

    def epochs():
        found = set()
        for path in chat.directory.iterdir():
            try:
                data = path.read_bytes()
            except FileNotFoundError:
                return None
            if len(data) >= file_encryption.HEADER_BYTES:
                assert data.startswith(file_encryption.MAGIC) and chat.room.encode() not in data, path.name
                found.add(int.from_bytes(data[12:16], "big"))
        return found

    assert list(chat.directory.glob("*.sst")) and epochs() == {1}
    epoch = json.loads(chat.node.cli("keys", "rotate", "--json").stdout)["epoch"]
    eventually(epochs, "the index uses only the new data key", until=lambda found: found == {epoch})
    chat.check()
    assert chat.size() == size and REBUILDING not in chat.node.log_text()
    chat.node.stop()
    plain = b"".join(data for path, data in file_encryption.open_all(chat.node).items() if path.parent == chat.directory)
    assert chat.room.encode() in plain and b"needle" not in plain


@pytest.mark.timeout(120)
def test_blocks_of_an_erased_room_are_deleted(context):
    chat = Chat(context).fill()
    size = chat.size()
    erased = search.create_room(chat.anna)
    search.send(chat.anna, erased, LONG_TEXT)
    assert chat.size() > size
    chat.node.cli("keys", "shred-room", erased, "--yes")
    assert chat.size() == size
    chat.check(blocks=BLOCKS + 1)


@pytest.mark.timeout(180)
def test_node_keeps_serving_while_the_index_has_no_space(context):
    loop_disk.require()
    chat = Chat(context, search.NO_INDEX).fill()
    chat.directory.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=4k", "tmpfs", chat.directory], check=True)
    try:
        chat.start(search.CURRENT_INDEX)
        eventually(lambda: chat.node.log_text().count(REBUILDING) >= 2, "the index fails repeatedly")
        assert chat.node.metric(search.PENDING_ROOMS) > 0
        assert chat.find("needle") == [chat.needle]
        chat.send("still writable")
    finally:
        subprocess.run(["umount", "--lazy", chat.directory], check=True)
    chat.check()


@pytest.mark.timeout(600)
def test_index_takes_at_most_50_bytes_per_message_of_the_corpus(context):
    """Senders and languages are mixed, so that few tokens repeat."""
    senders, each = 30, 170
    corpus = search_corpus.load()
    chat = Chat(context)

    def talk(number):
        rng = random.Random(number)
        with Client.register(chat.node.port, f"sender{number}") as client:
            client.join(chat.room)
            for _ in range(each):
                search.send(client, chat.room, search_corpus.sentence(corpus, rng))

    in_parallel([lambda number=number: talk(number) for number in range(senders)], threads=senders)
    rows = chat.size() / (senders * each)
    chat.node.stop()
    shutil.rmtree(chat.directory)
    chat.start()
    search.await_index(chat.node)
    chat.node.stop()
    tables = sum(path.stat().st_size for path in chat.directory.glob("*.sst")) / (senders * each)
    context.note(f"{rows:.1f} bytes per message in rows, {tables:.1f} in table files")
    assert rows <= tables <= 50
