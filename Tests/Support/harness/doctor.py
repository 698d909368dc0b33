"""Runs `warbler doctor` and compares its report with the documented checks."""

import json
import re
from pathlib import Path

DOCTOR_PAGE = Path(__file__).resolve().parents[3] / "Specs/Reference/Checks.md"
#: The severity and the title of each check, according to the documentation.
DOCUMENTED = {
    row[1]: (row[2], row[3]) for row in re.finditer(r"\| `([a-z-]+)` \| (\w+) \| (.*?) \|", DOCTOR_PAGE.read_text())
}
EXIT_STATUSES = {"ok": 0, "warning": 1, "critical": 2, "unknown": 3}
SECTIONS = ("findings", "skipped", "not_applicable", "passed")


def parse_report(done):
    """Returns the report that `warbler doctor --json` printed, after checking its exit status."""
    assert done.stdout, done.stderr
    report = json.loads(done.stdout)
    assert done.returncode == EXIT_STATUSES[report["status"]], done
    assert sorted(one["id"] for section in SECTIONS for one in report[section]) == sorted(DOCUMENTED)
    return report


def run_doctor(node, *words):
    """Runs `warbler doctor` and returns its report."""
    return parse_report(node.cli("doctor", "--json", "--config", str(node.config), *words, check=False))


def check_ids(report, section="findings"):
    """Returns the IDs of the checks in a section of the report."""
    return {one["id"] for one in report[section]}


def finding_of(report, check):
    """Returns the first finding of a check."""
    return next(one for one in report["findings"] if one["id"] == check)
