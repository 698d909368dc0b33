"""The tests that Specs/Design/Guarantees.md names exist."""

import re

import pytest

from harness.checkout import ROOT

pytestmark = pytest.mark.ci

PAGE = ROOT / "Specs/Design/Guarantees.md"


def test_every_promise_names_a_test_and_every_named_test_exists():
    text = PAGE.read_text()
    rows = text.partition("| Fault | Promise | Test |\n")[2].partition("\n\n")[0].splitlines()[1:]
    assert rows
    assert [row for row in rows if not re.search(r"`test_\w+` \|$", row)] == []
    sources = "\n".join(path.read_text() for path in (ROOT / "Tests").rglob("test_*.py"))
    defined = set(re.findall(r"^(?:async )?def (test_\w+)\(", sources, re.MULTILINE))
    assert sorted(set(re.findall(r"\btest_\w+", text)) - defined) == []
