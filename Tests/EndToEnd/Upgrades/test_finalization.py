"""The finalization of an upgrade: its preconditions, both phases, the automatic variant, and what operators see."""

import json
import random
import shutil
import time

import pytest

from harness.audit_log import line, lines
from harness.backups import wait_for_backup
from harness.cluster import Cluster
from harness.console import CONSOLE, ConsoleCluster
from harness.corruption import await_repair, corrupt_snapshot
from harness.defaults import FEW
from harness.directories import directory_contents
from harness.eventually import eventually
from harness.fixtures import recorded_level
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import NotReady, Release
from harness.raft_snapshots import SHORT_SNAPSHOTS, await_snapshots, stop_after_compactions

AUTO_SECONDS = 6
AUTOMATIC = {**FEW, "testing": {"auto_finalize_seconds": AUTO_SECONDS}}


def _await_upgrade(cluster, node=None, **expected):
    """Waits until the `upgrade` section of the cluster status has the given values, and returns the section."""
    return cluster.wait_until(lambda seen: expected.items() <= seen["upgrade"].items(), node)["upgrade"]


def _await_blocker(cluster, text):
    cluster.wait_until(lambda seen: text in seen["upgrade"].get("auto_finalize_blocked_by", ""))


def _upgrade_all(cluster):
    for node in cluster.nodes.values():
        node.restart_as(Release.NEXT)
    _await_upgrade(cluster, state="pending")


def _recorded_levels(cluster):
    return [recorded_level(node) for node in cluster.nodes.values()]


def _finalize(node, *flags):
    return json.loads(node.cli("cluster", "finalize", "--json", *flags).stdout)


def _refusal(node, *flags):
    done = node.cli("cluster", "finalize", *flags, check=False)
    assert done.returncode == 1 and "E-CLUSTER-UPGRADE" in done.stderr, done.stdout + done.stderr
    return " ".join(done.stderr.split())


def _back_up(context, node):
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(context.scratch / "recovery"))
    wait_for_backup(node)


def _assert_not_finalized_when_due(cluster):
    """Observes the cluster for long enough that an automatic finalization would have happened."""
    end = time.monotonic() + 3 * AUTO_SECONDS
    while time.monotonic() < end:
        assert set(_recorded_levels(cluster)) == {3}
        time.sleep(0.2)


