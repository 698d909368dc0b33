"""Tests of `warbler cluster can-stop --wait`, `warbler cluster check` and `warbler doctor --advisories`."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from harness.cluster import Cluster
from harness.eventually import eventually
from harness.haproxy import Balancer
from harness.matrix import Client, Refused
from harness.node import Release, binary, free_port
from harness.sites import Certificate
from harness.traffic import Traffic

SETTINGS = {"partitions": {"count": 4}, "testing": {"balance_seconds": 2}}
CHECK = ["cluster", "check", "--observe", "3", "--timeout", "90", "--json"]
CAN_STOP = ["cluster", "can-stop", "--wait", "--json", "--timeout"]


def _check(node):
    return node.cli(*CHECK, check=False, timeout=120)


@contextmanager
def _in_background(node, *words):
    command = [*node.release.command("warbler"), *words, "--socket", node.socket]
    with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def _await_progress(process, text):
    assert any(text in line for line in process.stderr), f"the command ended without reporting {text!r}"


def _upgrade(nodes, release):
    """Upgrades one node after another, as a script does. Rolls back and returns the first node that fails."""
    for node in nodes:
        node.cli(*CAN_STOP, "50")
        previous = node.release
        node.stop()
        node.release = release
        node.launch()
        result = _check(node)
        if result.returncode != 0:
            assert result.returncode == 1 and "status 500 or 503" in result.stderr and "roll back" in result.stderr, result
            node.restart_as(previous)
            node.cli(*CHECK, timeout=120)
            return node
        assert node.status()["cluster"]["partitions_led"] > 0
    return None


@pytest.mark.timeout(400)
def test_broken_release_is_stopped_at_the_first_node_and_a_good_one_is_not(context):
    cluster = Cluster(context, 3, SETTINGS)
    nodes = list(cluster.nodes.values())
    version = nodes[0].status()["version"]
    with Balancer(context, nodes, free_port()) as balancer:
        eventually(balancer.responds, "the load balancer responds")
        traffic = Traffic(balancer.port, rate=50)
        traffic.wait_for(50)
        others = [node.pid for node in nodes[1:]]
        assert _upgrade(nodes, Release.BROKEN) is nodes[0]
        assert [node.pid for node in nodes[1:]] == others
        assert [node.status()["version"] for node in nodes] == [version] * 3
        traffic.wait_for(100)

        failures = len(traffic.failures)
        assert _upgrade(nodes, Release.NEXT) is None
        assert version not in [node.status()["version"] for node in nodes]
        traffic.finish(ports=[node.port for node in nodes], allow_failures=True)
        assert traffic.failures[failures:] == [], "requests failed after the rollback"
    context.note(traffic.summary())


@pytest.mark.parametrize("has_tls", [False, True])
def test_check_detects_a_broken_release_on_an_idle_single_node(context, has_tls):
    node = context.node("single")
    if has_tls:
        certificate = Certificate(context.scratch, ["chat.example.org"], days=90)
        files = {"tls_certificate_file": str(certificate.chain), "tls_key_file": str(certificate.key)}
        node.listen.insert(0, {"address": "0.0.0.0", "port": free_port(), **files})
        node.write_config()
    node.start()
    assert node.cli("cluster", "can-stop", check=False).returncode == 1
    assert "interrupts the service" in json.loads(node.cli(*CAN_STOP, "20").stdout)["warning"]
    assert _upgrade([node], Release.BROKEN) is node


def test_check_waits_for_the_start_and_fails_if_the_node_exits(context):
    node = context.node("single")
    result = node.cli("cluster", "check", "--timeout", "1", "--json", check=False)
    assert result.returncode == 1 and json.loads(result.stdout)["healthy"] is False, result
    with _in_background(node, "cluster", "check") as check:
        _await_progress(check, "cannot connect")
        node.start()
        _await_progress(check, "Observing")
        node.kill()
        _await_progress(check, "stopped responding")
        assert check.wait() == 1


def test_user_cannot_fail_the_check_with_a_sync_token_from_the_future(context):
    node, ahead = (context.node(name, settings={"partitions": {"count": 1}}).start() for name in ("single", "ahead"))
    Client.register(node.port, "mallory")
    twin = Client.register(ahead.port, "mallory")
    for _ in range(20):
        twin.create_room()
    token = twin.sync()["next_batch"]

    with _in_background(node, "cluster", "check", "--observe", "5") as check:

        def attack(_):
            with Client.login(node.port, "mallory") as client:
                while check.poll() is None:
                    with pytest.raises(Refused) as refusal:
                        client.sync(token, full_state=True)
                    assert refusal.value.status == 400

        with ThreadPoolExecutor(4) as pool:
            list(pool.map(attack, range(4)))
        assert check.returncode == 0, check.stderr.read()


@pytest.mark.timeout(200)
def test_can_stop_waits_for_every_other_node_and_a_learner_need_not_lead(context):
    cluster = Cluster(context, 2, SETTINGS)
    voter, learner = cluster.nodes.values()
    assert "warning" in json.loads(voter.cli(*CAN_STOP, "50", "--no-lease").stdout)
    assert "warning" not in json.loads(learner.cli(*CAN_STOP, "50", "--no-lease").stdout)
    result = _check(learner)
    assert result.returncode == 0 and "it is a learner" in result.stderr, result
    result = voter.cli(*CAN_STOP, "600", "typo", check=False)
    assert result.returncode == 1 and "does not exist" in result.stderr, result

    cluster.add("c")
    cluster.wait_until(lambda status: status["failure_tolerance"] == 1)
    spare = cluster.add("d")
    spare.stop()
    # The three voters are up, so only the stricter check refuses.
    eventually(lambda: voter.cli("cluster", "can-stop", check=False).returncode == 0, "a voter can stop")
    result = voter.cli(*CAN_STOP, "1", check=False)
    assert result.returncode == 1 and "node d is down" in result.stderr, result
    voter.cli(*CAN_STOP, "50", "d", "--no-lease")
    with _in_background(voter, *CAN_STOP, "60") as waiting:
        _await_progress(waiting, "node d is down")
        spare.start()
        assert json.loads(waiting.communicate()[0])["can_stop"] is True


@pytest.mark.timeout(300)
def test_only_one_of_two_simultaneous_calls_gets_the_stop_lease(context):
    cluster = Cluster(context, 3, SETTINGS)
    nodes = cluster.nodes

    def assert_held_by(holder, other):
        result = nodes[other].cli(*CAN_STOP, "3", check=False)
        assert result.returncode == 1 and f"node {holder} holds the stop lease" in result.stderr, result
        assert "E-ADMIN-BUSY" in result.stderr, result

    def release(name):
        return json.loads(nodes["a"].cli("cluster", "can-stop", name, "--release", "--json").stdout)["released"]

    for node in nodes.values():
        node.cli(*CAN_STOP, "50", "--no-lease")
    with ThreadPoolExecutor(2) as pool:
        statuses = dict(pool.map(lambda name: (nodes[name].cli(*CAN_STOP, "5", check=False).returncode, name), "bc"))
    assert set(statuses) == {0, 1}
    winner, loser = statuses[0], statuses[1]
    assert nodes[loser].cli("cluster", "can-stop", check=False).returncode == 1
    result = nodes["a"].cli("cluster", "remove", loser, "--yes", check=False)
    assert result.returncode == 1 and f"node {winner} holds the stop lease" in result.stderr, result

    # The holder can repeat the command, and the lease survives the restart of another node.
    assert json.loads(nodes["a"].cli(*CAN_STOP, "50", winner).stdout)["lease_expires_at"]
    assert not release(loser)
    nodes["a"].restart_as(Release.CURRENT)
    assert_held_by(winner, "a")

    with _in_background(nodes[loser], *CAN_STOP, "90", "--keep-lease") as waiting:
        _await_progress(waiting, "holds the stop lease")
        nodes[winner].restart_as(Release.CURRENT)
        assert waiting.wait() == 0
    nodes[loser].restart_as(Release.CURRENT)
    assert_held_by(loser, winner)
    assert release(loser)
    nodes[winner].cli(*CAN_STOP, "50")


def test_doctor_compares_the_real_sbom_with_advisories(context):
    sbom, advisories = context.scratch / "sbom.json", context.scratch / "advisories.json"
    script = Path(__file__).resolve().parents[3] / "Deploy/sbom.py"
    sbom.write_bytes(subprocess.check_output([sys.executable, script, "cyclonedx", Path(binary("warbler")).parent]))

    def doctor(*words):
        command = [binary("warbler"), "doctor", "--advisories", advisories, "--sbom", sbom, *words]
        return subprocess.run(command, capture_output=True, text=True)

    def record(name, package, fixed):
        ranges = [{"type": "SEMVER", "events": [{"introduced": "0"}, {"fixed": fixed}]}]
        return {"id": name, "affected": [{"package": package, "ranges": ranges}]}

    result = doctor()
    assert result.returncode == 3 and f"{advisories}: the file does not exist" in result.stderr, result
    with advisories.open("wb") as file:
        file.truncate((64 << 20) + 1)
    assert "too large" in doctor().stderr

    nio = {"ecosystem": "SwiftURL", "name": "github.com/apple/swift-nio"}
    records = [
        record("FIXED", nio, "2.0.0"),
        record("NIO", nio, "999.0.0"),
        record("OWN", {"purl": "pkg:generic/warbler"}, "999.0.0"),
        record("COMMIT", {"purl": "pkg:github/google/boringssl"}, "999.0.0"),
    ]
    advisories.write_text(json.dumps({"vulns": records}))
    result = doctor("--json")
    report = json.loads(result.stdout)
    found = {key: [one["id"] for one in report[key]] for key in ("findings", "skipped", "passed")}
    assert (result.returncode, found) == (2, {"findings": ["NIO", "OWN"], "skipped": ["COMMIT"], "passed": ["FIXED"]})
    assert doctor("--ignore", "NIO", "--ignore", "OWN").returncode == 3
    result = doctor("--ignore", "NIO", "--ignore", "OWN", "--ignore", "COMMIT")
    assert result.returncode == 0 and "Not checked" in result.stdout and "librocksdb" in result.stdout, result
