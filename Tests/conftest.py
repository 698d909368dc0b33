"""Tiers, time limits and the `context` fixture of the Python tests.

Environment variables:
    WARBLER_BIN       The directory that holds warblerd and warbler (default: .build-test).
    WARBLER_PREVIOUS_BIN  The directory that holds the programs of the previous release (default: an imitation).
    WARBLER_TIER      The tier, if Deploy/test runs the tests and has therefore selected the build.
    WARBLER_STEADY_WORKERS  The number of tests that run even without spare CPU time (default: all).
    WARBLER_SHARED    The directory that holds third-party test data.
    WARBLER_KEEP=1    Keep the scratch directories of failed tests.
    WARBLER_PICTURES  A directory for screenshots.
"""

import logging
import os
import shutil
import signal
import tempfile
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import patch

import pytest

pytest.register_assert_rewrite("harness")

from harness.context import Context, child_pids  # noqa: E402
from harness.journal import Journal  # noqa: E402
from harness.node import release_ports  # noqa: E402
from harness.spare_cpu import await_spare_cpu, release_cpu  # noqa: E402
from harness.wire import Transport, hosts, secure_ports  # noqa: E402

#: The contexts that are open now, and those of them that were open when a test failed.
_open, _failed = [], set()


def pytest_addoption(parser):
    parser.addoption(
        "--tier", choices=("ci", "full", "long"), default="full",
        help="ci: the tests marked `ci`. full: all tests not marked `long`. "
        "long: all tests, one at a time, with larger workloads.",
    )  # fmt: skip
    parser.addoption("--journal", help="A file that records the results. The tests that it lists do not run again.")


@pytest.hookimpl(wrapper=True)
def pytest_cmdline_main(config):
    # The long tier reports measurements, which parallel tests would distort.
    if config.option.tier == "long":
        config.option.numprocesses = 0
    return (yield)


def _on_stop_signal(handler):
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, handler)


def _interrupt(journal):
    """Makes pytest tear the fixtures down. Later signals are ignored, so that they cannot abort the teardown."""
    _on_stop_signal(lambda *_: None)
    if journal:
        journal.is_interrupted = True
    raise KeyboardInterrupt


@pytest.hookimpl(tryfirst=True)
def pytest_sessionfinish(session, exitstatus):
    # After an interrupt, xdist would kill its workers without a teardown and leave their nodes running.
    if exitstatus == pytest.ExitCode.INTERRUPTED and session.config.pluginmanager.has_plugin("dsession"):
        for pid in child_pids(os.getpid()):
            os.kill(pid, signal.SIGTERM)


def pytest_configure(config):
    journal = config.option.journal and Journal(config)
    if journal:
        config.pluginmanager.register(journal)
    _on_stop_signal(lambda *_: _interrupt(journal))
    # matrix-nio logs a warning for every field that it does not know.
    logging.getLogger("nio").setLevel(logging.CRITICAL)


def _time_limit(item):
    marker = item.get_closest_marker("timeout")
    return marker.args[0] if marker else float(item.config.getini("timeout"))


def _is_in_tier(item, tier):
    if tier == "ci":
        return item.get_closest_marker("ci") is not None
    return tier == "long" or item.get_closest_marker("long") is None


def pytest_collection_modifyitems(config, items):
    tier = config.option.tier
    config.hook.pytest_deselected(items=[item for item in items if not _is_in_tier(item, tier)])
    items[:] = [item for item in items if _is_in_tier(item, tier)]
    for item in items:
        # Each worker that runs one of these tests would otherwise set up the module's fixtures again.
        if any(definitions[-1].scope == "module" for definitions in item._fixtureinfo.name2fixturedefs.values()):
            item.add_marker(pytest.mark.xdist_group(item.path.stem))
    if tier == "long":
        for item in items:
            marker = item.get_closest_marker("long_timeout")
            item.add_marker(pytest.mark.timeout(marker.args[0] if marker else 4 * _time_limit(item)), append=False)
    # Slow tests start first, so that the workers finish together. Serial tests come last and keep their
    # order, because they share fixtures.
    items.sort(key=lambda item: 0 if item.get_closest_marker("serial") else -_time_limit(item))


# This hook runs first, so that the wait does not count towards the test's time limit.
@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol():
    # The shared servers of a module use CPU time even while their worker waits.
    if not _open:
        await_spare_cpu()
    try:
        return (yield)
    finally:
        if not _open:
            release_cpu()


@contextmanager
def _open_context(config, seconds):
    # pytest's tmp_path is too long for Unix sockets, and its parent directories are closed to other users.
    context = Context(Path(tempfile.mkdtemp(prefix="warbler-test-")), config.option.tier == "long", seconds)
    _open.append(context)
    try:
        # A worker runs many tests, so changes to the environment are undone.
        with patch.dict(os.environ), context.cleanup:
            yield context
    finally:
        _open.remove(context)
        if not _open:
            hosts.clear()
            secure_ports.clear()
            release_ports()
        if not (context in _failed and os.environ.get("WARBLER_KEEP")):
            shutil.rmtree(context.scratch, ignore_errors=True)


@pytest.fixture
def context(request):
    """The scratch directory, nodes and notes of one test."""
    with _open_context(request.config, _time_limit(request.node)) as context:
        yield context


@pytest.fixture(params=Transport, ids=lambda transport: transport.name.lower())
def transport(request, context):
    """Runs a test once for each transport."""
    context.transport = request.param
    return request.param


@pytest.fixture(scope="module")
def module_context(request):
    """A context that all tests of a module share. It has no deadline."""
    with _open_context(request.config, float("inf")) as context:
        yield context


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item):
    """Attaches the notes to the report, and the end of each node's log if the test failed."""
    for context in _open:
        item.user_properties += [("note", note) for note in context.notes]
        context.notes.clear()
    report = yield
    if report.failed:
        for context in _open:
            _failed.add(context)
            report.sections += [(f"End of the log of {node.root.name}", node.log_tail()) for node in context.nodes]
            if os.environ.get("WARBLER_KEEP"):
                report.sections.append(("Scratch directory (kept)", str(context.scratch)))
    return report


def pytest_terminal_summary(terminalreporter):
    reports = [
        report for outcome in ("passed", "failed") for report in terminalreporter.getreports(outcome)
        if report.when == "call" and report.user_properties
    ]  # fmt: skip
    if reports:
        terminalreporter.section("notes")
    for report in reports:
        terminalreporter.line(f"{report.head_line}: {'; '.join(str(value) for _, value in report.user_properties)}")
