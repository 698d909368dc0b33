"""An independent brute-force search, based only on the documented rules and the Matrix specification.

The rules are in Specs/Reference/MatrixBehaviour.md and in the comments of `MessageQuery` and `Normalization`.
The search has no index and no tokens. It shares only ICU's transliterators and word boundaries with the server.
"""

import ctypes
import ctypes.util
import functools
import os
import subprocess
import unicodedata
from dataclasses import dataclass, field

import regex
import snowballstemmer

from .prerequisites import program

_STEMMERS = {
    name: functools.cache(snowballstemmer.stemmer(name).stemWord) for name in ("english", "german", "french", "russian")
}
_COMMON_WORDS = {
    "english": "the and is are of to for with that this it not you we have from",
    "german": "der das dem ein eine einen einem einer und ist sind nicht ich wir sie fur von zu zum zur auf bei im auch "
    "noch bitte wird wurde habe haben kein keine mein meine",
    "french": "le la les un une du et est sont pas je tu il elle nous vous ils que qui dans avec sur au ce cette",
}
_ENGLISH_ENDINGS = ["", *"s e es ed ing ings y ies ied ying ion ions ation ations ment ments".split()]
_UNSPACED = r"[\p{So}\p{Ideographic}\p{Han}[[\p{L}\p{M}]&&[\p{lb=SA}\p{Hang}\p{Bopo}\p{Yi}\p{scx=Kana}\p{Hira}]]]"
_LETTER = rf"[[\p{{L}}\p{{M}}\p{{N}}]--\d--{_UNSPACED}]"
_SIGNIFICANT = r"[\p{L}\p{M}\p{N}\p{So}]"
_OPTIONAL_MARK = r"[[\p{Mn}&&[\p{Zinh}\p{Cyrl}\p{Arab}\p{Hebr}\p{Syrc}]--[\u3099\u309a]]\u0640\u093c]"
_DEFINITE = "[وف]?(?:[بك]?ال|لل)|ו?(?:כ?ש)?מ?ה"
_PROCLITIC = _DEFINITE + "|[وف]?[بكل]?|ו?(?:כ?ש)?[בכלמ]?"
_TRANSCRIPTIONS = str.maketrans(dict(zip("äöüøåÄÖÜØÅ", ("ae", "oe", "ue", "oe", "aa") * 2, strict=True)))


@functools.cache
def _compile(pattern):
    return regex.compile(pattern, regex.V1)


@functools.cache
def _replacements():
    everything = "".join(map(chr, range(0x80, 0x20000)))
    table = {ord(digit): str(int(digit)) for digit in everything if digit.isdecimal()}
    for transliterator, members in (
        ("Latin-ASCII", r"[\p{Latin}\p{Pd}\p{Pi}\p{Pf}]"),
        ("NFD", r"[\p{L}&&[\p{Greek}\p{Arabic}\p{Devanagari}]]"),
        ("Hant-Hans", r"\p{Han}"),
        ("Katakana-Hiragana", r"\p{Katakana}"),
    ):
        characters = _compile(members).findall(everything)
        command = [program("uconv", "icu-devtools"), "-f", "utf-8", "-t", "utf-8", "-x", transliterator]
        lines = subprocess.check_output(command, input="\n".join(characters), encoding="utf-8")
        table |= dict(zip(map(ord, characters), lines.lower().split("\n"), strict=True))
    for variants, standard in (
        ("ёѐѝ\u0901", "ееи\u0902"),
        ("ٱىیکةۀہۂۃ", "اييكههههه"),
        ("ךםןףץ", "כמנפצ"),
        ("„«»ʼ\u05f3−\u05be", "\"\"\"''--"),
    ):
        table |= str.maketrans(variants, standard)
    return table


@functools.cache
def fold(text):
    # NFKC_Casefold, as the Unicode Standard defines it in section 3.13.
    text = "".join(unicodedata.normalize("NFKC", unicodedata.normalize("NFKC", one).casefold()) for one in text)
    text = unicodedata.normalize("NFC", regex.sub(r"\p{Default_Ignorable_Code_Point}", "", text))
    text = _compile(_OPTIONAL_MARK).sub("", text.translate(_replacements()))
    return regex.sub(r"\p{White_Space}+", " ", text)


@functools.cache
def _spellings(text):
    hyphen = _compile(rf"(?<={_LETTER})[-\u2010\u2011](?={_LETTER}|\d)|(?<=\d)[-\u2010\u2011](?={_LETTER})")
    return {text, hyphen.sub("", unicodedata.normalize("NFC", text)).translate(_TRANSCRIPTIONS)}


@functools.cache
def _icu(function, result):
    library = ctypes.util.find_library("icuuc")
    symbol = ctypes.CDLL(library)[f"{function}_{library.rpartition('.')[2]}"]
    symbol.restype = result
    return symbol


