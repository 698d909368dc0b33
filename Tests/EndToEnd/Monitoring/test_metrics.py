"""The /metrics endpoint follows the Prometheus text format and naming conventions."""

import re
import subprocess
from pathlib import Path

import pytest

from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client, Refused
from harness.prerequisites import unpacked_command

DEFINITIONS = list(Path(__file__).resolve().parents[3].glob("Sources/System/Observability/MetricNames*.swift"))


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_every_metric_is_exported_and_passes_promtool(context):
    promtool = unpacked_command("usr/bin/promtool", "prometheus")
    limits = {"rate_limits": {"message_per_second": 0.01, "message_burst": 1}}
    node = context.node("one", settings=FEW | limits).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room(name="room")
    anna.send(room, "t1", "hello")
    assert anna.connection.request("PUT", anna.room_path(room, "send/m.room.message/t2"), {}).status == 429
    anna.close()
    with pytest.raises(Refused):
        Client.login(node.port, "anna", "a wrong password")
    samples = set(node.metrics_text().splitlines())
    assert not {
        "warbler_messages_sent_total 1", "warbler_active_users 1", "warbler_login_failures_total 1",
        'warbler_rate_limit_rejections_total{limit="message"} 1', "warbler_backup_targets 0",
        "warbler_cluster_nodes 1", "warbler_cluster_partitions_without_quorum 0",
    } - samples  # fmt: skip
    assert node.metric("warbler_commit_duration_seconds_count") > 0
    assert node.metric("warbler_log_sync_duration_seconds_count") > 0

    node.cli("media", "store", "add", str(context.scratch / "store"))
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(context.scratch / "recovery"))
    eventually(lambda: node.metric("warbler_backup_drill_success") == 1, "the first restore drill succeeds", 60)
    eventually(lambda: "warbler_media_store_files{" in node.metrics_text(), "the offloader has counted the files")

    text = node.metrics_text()
    checked = subprocess.run([*promtool, "check", "metrics"], input=text, capture_output=True, text=True)
    assert checked.returncode == 0, checked.stdout + checked.stderr

    defined = set(re.findall(r'"((?:warbler|process)_\w+)"', "".join(path.read_text() for path in DEFINITIONS)))
    assert set(re.findall(r"^# TYPE (\w+)", text, re.MULTILINE)) == defined
    # This node has no peers, no TLS and no syslog receiver.
    unused = ("warbler_peer_", "warbler_certificate_", "warbler_audit_syslog_")
    for name in defined:
        has_samples = re.search(rf"^{name}(_count)?[ {{]", text, re.MULTILINE)
        assert bool(has_samples) != name.startswith(unused), name
    node.stop()
