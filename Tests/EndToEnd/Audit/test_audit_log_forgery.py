"""Tests in which an attacker with root keys rewrites the audit log on disk.

The forgery tool is in Tests/Support/AuditForger.
"""

import json
import shutil
import subprocess

import pytest

from harness.admin_commands import audit_entries
from harness.backups import restore, wait_for_backup
from harness.cluster import Cluster
from harness.defaults import FEW, PASSWORD
from harness.node import SERVER_NAME, binary
from harness.remote_cli import PUBLIC, RemoteUser

FORGED_ENTRY = 3
#: How a witness reports each forgery. After a cut, the next server start appends other entries.
FORGERIES = {"change": "modified", "remove": "removed", "insert": "inserted", "cut": "modified"}


def forge(node, forgery, *more):
    node.stop()
    command = [binary("audit-forger"), node.data, node.key, SERVER_NAME, forgery, str(FORGED_ENTRY), *more]
    result = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, result.stderr


def _offline(*arguments):
    return subprocess.run([binary("warbler"), *arguments, "--json"], capture_output=True, text=True, timeout=60)


def _wait_until_identical(cluster):
    for node in cluster.running():
        cluster.wait_until(lambda status: status["audit_log"] == "identical on 3 of 3 nodes" and status["next_step"] == "none", node)
        assert cluster.status(node)["audit_verification"] == {"diverged": False, "matching_nodes": 3, "total_nodes": 3}


@pytest.mark.timeout(600)
def test_audit_log_forged_on_one_node_is_detected_by_its_peers(context):
    cluster = Cluster(context, 3, FEW)
    a, b, c = cluster.nodes.values()
    for name in ("anna", "ben", "cleo"):
        a.create_account(name, PASSWORD)
    original_entries = audit_entries(c)
    _wait_until_identical(cluster)
    assert not any("E-AUDIT-DIVERGED" in node.log_text() for node in (a, b, c))

    def assert_detected(text, by=(a, b, c)):
        c.start()
        for node in by:
            cluster.wait_until(lambda status: status["audit_log"] == text and "warbler cluster remove c" in status["next_step"], node)
            assert node.metric("warbler_audit_divergent_nodes") == 1

    every = [(one, one) for one in FORGERIES]
    for in_state_store, in_log in context.pick([("change", "remove"), ("insert", "cut")], every):
        forge(c, in_state_store, "--rows-only")
        assert_detected(f"the audit log in the state store of c differs from its Raft log, starting at audit entry {FORGED_ENTRY}")
        forge(c, in_log)
        assert_detected("the audit log of c differs from that of the other nodes")
        # The node fetches the entries that are missing at the end of its log from its peers.
        forge(c, "truncate")
        assert_detected("c started with a truncated audit log", by=(a, b))
        c.stop()
        c.start()
        _wait_until_identical(cluster)
        assert audit_entries(c)[: len(original_entries)] == original_entries
    assert all("E-AUDIT-DIVERGED" in node.log_text() for node in (a, b))

    # If all nodes have the same forgery, only an earlier checkpoint reveals it.
    before, after = context.scratch / "before", context.scratch / "after"
    a.cli("audit", "export", str(before))
    for node in (a, b, c):
        forge(node, "change")
    for node in (a, b, c):
        node.launch()
    for node in (a, b, c):
        node.wait_ready()
    _wait_until_identical(cluster)
    b.cli("audit", "export", str(after))
    assert _offline("audit", "verify", after).returncode == 3
    assert _offline("audit", "verify", after, "--checkpoint", before / "checkpoint").returncode == 2


@pytest.mark.timeout(180)
def test_fully_forged_audit_log_is_detected_by_a_checkpoint_a_witness_or_a_backup(context):
    node = context.node(settings={**FEW, "server": PUBLIC}).start()
    auditor = RemoteUser(context, node, "ada").create_with_role("auditor").log_in()
    (witness,) = (file.parent for file in auditor.state.rglob("hashes"))
    honest, disk = context.scratch / "honest", context.scratch / "disk"
    assert "E-AUDIT" not in auditor.cli("audit", "export", str(honest)).stderr
    assert _offline("audit", "verify", honest, "--witness", witness).returncode == 0
    node.stop()
    shutil.copytree(node.data, disk)
    for forgery, word in FORGERIES.items():
        forge(node, forgery)
        export = context.scratch / forgery
        node.start().cli("audit", "export", str(export))
        assert _offline("audit", "verify", export).returncode == 3, "the forgery is not self-consistent"
        assert _offline("audit", "verify", export, "--checkpoint", honest / "checkpoint").returncode == 2
        result = _offline("audit", "verify", export, "--witness", witness)
        assert result.returncode == 2, result
        assert any(f"entry {FORGED_ENTRY} was {word}" in one for one in json.loads(result.stdout)["problems"]), result
        assert "E-AUDIT-INCONSISTENT" in auditor.cli("audit", "status").stderr, "the witness reports no inconsistency"
        node.stop()
        shutil.rmtree(node.data)
        shutil.copytree(disk, node.data)

    # Merged objects in a backup target are immutable, so the forger's next checkpoint does not
    # match.
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.start().cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    node.stop()
    node.start().create_account("anna", PASSWORD)
    wait_for_backup(node)
    node.stop()
    assert (honest / "checkpoint").read_bytes().split(b"\n")[0] in max((target / "manifests").iterdir()).read_bytes()
    assert _offline("backup", "verify", "--recovery-file", key).returncode == 0
    forge(node, "change")
    node.start().cli("audit", "export", str(context.scratch / "signed"))
    wait_for_backup(node)
    node.stop()
    result = _offline("backup", "verify", "--recovery-file", key)
    assert result.returncode == 2 and "does not match its last signed checkpoint" in result.stderr, result
    new = context.node("new", settings=FEW)
    result = restore(new, key)
    assert result.returncode == 0 and "does not match its last signed checkpoint" in result.stderr, result
    new.start().cli("audit", "export", str(context.scratch / "restored"))
    assert _offline("audit", "verify", context.scratch / "restored", "--witness", witness).returncode == 0
