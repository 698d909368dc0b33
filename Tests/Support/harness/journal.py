"""A pytest plugin that lets an interrupted run continue. `Deploy/test` passes it a file with `--journal`."""

import json
from pathlib import Path

import pytest


class Journal:
    """Appends each result to a file, and deselects the tests that the file already lists.

    A failed test stays failed, because running it again would hide a flaky test.
    """

    def __init__(self, config):
        self.path = Path(config.option.journal)
        #: Set by an interrupt, which also stops the nodes and so fails the running tests.
        self.is_interrupted = False
        self._is_worker = hasattr(config, "workerinput")
        # xdist requires the same tests in all workers, also in one that replaces a crashed worker.
        self._earlier = set(config.workerinput["finished"] if self._is_worker else self._read())
        self._skips, self._recorded = {}, set()

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node):
        node.workerinput["finished"] = list(self._earlier)

    def pytest_report_header(self):
        return [f"continuing after {len(self._earlier)} tests of an interrupted run"] if self._earlier else []

    def pytest_collection_modifyitems(self, config, items):
        config.hook.pytest_deselected(items=[item for item in items if item.nodeid in self._earlier])
        items[:] = [item for item in items if item.nodeid not in self._earlier]

    def pytest_collectreport(self, report):
        """Records a file that cannot be imported or that skips itself. Every worker and every part reports it."""
        if not report.passed and report.nodeid not in self._earlier:
            self.pytest_runtest_logreport(report)

    def pytest_runtest_logreport(self, report):
        test = report.nodeid
        if self._is_worker or self.is_interrupted or test in self._recorded:
            return
        if report.failed:
            crash = getattr(report.longrepr, "reprcrash", None)
            self._append(test, "failed", crash.message if crash else str(report.longrepr))
            return
        if report.skipped:
            self._skips[test] = getattr(report, "wasxfail", None) or report.longrepr[2].removeprefix("Skipped: ")
        if report.when in ("teardown", "collect"):
            self._append(test, "skipped" if test in self._skips else "passed", self._skips.get(test, ""))

    def pytest_sessionfinish(self, session, exitstatus):
        if exitstatus == pytest.ExitCode.NO_TESTS_COLLECTED and self._earlier:
            session.exitstatus = pytest.ExitCode.OK

    def _read(self):
        """Returns the IDs of the finished tests, and removes a last line that a kill has torn."""
        with self.path.open("a+b") as file:
            file.seek(0)
            lines = file.read()
            lines = lines[: lines.rfind(b"\n") + 1]
            file.truncate(len(lines))
        return [json.loads(line)[0] for line in lines.splitlines()]

    def _append(self, *entry):
        self._recorded.add(entry[0])
        with self.path.open("a") as file:
            file.write(json.dumps(entry) + "\n")