def _with_keyword_spaces(text):
    units, status = unicodedata.normalize("NFKC", text).encode("utf-16-le"), ctypes.c_int()
    words = ctypes.c_void_p(_icu("ubrk_open", ctypes.c_void_p)(1, b"", units, len(units) // 2, ctypes.byref(status)))
    result, start, preceding = "", 0, 0
    while (end := _icu("ubrk_next", ctypes.c_int)(words)) >= 0:
        word, start = units[2 * start : 2 * end].decode("utf-16-le"), end
        letters = len(_compile(rf"[\p{{Lo}}&&{_UNSPACED}]").findall(word))
        result += " " * (min(letters, preceding) >= 2) + word
        preceding = letters and preceding + letters
    _icu("ubrk_close", None)(words)
    return result


def _stem(word, language):
    return _STEMMERS[language](word).removesuffix("e" if language == "french" else "")


def _english_bases(word):
    return {regex.sub(r"(.)\1$", r"\1", word.removesuffix(ending)) for ending in _ENGLISH_ENDINGS}


class Literal:
    """A phrase, or a term that is not a single word of letters."""

    def __init__(self, text, is_quoted):
        def boundary(look, character):
            return "".join(f"({look}{kind})" for kind in (_LETTER, r"\d") if _compile(kind).match(character))

        #: A text that every matching field contains.
        self.needle = text
        self.start = boundary("?<!", text[0]) + regex.escape(text)
        if not is_quoted and regex.match(r"\d+\.", text):
            self.start = r"(?<!\d\.)" + self.start
        self.whole = self.start + boundary("?!", text[-1])
        self.may_continue = not is_quoted and _compile(rf"{_LETTER}{{3}}$|^[0-9a-f]{{7,}}$").search(text)

    def points(self, fields):
        if any(map(_compile(self.whole).search, fields)):
            return 3
        return 2 if self.may_continue and any(map(_compile(self.start).search, fields)) else 0


class Word:
    def __init__(self, text, query):
        self.text, self.query = text, query
        self.bare = regex.sub("^(?:ال|ה)(?=...)", "", text)
        self.needle = text[:3] if self.bare == text else ""

    def _forms(self, rest, words):
        """Yields the length that counts for each rule by which `rest`, the end of a word, is a form of the term."""

        def is_in(language):
            return language not in _COMMON_WORDS or not words.isdisjoint(_COMMON_WORDS[language].split())

        if rest == self.text or len(self.text) >= 3 and rest.startswith(self.text):
            yield len(self.text)
        if rest == self.bare:
            yield len(rest)
        for language in _STEMMERS:
            stem = _stem(self.text, language)
            common = root = os.path.commonprefix([self.text, stem])
            if language == "english":
                root = regex.sub("(?<=...)[ei]$", "", common)
                applies = _english_bases(rest) & _english_bases(self.text)
            else:
                is_distinctive = not self.query.isascii() or len(common) >= 5 and _stem(self.text, "english") == self.text
                applies = is_in(language) or is_distinctive and not is_in("english")
            if applies and len(common) >= 3 and rest.startswith(root) and stem in (rest, _stem(rest, language)):
                yield len(common)

    def points(self, fields):
        words = {word for text in fields for word in _compile(f"{_LETTER}+").findall(text)}
        if self.text in words or len(self.text) == 1:
            return 3 * (self.text in words)
        points = 0
        for word in words:
            for start in (start for start in range(len(word)) if word.startswith(self.needle, start)):
                for length in self._forms(word[start:], words):
                    if regex.fullmatch(_DEFINITE if length == 2 else _PROCLITIC, word[:start]):
                        return 2
                    points |= length >= 5 and start >= 3
        return points


def _terms(spelling, query):
    text = "".join('"' if fold(one) == '"' else one for one in spelling)
    for phrase, rest in regex.findall(r'"([^"]*)"|([^"]+)', text):
        if phrase := fold(phrase).strip(" "):
            yield Literal(phrase, is_quoted=True)
        runs = _compile(rf"{_UNSPACED}+|[^ {_UNSPACED}]+(?:(?<=\d){_UNSPACED}(?!{_UNSPACED}))?")
        for run in runs.findall(fold(_with_keyword_spaces(rest))):
            if found := _compile(rf"([-./_#$]*)({_SIGNIFICANT}(?:.*{_SIGNIFICANT})?[+#%_]*)").search(run):
                term = found[2] if found[1].endswith("..") else found[0]
                yield Word(term, query) if _compile(f"{_LETTER}+").fullmatch(term) else Literal(term, is_quoted=False)


class Query:
    def __init__(self, text):
        text = text[:255]
        self.spellings = [terms for spelling in _spellings(text) if (terms := list(_terms(spelling, text))[:16])]

    def matches(self, texts):
        needles = [terms[0].needle for terms in self.spellings]
        candidates = dict.fromkeys(text for needle in needles for text in texts for one in text.folded if needle in one)
        return [text for text in candidates if self.rank(text)]

    def rank(self, text):
        """Returns None if the text does not match."""
        spellings = ([term.points(text.folded) for term in terms] for terms in self.spellings)
        brevity = 1 / (1 + sum(len(fold(one)) for one in text.fields))
        return max((sum(points) / len(points) + brevity for points in spellings if all(points)), default=None)


class Text:
    """One version of an event's searched fields. `hidden_by` is None, or the reason why a reader must not find it."""

    def __init__(self, event, fields, hidden_by):
        self.event, self.fields, self.hidden_by = event, fields, hidden_by
        self.folded = [fold(spelling) for text in fields for spelling in _spellings(text)]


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
