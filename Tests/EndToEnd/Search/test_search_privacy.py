"""Search reveals nothing about hidden messages, and leaves no word in a file, a log or a metric."""

import secrets
import string
from urllib.parse import quote

import pytest

from harness import content_finder, file_encryption, search, traces
from harness.matrix import Client

#: The number of messages before and after the change in each room. A block of the index holds 256.
MESSAGES = 300
#: These words are in the same visible messages. The first is also in every hidden text.
SHARED, VISIBLE = "quartz", "zephyr"
#: The first word is in every hidden text, and the second is nowhere.
HIDDEN, ABSENT = "marmalade", "xylophone"


class Scene:
    """One room in which `word` is hidden from the reader. `before` fills the room, and `after` runs once it is indexed."""

    def __init__(self, node, clients, word):
        self.node, self.word = node, word
        self.owner, self.reader, self.author = (client.clone() for client in clients)
        self.room = search.create_room(self.owner, "joined")
        self.author.join(self.room)
        self.text = f"{word} {HIDDEN} {SHARED}"
        self.planted = []

    def chat(self, planter=None, count=MESSAGES):
        """Sends messages, of which every tenth is `planter`'s hidden text, and every fiftieth has the visible words."""
        for number in range(count):
            if planter and number % 10 == 0:
                self.planted.append(search.send(planter, self.room, self.text))
            else:
                search.send(self.owner, self.room, f"{SHARED} {VISIBLE}" if number % 50 == 1 else f"message {number}")

    def before(self):
        self.reader.join(self.room)
        self.chat(self.owner)
        self.chat(self.owner)

    def after(self):
        pass

    def leave(self):
        self.reader.post(self.reader.room_path(self.room, "leave"), {})


class Visibility(Scene):
    def before(self):
        self.chat(self.owner)
        self.reader.join(self.room)
        self.chat()


class Departure(Scene):
    def before(self):
        self.reader.join(self.room)
        self.chat()
        self.leave()
        self.chat(self.owner)


class EditAfterDeparture(Scene):
    """The index has the hidden text in a block that the reader may see completely."""

    def before(self):
        self.reader.join(self.room)
        self.chat()
        originals = [search.send(self.owner, self.room, "original") for _ in range(30)]
        self.chat()
        self.leave()
        for event_id in originals:
            search.edit(self.owner, self.room, event_id, self.text)
        self.planted = originals


class Redaction(Scene):
    def after(self):
        for event_id in self.planted:
            search.redact(self.owner, self.room, event_id)


class Edit(Scene):
    def after(self):
        for event_id in self.planted:
            search.edit(self.owner, self.room, event_id, "replacement")


class Expiry(Scene):
    def after(self):
        search.expire_messages(self.node, self.owner, self.room)
        # A full block would make the node update the index.
        self.chat(count=100)


class Erasure(Scene):
    def before(self):
        self.reader.join(self.room)
        self.chat(self.author)
        self.chat(self.author)


SCENES = {
    "albatross": Visibility, "butterfly": Departure, "chameleon": EditAfterDeparture, "dragonfly": Redaction,
    "porcupine": Edit, "jellyfish": Expiry, "kingsnake": Erasure,
}  # fmt: skip


def _check_indistinguishable(reader, scenes):
    """Returns the number of pages of a search for an absent word in all rooms."""

    def bodies(term, criteria):
        return [body for body, _ in search.responses(reader, term, **criteria)]

    def summaries(term, criteria):
        """Omits the highlights, which depend on the term, and the age of the events."""
        return [
            ([result["result"]["event_id"] for result in page["results"]], page["count"], page.get("next_batch"))
            for _, page in search.responses(reader, term, **criteria)
        ]

    for order in ("rank", "recent"):
        for rooms, word in [*(([scene], scene.word) for scene in scenes), (scenes, HIDDEN)]:
            where = f"{[type(scene).__name__ for scene in rooms]}, by {order}"
            criteria = {"order_by": order, "filter": {"rooms": [scene.room for scene in rooms], "limit": 4}}
            absent = bodies(ABSENT, criteria)
            assert bodies(word, criteria) == absent, where
            # The hidden matches of a word must not change the pages of its visible matches either.
            shared, visible = (summaries(term, criteria) for term in (SHARED, VISIBLE))
            assert any(event_ids for event_ids, _, _ in visible)
            assert shared == visible, where
    return len(absent)


