"""A cluster goes on with the next release: all stop, all start."""

import os
import subprocess
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.cluster import Cluster
from harness.history import History
from harness.matrix import Client
from harness.people import finish, talk

from .test_backups import _shipped
from .test_record_restored import PASSWORD, lines
from .test_snapshots import FEW, restore, told

ROOT = Path(__file__).resolve().parents[3]


def _build_before(context):
    """The programs of the commit before, in a folder."""
    if folder := os.environ.get("WARBLER_BEFORE"):
        return folder
    checkout = context.scratch / "before"
    subprocess.run(["git", "clone", "-q", str(ROOT), str(checkout)], check=True)
    subprocess.run(["git", "checkout", "-q", "HEAD~1"], cwd=checkout, check=True)
    subprocess.run(["Deploy/build", "server"], cwd=checkout, check=True)
    return str(checkout / ".build-server")


@contextmanager
def _release(folder):
    """Nodes that start meanwhile are of another release."""
    now = os.environ.get("WARBLER_BIN")
    os.environ["WARBLER_BIN"] = folder
    try:
        yield
    finally:
        if now is None:
            del os.environ["WARBLER_BIN"]
        else:
            os.environ["WARBLER_BIN"] = now


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_cluster_keeps_all_data_across_an_upgrade(context):
    before = _build_before(context)
    with _release(before):
        cluster = Cluster(context, 3, {"partitions": {"count": 8}})
        history = History()
        room, accounts, talkers = talk(cluster, history)
        assert history.wait_for(200, 60), "nobody is answered"
        nodes = list(cluster.nodes.values())
        for node in nodes:
            node.stop()
    for node in nodes[1:]:
        node.launch()
    for node in nodes[1:]:
        node.wait_ready()
    nodes[1].create_account("meanwhile", PASSWORD)
    recorded = lines(nodes[2])
    # The founder comes late.
    assert recorded and lines(nodes[0].start())[: len(recorded)] == recorded
    so_far = history.acknowledged
    assert history.wait_for(so_far + 200, 60), "nobody is answered after the upgrade"
    cluster.wait_until(lambda seen: seen["failure_tolerance"] == 1)
    cluster.wait_until(lambda seen: seen["audit_log"] == "identical on 3 of 3 nodes")
    finish(cluster, talkers, accounts, room, history)
    context.note(f"{so_far} acknowledged before, {history.acknowledged - so_far} after")


@pytest.mark.long
@pytest.mark.timeout(3600)
def test_node_backup_and_snapshot_work_after_an_upgrade(context):
    key, target, file = (context.scratch / name for name in ("recovery", "target", "snapshot"))
    backup = ["backup", "start", str(target), "--recovery-file", str(key)]
    with _release(_build_before(context)):
        node = context.node("old", settings=FEW).start()
        anna = Client.register(node.port, "anna")
        room = anna.create_room()
        anna.send(room, "t", "said before")
        said = told(anna, room)
        node.cli(*backup)
        node.cli("snapshot", "export", str(file), "--recovery-file", str(key))
        _shipped(node)
        node.stop()

    def restored(name, place):
        new = context.node(name, settings=FEW)
        done = restore(new, key, place)
        assert done.returncode == 0, done.stderr
        assert told(anna.twin(new.start().port), room) == said and lines(new, "cluster.restore")
        return new

    restored("from-snapshot", file).stop()
    other = restored("from-backup", target)
    # Each has begun a record of its own, and ships it where the release before left off.
    for number, one in enumerate((node.start(), other)):
        one.cli(*backup)
        one.create_account("ben", PASSWORD)
        recorded = lines(one)
        _shipped(one)
        one.stop()
        assert lines(restored(f"again{number}", target))[: len(recorded)] == recorded
