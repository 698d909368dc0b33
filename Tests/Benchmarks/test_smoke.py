"""Short runs of the benchmarks. These tests check that each benchmark works, not how fast Warbler is."""

import json
import math
import sys
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

import pytest

from harness import element_web
from harness.element_x import sdk_environment
from harness.load_generators import BENCHMARKS, go, run
from harness.node import binary, free_port
from harness.working_day import recovery_seconds

pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def server_programs():
    """Skips the test unless Warbler is built."""
    binary("warblerd")
    binary("warbler")


@contextmanager
def running_peer(name, directory):
    """Starts the system of `peers/NAME.sh`, and yields a function that runs a command of that script."""

    def control(command, **settings):
        return run(BENCHMARKS / "peers" / f"{name}.sh", command, directory, **settings)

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
        "measure lists",
        "measure idle",
        "measure restart",
        "crowds",
        "provisioning",
        "operations",
        "capacity one --overload 5",
        "sends three",
        "overhead",
        "request-cpu",
        "cluster drain restart join",
        "cluster slow",
        "backups ship sends",
        "media-store",
        "import",
        "storage live",
        "storage expired",
        "search latency sends",
        "regions zone",
        "regions region failover",
    ],
)
def test_small_benchmark_succeeds(server_programs, load_generators, command):
    script, *parts = command.split()
    run(sys.executable, BENCHMARKS / script, "--small", *parts, MXLOAD=load_generators / "mxload")


@pytest.fixture
def capacity(server_programs, load_generators, context):
    """A function that runs a small working day, and returns the output and the path of the report."""

    def measure(*arguments):
        report = context.scratch / "capacity.json"
        command = [sys.executable, BENCHMARKS / "capacity", *arguments, "--small", "--json", report]
        return run(*command, MXLOAD=load_generators / "mxload", SETUPS=context.scratch / "setups"), report

    return measure


def test_capacity_compares_two_builds_and_draws_a_chart(capacity):
    output, report = capacity("one", "--users", "12", "--baseline", Path(binary("warblerd")).parent)
    assert "server CPU in the day, over one (baseline)" in output
    chart = ElementTree.fromstring(run(sys.executable, BENCHMARKS / "chart", report))
    assert len(chart.findall("{*}circle")) == 2


def test_demanding_day_and_logins_share_one_setup(capacity):
    output, report = capacity("one", "--profile", "demanding", "--users", "12")
    (day,) = json.loads(report.read_text())
    assert "saving the setup" in output
    assert all(day["metrics"][name] > 0 for name in ("to-device messages", "push notifications", "key change p99"))
    output, report = capacity("one", "--logins", "2", "--users", "12", "--seeds", "2")
    (logins,) = json.loads(report.read_text())
    assert "saving the setup" not in output
    assert logins["metrics"]["server CPU per login"] > 0


def test_recording_shows_the_key_requests_of_both_sdks(server_programs):
    # These calls skip the test if an SDK is missing.
    sdk_environment()
    element_web.command("element_web_member.cjs")
    output = run(sys.executable, BENCHMARKS / "record-clients", "--small")
    for sdk in ("web", "phone"):
        assert f"{sdk:<10}POST /v3/keys/claim" in output


def test_working_day_loses_nothing_when_a_node_stays_down(capacity):
    _, report = capacity("three", "--kill")
    (trial,) = json.loads(report.read_text())
    assert not trial["problems"]
    assert trial["metrics"]["requests repeated on another node"] > 0
    assert trial["intervals"][-1] > 0, "no message was delivered after the kill"


@pytest.mark.parametrize(
    ("usual", "after", "seconds"),
    [
        (50, [200, 50, 50, 50], 0),
        (50, [3_000, 50, 300, 50, 50, 50, 50], 15),
        (200, [3_000, 50, 300, 50, 50, 50, 50], 5),
        (50, [3_000, 50, 50, 50], math.inf),
        (50, [0, 0, 0, 0], math.inf),
    ],
)
def test_recovery_ends_with_the_first_steady_period(usual, after, seconds):
    assert recovery_seconds([9_000, usual, *after], wave_end=5, fault_start=10, fault_end=10) == seconds


@pytest.mark.parametrize("part", [pytest.param("json", marks=pytest.mark.ci), "raft", "append", "audit"])
def test_micro_benchmark_succeeds(context, part):
    run(binary("micro-benchmarks"), part, "--seconds", "1", "--folder", context.scratch)


def test_go_unit_tests_pass():
    go("test", "-count=1", "./...")
