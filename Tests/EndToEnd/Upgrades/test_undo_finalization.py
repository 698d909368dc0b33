"""Returns to release 0.9.0 with a restore after the audit log has been truncated, and upgrades again."""

import pytest

from harness.audit_log import audit
from harness.backups import restore, take_restore_point, wait_for_backup
from harness.cluster import Cluster
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import Release
from harness.raft_snapshots import SHORT_SNAPSHOTS, await_snapshots, control_and_audit


@pytest.mark.timeout(300)
def test_previous_release_starts_on_a_restore_from_before_the_finalization(context):
    settings = {"partitions": {"count": 1}, "testing": {**SHORT_SNAPSHOTS["testing"], "truncation_wait_seconds": 600}}
    node = context.node(settings=settings, release=Release.PREVIOUS).start()
    Client.register(node.port, "anna")
    key = context.scratch / "recovery"
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    node.restart_as(Release.CURRENT)
    wait_for_backup(node)
    moment = take_restore_point()
    node.cli("cluster", "finalize")
    Client.register(node.port, "ben")
    node.cli("audit", "keep", "1y", "--shorten")
    await_snapshots(node, partitions=control_and_audit)
    entries = audit(node, "list", "--count", 1000)["entries"]
    wait_for_backup(node)
    node.stop()

    new = context.node("new", settings=settings)
    done = restore(new, key, moment=moment)
    assert done.returncode == 0, done.stderr
    new.start()
    new.restart_as(Release.PREVIOUS)
    assert len(audit(new, "list", "--count", 1000)["entries"]) > len(entries)
    new.cli("rebuild")
    cluster = Cluster(context, 2, settings, first_node=new, release=Release.PREVIOUS)
    cluster.wait_until(lambda status: status["audit_log"] == "identical on 2 of 2 nodes")
    for member in cluster.nodes.values():
        member.cli("rebuild")

    cluster.add("c")
    nodes = list(cluster.nodes.values())
    nodes[1].restart_as(Release.CURRENT)
    room = Client.register(nodes[1].port, "carl").create_room()
    nodes[1].cli("hold", "place", room)
    for member in (nodes[0], nodes[2]):
        member.restart_as(Release.CURRENT)
    eventually(lambda: new.cli("cluster", "finalize", "--without-backup", check=False).returncode == 0, "finalization")
    for member in nodes:
        await_snapshots(member, partitions=control_and_audit)
        assert not list(member.data.glob("divergence*"))
    cluster.wait_until(lambda status: status["audit_log"] == "identical on 3 of 3 nodes")
