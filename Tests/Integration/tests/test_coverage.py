"""Specs/Reference/MatrixCoverage.md agrees with the code."""

import difflib

import pytest

from harness import coverage


@pytest.mark.ci
@pytest.mark.timeout(60)
def test_coverage_page_is_up_to_date(context):
    present = coverage.PAGE.read_text()
    wanted, nameless = coverage.write(present)
    context.note(f"{len(nameless)} operations without a direct test")
    changes = difflib.unified_diff(
        present.splitlines(), wanted.splitlines(), "the page", "what it should be", n=0, lineterm=""
    )
    assert present == wanted, f"run {coverage.COMMAND} and commit what it writes:\n" + "\n".join(changes)
