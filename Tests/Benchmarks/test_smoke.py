"""Short runs of the benchmarks. These tests check that each benchmark works, not how fast Warbler is."""

import fcntl
import os
import shutil
import signal
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.node import binary, free_port

HERE = Path(__file__).resolve().parent
CACHE = HERE.parents[1] / ".build-cache"

pytestmark = pytest.mark.timeout(300)


def run(*command, cwd=None, **environment):
    """Runs a command, asserts that it succeeds, and returns its standard output and standard error."""
    environment = os.environ | {name: str(value) for name, value in environment.items()}
    with subprocess.Popen(
        command, cwd=cwd, env=environment, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
    ) as process:
        try:
            output, _ = process.communicate()
        finally:
            # After a timeout, SIGINT lets a benchmark stop its nodes. SIGKILL would leave them running.
            process.send_signal(signal.SIGINT)
    print(output)
    assert process.returncode == 0, f"{Path(command[0]).name} exited with status {process.returncode}"
    return output.strip()


def go(*arguments):
    if shutil.which("go") is None:
        pytest.skip("Go is not installed: run `apt-get install golang-go`")
    run("go", *arguments, cwd=HERE / "load", GOCACHE=CACHE / "go", GOFLAGS="-buildvcs=false")


@pytest.fixture(scope="module")
def load_generators():
    """The directory that contains mxload and logload. Go rebuilds them only when their sources change."""
    directory = CACHE / "benchmarks"
    directory.mkdir(parents=True, exist_ok=True)
    with open(directory / ".lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        go("build", "-o", directory, "./mxload", "./logload")
    return directory


@pytest.fixture
def server_programs():
    """Skips the test unless Warbler is built."""
    binary("warblerd")
    binary("warbler")


@contextmanager
def running_peer(name, directory):
    """Starts the system of `peers/NAME.sh`, and yields a function that runs a command of that script."""

    def control(command, **settings):
        return run(HERE / "peers" / f"{name}.sh", command, directory, **settings)

    control("setup", PORT=free_port(3), PEER_PORT=free_port(3))
    try:
        control("start")
        yield control
    finally:
        control("stop")


@pytest.mark.parametrize("phase", ["send", "fanout"])
def test_mxload_reports_no_problems(server_programs, load_generators, context, phase):
    with running_peer("warbler-one", context.scratch / "node") as peer:
        report = run(
            load_generators / "mxload", "-label", "warbler", "-base", peer("url"), "-pids", peer("pids"),
            "-phases", phase, "-users", "16", "-rooms", "4", "-members", "6", "-senders", "1,16",
            "-fan-rooms", "2", "-fan-members", "8", "-fan-rate", "20", "-seconds", "2s",
        )  # fmt: skip
    assert "[ok]" in report
    assert "PROBLEMS" not in report


def test_logload_appends_to_three_nodes(server_programs, load_generators, context):
    with running_peer("warbler-log", context.scratch / "log") as peer:
        run(
            load_generators / "logload", "-target", "http", "-url", peer("url"),
            "-sizes", "256", "-concurrency", "64", "-seconds", "2s",
        )  # fmt: skip


@pytest.mark.parametrize(
    "command",
    [
        "measure neighbours",
        "measure rooms",
        "measure receipts",
        "measure batches",
        "measure encryption",
        "measure lists",
        "measure idle",
        "measure restart",
        "crowds",
        "capacity one",
        "overhead",
        "cluster drain restart join",
        "backups ship sends",
        "storage live",
        "storage expired",
        "search latency sends",
        "regions zone",
        "regions region failover",
    ],
)
def test_small_benchmark_succeeds(server_programs, load_generators, command):
    script, *parts = command.split()
    run(sys.executable, HERE / script, "--small", *parts, MXLOAD=load_generators / "mxload")


@pytest.mark.parametrize("part", [pytest.param("json", marks=pytest.mark.ci), "raft", "append", "audit"])
def test_micro_benchmark_succeeds(context, part):
    run(binary("micro-benchmarks"), part, "--seconds", "1", "--folder", context.scratch)


def test_go_unit_tests_pass():
    go("test", "-count=1", "./...")
