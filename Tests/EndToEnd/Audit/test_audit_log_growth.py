"""Tests of the daily allowances of the audit log and of the expiry of its entries."""

import json
import shutil
import subprocess
import time

import pytest

from harness.admin_commands import call_as_root
from harness.audit_log import Rsyslog, audit, line, lines, verify_with_go
from harness.backups import restore, wait_for_backup
from harness.clock import ahead, restart_all
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import binary
from harness.raft_snapshots import SHORT_SNAPSHOTS, await_snapshots, control_and_audit
from harness.remote_cli import PUBLIC, RemoteUser
from harness.wire import Transport

DAY = 86_400


def _paced(client, method, path, body):
    """Sends a request as soon as the rate limits allow."""
    while (response := client.connection.request(method, path, body)).status == 429:
        time.sleep(response.json()["retry_after_ms"] / 1_000)
    assert response.status == 200, response.body


def _verify(export, earlier, status=0):
    command = [binary("warbler"), "audit", "verify", export, "--checkpoint", earlier / "checkpoint", "--json"]
    done = subprocess.run(command, capture_output=True, text=True)
    assert done.returncode == status, done
    return json.loads(done.stdout)


@pytest.mark.timeout(300)
def test_excess_entries_of_an_account_are_summarized_and_survive_a_crash(context):
    nodes = list(Cluster(context, 3, {**FEW, "rate_limits": None, "limits": None}).nodes.values())
    for node in nodes:
        node.add_tls_listener(Transport.TLS)
    # No hour or day ends during the flood.
    offset = 3_600 - int(time.time()) % 3_600
    restart_all(nodes, ahead(context, offset))
    anna = Client.register(nodes[0].port, "anna")
    room = anna.create_room()
    for node in nodes:
        with anna.clone(node.port) as client:
            for number in range(35):
                _paced(client, "PUT", f"/_matrix/client/v3/rooms/{room}/state/m.room.retention", {"max_lifetime": number + 1})
    anna.post("/_matrix/client/v3/logout", {})
    assert line(nodes[0], "logout", actor=anna.user)["device"] == anna.device
    restart_all(nodes, ahead(context, offset + 3_600))

    line(nodes[1], "retention.set-room", actor=anna.user, summary="hour", count="5")
    assert len(lines(nodes[2], "retention.set-room")) == 101


@pytest.mark.timeout(120)
def test_shorter_audit_retention_needs_two_owners(context):
    node = context.node(settings={**FEW, "server": PUBLIC}).start()
    olga, otto = (RemoteUser(context, node, name).create_with_role("owner").log_in() for name in ("olga", "otto"))
    assert "--shorten" in olga.cli("audit", "keep", "1y", check=False).stderr
    adam = RemoteUser(context, node, "adam").create_with_role("administrator").log_in()
    assert "audit.manage" in adam.cli("audit", "keep", "1y", "--shorten", check=False).stderr
    approve = ("approval", "approve", olga.json("audit", "keep", "1y", "--shorten")["id"], "audit-retention")
    assert adam.cli(*approve, check=False).returncode != 0
    otto.cli(*approve)
    assert olga.json("audit", "keep", "90d", "--shorten")["state"] == "pending"
    assert audit(node, "status")["retention"] == "forever"
    assert olga.json("audit", "keep", "1y", "--shorten")["retention"] == "365d"
    line(node, "audit.keep", outcome="succeeded", actor=olga.user, approver=otto.user, arg_period="1y")
    olga.cli("audit", "keep", "2y")
    assert audit(node, "status")["retention"] == "730d"


@pytest.mark.timeout(600)
def test_audit_log_verifies_after_expiry_on_all_nodes_and_after_a_restore(context):
    old, new, forged, key = (context.scratch / name for name in ("old", "new", "forged", "recovery"))
    # The first node writes the entries 200 days ago.
    node = context.node("a", settings=FEW)
    node.wrapper = ahead(context, -200 * DAY)
    room = Client.register(node.start().port, "anna").create_room()
    while call_as_root(node, "audit.status")["result"]["entries"] < 520:
        call_as_root(node, "user.list")
    audit(node, "export", old)
    node.cli("audit", "keep", "90d", "--shorten")

    restart_all([node], [])
    cluster = Cluster(context, 3, FEW, first_node=node)
    nodes = list(cluster.nodes.values())
    assert audit(node, "status")["last_expired_entry"] == 0, "a jump of the clock expired entries"
    node.cli("hold", "place", room)
    restart_all(nodes, ahead(context, 0, uptime_speed=100 * DAY))
    # The second checkpoint follows a minute of attempts to expire entries.
    for _ in range(2):
        size = line(node, "audit.list")["number"]
        eventually(lambda size=size: audit(node, "status")["last_signed_entry"] >= size, "a checkpoint", 120)
    assert audit(node, "status")["last_expired_entry"] == 0, "entries expired during a legal hold"
    node.cli("hold", "lift", room, "--yes")
    line(node, "audit.expire-entries", last_entry="512", days="90")

    assert audit(nodes[1], "list", "--count", 1_000)["entries"][0]["number"] == 513
    assert "has expired" in nodes[1].cli("audit", "show", "512", check=False).stderr
    size = audit(nodes[2], "export", new, "--include-identities")["entries"]
    report = _verify(new, old)
    assert report["expired"] == "entries 1 to 512, after 90 days" and report["last_verified_entry"] > 512
    assert audit(node, "list", "--export", new, "--count", 1_000)["entries"][0]["number"] == 513
    assert verify_with_go(context, new, old / "checkpoint") == size
    shutil.copytree(old, forged)
    (forged / "expired").write_text("256\n")
    assert "no entry records their expiry" in _verify(forged, old, status=2)["problems"][0]

    with Rsyslog(context.scratch / "rsyslog") as receiver:
        for one in nodes:
            one.settings = {**one.settings, **SHORT_SNAPSHOTS, "audit": receiver.settings}
        restart_all(nodes, [])
        eventually(lambda: size in receiver.numbers(), "the remaining entries are forwarded", 60)
        assert min(receiver.numbers()) == 513
    cluster.wait_until(lambda status: status["audit_log"] == "identical on 3 of 3 nodes")
    eventually(lambda: len({call_as_root(one, "log.digest")["result"]["digest"] for one in nodes}) == 1, "equal digests")

    await_snapshots(node, partitions=control_and_audit)
    node.cli("backup", "start", str(context.scratch / "target"), "--recovery-file", str(key))
    wait_for_backup(node)
    for one in nodes:
        one.kill()
    restored = context.node("restored", settings={**FEW, "server": PUBLIC})
    done = restore(restored, key)
    assert done.returncode == 0 and "audit log" not in done.stderr, done.stderr
    assert audit(restored.start(), "status")["retention"] == "90d"
    restored.cli("rebuild")
    cluster.wait_until(lambda status: status["audit_log"] == "identical on 1 of 1 nodes", restored)
    auditor = RemoteUser(context, restored, "ida").create_with_role("auditor").log_in()
    assert "witness" not in auditor.cli("audit", "export", str(context.scratch / "last")).stderr
    assert _verify(context.scratch / "last", old)["expired"] == report["expired"]
