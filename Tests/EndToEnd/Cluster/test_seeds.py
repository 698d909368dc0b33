"""Clusters that form, grow, shrink and replace nodes from a list of seeds and a join secret."""

import secrets
import subprocess

import pytest

from harness import media
from harness.cluster_chat import finish, start_chat
from harness.eventually import eventually
from harness.history import History
from harness.matrix import Client
from harness.node import binary
from harness.seeds import SeededCluster, wait_until_not_ready


def _await_waiting(node, reason):
    """Waits until the node waits for its seeds for this reason, and checks that it created no server."""
    assert "waiting_for_seeds" in wait_until_not_ready(node, reason)
    assert not (node.data / "log").exists()


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_seeds_form_one_cluster_and_an_emptied_first_seed_rejoins_it(context):
    cluster = SeededCluster(context, "abc")
    a, b, c = cluster.nodes.values()
    a.launch(), b.launch()
    _await_waiting(a, f"{cluster.addresses['c']} does not answer")
    c.start(), a.wait_ready(), b.wait_ready()
    cluster.await_members(3)
    a.create_account("anna", "a long password")
    assert "cluster.seeds" in a.cli("cluster", "add", "d", check=False).stderr

    cluster.wipe("a")
    b.kill(), c.kill()
    _await_waiting(a.launch(), "does not answer")
    cluster.start("bc")
    a.wait_ready()
    assert "@anna:" in a.cli("user", "list").stdout
    cluster.await_members(3)


@pytest.mark.timeout(120)
def test_empty_seeds_create_a_server_only_after_a_command(context):
    cluster = SeededCluster(context, "abc", is_new=False)
    for _ in "new volumes", "volumes that are not mounted":
        for node in cluster.nodes.values():
            node.launch()
        for node in cluster.nodes.values():
            _await_waiting(node, "check that their volumes are mounted")
        refused = subprocess.run([binary("warblerd"), "--config", node.config, "--init"], capture_output=True, text=True)
        assert refused.returncode == 78 and cluster.addresses["a"] in refused.stderr, refused
        cluster.permit_creation()
        cluster.await_members(3)
        for name in "abc":
            cluster.wipe(name)


@pytest.mark.timeout(120)
def test_seeds_form_a_cluster_with_root_keys_from_the_environment(context):
    cluster = SeededCluster(context, "abc")
    for node in cluster.nodes.values():
        node.settings["keys"] = {"provider": "env", "variable": "ROOT_KEY"}
        node.wrapper = ["env", f"ROOT_KEY={secrets.token_hex(32)}"]
        node.write_config()
    cluster.start("abc")
    cluster.await_members(3)

    # The recovery restarts the process, which must find the erased variable again.
    a, b, c = cluster.nodes.values()
    a.create_account("anna", "a long password")
    b.kill(), c.kill()
    cluster.wait_until(lambda status: status["quorum"] != "yes", a)
    eventually(
        lambda: a.cli("cluster", "recover", "--yes", "--not-compromised", check=False, timeout=120).returncode == 0,
        "no partition has a quorum, and the node recovers",
        60,
    )
    assert "@anna:" in a.cli("user", "list").stdout


@pytest.mark.timeout(120)
def test_node_with_a_wrong_secret_or_an_unlisted_address_is_refused(context):
    cluster = SeededCluster(context, "ab")
    a, b = cluster.nodes.values()
    cluster.write_secret("b", secrets.token_hex(32))
    a.launch(), b.launch()
    # An answer that is not authenticated does not count as "empty".
    _await_waiting(a, "rejected the join secret")
    cluster.write_secret("b", cluster.secret)
    a.wait_ready(), b.wait_ready()

    members = {node: node.config.read_text() for node in (a, b)}
    a.stop(), b.stop()
    cluster.list_seeds("abc")
    for node, text in members.items():
        node.config.write_text(text)
    cluster.start("ab")
    c = cluster.nodes["c"]
    cluster.write_secret("c", secrets.token_hex(32))
    _await_waiting(c.launch(), "rejected the join secret")
    cluster.write_secret("c", cluster.secret)
    _await_waiting(c, "is not another entry of `cluster.seeds`")
    assert cluster.status(a)["nodes_up"] == "2 of 2"
    assert all(cluster.secret not in node.log_text() for node in (a, b, c))


