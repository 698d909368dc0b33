"""The upgrade from release 0.9.0. With WARBLER_PREVIOUS_BIN, the test runs the real programs of that release."""

import json

import pytest

from harness import agents, media, webhooks
from harness.appservices import add_service, as_user, registration, write_registration
from harness.assistant import Assistant
from harness.backups import restore, wait_for_backup
from harness.browser import Browser
from harness.cluster import Cluster
from harness.directories import directory_contents
from harness.doctor import check_ids, run_doctor
from harness.history import page_to_start
from harness.language_model import ScriptedModel
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import Release, free_port
from harness.oauth import App
from harness.remotes import start_minio
from harness.traffic import Traffic
from harness.upgrades import wait_for_upgrade

VERSIONS = {Release.PREVIOUS: "0.9.0", Release.CURRENT: "0.11.0"}


def _json(node, *words):
    return json.loads(node.cli(*words, "--json").stdout)


def _replace(cluster, node, release):
    """Restarts a node with another release, and waits until all nodes report its version."""
    node.cli("cluster", "can-stop", "--wait")
    node.restart_as(release)
    expected = [VERSIONS[one.release] for one in cluster.nodes.values()]
    for observer in cluster.running():
        cluster.wait_until(lambda seen: [one.get("version") for one in seen["nodes"]] == expected, observer)


def _check_integrations_are_refused(context, node, room, model):
    def state():
        return [one["user_id"] for one in _json(node, "user", "list")["users"]], _json(node, "integration", "list")

    before, file = state(), write_registration(context, registration("irc"))
    for words in (
        ("webhook", "add", "alerts", "--room", room),
        ("webhook", "add", "archive", "--room", room, "--url", model.url),
        ("assistant", "add", "helper", "--url", model.url, "--model", "small"),
        ("appservice", "add", str(file), "--yes"),
        ("agent", "stop", "--all"),
    ):
        done = node.cli(*words, check=False)
        assert done.returncode == 1 and "`warbler cluster finalize`" in " ".join(done.stderr.split()), done
    assert state() == before


def _check_integrations_work(context, nodes, anna, room, model):
    """Uses the names that were refused earlier. A name that an earlier attempt had stored would be taken."""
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


def test_agent_cannot_be_connected_until_the_upgrade_is_finalized(context):
    port = free_port()
    settings = agents.mcp_settings(port)
    # The previous release does not know the setting `mcp`.
    node = context.node(settings={"server": settings["server"]}, port=port, release=Release.PREVIOUS).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    node.settings = settings
    node.write_config()
    node.restart_as(Release.CURRENT)
    address = App([port], "PIGEON").address(scope="chat:read", resource=node.url + agents.ENDPOINT)
    refusal = Browser([port]).open(address)
    assert refusal.status == 400 and b"warbler cluster finalize" in refusal.body, refusal.body

    node.cli("cluster", "finalize", "--without-backup")
    agent = agents.Agent(context, node, anna, [room], "chat:read")
    assert [one["room_id"] for one in agent.call("list_rooms")["rooms"]] == [room]


@pytest.mark.ci
def test_single_node_of_the_previous_release_accepts_integrations_after_finalization(context):
    node = context.node(settings={"partitions": {"count": 2}}, release=Release.PREVIOUS).start()
    model = context.cleanup.enter_context(ScriptedModel())
    anna = Client.register(node.port, "anna")
    room = anna.create_room(preset="public_chat")
    node.restart_as(Release.CURRENT)
    _check_integrations_are_refused(context, node, room, model)
    node.cli("cluster", "finalize", "--without-backup")
    _check_integrations_work(context, [node] * 3, anna.clone(), room, model)


@pytest.mark.timeout(240)
def test_integrations_are_refused_until_the_upgrade_from_the_previous_release_is_finalized(context):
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
        wait_for_upgrade(cluster, state=state, feature_level=1, rollback_possible=True, snapshots_paused=False)
        assert "cluster-settings" not in check_ids(run_doctor(node))
        # Node c runs the previous release for the longest time.
        assert "on this node" not in str(cluster.status(c)["config_differences"])
        _check_integrations_are_refused(context, node, room, model)

    for node in reversed(nodes):
        _replace(cluster, node, Release.PREVIOUS)
    wait_for_upgrade(cluster, state="none", feature_level=1)
    traffic.wait_for(10)
    # The previous release decodes every log entry again, and derives the rows that the new release has written.
    for node in nodes:
        node.cli("rebuild")
    anna = anna.clone()
    assert [one["event_id"] for one in page_to_start(anna, room)] == [one["event_id"] for one in events]

    for node in nodes:
        _replace(cluster, node, Release.CURRENT)
    assert _json(a, "cluster", "finalize", "--without-backup")["feature_level"] == 2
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
