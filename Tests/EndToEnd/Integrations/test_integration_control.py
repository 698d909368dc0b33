"""Tests of the commands and the console page that list, pause, stop and remove integrations."""

import json
import time
from urllib.parse import urlencode

import pytest

from harness import agents, audit_log, webhooks
from harness.cluster import Cluster
from harness.console import ConsoleCluster
from harness.console_user import HOSTILE_MARKUP, Administrator
from harness.defaults import FEW
from harness.eventually import eventually
from harness.full_disk import CRITICAL_MEGABYTES, DISK_MEGABYTES, LOW_MEGABYTES, fill_disk
from harness.loop_disk import LoopDisk, require
from harness.matrix import Client
from harness.node import SERVER_NAME
from harness.regions import RegionalCluster
from harness.remote_cli import PUBLIC, RemoteUser

MESSAGE = {"text": "The build passed"}


def _run(node, *words):
    return json.loads(node.cli(*words, "--json").stdout)


def _listed(node, field):
    return {one["name"]: one.get(field) for one in _run(node, "integration", "list")["integrations"]}


def _add_assistant(node, name="helper"):
    node.cli("assistant", "add", name, "--url", "http://127.0.0.1:9", "--model", "small")


@pytest.mark.ci
def test_integrations_are_listed_paused_stopped_and_removed(context):
    node = context.node(settings=FEW).start()
    anna, receiver = Client.register(node.port, "anna"), webhooks.Receiver(context)
    room = anna.create_room()
    assert _run(node, "integration", "list") == {"agents_stopped": False, "integrations": [], "grants": []}
    incoming = webhooks.add_incoming(node, "builds", anna, room)
    outgoing = webhooks.add_outgoing(node, "archive", receiver, anna, room)
    _add_assistant(node)
    assert _listed(node, "kind") == {"archive": "outgoing-webhook", "builds": "incoming-webhook", "helper": "assistant"}
    assert set(_listed(node, "health").values()) == {"healthy"}
    shown = _run(node, "integration", "show", "archive")
    assert shown["owner"].startswith("unix:") and shown["account"] == f"@archive:{SERVER_NAME}" and room in shown["rights"][0]
    everything = node.cli("integration", "list", "--json").stdout
    assert not [one for one in (outgoing["secret"], incoming["path"], webhooks.SECRET_PATH) if one in everything]

    # A pause keeps the backlog.
    assert _run(node, "integration", "pause", "archive")["state"] == "paused"
    anna.send(room, "1", "during the pause")
    eventually(lambda: _listed(node, "backlog")["archive"], "the backlog grows")
    assert receiver.bodies() == []
    assert _run(node, "integration", "resume", "archive")["state"] == "active"
    receiver.wait_until(lambda _: receiver.bodies() == ["during the pause"])

    # A stop applies only to agents, and is independent of a pause.
    assert "--all" in node.cli("agent", "stop", check=False).stderr
    assert _listed(node, "state")["helper"] == "active"
    node.cli("agent", "stop", "--all")
    assert _listed(node, "state") == {"archive": "active", "builds": "active", "helper": "stopped"}
    assert "All agents are stopped" in node.cli("integration", "list").stderr
    assert _run(node, "integration", "resume", "helper")["state"] == "stopped"
    node.cli("integration", "pause", "helper")
    node.cli("agent", "resume", "--all")
    assert _listed(node, "state")["helper"] == "paused"

    assert node.cli("integration", "remove", "builds", input="no\n", check=False).returncode == 1
    assert webhooks.post(node, incoming, MESSAGE).status == 200
    node.cli("integration", "remove", "builds", input="yes\n")
    assert webhooks.post(node, incoming, MESSAGE).status == 404
    assert "M_NOT_FOUND" in node.cli("integration", "show", "builds", check=False).stderr
    for action, subject in [("pause", "archive"), ("resume", "archive"), ("remove", "builds")]:
        audit_log.line(node, f"integration.{action}", outcome="succeeded", subject=subject)
    for action in ("agent.stop", "agent.resume"):
        audit_log.line(node, action, outcome="succeeded")


