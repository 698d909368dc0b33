"""The manual stays within its budget, and describes the present release without its history."""

import re

import pytest

import pages
import reference
from pages import FORMATS, MANUAL
from reference import ROOT

pytestmark = pytest.mark.ci

#: The limits for the README and the hand-written pages, without the formats. To add text, remove other text.
BUDGET = {"pages": 50, "lines": 8_000, "words": 80_000}
FORMAT_WORDS_MAX = 32_500
README_LINES_MAX = 80

#: The pages that describe earlier releases.
HISTORY_PAGES = (MANUAL / "Changelog.md", MANUAL / "Operate/Upgrade.md")
#: A lower version belongs to another program.
FIRST_RELEASE = (0, 9, 0)

_MONTH = "(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec)[a-z]*"
_DATE = re.compile(rf"\b20\d\d-\d\d-\d\d|\b{_MONTH}(?: \d\d?,)? 20\d\d\b")
_HASH = re.compile(r"(?<![\w#-])(?!ed25519)(?=\d*[a-f])(?=[a-f]*\d)(?:[0-9a-f]{7,12}|[0-9a-f]{40})(?!\w|-(?!dirty))")
_VERSION = re.compile(r"(?<![\w.])v?(\d+\.\d+\.\d+)(?!\.?\d)|\b(?i:release|warbler|version|since) (\d+\.\d+)(?!\.?\d)")


def _numbers(version):
    return (*map(int, version.split(".")), 0)[:3]


def _present_release():
    return max(map(_numbers, re.findall(r"^## \D*(\d+\.\d+\.\d+)", (MANUAL / "Changelog.md").read_text(), re.M)))


def _history(markdown, present, is_format=False):
    """Returns the commit hashes, dates and earlier versions in the prose of a page."""
    # A format lists the release of each field in a table, and a table of sources pins their versions.
    tables = r"^(?: *\|.*\n?)+" if is_format else r"^\| Source \| Version \|.*\n(?:\|.*\n?)+"
    text = re.sub(tables, "", pages.FENCE.sub("", markdown), flags=re.MULTILINE)
    versions = [full or short for full, short in _VERSION.findall(text)]
    return [
        *_HASH.findall(text),
        # A date in a code span is an example, such as the value of an option.
        *_DATE.findall(" ".join(re.sub(r"`[^`]*`", "", text).split())),
        *(version for version in versions if FIRST_RELEASE <= _numbers(version) < present),
    ]


def _size(selected):
    texts = [page.read_text() for page in selected]
    return {
        "pages": len(texts),
        "lines": sum(len(text.splitlines()) for text in texts),
        "words": sum(len(text.split()) for text in texts),
    }


@pytest.mark.parametrize("unit", BUDGET)
def test_hand_written_pages_fit_the_budget(unit):
    size = _size(page for page in pages.hand_written() if not page.is_relative_to(FORMATS))[unit]
    assert size <= BUDGET[unit], f"The manual has {size} {unit}. Move rare cases into messages or the error catalogue."


def test_format_specifications_fit_their_budget():
    assert 0 < _size(page for page in pages.hand_written() if page.is_relative_to(FORMATS))["words"] <= FORMAT_WORDS_MAX


def test_readme_is_short():
    assert _size([ROOT / "README.md"])["lines"] <= README_LINES_MAX


def test_exactly_the_pages_of_the_generators_are_marked_as_generated():
    for page, command in pages.GENERATED.items():
        assert page.read_text().splitlines()[1:3] == ["", reference.marker(command)], page
        assert (ROOT / command).is_file(), command
    assert [page for page in pages.hand_written() if re.match(r"(?:.*\n\n)?<!-- Generated", page.read_text())] == []


def test_prose_has_no_commit_hash_date_or_earlier_version():
    found = {
        str(page.relative_to(ROOT)): _history(page.read_text(), _present_release(), page.is_relative_to(FORMATS))
        for page in pages.hand_written()
        if page not in HISTORY_PAGES
    }
    assert {page: history for page, history in found.items() if history} == {}


@pytest.mark.parametrize(
    "text, expected",
    [
        ("Measured at commit 77995df and `8b5feb7c`.", ["77995df", "8b5feb7c"]),
        ("The runs of 2026-12-26, 6 January\n2027 and May 3, 2026.", ["2026-12-26", "January 2027", "May 3, 2026"]),
        ("Until the upgrade from 0.9.0, `v0.10.0` or release 0.10.", ["0.9.0", "0.10.0", "0.10"]),
        ("Since 0.10, version 0.9.x, 6 Jan 2027 and 8b5feb7c-dirty.", ["8b5feb7c", "Jan 2027", "0.10", "0.9"]),
        ("| Fault | Commit |\n|---|---|\n| Crash | 77995df |\n", ["77995df"]),
        ("| Source | Version | Commit |\n|---|---|---|\n| Ruma | 0.10.0 | 0908aaa9 |\n\nSince 0.9.0.", ["0.9.0"]),
        ("Warbler 0.11.0, Swift 6.2.1, Matrix r0.6.1, 0.9 seconds, 10.0.9.0/24 and 0.10.0.1.", []),
        ("ed25519, 1048576 defaced files, `--expires 2027-03-31`.\n```text\nwarbler 0.9.0 (77995df)\n```", []),
    ],
)
def test_history_check_reports_exactly_the_history(text, expected):
    assert _history(text, present=(0, 11, 0)) == expected


def test_history_check_skips_the_tables_of_a_format_but_not_its_prose():
    text = "| Field | Since |\n|---|---|\n| `term` | 0.9.0 |\n\nRelease 0.10.0 added a field."
    assert _history(text, present=(0, 11, 0), is_format=True) == ["0.10.0"]
