"""Tests of `write-page`, of the page that it writes, and of the figures that the READMEs repeat."""

import json
import sys
from pathlib import Path

import pytest

from harness import performance_page as page
from harness.benchmark_report import report_metric
from harness.load_generators import BENCHMARKS, run
from harness.node import binary

SENDS = {"one": 9_000.4, "three": 3_000, "synapse": 60}


def _section(name, output="", work=None):
    part = page.PARTS[name]
    return part.section(part.table(output, work), "Hardware: any.", part.command)


@pytest.fixture
def sends_section(capsys):
    for system, rate in SENDS.items():
        print(f"== send closed loop  60.0 s  [ok]\n   acked msgs/s   1 1/s\n\n== {system}")
        report_metric("acked msgs/s, median", rate)
        report_metric("msgs per server CPU-s, median", rate / 2)
        report_metric("send p99, median", 2.34)
        report_metric("lowest 5-second interval over the mean, %, min", 75.6, 70, most=False)
    return _section("sends", capsys.readouterr().out)


@pytest.mark.ci
@pytest.mark.parametrize("readme", page.READMES, ids=lambda path: str(path.relative_to(page.ROOT)))
def test_readme_repeats_the_figures_of_the_page(readme):
    text = readme.read_text()
    assert text == page.with_headlines(readme, text, page.PAGE.read_text())


@pytest.mark.ci
def test_page_has_the_generated_layout_with_hardware_and_a_command_for_each_table():
    text = page.PAGE.read_text()
    assert text == page.render(page.sections(text))
    for section in page.sections(text).values():
        assert "\nHardware: " in section and "```sh\n" in section


@pytest.mark.ci
def test_part_replaces_only_its_own_section_and_changes_the_readmes(sends_section):
    before = page.sections(page.PAGE.read_text())
    text = page.render(before | {"sends": sends_section})
    assert page.sections(text) == before | {"sends": sends_section}
    assert "| Messages per second | 9,000 | 3,000 | 60 |\n| Ratio to Synapse | 150 | 50 | 1 |\n" in text
    for readme in page.READMES:
        old = readme.read_text()
        new = page.with_headlines(readme, old, text)
        assert "| 9,000 | 150 " in new and "| 3,000 | 50 " in new
        changed = [line for line, earlier in zip(new.splitlines(), old.splitlines(), strict=True) if line != earlier]
        assert all("#send-throughput" in line for line in changed)


@pytest.mark.ci
def test_readmes_show_the_most_users_that_met_the_limits(capsys):
    latencies = ["delivery", "wave delivery", "hall delivery", "typing (up to 20)", "receipt (up to 20)"]
    figures = [
        *(f"{name} p99, ms, max" for name in latencies), "delivery p50, ms, median", "large-room messages, min",
        "server CPU after the wave, cores, median", "busiest node CPU in the day, s, median",
        "largest node peak PSS, MiB, max",
    ]  # fmt: skip
    for system, users, is_met in [("one", 900, 1), ("one", 3_000, 1), ("one", 5_000, 0), ("three", 1_500, 0)]:
        print(f"== {system}, {users} users, seeds [1]")
        for name in figures:
            report_metric(name, 1)
        report_metric("failed requests and checks, max", 0, 0)
        report_metric("all limits met (1: yes)", is_met)
    section = _section("capacity", capsys.readouterr().out)
    text = page.render(page.sections(page.PAGE.read_text()) | {"capacity": section})
    for readme in page.READMES:
        rows = page.with_headlines(readme, readme.read_text(), text).splitlines()
        assert [row.split(" | ")[1] for row in rows if "#working-day-capacity" in row] == ["3,000", "< 1,500"]


@pytest.mark.ci
@pytest.mark.parametrize("name", ["failover", "capacity", "restore", "import"])
def test_missing_figure_is_an_error(name):
    with pytest.raises(page.UnusableResult):
        _section(name, "== one\nanother figure    1\n")


@pytest.mark.ci
def test_failed_check_is_an_error(tmp_path):
    with pytest.raises(page.UnusableResult, match="failed with 30 users"):
        _section("capacity", "== one, 30 users, seeds [1]\nfailed requests and checks, max   2  (at most 0: MISSED)\n")
    phase = {"phase": "fanout at full speed", "checks": {"lost": 1}, "errors": {}, "metrics": []}
    (tmp_path / "results").mkdir()
    (tmp_path / "results/one.json").write_text(json.dumps({"label": "warbler-one", "phases": [phase]}))
    with pytest.raises(page.UnusableResult, match="lost"):
        _section("delivery", work=tmp_path)


@pytest.mark.timeout(300)
@pytest.mark.parametrize("name", page.PARTS)
def test_small_part_prints_its_section_and_changes_no_file(load_generators, name):
    before, programs = page.PAGE.read_text(), Path(binary("warblerd")).parent
    output = run(sys.executable, BENCHMARKS / "write-page", "--small", name, WARBLER_BIN=programs)
    assert f"## {page.PARTS[name].title}\n" in output
    assert page.PAGE.read_text() == before
