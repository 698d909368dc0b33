"""The /metrics endpoint follows the Prometheus text format and naming conventions."""

import re
import subprocess
from pathlib import Path

import pytest

from harness.eventually import eventually
from harness.matrix import Client
from harness.prerequisites import unpacked_command

from .test_snapshots import FEW

DEFINITIONS = Path(__file__).resolve().parents[3] / "Sources/System/Observability/MetricNames.swift"


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_every_metric_is_exported_and_passes_promtool(context):
    promtool = unpacked_command("usr/bin/promtool", "prometheus")
    node = context.node("one", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    anna.send(anna.create_room(name="room"), "t1", "hello")
    anna.close()
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(context.scratch / "recovery"))
    eventually(lambda: node.metric("warbler_backup_drill_success") == 1, "the first restore drill succeeds", 60)

    text = node.metrics_text()
    checked = subprocess.run([*promtool, "check", "metrics"], input=text, capture_output=True, text=True)
    assert checked.returncode == 0, checked.stdout + checked.stderr

    defined = set(re.findall(r'"((?:warbler|process)_\w+)"', DEFINITIONS.read_text()))
    assert set(re.findall(r"^# TYPE (\w+)", text, re.MULTILINE)) == defined
    # A single node has no peers, so only the peer metrics have no samples.
    for name in defined:
        has_samples = re.search(rf"^{name}(_count)?[ {{]", text, re.MULTILINE)
        assert has_samples or name.startswith("warbler_peer_"), name
    node.stop()
