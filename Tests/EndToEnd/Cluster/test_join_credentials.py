"""Join tokens and the join secret end when a node is compromised, and refused attempts are recorded."""

import time

import pytest

from harness.audit_log import lines
from harness.backups import restore, wait_for_backup
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.seeds import SeededCluster, wait_until_not_ready


@pytest.mark.timeout(200)
def test_refused_join_token_is_logged_and_audited(context):
    cluster = Cluster(context, 1, FEW)
    node = cluster.nodes["a"]
    token = cluster.token("b")
    node.cli("cluster", "token", "revoke", "b")
    assert "E-JOIN-REFUSED" in cluster.join(cluster.make("b"), token).stderr
    assert "rejected a join request" in node.log_text()
    # Counted events are recorded after their minute has ended.
    eventually(lambda: lines(node, "cluster.join", outcome="denied"), "the refusal is audited", 150)


@pytest.mark.ci
def test_join_token_survives_a_routine_rotation_but_not_a_compromise(context):
    cluster = Cluster(context, 1, FEW)
    node, other = cluster.nodes["a"], cluster.make("b")
    token = cluster.token("b")
    node.cli("keys", "rotate", "--cluster", "--compromised", "--yes")
    assert "E-JOIN-REFUSED" in cluster.join(other, token).stderr
    token = cluster.token("b")
    node.cli("keys", "rotate", "--cluster")
    done = cluster.join(other, token)
    assert done.returncode == 0, done.stderr


@pytest.mark.timeout(400)
def test_stolen_join_secret_admits_no_node_even_after_a_restore(context):
    cluster = SeededCluster(context, "abc")
    cluster.start("abc")
    cluster.await_members(3)
    first, thief = cluster.nodes["a"], cluster.nodes["c"]
    recovery = context.scratch / "recovery"
    first.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(recovery))
    wait_for_backup(first)
    second = int(time.time()) + 1
    eventually(lambda: time.time() > second + 1, "the restore point has passed")
    before = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second))
    name = next(peer.name for peer in thief.peers().values() if peer.address == cluster.addresses["c"])
    cluster.wipe("c")
    first.cli("cluster", "remove", name, "--compromised", "--yes", "--recovery-file", str(recovery), timeout=120)
    wait_until_not_ready(thief.launch(), "join secret was revoked")
    wait_for_backup(first)

    for name in "abc":
        cluster.wipe(name)
    done = restore(first, recovery, moment=before)
    assert done.returncode == 0, done.stdout + done.stderr
    first.start()
    wait_until_not_ready(thief.launch(), "join secret was revoked")

    secret = first.cli("keys", "rotate", "--join-secret").stdout.strip()
    for name in "ab":
        cluster.write_secret(name, secret)
    cluster.start("b")
    wait_until_not_ready(thief, "rejected the join secret")
