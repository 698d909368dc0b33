"""Adapts the number of parallel tests to the work that they do.

Most tests wait more than they compute, so a run needs many workers. But if all of them compute at once, tests
exceed their time limits, and the heartbeats and polls of the slowed tests add to the load.
"""

import fcntl
import os
import time
from pathlib import Path
from statistics import mean

_CORES = len(os.sched_getaffinity(0))
#: A short queue keeps the cores busy between the bursts of the tests.
_RUNNABLE_PER_CORE = 2
#: A waiting worker already holds its next tests, which must also run on a machine that stays busy.
_WAIT_SECONDS_MAX = 120


def _runnable_threads():
    """Returns the mean number of other runnable threads in the next second. The load average lags by a minute."""
    counts = []
    for _ in range(20):
        time.sleep(0.05)
        counts.append(int(Path("/proc/loadavg").read_text().split()[3].partition("/")[0]) - 1)
    return mean(counts)


def await_spare_cpu():
    """Waits until the machine has time for another test. Only the workers beyond the steady ones wait."""
    worker = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
    if worker < float(os.environ.get("WARBLER_STEADY_WORKERS", "inf")):
        return
    with open(__file__) as turn:
        # The workers take turns, so that each one sees the load that the previous one has added.
        fcntl.flock(turn, fcntl.LOCK_EX)
        deadline = time.monotonic() + _WAIT_SECONDS_MAX
        while _runnable_threads() > _RUNNABLE_PER_CORE * _CORES and time.monotonic() < deadline:
            pass