@pytest.mark.timeout(300)
def test_finalization_needs_the_new_release_everywhere_and_a_backup(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    assert cluster.status()["upgrade"] == {
        "state": "none", "feature_level": 3, "available_level": 3, "snapshots_paused": False,
    }  # fmt: skip
    assert "nothing to finalize" in a.cli("cluster", "finalize").stdout

    for node in (a, b):
        node.restart_as(Release.NEXT)
    # A node of the old release shows the same state and gives the same refusal.
    for node in (a, c):
        _await_upgrade(cluster, node, state="mixed", available_level=3, snapshots_paused=True, rollback_possible=True)
        cluster.wait_until(lambda seen: [each.get("version") for each in seen["nodes"]] == ["0.11.1-test"] * 2 + ["0.11.0"], node)
        assert "Node c still runs version 0.11.0" in _refusal(node, "--without-backup")
    assert "snapshots and log truncation are paused" in c.cli("cluster", "status").stdout

    c.restart_as(Release.NEXT)
    _await_upgrade(cluster, state="pending", feature_level=3, available_level=4)
    _await_blocker(cluster, "No backup is up to date")
    assert "warbler cluster finalize" in cluster.status()["next_step"]
    assert "--without-backup" in _refusal(b)
    assert _recorded_levels(cluster) == [3, 3, 3] and a.metric("warbler_feature_level") == 3

    _back_up(context, a)
    assert 86_000 < cluster.status()["upgrade"]["auto_finalize_in_seconds"] <= 86_400
    result = _finalize(b)
    assert (result["finalized"], result["feature_level"]) == (True, 4)
    assert _recorded_levels(cluster) == [4, 4, 4]
    for node in (a, b, c):
        _await_upgrade(cluster, node, state="none", feature_level=4, snapshots_paused=False)
        assert node.metric("warbler_feature_level") == 4
    assert not _finalize(c)["finalized"]

    line(a, "cluster.feature-level", before="3", after="4", version="0.11.1-test", trigger="command")
    assert len(lines(a, "cluster.feature-level")) == 1
    line(a, "cluster.finalize", outcome="failed", code="E-CLUSTER-UPGRADE", arg_without_backup="true")
    line(a, "cluster.finalize", outcome="succeeded")
    assert {entry["version"] for entry in lines(a, "node.start")} == {"0.11.0", "0.11.1-test"}

    # A new node records the cluster's level before its first start.
    cluster.release = Release.NEXT
    d = cluster.make("d")
    assert cluster.join(d, cluster.token("d")).returncode == 0
    assert (d.data / "identity").read_text().endswith("\nlevel 4\n")


@pytest.mark.timeout(300)
def test_every_node_must_record_the_level_and_then_refuses_the_old_release(context):
    # The second of two nodes is a learner, so the cluster has a quorum without it.
    cluster = Cluster(context, 2, FEW)
    a, b = cluster.nodes.values()
    _upgrade_all(cluster)

    b.stop()
    _await_blocker(cluster, "Node b is down")
    assert "warbler cluster replace b" in _refusal(a, "--without-backup")
    assert _recorded_levels(cluster) == [3, 3]

    # Node b cannot write its identity file, so the first phase remains incomplete.
    (b.data / "identity.part").mkdir()
    b.start()
    _await_blocker(cluster, "No backup is up to date")
    assert "Node b did not record feature level 4" in _refusal(a, "--without-backup")
    assert _recorded_levels(cluster) == [4, 3]
    _await_upgrade(cluster, state="pending", feature_level=3, rollback_possible=False)
    assert "finalization is incomplete" in cluster.status()["next_step"]

    (b.data / "identity.part").rmdir()
    assert _finalize(a, "--without-backup")["finalized"]
    assert _recorded_levels(cluster) == [4, 4]

    b.stop()
    b.release = Release.CURRENT
    before = directory_contents(b.data)
    b.launch()
    assert b.wait_exit() == 78 and "E-NODE-VERSION" in b.log_tail(), b.log_tail()
    for done in (b.offline("log.verify"), b.offline("rebuild"), cluster.join(b, cluster.token("c"))):
        assert done.returncode == 78 and "is at feature level 4" in done.stderr, done.stdout + done.stderr
    assert directory_contents(b.data) == before
    b.release = Release.NEXT
    b.start()


@pytest.mark.timeout(300)
def test_single_node_finalizes_by_itself_only_with_a_backup(context):
    cluster = Cluster(context, 1, AUTOMATIC)
    node = cluster.nodes["a"]
    _upgrade_all(cluster)
    _await_blocker(cluster, "No backup is up to date")
    _assert_not_finalized_when_due(cluster)

    _back_up(context, node)
    _await_upgrade(cluster, state="none", feature_level=4)
    line(node, "cluster.feature-level", trigger="automatic")


@pytest.mark.timeout(300)
def test_one_node_switches_automatic_finalization_off_and_a_restart_resets_the_wait(context):
    cluster = Cluster(context, 3, AUTOMATIC)
    c = cluster.nodes["c"]
    _back_up(context, c)
    c.settings = {**AUTOMATIC, "cluster": {"auto_finalize": False}}
    c.write_config()
    _upgrade_all(cluster)
    _await_blocker(cluster, "`cluster.auto_finalize` is false on node c")
    _assert_not_finalized_when_due(cluster)

    c.settings = AUTOMATIC
    c.write_config()
    c.stop()
    restarted = time.monotonic()
    c.start()
    eventually(lambda: 4 in _recorded_levels(cluster), "the finalization begins")
    assert time.monotonic() - restarted > AUTO_SECONDS
    _await_upgrade(cluster, state="none", feature_level=4)
    assert _recorded_levels(cluster) == [4, 4, 4]


@pytest.mark.timeout(300)
def test_console_follows_an_upgrade_in_every_language(context):
    console = ConsoleCluster(context, 2)
    owner = console.sign_in("owner")
    a, b = console.nodes.values()

    def shows(window, *texts):
        eventually(lambda: window.text, f"the page shows {texts}", until=lambda seen: all(text in seen for text in texts))

    window = console.window(owner, "cluster")
    shows(window, "Feature level 3")
    b.restart_as(Release.NEXT)
    shows(window, "The nodes run different versions", "log truncation are paused", "still runs version 0.11.0")
    console.look(window, "upgrade-mixed")

    # The browser reports the requests that fail while its node restarts.
    window.open("about:blank")
    a.restart_as(Release.NEXT)
    _back_up(context, a)
    console.wait_until(lambda seen: "auto_finalize_in_seconds" in seen["upgrade"])
    for language, text in [("en", "Not finalized"), ("de", "Nicht finalisiert"), ("zh", "尚未最终确认")]:
        window = console.window(owner, "cluster", language=language, width=390 if language == "de" else 1280)
        shows(window, text, "sudo warbler cluster finalize")
        console.look(window, f"upgrade-pending-{language}")

    _finalize(a)
    window = console.window(owner, "cluster")
    shows(window, "Feature level 4")
    assert "Upgrade in progress" not in window.text
    line(a, "cluster.feature-level")
    window.open(f"{CONSOLE}/audit")
    shows(window, "Finalize upgrade", "Raise feature level")


def test_finalization_succeeds_on_a_critically_full_disk(context):
    node = context.node("one", settings=FEW).start()
    node.stop()
    node.settings = {**FEW, "storage": {"reserve_low_bytes": 1 << 39, "reserve_critical_bytes": 1 << 38}}
    node.write_config()
    node.release = Release.NEXT
    node.launch()
    eventually(lambda: "E-DISK-LOW" in node.cli("user", "create", "anna", "--generate-password", check=False).stderr, "the disk is full")
    assert _finalize(node, "--without-backup")["finalized"]


@pytest.mark.timeout(240)
def test_partition_that_the_upgrade_put_out_of_service_prevents_finalization(context):
    node = context.node("one", settings={"partitions": {"count": 1}, "testing": SHORT_SNAPSHOTS["testing"]}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(60):
        anna.send(room, f"t{number}", random.randbytes(30_000).hex())
    await_snapshots(node)
    messages = read_messages(anna, room)
    stop_after_compactions(node)
    # The new release cannot build its rows from a corrupt Raft snapshot, but the old rows are intact.
    table = corrupt_snapshot(node)
    node.release = Release.NEXT
    node.launch()
    eventually(lambda: "out of service on node" in node.cli("cluster", "status", check=False).stdout, "the status names the obstacle", 60)
    assert "out of service" in _refusal(node, "--without-backup")
    node.stop()
    node.release = Release.CURRENT
    await_repair(node, table)
    assert read_messages(anna.clone(), room) == messages


@pytest.mark.timeout(240)
def test_log_repair_that_needs_the_new_row_layout_ends_the_rollback(context):
    node = context.node("one", settings={"partitions": {"count": 1}, "testing": SHORT_SNAPSHOTS["testing"]}).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    for number in range(60):
        anna.send(room, f"t{number}", random.randbytes(30_000).hex())
    await_snapshots(node)
    messages = read_messages(anna, room)
    node.stop()
    # Without the old rows, only rows of the new layout can replace the corrupt Raft snapshot.
    shutil.rmtree(node.data / "state")
    node.release = Release.NEXT
    node.start().stop()
    corrupt_snapshot(node)
    (node.data / "mark").unlink()
    node.cli("log", "accept-loss", "--config", str(node.config), "--confirm-loss", "watermark", "--keep-sessions")
    node.release = Release.CURRENT
    with pytest.raises(NotReady, match="feature level"):
        node.start()
    node.release = Release.NEXT
    assert read_messages(anna.clone(node.start().port), room) == messages
    assert json.loads(node.cli("cluster", "status", "--json").stdout)["upgrade"]["feature_level"] == 4
