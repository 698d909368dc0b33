"""Tests/report decides whether a run passes, so it must never report a missing result as a success."""

import os
import subprocess
from pathlib import Path

import pytest

pytestmark = pytest.mark.ci

REPORT = Path(__file__).resolve().parents[2] / "report"
PASSED = '<testsuite><testcase name="a"/></testsuite>'
FAILED = '<testsuite><testcase name="b"><failure message="wrong"/></testcase></testsuite>'
SKIPPED = '<testsuite><testcase name="c"><skipped>Install it.</skipped></testcase></testsuite>'


@pytest.mark.parametrize(
    "xml, status, pattern, ci, summary",
    [
        pytest.param(PASSED, 0, "", "true", "2 passed, 0 failed, 0 skipped", id="pass"),
        pytest.param(FAILED, 1, "", "", "1 passed, 1 failed, 0 skipped", id="failure"),
        pytest.param(PASSED, 139, "", "", "2 passed, 1 failed, 0 skipped", id="crash_after_the_results"),
        pytest.param("", 0, "", "", "1 passed, 1 failed, 0 skipped", id="exit_without_results"),
        pytest.param("<testsuites/>", 0, "", "", "1 passed, 1 failed, 0 skipped", id="empty_stage"),
        pytest.param("<testsuites/>", 0, "a", "", "1 passed, 0 failed, 0 skipped", id="empty_stage_with_pattern"),
        pytest.param(SKIPPED, 0, "", "", "1 passed, 0 failed, 1 skipped", id="skip"),
        pytest.param(SKIPPED, 0, "", "true", "1 passed, 1 failed, 1 skipped", id="skip_under_ci"),
    ],
)
def test_report_counts_a_stage(tmp_path, xml, status, pattern, ci, summary):
    (tmp_path / "stages.tsv").write_text(f"first\t1\t0\nsecond\t1\t{status}\n")
    (tmp_path / "first.xml").write_text(PASSED)
    (tmp_path / "second.xml").write_text(xml)
    done = subprocess.run([REPORT, tmp_path, "2", pattern], capture_output=True, text=True, env=os.environ | {"CI": ci})
    assert done.stdout.splitlines()[-1] == summary
    assert (done.returncode == 0) == (" 0 failed" in summary)
    assert ("Skipped: Install it.\n    c\n" in done.stdout) == (xml == SKIPPED)