@pytest.mark.timeout(60)
def test_nodes_with_different_lists_do_not_create_two_clusters(context):
    cluster = SeededCluster(context, "ab")
    a, b = cluster.nodes.values()
    b.settings["cluster"]["seeds"].reverse()
    b.write_config()
    a.launch(), b.launch()
    for node in (a, b):
        _await_waiting(node, "has a different list of seeds")


@pytest.mark.timeout(400)
def test_nothing_is_lost_when_each_volume_is_lost_and_the_cluster_is_scaled(context):
    cluster = SeededCluster(context, "abc")
    cluster.start("abc")
    history = History()
    room, accounts, senders = start_chat(cluster, history)
    content = secrets.token_bytes(1 << 20)
    with Client.register(cluster.nodes["a"].port, "uploader") as uploader:
        upload = media.upload(uploader, content, "application/octet-stream")
    for name in "abc":
        # Readiness is all that an orchestrator waits for.
        cluster.wipe(name)
        cluster.start(name)
        assert any(path.stat().st_size >= len(content) for path in (cluster.nodes[name].data / "media").rglob("*"))
        assert history.wait_for(history.acknowledged + 20, 30)
    cluster.await_members(3)
    with uploader.clone() as client:
        assert media.download(client, upload) == content
    for _ in range(2):
        cluster.list_seeds("abcde")
        for name in "de":
            node = cluster.nodes[name].launch()
            if (node.data / "peers").exists():
                # The node was removed while it was stopped. It destroys its keys and exits.
                node.wait_exit(90)
                node.launch()
        for name in "de":
            cluster.nodes[name].wait_ready()
        cluster.await_members(5)
        cluster.list_seeds("abc")
        cluster.nodes["d"].stop(), cluster.nodes["e"].stop()
        cluster.await_members(3)
    cluster.nodes["a"].kill()
    assert history.wait_for(history.acknowledged + 20, 30)
    finish(cluster, senders, accounts, room, history)


@pytest.mark.timeout(180)
def test_initialised_or_restored_seed_does_not_serve_beside_the_real_cluster(context):
    cluster = SeededCluster(context, "abc")
    cluster.start("abc")
    a, b, _ = cluster.nodes.values()
    snapshot, recovery = context.scratch / "snapshot", context.scratch / "recovery"
    a.cli("snapshot", "export", str(snapshot), "--recovery-file", str(recovery))
    a.create_account("anna", "a long password")
    daemon = [binary("warblerd"), "--config", a.config]

    cluster.wipe("a")
    subprocess.run([*daemon, "--init"], check=True, capture_output=True)
    assert "@anna:" in a.start().cli("user", "list").stdout

    cluster.wipe("a")
    subprocess.run([*daemon, "--restore", recovery, "--from", snapshot], check=True, capture_output=True)
    assert cluster.addresses["b"] in wait_until_not_ready(a.launch(), "seed_conflict")
    assert b.status()["ready"]
    # An empty node must not side with the restored data.
    cluster.wipe("b")
    _await_waiting(b.launch(), "Cannot join the cluster yet")


@pytest.mark.timeout(240)
def test_retired_node_that_returns_before_its_removal_is_a_full_member_again(context):
    cluster = SeededCluster(context, "abc")
    cluster.start("abc")
    cluster.nodes["c"].stop()
    # Node d never starts, so nothing can take over the vote of c.
    cluster.list_seeds("abd")
    cluster.wait_until(lambda seen: any(node["name"].startswith("retired-") for node in seen["nodes"]))
    cluster.list_seeds("abc")
    cluster.start("c")
    cluster.wait_until(lambda seen: [node["state"] for node in seen["nodes"]] == ["up"] * 3)
    assert not any(node["name"].startswith("retired-") for node in cluster.await_members(3)["nodes"])
