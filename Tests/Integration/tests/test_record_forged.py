"""Somebody with root keys writes the record anew on the disks (Tests/Integration/Forger)."""

import json
import shutil
import subprocess

import pytest

from harness.cluster import Cluster
from harness.desk import PUBLIC, Desk
from harness.node import SERVER_NAME, binary

from .test_backups import _shipped
from .test_record_restored import PASSWORD, lines
from .test_snapshots import FEW, restore

LINE = 3
#: What a witness calls each. Behind an end that was cut off, the server's next start has put other lines.
FORGERIES = {"change": "modified", "remove": "removed", "insert": "inserted", "cut": "modified"}


def forge(node, forgery, *more):
    node.stop()
    words = [binary("record-forger"), node.data, node.key, SERVER_NAME, forgery, str(LINE), *more]
    done = subprocess.run(words, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr


def _offline(*words):
    return subprocess.run([binary("warbler"), *words, "--json"], capture_output=True, text=True, timeout=60)


def _same_on_all(cluster):
    for node in cluster.running():
        cluster.wait_until(lambda seen: seen["audit_log"] == "identical on 3 of 3 nodes" and seen["next_step"] == "none", node)


@pytest.mark.timeout(600)
def test_audit_log_forged_on_one_node_is_detected_by_its_peers(context):
    three = Cluster(context, 3, FEW)
    a, b, c = three.nodes.values()
    for name in ("anna", "ben", "cleo"):
        a.create_account(name, PASSWORD)
    truth = lines(c)
    _same_on_all(three)
    assert not any("E-AUDIT-DIVERGED" in node.log_text() for node in (a, b, c))

    def found(text, by=(a, b, c)):
        c.start()
        for node in by:
            three.wait_until(lambda seen: seen["audit_log"] == text and "warbler cluster remove c" in seen["next_step"], node)
            assert node.metric("warbler_audit_divergent_nodes") == 1

    every = [(one, one) for one in FORGERIES]
    for in_rows, in_log in context.pick([("change", "remove"), ("insert", "cut")], every):
        forge(c, in_rows, "--rows-only")
        found(f"the audit log in the state store of c differs from its Raft log, starting at audit entry {LINE}")
        forge(c, in_log)
        found("the audit log of c differs from that of the other nodes")
        # Records that are missing at its end come back from the others.
        forge(c, "truncate")
        found("c started with a truncated audit log", by=(a, b))
        c.stop()
        c.start()
        _same_on_all(three)
        assert lines(c)[: len(truth)] == truth
    assert all("E-AUDIT-DIVERGED" in node.log_text() for node in (a, b))

    # On all disks alike, only a checkpoint from before gives it away.
    before, after = context.scratch / "before", context.scratch / "after"
    a.cli("audit", "export", str(before))
    for node in (a, b, c):
        forge(node, "change")
    for node in (a, b, c):
        node.launch()
    for node in (a, b, c):
        node.wait_ready()
    _same_on_all(three)
    b.cli("audit", "export", str(after))
    assert _offline("audit", "verify", after).returncode == 0
    assert _offline("audit", "verify", after, "--checkpoint", before / "checkpoint").returncode == 2


@pytest.mark.ci
@pytest.mark.timeout(180)
def test_fully_forged_audit_log_is_detected_by_a_checkpoint_a_witness_or_a_backup(context):
    node = context.node(settings={**FEW, "server": PUBLIC}).start()
    auditor = Desk(context, node, "ada").hire("auditor").log_in()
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
        assert _offline("audit", "verify", export).returncode == 0, "the forgery is a poor one"
        assert _offline("audit", "verify", export, "--checkpoint", honest / "checkpoint").returncode == 2
        done = _offline("audit", "verify", export, "--witness", witness)
        assert done.returncode == 2, done
        assert any(f"entry {LINE} was {word}" in one for one in json.loads(done.stdout)["problems"]), done
        assert "E-AUDIT-INCONSISTENT" in auditor.cli("audit", "status").stderr, "the witness says nothing"
        node.stop()
        shutil.rmtree(node.data)
        shutil.copytree(disk, node.data)

    # What was merged at a target stays as it is, and the forger's next checkpoint does not fit it.
    key, target = context.scratch / "recovery", context.scratch / "target"
    node.start().cli("backup", "start", str(target), "--recovery-file", str(key))
    _shipped(node)
    node.stop()
    node.start().create_account("anna", PASSWORD)
    _shipped(node)
    node.stop()
    assert (honest / "checkpoint").read_bytes().split(b"\n")[0] in max((target / "manifests").iterdir()).read_bytes()
    assert _offline("backup", "verify", "--recovery-file", key).returncode == 0
    forge(node, "change")
    node.start().cli("audit", "export", str(context.scratch / "signed"))
    _shipped(node)
    node.stop()
    done = _offline("backup", "verify", "--recovery-file", key)
    assert done.returncode == 2 and "does not match its last signed checkpoint" in done.stderr, done
    new = context.node("new", settings=FEW)
    done = restore(new, key)
    assert done.returncode == 0 and "does not match its last signed checkpoint" in done.stderr, done
    new.start().cli("audit", "export", str(context.scratch / "restored"))
    assert _offline("audit", "verify", context.scratch / "restored", "--witness", witness).returncode == 0
