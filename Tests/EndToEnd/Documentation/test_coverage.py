"""A test that Specs/Reference/MatrixCoverage.md matches the code."""

import difflib

import pytest

from harness import coverage

#: The number of operations for which the generator finds no unit test. Do not increase it.
UNTESTED_MAX = 18


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_coverage_page_is_up_to_date(context):
    present = coverage.PAGE.read_text()
    expected, untested = coverage.write(present)
    context.note(f"{len(untested)} operations without a direct test")
    changes = difflib.unified_diff(
        present.splitlines(), expected.splitlines(), "the page", "what it should be", n=0, lineterm=""
    )
    assert present == expected, f"run {coverage.COMMAND} and commit what it writes:\n" + "\n".join(changes)
    assert len(untested) <= UNTESTED_MAX, f"a new endpoint needs a unit test; these have none: {untested}"
