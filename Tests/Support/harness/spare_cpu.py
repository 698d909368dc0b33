"""Adapts the number of parallel tests to the work that they do.

Most tests wait more than they compute, so a run needs many workers. But if all of them compute at once, tests
exceed their time limits, and the heartbeats and polls of the slowed tests add to the load.
"""

import fcntl
import os
import socket
import time
from pathlib import Path
from statistics import mean

_CORES = len(os.sched_getaffinity(0))
#: A short queue keeps the cores busy between the bursts of the tests.
_RUNNABLE_PER_CORE = 2
#: The load is the mean of one second. The load average lags by a minute.
_SAMPLES, _SAMPLE_SECONDS = 20, 0.05

#: The steady place that this worker holds, if any.
_places = []


def _runnable_threads():
    return int(Path("/proc/loadavg").read_text().split()[3].partition("/")[0]) - 1


def _take_steady_place(count):
    """Returns whether a place was free. A place is a name of an abstract socket, which ends with its process."""
    for number in range(count):
        place = socket.socket(socket.AF_UNIX)
        try:
            place.bind(f"\0warbler-test-{os.environ['PYTEST_XDIST_TESTRUNUID']}-{number}")
        except OSError:
            place.close()
        else:
            _places.append(place)
            return True
    return False


def await_spare_cpu():
    """Waits for one of the places for steady tests, or until the machine has time for a further test."""
    steady = float(os.environ.get("WARBLER_STEADY_WORKERS", "inf"))
    if int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "0")) <= steady:
        return
    with open(__file__) as turn:
        # The workers take turns, so that each one sees the load that the previous one has added.
        fcntl.flock(turn, fcntl.LOCK_EX)
        counts = []
        while not _take_steady_place(int(steady)):
            time.sleep(_SAMPLE_SECONDS)
            counts = [*counts, _runnable_threads()][-_SAMPLES:]
            if len(counts) == _SAMPLES and mean(counts) <= _RUNNABLE_PER_CORE * _CORES:
                return


def release_cpu():
    """Lets another test start."""
    while _places:
        _places.pop().close()
