"""Sentences in 11 languages, and random search queries for them."""

import json
import sys
from pathlib import Path

import regex

from .prerequisites import not_installed

_UNSPACED = regex.compile(r"[\p{Han}\p{Hiragana}\p{Katakana}\p{Hangul}\p{Thai}]")
_FULL_WIDTH = {code: code + 0xFEE0 for code in range(0x21, 0x7F)}


def load():
    """Returns language → sentences, which `fetch-search-corpus` has extracted."""
    path = Path(sys.prefix) / "search-corpus" / "sentences.json"
    if not path.exists():
        raise not_installed("The search corpus")
    return json.loads(path.read_text(encoding="utf-8"))


def sentence(corpus, random):
    """Returns a random sentence. All languages are equally likely."""
    return random.choice(corpus[random.choice(list(corpus))])


def term(text, random):
    """Returns a word of `text`, or two to four characters if the word's script has no spaces."""
    word = random.choice(regex.findall(r"[\p{L}\p{M}\p{N}]+", text) or [text])
    return _part(word, random.randint(2, 4), random) if _UNSPACED.search(word) else word


def query(text, random):
    """Returns a query of a random kind that is derived from `text` and usually matches it."""
    word, words = term(text, random), text.split()
    return random.choice((
        word,
        word,
        word.upper(),
        word.translate(_FULL_WIDTH),
        word[: random.randint(1, 6)],
        word + random.choice(("s", "ing", "en", "ées", "ами")),
        _part(word, random.randint(4, 7), random),
        f"{word} {term(text, random)}",
        f'"{" ".join(_part(words, random.randint(1, 3), random))}"',
        f'{word} "{random.choice(words)}"',
        " ".join(_part(words, 2, random)),
        _part(text, random.randint(1, 8), random),
    ))  # fmt: skip


def _part(sequence, length, random):
    start = random.randint(0, max(0, len(sequence) - length))
    return sequence[start : start + length]
