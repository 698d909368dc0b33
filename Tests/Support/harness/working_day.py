"""The working-day scenario of `mxload`, run in the background while a test or benchmark watches the server."""

import json
import math
import statistics
import subprocess
import threading
import time

#: Settings for nodes under the scenario. Anomaly detection runs, as it does in production.
SETTINGS = {"detection": None}
P99_LIMIT_MILLISECONDS = 250
#: The length of the intervals for which `mxload` reports the latency.
INTERVAL_SECONDS = 5
#: The latency has recovered when this many consecutive intervals are normal.
STEADY_INTERVALS = 4


def recovery_seconds(intervals, wave_end, fault_start, fault_end):
    """Returns the time from the end of a fault until the latency is normal, or infinity.

    A normal interval has deliveries, and a p99 within the limit or within twice the median before the fault.
    """
    before = intervals[math.ceil(wave_end / INTERVAL_SECONDS) : int(fault_start / INTERVAL_SECONDS)]
    limit = max(P99_LIMIT_MILLISECONDS, 2 * statistics.median(before or [0]))
    for first in range(int(fault_end / INTERVAL_SECONDS), len(intervals) - STEADY_INTERVALS + 1):
        if all(0 < p99 <= limit for p99 in intervals[first : first + STEADY_INTERVALS]):
            return max(0, first * INTERVAL_SECONDS - fault_end)
    return math.inf


def _command(program, phase, urls, users, flags):
    words = [program, "-phases", phase, "-base", ",".join(urls), "-setup-concurrency", 32, "-day-users", users, *flags]
    return list(map(str, words))


def _last_phase(report):
    """Returns the metrics, the failed checks and errors, and the series of the last phase in a report."""
    phase = json.loads(report.read_text())["phases"][-1]
    metrics = {metric["name"]: metric["value"] for metric in phase["metrics"]}
    problems = {name: count for name, count in (phase["checks"] | phase["errors"]).items() if count}
    return metrics, problems, phase.get("series")


def save_setup(program, urls, users, *flags):
    """Creates the users and the rooms, and writes the clients' state to the file of the flag `-day-setup`."""
    subprocess.run(_command(program, "daysetup", urls, users, ["-seconds", "1h", *flags]), check=True)


def measure_logins(context, program, urls, users, *flags):
    """Measures the logins of new devices. Returns the metrics, and the failed checks and errors."""
    report = context.scratch / "logins.json"
    done = subprocess.run(_command(program, "newdevice", urls, users, ["-json", report, *flags]))
    assert done.returncode in (0, 2), "mxload failed"
    return _last_phase(report)[:2]


class WorkingDay:
    """One `mxload` process. The constructor returns when the setup is complete and the day has started."""

    def __init__(self, context, program, urls, users, seconds, wave_seconds, *flags):
        self._report = context.scratch / "day.json"
        flags = ["-json", self._report, "-seconds", f"{seconds}s", "-day-wave", f"{wave_seconds}s", *flags]
        self._process = subprocess.Popen(
            _command(program, "day", urls, users, flags), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        context.cleanup.callback(self._process.kill)
        #: Everything that `mxload` has printed.
        self.output = ""
        #: Set when the last message was due, or when `mxload` has exited.
        self.ended = threading.Event()
        if not self._read_until("day: started\n"):
            raise AssertionError(f"the setup of the working day failed\n{self.output}")
        self._began = time.monotonic()
        self._reader = threading.Thread(target=self._read_rest, daemon=True)
        self._reader.start()

    def _read_until(self, wanted):
        for line in self._process.stdout:
            self.output += line
            print(line, end="", flush=True)
            if line == wanted:
                return True
        return False

    def _read_rest(self):
        self._read_until("day: ended\n")
        self.ended.set()
        self._read_until(None)

    def elapsed(self):
        """Returns the seconds since the start of the day."""
        return time.monotonic() - self._began

    def result(self):
        """Waits for the verification. Returns the metrics, the failed checks and errors, and each interval's p99."""
        self._reader.join()
        assert self._process.wait() in (0, 2), f"mxload failed\n{self.output}"
        metrics, problems, series = _last_phase(self._report)
        return metrics, problems, series["delivery p99"]
