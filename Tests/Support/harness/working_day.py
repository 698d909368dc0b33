"""The working-day scenario of `mxload`, run in the background while a test or benchmark watches the server."""

import json
import subprocess
import threading

#: Settings for nodes under the scenario. Anomaly detection runs, as it does in production.
SETTINGS = {"detection": None}


class WorkingDay:
    """One `mxload` process. The constructor returns when the setup is complete and the day has started."""

    def __init__(self, context, program, urls, users, seconds, wave_seconds, *flags):
        self._report = context.scratch / "day.json"
        command = [
            program, "-phases", "day", "-base", ",".join(urls), "-json", self._report, "-setup-concurrency", 32,
            "-day-users", users, "-seconds", f"{seconds}s", "-day-wave", f"{wave_seconds}s", *flags,
        ]  # fmt: skip
        self._process = subprocess.Popen(
            list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        context.cleanup.callback(self._process.kill)
        #: Everything that `mxload` has printed.
        self.output = ""
        #: Set when the last message was due, or when `mxload` has exited.
        self.ended = threading.Event()
        if not self._read_until("day: started\n"):
            raise AssertionError(f"the setup of the working day failed\n{self.output}")
        self._reader = threading.Thread(target=self._read_rest, daemon=True)
        self._reader.start()

    def _read_until(self, wanted):
        for line in self._process.stdout:
            self.output += line
            if line == wanted:
                return True
        return False

    def _read_rest(self):
        self._read_until("day: ended\n")
        self.ended.set()
        self._read_until(None)

    def result(self):
        """Waits for the verification. Returns the metrics, the failed checks and errors, and the use of the cores."""
        self._reader.join()
        assert self._process.wait() in (0, 2), f"mxload failed\n{self.output}"
        phase = json.loads(self._report.read_text())["phases"][-1]
        metrics = {metric["name"]: metric["value"] for metric in phase["metrics"]}
        problems = {name: count for name, count in (phase["checks"] | phase["errors"]).items() if count}
        return metrics, problems, phase["machine"]
