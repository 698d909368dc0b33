"""The duration and the peak memory of processes in benchmarks."""

import os
import subprocess
import sys
import threading
import time
from pathlib import Path


class Memory:
    """A context manager that samples the peak memory of a process and its children."""

    def __init__(self, pid):
        self.pid = pid
        self.peak = 0
        self.is_over = threading.Event()
        self.thread = threading.Thread(target=self._watch)

    def _pss(self, pid):
        try:
            text = Path(f"/proc/{pid}/smaps_rollup").read_text()
            children = Path(f"/proc/{pid}/task/{pid}/children").read_text().split()
            tasks = [Path(f"/proc/{pid}/task/{task}/children") for task in os.listdir(f"/proc/{pid}/task")]
            children = {child for task in tasks for child in task.read_text().split()}
        except (OSError, ProcessLookupError):
            return 0
        own = next((int(line.split()[1]) for line in text.splitlines() if line.startswith("Pss:")), 0)
        return own * 1024 + sum(self._pss(child) for child in children)

    def _watch(self):
        while not self.is_over.wait(0.1):
            self.peak = max(self.peak, self._pss(self.pid))

    def __enter__(self):
        self.before = self._pss(self.pid)
        self.thread.start()
        return self

    def __exit__(self, *_):
        self.is_over.set()
        self.thread.join()


def timed(arguments, **options):
    """Runs a command and returns its duration in seconds and its peak memory."""
    begun = time.monotonic()
    process = subprocess.Popen([str(argument) for argument in arguments], stdout=subprocess.DEVNULL, **options)
    with Memory(process.pid) as memory:
        if process.wait():
            sys.exit(f"{arguments[0]} exited with status {process.returncode}")
    return time.monotonic() - begun, memory.peak
