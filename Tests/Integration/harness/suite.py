"""Names, runs and counts the tests: a line for each, skips with reasons, `N passed, …` last."""

import faulthandler
import os
import queue
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
import traceback
from collections import deque
from contextlib import suppress
from pathlib import Path

from .node import Missing, Node, kill_all_started


class TookTooLong(BaseException):
    """Raised in the main thread when a test has used up its time."""


class Context:
    """What one test is given: its scratch folder, whether the run is a long one, notes."""

    def __init__(self, scratch, long, budget):
        self.scratch = scratch
        self.long = long
        self.deadline = time.monotonic() + budget
        self.notes = []
        self.nodes = []

    def node(self, name="node", **options):
        node = Node(self.scratch / name, **options)
        self.nodes.append(node)
        return node

    def pick(self, short, long):
        """How many: in CI, or with --long."""
        return long if self.long else short

    def note(self, text):
        """A figure worth keeping: printed with the test's line."""
        self.notes.append(text)


class Test:
    def __init__(self, name, body, seconds, seconds_long, long_only, waits):
        self.long_only = long_only
        self.waits = waits
        self.name = name
        self.body = body
        self.seconds = seconds
        self.seconds_long = seconds_long


_tests = []


def test(name, *, seconds, seconds_long=None, long_only=False, waits=False):
    """Registers a test with the time it may take in CI and with --long; some take too long for CI. One that `waits`
    spends a minute or more until some time is over, and leaves the cores to others meanwhile."""

    def register(body):
        _tests.append(Test(name, body, seconds, seconds_long or seconds * 4, long_only, waits))
        return body

    return register


def run(names, long):
    """Runs what matches; returns the exit status."""
    counts = {"passed": 0, "failed": 0, "skipped": 0}
    told = []
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))
    chosen = [
        each for each in _tests
        if (not names or any(name in each.name for name in names)) and (long or not each.long_only)
    ]  # fmt: skip
    # Long ones are for their figures: nothing runs beside them.
    beside = len(chosen) > 1 and not long
    for each, outcome, notes in _run_beside(chosen) if beside else _run_in_turn(chosen, long):
        counts[outcome] += 1
        if outcome != "passed":
            told.append(f"{'SKIP' if outcome == 'skipped' else 'FAIL'} {each.name}: {notes}")
    for line in told:
        print(line)
    print("{passed} passed, {failed} failed, {skipped} skipped".format(**counts), flush=True)
    return 1 if counts["failed"] or not counts["passed"] else 0


def _run_in_turn(tests, long):
    for each in tests:
        yield each, *_run_one(each, long)


def _run_beside(tests):
    """Each in a process of its own, one more at once than there are cores: they wait more than they work. Those
    that do little else have a lane beside, which helps with the rest afterwards. What one prints is shown
    when it has ended."""
    # The longest first: the last ones end together.
    in_order = sorted(tests, key=lambda each: -each.seconds)
    idle = deque(each for each in in_order if each.waits)
    busy = deque(each for each in in_order if not each.waits)
    queues = [(idle, busy)] + [(busy,)] * ((os.cpu_count() or 1) + 1)
    lanes = len(queues)
    ended = queue.SimpleQueue()
    running = set()

    def take(sources):
        for waiting in sources:
            with suppress(IndexError):
                return waiting.popleft()
        return None

    def work(lane, sources):
        while each := take(sources):
            try:
                process = subprocess.Popen(
                    [sys.executable, sys.argv[0], each.name],
                    stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                    env=os.environ | {
                        "WARBLER_TEST_LANE": f"{lane}/{lanes}", "WARBLER_TEST_MODULE": each.body.__module__,
                    },
                )  # fmt: skip
                running.add(process)
                said, _ = process.communicate()
                running.discard(process)
            except OSError as problem:
                said = str(problem)
            ended.put((each, said))

    for lane, sources in enumerate(queues):
        threading.Thread(target=work, args=(lane, sources), daemon=True).start()
    try:
        for _ in tests:
            each, said = ended.get()
            yield each, *_tell(each, said)
    finally:
        idle.clear()
        busy.clear()
        for process in list(running):
            process.terminate()


_COUNTS = re.compile(r"\d+ passed, \d+ failed, \d+ skipped")


def _tell(each, said):
    """Shows what the process of one test said, and returns what became of the test."""
    lines = said.splitlines() or ["nothing"]
    # A library may have something to say when the interpreter ends.
    places = [place for place, line in enumerate(lines) if _COUNTS.fullmatch(line)]
    counts = lines.pop(places[-1] if places else -1)
    late = lines[places[-1] :] if places else []
    lines = lines[: len(lines) - len(late)]
    outcome, notes = "failed", f"its process ended with: {counts}"
    if counts == "1 passed, 0 failed, 0 skipped":
        outcome, notes = "passed", ""
    for word, meaning in (("FAIL", "failed"), ("SKIP", "skipped")):
        if lines and lines[-1].startswith(f"{word} {each.name}: "):
            outcome, notes = meaning, lines.pop().removeprefix(f"{word} {each.name}: ")
    print("\n".join(lines + late), flush=True)
    return outcome, notes


def _run_one(each, long):
    scratch = Path(tempfile.mkdtemp(prefix="warbler-test-"))
    budget = each.seconds_long if long else each.seconds
    context = Context(scratch, long, budget)
    begun = time.monotonic()

    def too_long(*_):
        faulthandler.dump_traceback()
        raise TookTooLong(f"not done after {budget} s")

    signal.signal(signal.SIGALRM, too_long)
    signal.alarm(budget)
    outcome, notes = "passed", ""
    try:
        each.body(context)
    except Missing as reason:
        outcome, notes = "skipped", str(reason)
    except (Exception, TookTooLong) as problem:
        outcome = "failed"
        traceback.print_exc()
        notes = f"{type(problem).__name__}: {problem}"
        for node in context.nodes:
            print(f"    {node.root.name}'s log ends:\n{node.log_tail()}", file=sys.stderr)
    finally:
        signal.alarm(0)
        for node in context.nodes:
            node.close()
        kill_all_started()
    seconds = time.monotonic() - begun
    figures = f" ({'; '.join(context.notes)})" if context.notes else ""
    if outcome == "failed" and os.environ.get("WARBLER_KEEP"):
        notes += f" [kept: {scratch}]"
    else:
        shutil.rmtree(scratch, ignore_errors=True)
    first_line = notes.split("\n")[0]
    print(f"{outcome:8}{each.name} {seconds:.1f} s{figures}", end="")
    print(f": {first_line}" if first_line else "", flush=True)
    return outcome, first_line
