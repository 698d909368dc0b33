"""An interrupted `Deploy/test --full` continues where it stopped, and its last line counts all parts."""

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from harness.eventually import eventually

TESTS = Path(__file__).resolve().parents[2]
SAMPLE = """
import time
from pathlib import Path
import pytest

@pytest.mark.parametrize("name", ["passes", "fails", "skips", "waits", "last"])
def test_sample(name):
    with open("started", "a") as started:
        print(name, file=started)
    while name == "waits" and not Path("continue").exists():
        time.sleep(0.05)
    if name == "skips":
        pytest.skip("Install it.")
    assert name != "fails"
"""
# The stages of Deploy/test that follow the build.
SCRIPT = """
. Deploy/stages.sh
PATTERN=''
begin full
PYTEST=("$0" -m pytest)
keep_journals
python_tests first 0 '' 'Tests/test_sample.py::test_sample[passes]'
python_tests second "$1" '' Tests --deselect 'test_sample.py::test_sample[passes]'
finish
"""


class Checkout:
    def __init__(self, root, workers):
        self.root, self.command = root, ["bash", "-c", SCRIPT, sys.executable, str(workers)]
        for name in ("Deploy", "Sources", "Specs", ".github", "Tests/Support"):
            (root / name).mkdir(parents=True)
        for name in ("Deploy/shared.sh", "Deploy/stages.sh", "Tests/conftest.py", "Tests/pytest.ini", "Tests/report"):
            shutil.copy(TESTS.parent / name, root / name)
        (root / "Tests/Support/harness").symlink_to(TESTS / "Support/harness")
        (root / "Tests/test_sample.py").write_text(SAMPLE)
        for name in ("Package.swift", "README.md", "started"):
            (root / name).touch()
        self.environment = {"PATH": os.environ["PATH"]}

    def started(self):
        return (self.root / "started").read_text().split()

    def interrupt(self, number, before=lambda: None):
        with subprocess.Popen(self.command, cwd=self.root, env=self.environment, start_new_session=True) as run:
            eventually(lambda: "waits" in self.started() and self._recorded() == 3, "three tests have finished")
            before()
            os.killpg(run.pid, number)
        (self.root / "continue").touch()
        (self.root / "started").write_text("")

    def finish(self):
        done = subprocess.run(self.command, cwd=self.root, env=self.environment, capture_output=True, text=True)
        return done.returncode, done.stdout.splitlines()[-1]

    def _recorded(self):
        return sum(path.read_text().count("\n") for path in self.root.glob(".build-cache/results/full-*/*"))


@pytest.mark.parametrize(
    "number, workers", [pytest.param(signal.SIGKILL, 1, marks=pytest.mark.ci), (signal.SIGINT, 1), (signal.SIGTERM, 0)]
)
def test_interrupted_run_continues_and_keeps_its_failures(tmp_path, number, workers):
    checkout = Checkout(tmp_path, workers)
    checkout.interrupt(number)
    assert checkout.finish() == (1, "3 passed, 1 failed, 1 skipped")
    assert checkout.started() == ["waits", "last"]
    # A complete run leaves nothing to continue.
    checkout.finish()
    assert len(checkout.started()) == 7


@pytest.mark.parametrize("workers", [0, 2])
def test_files_that_fail_or_skip_on_import_are_counted_once(tmp_path, workers):
    checkout = Checkout(tmp_path, workers)
    (tmp_path / "Tests/test_broken.py").write_text("import absent")
    (tmp_path / "Tests/test_skipped.py").write_text("import pytest; pytest.importorskip('absent')")
    (tmp_path / "continue").touch()
    assert checkout.finish() == (1, "3 passed, 2 failed, 2 skipped")


@pytest.mark.parametrize("file, tests", [("Sources/New.swift", 5), ("Package.resolved", 5), ("Sources/.A.swift.swp", 2)])
def test_run_starts_again_only_after_a_source_or_a_package_has_changed(tmp_path, file, tests):
    checkout = Checkout(tmp_path, 0)
    checkout.interrupt(signal.SIGKILL)
    (tmp_path / file).write_text('"revision"')
    assert checkout.finish() == (1, "3 passed, 1 failed, 1 skipped")
    assert len(checkout.started()) == tests


def test_results_do_not_count_if_a_file_was_edited_during_the_run_and_then_restored(tmp_path):
    checkout, edited = Checkout(tmp_path, 0), tmp_path / "Sources/New.swift"
    checkout.interrupt(signal.SIGINT, before=edited.touch)
    edited.unlink()
    assert checkout.finish() == (1, "3 passed, 1 failed, 1 skipped")
    assert len(checkout.started()) == 5


def test_edit_during_a_later_part_keeps_the_results_of_the_earlier_parts(tmp_path):
    checkout, edited = Checkout(tmp_path, 0), tmp_path / "Sources/New.swift"
    checkout.interrupt(signal.SIGKILL)
    (tmp_path / "continue").unlink()
    with subprocess.Popen(checkout.command, cwd=tmp_path, env=checkout.environment) as run:
        eventually(lambda: "waits" in checkout.started(), "the last stage runs")
        edited.touch()
        (tmp_path / "continue").touch()
    assert run.returncode == 1
    edited.unlink()
    assert checkout.finish() == (1, "3 passed, 1 failed, 1 skipped")
    assert checkout.started() == ["waits", "last"] * 2