def test_health_names_the_reason_why_a_webhook_cannot_work(context):
    node = context.node(settings=FEW).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    hook = _run(node, "webhook", "add", "builds", "--room", room)
    assert "Ask a member to invite" in _listed(node, "failure")["builds"]
    webhooks.invite(anna, room, hook["account"])
    assert _listed(node, "health") == {"builds": "healthy"}
    node.cli("user", "suspend", "builds")
    assert "suspended" in _listed(node, "failure")["builds"]
    node.cli("user", "unsuspend", "builds")
    anna.set_state(room, "m.room.encryption", {"algorithm": "m.megolm.v1.aes-sha2"})
    assert "end-to-end encrypted" in _listed(node, "failure")["builds"]
    assert _listed(node, "health") == {"builds": "failing"}


def test_grant_is_listed_and_revoked_by_an_administrator(context):
    node = agents.start_node(context)
    anna = Client.register(node.port, "anna")
    agent = agents.Agent(context, node, anna, [anna.create_room()], "chat:read")
    (grant,) = _run(node, "integration", "list")["grants"]
    assert [grant[name] for name in ("user", "client", "scopes", "rooms")] == [anna.user, "Scout", ["chat:read"], 1]
    assert grant["id"] in node.cli("integration", "list").stdout
    assert agents.rpc(node.port, agent.token).status == 200
    node.cli("agent", "revoke", "anna", grant["id"])
    assert agents.rpc(node.port, agent.token).status == 401
    assert _run(node, "integration", "list")["grants"] == []
    assert "M_NOT_FOUND" in node.cli("agent", "revoke", "anna", grant["id"], check=False).stderr
    assert audit_log.line(node, "agent.revoke", outcome="succeeded", subject=anna.user)["actor"].startswith("unix:")


def test_remote_caller_needs_approval_to_add_or_redirect_an_assistant(context):
    node = context.node(settings=FEW | {"server": PUBLIC}).start()
    first, second = (RemoteUser(context, node, name).create_with_role("owner").log_in() for name in ("olga", "otto"))
    arguments = {"name": "helper", "url": "https://model.example.org", "model": "small", "key": "the-secret-key"}
    pending = first.ask("assistant.add", arguments)[1]["result"]
    assert pending["state"] == "pending" and arguments["url"] in pending["action"]
    assert arguments["key"] not in json.dumps([second.json("approval", "list"), audit_log.audit(node, "list")])
    assert second.ask("approval.approve", {"id": pending["id"], "target": "helper"})[1]["ok"]
    assert first.ask("assistant.add", arguments | {"url": "https://other.example.org"})[1]["result"]["state"] == "pending"
    assert first.ask("assistant.add", arguments | {"key": "another-key"})[1]["result"]["state"] == "pending"
    assert second.ask("assistant.add", arguments)[1]["result"]["action"] != pending["action"], "a guess was confirmed"
    assert _listed(node, "state") == {}
    first.ask("assistant.add", arguments)
    assert _listed(node, "state") == {"helper": "active"}

    assert first.ask("assistant.set", {"name": "helper", "daily_requests": 5})[1]["result"]["daily_requests"] == 5
    for name in ("key", "instructions", "model"):
        pending = first.ask("assistant.set", {"name": "helper", name: "other"})[1]["result"]
        assert pending["state"] == "pending" and ("other" in pending["action"]) == (name == "model"), pending
        assert first.ask("assistant.set", {"name": "helper", name: "third"})[1]["result"]["id"] != pending["id"]
    assert second.ask("approval.approve", {"id": pending["id"], "target": "helper"})[1]["ok"]
    # The approval of a new model does not cover a new key.
    change = {"name": "helper", "model": "other"}
    assert first.ask("assistant.set", change | {"key": "other"})[1]["result"]["state"] == "pending"
    assert first.ask("assistant.set", change)[1]["result"]["model"] == "other"
    assert audit_log.line(node, "assistant.add", outcome="succeeded")["arg_key"] == "(concealed)"


@pytest.mark.timeout(180)
def test_pause_takes_effect_on_every_node_within_a_second(context):
    nodes = list(Cluster(context, 3, FEW).nodes.values())
    anna = Client.register(nodes[0].port, "anna")
    hook = webhooks.add_incoming(nodes[0], "builds", anna, anna.create_room())
    for node in nodes:
        assert {webhooks.post(one, hook, MESSAGE).status for one in nodes} == {200}
        node.cli("integration", "pause", "builds")
        # The promise is a deadline, so the test must not poll.
        time.sleep(1)
        assert {webhooks.post(one, hook, MESSAGE).status for one in nodes} == {403}
        node.cli("integration", "resume", "builds")


