"""The upgrade from release 0.10.0. With WARBLER_PREVIOUS_BIN, the test runs the real programs of that release."""

import json

import pytest

from harness import media, webhooks
from harness.appservices import add_service, as_user, registration
from harness.assistant import Assistant
from harness.backups import restore, wait_for_backup
from harness.cluster import Cluster
from harness.directories import directory_contents
from harness.doctor import check_ids, run_doctor
from harness.history import page_to_start
from harness.language_model import ScriptedModel
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import Release
from harness.remotes import start_minio
from harness.traffic import Traffic
from harness.upgrades import wait_for_upgrade

VERSIONS = {Release.PREVIOUS: "0.10.0", Release.CURRENT: "0.11.0"}


def _json(node, *words):
    return json.loads(node.cli(*words, "--json").stdout)


def _replace(cluster, node, release):
    """Restarts a node with another release, and waits until all nodes report its version."""
    node.cli("cluster", "can-stop", "--wait")
    node.restart_as(release)
    expected = [VERSIONS[one.release] for one in cluster.nodes.values()]
    for observer in cluster.running():
        cluster.wait_until(lambda seen: [one.get("version") for one in seen["nodes"]] == expected, observer)


def _check_integrations_work(context, nodes, anna, room, model):
    a, b, c = nodes
    incoming = webhooks.add_incoming(b, "alerts", anna, room)
    receiver = webhooks.Receiver(context)
    webhooks.add_outgoing(c, "archive", receiver, anna, room)
    assert webhooks.post(c, incoming, {"text": "The disk is full"}).status == 200
    receiver.wait_until(lambda _: "The disk is full" in receiver.bodies())

    assistant = Assistant(a, model.url)
    assistant.invite(anna, room)
    assert assistant.ask(anna, room, "my question")["body"] == "Answer to my question"

    service = registration("irc")
    add_service(context, b, service)
    as_user(c, service).register_user("irc_carol").join(room)


@pytest.mark.ci
def test_single_node_of_the_previous_release_has_all_its_features_before_finalization(context):
    node = context.node(settings={"partitions": {"count": 2}}, release=Release.PREVIOUS).start()
    model = context.cleanup.enter_context(ScriptedModel())
    anna = Client.register(node.port, "anna")
    room = anna.create_room(preset="public_chat")
    node.restart_as(Release.CURRENT)
    _check_integrations_work(context, [node] * 3, anna.clone(), room, model)
    assert _json(node, "cluster", "status")["upgrade"]["feature_level"] == 2
    assert _json(node, "cluster", "finalize", "--without-backup")["feature_level"] == 3


@pytest.mark.timeout(240)
def test_cluster_of_the_previous_release_is_upgraded_rolled_back_and_finalized(context):
    cluster = Cluster(context, 3, {"partitions": {"count": 2}}, release=Release.PREVIOUS)
    a, b, c = nodes = cluster.running()
    model = context.cleanup.enter_context(ScriptedModel())
    anna = Client.register(a.port, "anna")
    room = anna.create_room(preset="public_chat")
    events = page_to_start(anna, room)
    traffic = Traffic(a.port, rate=20)

    for node, state in zip(nodes, ("mixed", "mixed", "pending")):
        _replace(cluster, node, Release.CURRENT)
        # The release keeps the row layout, so Raft snapshots continue.
        wait_for_upgrade(cluster, state=state, feature_level=2, rollback_possible=True, snapshots_paused=False)
        assert "cluster-settings" not in check_ids(run_doctor(node))
        # Node c runs the previous release for the longest time.
        assert "on this node" not in str(cluster.status(c)["config_differences"])

    for node in reversed(nodes):
        _replace(cluster, node, Release.PREVIOUS)
    wait_for_upgrade(cluster, state="none", feature_level=2)
    traffic.wait_for(10)
    # The previous release decodes every log entry again, and derives the rows that the new release has written.
    for node in nodes:
        node.cli("rebuild")
    anna = anna.clone()
    assert [one["event_id"] for one in page_to_start(anna, room)] == [one["event_id"] for one in events]

    for node in nodes:
        _replace(cluster, node, Release.CURRENT)
    assert _json(a, "cluster", "finalize", "--without-backup")["feature_level"] == 3
    _check_integrations_work(context, nodes, anna.clone(), room, model)
    # Without a load balancer, the clients repeat their requests until their own node is back.
    traffic.finish([b.port, c.port], allow_failures=True)

    c.stop()
    c.release = Release.PREVIOUS
    before = directory_contents(c.data)
    c.launch()
    assert c.wait_exit() == 78 and "E-NODE-VERSION" in c.log_tail(), c.log_tail()
    assert directory_contents(c.data) == before


@pytest.mark.timeout(240)
def test_both_releases_continue_and_restore_the_remote_backup_of_the_other(context):
    settings, key = {"partitions": {"count": 2}}, context.scratch / "recovery"
    remote = start_minio(context, delay=0)
    node = context.node(settings=settings, release=Release.PREVIOUS).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    node.cli("backup", "start", remote.target, "--recovery-file", str(key))
    wait_for_backup(node)
    for number, (writer, reader) in enumerate([(Release.CURRENT, Release.PREVIOUS), (Release.PREVIOUS, Release.CURRENT)]):
        anna = anna.clone(node.restart_as(writer).port)
        anna.send(room, f"t{number}", f"written by {VERSIONS[writer]}")
        content = media.content(10_000, number)
        uri = media.upload(anna, content)
        wait_for_backup(node)
        # The stored credentials and the recovery file now come from this release too.
        node.cli("backup", "start", remote.target, "--recovery-file", str(key))
        wait_for_backup(node)
        restored = context.node(f"restored{number}", settings=settings, release=reader)
        done = restore(restored, key)
        assert done.returncode == 0, done.stderr
        with anna.clone(restored.start().port) as client:
            assert read_messages(client, room) == read_messages(anna, room)
            assert media.download(client, uri) == content