@pytest.mark.timeout(300)
@pytest.mark.parametrize("work_limit", [1, 300, None], ids=["smallest limit", "small limit", "default limit"])
def test_hidden_word_and_absent_word_give_identical_responses(context, work_limit):
    testing = {"expiry_interval_seconds": 1, "room_retention_delay_seconds": 1} | search.CURRENT_INDEX | ({"search_work_limit": work_limit} if work_limit else {})
    node = context.node(settings={"partitions": {"count": 4}, "testing": testing}).start()
    owner, reader, author = clients = [Client.register(node.port, name) for name in ("owner", "reader", "author")]
    scenes = [kind(node, clients, word) for word, kind in SCENES.items()]
    for scene in scenes:
        scene.before()
    # Where rooms alternate, the smallest limit gives one page for each message, so only a few messages alternate.
    for scene in scenes * 3:
        search.send(owner, scene.room, "message")
    search.await_index(node)
    for scene in scenes:
        assert scene.planted and sorted(search.event_ids(owner, scene.word)) == sorted(scene.planted)

    node.cli("user", "deactivate", author.user, "--erase", "--yes", timeout=120)
    search.await_index(search.restart(node, search.STALE_INDEX))
    for scene in scenes:
        scene.after()
    assert node.metric(search.PENDING_ROOMS) >= 3, "the index must still hold the redacted and expired text"
    pages = [_check_indistinguishable(reader, scenes)]
    search.await_index(search.restart(node, search.CURRENT_INDEX))
    pages.append(_check_indistinguishable(reader, scenes))
    search.restart(node, search.NO_INDEX)
    pages.append(_check_indistinguishable(reader, scenes))
    context.note(f"pages with a stale index, a complete index and none: {pages}")
    if work_limit:
        assert min(pages) > 1, "the work limit must divide the search into pages"


def _new_word():
    return "".join(secrets.choice(string.ascii_lowercase) for _ in range(20))


def test_planted_words_and_search_terms_appear_in_no_file_log_or_metric(context):
    words = {name: _new_word() for name in ("body", "file name", "edit", "name", "topic", "absent", "rejected")}
    words["Chinese"] = "".join(chr(0x3400 + secrets.randbelow(0x1000)) for _ in range(8))
    logging = {"level": "trace", "access_log": True}
    node = context.node(settings={"logging": logging, "partitions": {"count": 4}, "testing": search.CURRENT_INDEX}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room(name=words["name"], topic=words["topic"])
    for number in range(MESSAGES):
        last = search.send(anna, room, f"{'.' * (number % 16)}{words['body']} {words['Chinese']}")
    search.edit(anna, room, last, words["edit"])
    search.send(anna, room, "a file", msgtype="m.file", filename=f"{words['file name']}.txt", url="mxc://warbler.test/a")
    search.await_index(node)

    found = []
    for name, word in words.items():
        pages = [page for _, page in search.responses(anna, word, filter={"limit": 100})]
        assert bool(pages[0]["results"]) == (name not in ("absent", "rejected")), name
        # Proxies log the URL, which contains `next_batch`.
        found += [what for page in pages for what in traces.find(page.get("next_batch", "").encode(), words)]
    for query, criteria in (("", {"order_by": 1}), ("", {"filter": 1}), (f"?next_batch={quote(words['rejected'])}", {})):
        request = {"search_categories": {"room_events": {"search_term": words["rejected"], **criteria}}}
        response = anna.connection.request("POST", f"/_matrix/client/v3/search{query}", request)
        assert response.status == 400
        found += traces.find(response.body, words)
    found += traces.find(node.metrics_text().encode(), words)

    directories = [node.data, node.log_folder, node.config_folder]
    found += traces.search_files(directories, words)[0]
    node.stop()
    assert "/search" in node.log_text(), "the access log must record the requests"
    found += traces.search_files(directories, words)[0]
    # Even an attacker who has the root key finds no word below the file encryption.
    opened = content_finder.open_node(node)
    found += [f"{path}: {what}" for path, plain in opened.items() for what in traces.find(plain, words)]
    assert not found
    index = [path for path in opened if search.INDEX_DIRECTORY in path.parts and path.suffix in (".sst", ".log")]
    assert any(len(opened[path]) > 100 for path in index), "the index must be among the decrypted files"
    assert all(path.read_bytes().startswith(file_encryption.MAGIC) for path in index if path.stat().st_size)