@pytest.mark.timeout(300)
def test_integration_is_listed_and_paused_while_its_region_is_cut_off(context):
    cluster = RegionalCluster(context, {"eu": 3, "asia": 3}, round_trip_ms=20)
    cluster.set_policy("eu", "zone")
    home, remote = cluster.nodes["eu1"], cluster.nodes["asia1"]
    mei = Client.register(remote.port, "mei")
    room = mei.create_room()
    hook = webhooks.add_incoming(home, "builds", mei, room)
    _add_assistant(home)
    assert webhooks.post(remote, hook, MESSAGE).status == 200

    cluster.cut("asia")
    cluster.wait_until(lambda status: status["nodes_up"] == "3 of 6", home)
    assert _listed(home, "health")["builds"] == "unknown"
    home.cli("integration", "pause", "builds")
    home.cli("agent", "stop", "--all")
    assert _listed(home, "state") == {"builds": "paused", "helper": "stopped"}
    # The remote node still leads the room, but cannot learn of the pause.
    assert webhooks.post(remote, hook, MESSAGE).status == 503
    cluster.heal()
    eventually(lambda: webhooks.post(remote, hook, MESSAGE).status == 403, "the remote node applies the pause", 60)


@pytest.mark.timeout(120)
def test_integrations_are_paused_and_stopped_below_the_critical_disk_reserve(context):
    require()
    disk = LoopDisk(context.scratch / "disk.img", context.scratch / "disk").make(DISK_MEGABYTES)
    storage = {"reserve_low_bytes": LOW_MEGABYTES << 20, "reserve_critical_bytes": CRITICAL_MEGABYTES << 20}
    with disk.mount(), context.node(data=disk.mount_point / "data", settings=FEW | {"storage": storage}) as node:
        node.start()
        for name in ("first", "second", "third"):
            _add_assistant(node, name)
        fill_disk(disk.mount_point, (CRITICAL_MEGABYTES // 2) << 20)
        eventually(lambda: "E-DISK-CRITICAL" in node.log_text(), "the node logs E-DISK-CRITICAL", 30)
        node.cli("integration", "pause", "first")
        node.cli("agent", "stop", "--all")
        node.cli("integration", "remove", "third", "--yes")
        assert _listed(node, "state") == {"first": "paused", "second": "stopped"}
        audit_log.line(node, "agent.stop", outcome="succeeded")


@pytest.mark.timeout(600)
def test_owner_controls_integrations_in_the_console(context):
    console = ConsoleCluster(context, nodes=1)
    node, owner = console.node, Administrator(console)
    owner.open("integrations")
    assert "No integrations" in owner.text and "warbler assistant add" in owner.text
    owner.check("integrations-empty")

    anna, receiver = Client.register(node.port, "anna"), webhooks.Receiver(context)
    room, name = anna.create_room(), "w" * 64
    webhooks.add_outgoing(node, name, receiver, anna, room)
    receiver.status = 500
    anna.send(room, "1", "refused")
    eventually(lambda: _listed(node, "failing_since")[name], "the delivery fails")
    shown = _run(node, "integration", "show", name)
    owner.open("integrations")
    for part in ("Outgoing webhook", "Failing", shown["failure"], shown["rights"][0], shown["owner"], "Backlog\n1"):
        assert part in owner.text, (part, owner.text)
    owner.check("integrations")

    for label, state in [("Pause", "paused"), ("Resume", "active")]:
        owner.act(label)
        assert _listed(node, "state") == {name: state}
        owner.follow("Done")
    assert "does not match" in owner.act("Remove", confirmation="another")
    assert "has been removed" in owner.submit(confirmation=name)
    assert _listed(node, "state") == {}

    _add_assistant(node)
    webhooks.add_incoming(node, "builds", anna, room)
    owner.follow("Done")
    owner.act("Stop all agents")
    assert _listed(node, "state") == {"builds": "active", "helper": "stopped"}
    for language, word in [("de", "Gestoppt"), ("zh", "已停止"), ("en", "Stopped")]:
        owner.open(f"integrations?lang={language}")
        assert word in owner.text
        owner.check(f"integrations-stopped-{language}")
    owner.act("Resume agents")
    assert _listed(node, "state")["helper"] == "active"

    owner.open(f"integrations/pause?{urlencode({'name': HOSTILE_MARKUP})}")
    assert HOSTILE_MARKUP in owner.text and "does not exist" in owner.submit()
    owner.check("integrations-unknown")
    audit_log.line(node, "agent.stop", actor=owner.session.user)
