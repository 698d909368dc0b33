"""Measurement and reporting for benchmarks: one row per metric, showing whether it meets its target."""

import json
import os
import subprocess
import sys
import time

_missed = []


def report_metric(name, value, bar=None, most=True):
    """Prints one row. `bar` is the target: an upper bound if `most` is true, and a lower bound otherwise."""
    text = f"{name:<56}{value:>12.6g}"
    if bar is not None:
        reached = value <= bar if most else value >= bar
        text += f"  (at {'most' if most else 'least'} {bar:g}: {'reached' if reached else 'MISSED'})"
        if not reached:
            _missed.append(name)
    print(text, flush=True)


def finish():
    """Exits with an error if any target was missed."""
    if _missed:
        sys.exit("missed: " + ", ".join(_missed))


def cpu(node):
    """Returns the daemon's CPU time in seconds, with nanosecond resolution (see clock_getcpuclockid)."""
    return time.clock_gettime(~node.pid << 3 | 2)


def mxload_program():
    program = os.environ.get("MXLOAD")
    if not program:
        sys.exit("MXLOAD is not set. Build mxload and set MXLOAD to its path, as described in Tests/Benchmarks/README.md.")
    return program


def mxload(node, *words):
    report = node.root / "mxload.json"
    command = [mxload_program(), "-base", node.url, "-pids", str(node.pid), "-json", str(report), *words]
    done = subprocess.run(command, capture_output=True, text=True)
    if done.returncode != 0:
        sys.exit(f"mxload ended with {done.returncode}\n{done.stdout}{done.stderr}")
    return done.stdout, json.loads(report.read_text())


def metric(report, phase, name):
    for found in report["phases"]:
        if phase in found["phase"]:
            for entry in found["metrics"]:
                if entry["name"] == name:
                    return entry["value"]
    sys.exit(f"no {name} in the report of {phase}")
