"""An independent brute-force search, based only on Specs/Reference/Search.md and the Matrix specification.

It has no index and no tokens. It shares only ICU's transliteration data with the server.
"""

import functools
import os
import subprocess
import unicodedata
from dataclasses import dataclass, field

import regex
import snowballstemmer

from .prerequisites import program

_STEMMERS = [snowballstemmer.stemmer(name) for name in ("english", "german", "french", "russian")]
_UNSPACED = r"[\p{So}[[\p{L}\p{M}\p{N}]&&[\u0e00-\u0e7f\u1100-\u11ff\u3005-\u9fff\uac00-\ud7ff\U00020000-\U0003ffff]]]"
_WORD = rf"[[\p{{L}}\p{{M}}\p{{N}}]--{_UNSPACED}]"
_IGNORABLE = regex.compile(r"\p{Default_Ignorable_Code_Point}")
_WORD_CHARACTER = regex.compile(_WORD, regex.V1)
_TERM = regex.compile(rf'"(?P<phrase>[^"]*)"|(?P<run>{_UNSPACED}+)|(?P<word>{_WORD}+)', regex.V1)


@functools.cache
def _replacements():
    table = {code: chr(code - 0x60) for code in range(0x30A1, 0x30F7)} | {ord("ё"): "е"}
    for transliterator, ranges in (
        ("Latin-ASCII", ((0xA0, 0x2FF), (0x1D00, 0x1EFF), (0x2010, 0x2027), (0x2C60, 0x2C7F))),
        ("NFD", ((0x386, 0x3CE), (0x1F00, 0x1FFC))),
        ("Hant-Hans", ((0x3400, 0x9FFF),)),
    ):
        codes = [code for first, last in ranges for code in range(first, last + 1)]
        command = [program("uconv", "icu-devtools"), "-f", "utf-8", "-t", "utf-8", "-x", transliterator]
        lines = subprocess.check_output(command, input="\n".join(map(chr, codes)), encoding="utf-8")
        table |= dict(zip(codes, lines.lower().split("\n"), strict=True))
    return table


@functools.cache
def fold(text):
    # NFKC_Casefold, as the Unicode Standard defines it in section 3.13.
    text = "".join(unicodedata.normalize("NFKC", unicodedata.normalize("NFKC", one).casefold()) for one in text)
    text = unicodedata.normalize("NFC", _IGNORABLE.sub("", text))
    text = regex.sub(r"[\u0300-\u036f]", "", text.translate(_replacements()))
    return regex.sub(r"\p{White_Space}+", " ", text)


def _occurs(part, text, *, at_start, at_end):
    """Returns whether `text` contains `part`. With `at_start` and `at_end`, no word character may adjoin that side."""
    start = -1
    while (start := text.find(part, start + 1)) >= 0:
        follows_word = start > 0 and _WORD_CHARACTER.match(text, start - 1)
        precedes_word = _WORD_CHARACTER.match(text, start + len(part))
        if not (at_start and follows_word or at_end and precedes_word):
            return True
    return False


class Term:
    def __init__(self, kind, text):
        self.text = self.root = text
        self.is_long_word = kind == "word" and len(text) >= 3
        if self.is_long_word:
            prefixes = (os.path.commonprefix([text, stemmer.stemWord(text)]) for stemmer in _STEMMERS)
            self.root = min((prefix for prefix in prefixes if len(prefix) >= 3), key=len, default=text)

    def points(self, text):
        """Returns the points that the term earns in one folded field, or 0 if it does not match."""
        at_start, at_end = (_WORD_CHARACTER.match(self.text[side]) for side in (0, -1))
        if _occurs(self.text, text, at_start=at_start, at_end=at_end):
            return 3
        if not self.is_long_word:
            return 0
        if _occurs(self.root, text, at_start=True, at_end=False):
            return 2
        return int(len(self.root) >= 5 or len(self.text) >= 5 and self.text in text)


class Query:
    def __init__(self, text):
        found = [(match.lastgroup, match[match.lastgroup].strip(" ")) for match in _TERM.finditer(fold(text[:255]))]
        self.terms = [Term(kind, text) for kind, text in found if text][:16]

    def matches(self, texts):
        for term in self.terms:
            texts = [text for text in texts for one in text.folded if term.root in one and term.points(one)]
        return list(dict.fromkeys(texts)) if self.terms else []

    def rank(self, text):
        points = sum(max(map(term.points, text.folded)) for term in self.terms)
        return points / len(self.terms) + 1 / (1 + sum(map(len, text.folded)))


class Text:
    """One version of an event's searched fields. `hidden_by` is None, or the reason why a reader must not find it."""

    def __init__(self, event, fields, hidden_by):
        self.event, self.fields, self.hidden_by = event, fields, hidden_by
        self.folded = [fold(text) for text in fields]


@dataclass(eq=False)
class Event:
    """A message, an edit, a room name or a topic, with the state of its room immediately before it."""

    id: str
    room: "Room"
    position: int
    sender: str
    #: The value of `keys` that selects the event, such as `content.body`.
    key: str
    fields: list
    visibility: str
    memberships: dict
    #: The valid edits, oldest first.
    edits: list = field(default_factory=list)
    #: Why the server no longer has the content: `redaction`, `expiry` or `erasure`.
    removal: str = None

    def hidden_by(self, reader):
        """Returns why `reader` cannot read the event, or None (see "Room History Visibility" in the specification)."""
        membership = self.memberships.get(reader)
        if self.removal:
            return self.removal
        if (
            self.visibility == "world_readable"
            or membership == "join"
            or self.visibility == "shared" and self.room.last_joins.get(reader, -1) > self.position
            or self.visibility == "invited" and membership == "invite"
        ):  # fmt: skip
            return None
        return "departure" if membership == "leave" else f"visibility {self.visibility}"


class Room:
    """The record of what a test has done in one room."""

    def __init__(self, room_id, creator, visibility):
        self.id = room_id
        self.visibility = visibility
        self.memberships = {creator: "join"}
        self.last_joins = {creator: 0}
        self.position = 0
        #: The events that can be results, oldest first.
        self.events = []

    def set_membership(self, user, membership):
        self.position += 1
        self.memberships = self.memberships | {user: membership}
        if membership == "join":
            self.last_joins[user] = self.position

    def add(self, event_id, sender, key, fields, replaces=None):
        self.position += 1
        event = Event(event_id, self, self.position, sender, key, fields, self.visibility, self.memberships)
        (replaces.edits if replaces else self.events).append(event)
        return event

    def versions(self):
        """Returns all events and their edits."""
        return [version for event in self.events for version in (event, *event.edits)]

    def texts(self, reader, ignored):
        """Yields each text that was ever sent, for a reader who ignores the users in `ignored`."""
        for event in self.events:
            reason = event.hidden_by(reader)
            if not reason and reader not in self.last_joins:
                reason = "never joined"
            if not reason and event.sender in ignored and event.key == "content.body":
                reason = "ignored sender"
            for version in reversed((event, *event.edits)):
                hidden = reason or version.hidden_by(reader)
                yield Text(event, version.fields, hidden)
                if not hidden:
                    reason = "edit"
