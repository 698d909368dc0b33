"""The summary that `warbler status` prints, and the formatting of sizes, durations and times."""

import json
import re
import signal
from datetime import datetime, timezone

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually
from harness.rclone import serve_webdav

SIZE = r"(\d+ B|\d+\.\d [KMGT]iB)"
DURATION = r"(\d+m)? ?(\d+s)?"
TIME = r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC"
SETTINGS = {"partitions": {"count": 4}}


def _fields(node, *words):
    """Runs a command and returns its top-level fields by label."""
    return dict(re.findall(r"^(\S.*?) {2,}(.*)$", node.cli(*words).stdout, re.MULTILINE))


def _time(milliseconds):
    return datetime.fromtimestamp(milliseconds // 1000, timezone.utc).strftime("%Y-%m-%d %H:%M:%S UTC")


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_status_summarises_a_single_node_and_its_backup(context):
    node = context.node(settings=SETTINGS).start()
    summary = eventually(
        lambda: _fields(node, "status"), "the node leads all partitions",
        until=lambda fields: fields["Partitions"] == "7 of 7 available, 7 led by this node",
    )  # fmt: skip
    assert summary["Health"] == "healthy" and summary["Cluster"] == "single node, no failover", summary
    assert summary["Version"] == node.status()["version"] and summary["Node"] == "node-1", summary
    assert re.fullmatch(DURATION, summary["Uptime"]), summary
    assert re.fullmatch(rf"{SIZE} used \(log {SIZE}, state store {SIZE}, media 0 B\), {SIZE} free", summary["Disk"])
    assert summary["Backup"] == "not configured; to start one, run `warbler backup start TARGET`", summary
    text = node.cli("status").stdout
    assert "PARTITION" not in text and len(text.splitlines()) < 20, text
    assert re.findall(r"^Warning +(.*)$", text, re.MULTILINE) == node.status()["security"]["warnings"], text
    table = node.cli("status", "--partitions").stdout.split("\n\n")[1].splitlines()
    assert [row.split()[:2] for row in table[1:]] == [[name, "yes"] for name in [*"01234", "audit", "keys"]], table

    # The JSON output contains the raw values, and the text output formats them.
    keys = json.loads(node.cli("keys", "status", "--json").stdout)
    assert _fields(node, "keys", "status")["next rotation at"] == _time(keys["next_rotation_at"])
    created = _time(keys["data_epochs"][0]["created_at"])
    text = node.cli("keys", "status").stdout
    assert re.search(rf"EPOCH +CREATED AT +FILES +SIZE +CURRENT\n +1 +{created} +\d+ +{SIZE} +yes", text), text

    target = context.scratch / "target"
    node.cli("backup", "start", str(target), "--recovery-file", str(context.scratch / "recovery"))
    healthy = rf"{re.escape(str(target))}: healthy, lag {DURATION}, restorable until {TIME}"
    eventually(lambda: _fields(node, "status")["Backup"], "the backup is healthy", until=re.compile(healthy).fullmatch)
    node.cli("backup", "drill")
    drill = _fields(node, "status")["Restore drill"]
    assert re.fullmatch(rf"{re.escape(str(target))}: passed, last run at {TIME}", drill), drill
    node.stop()


@pytest.mark.timeout(180)
def test_status_reports_a_failed_node_and_a_lost_quorum(context):
    a, b, c = Cluster(context, 3, SETTINGS).nodes.values()

    def wait_for(health, cluster):
        eventually(
            lambda: _fields(a, "status"), "the summary changes", 60,
            until=lambda fields: (fields["Health"], fields["Cluster"]) == (health, cluster),
        )  # fmt: skip

    wait_for("healthy", "3 of 3 nodes up, quorum available, tolerates 1 more node failure")
    c.kill()
    wait_for("degraded: 1 node down", "2 of 3 nodes up, quorum available, tolerates 0 more node failures")
    b.kill()
    wait_for("not ready: no quorum", "1 of 3 nodes up, quorum lost")


@pytest.mark.timeout(180)
def test_hung_backup_targets_do_not_hide_the_state_of_another_target(context):
    node = context.node(settings=SETTINGS).start()
    serve_webdav(context, context.scratch / "responsive")
    configuration = context.scratch / "rclone.conf"
    # The targets are listed by name, so the responsive one is checked last.
    near = configuration.read_text().replace("[away]", "[near]")
    server = serve_webdav(context, context.scratch / "remote")
    configuration.write_text(configuration.read_text() + near)
    for target in ("away:a", "away:b", "near:c"):
        node.cli("backup", "start", target, "--recovery-file", str(context.scratch / "recovery"))
    eventually(lambda: node.status()["backup"]["healthy"], "all backups are healthy")
    server.send_signal(signal.SIGSTOP)
    # The second call finds the checks of the first call still running.
    for _ in range(2):
        rows = node.status()["backup"]["targets"]
        assert [row.get("unconfirmed") for row in rows] == [True, True, None] and rows[2]["error"] is None, rows
    errors = eventually(
        lambda: [row["error"] for row in node.status()["backup"]["targets"]], "the hung targets have an error", 60,
        until=lambda errors: all(errors[:2]),
    )  # fmt: skip
    assert errors[2] is None, errors
