"""Tests of `warbler appservice`, and of device management by application services (MSC4190)."""

import base64
import json
import os
import socket

import pytest

from harness import audit_log
from harness.admin_api import AdminAPI
from harness.appservices import add_file, add_service, as_user, registration, rotate_tokens, write_registration
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.eventually import eventually
from harness.matrix import Client
from harness.refusals import refusal
from harness.remote_cli import PUBLIC, RemoteUser

V3 = "/_matrix/client/v3"
EVERYONE = {"users": [{"regex": "@.*", "exclusive": False}]}


def _names(node):
    return [one["name"] for one in json.loads(node.cli("integration", "list", "--json").stdout)["integrations"]]


@pytest.mark.ci
def test_registration_is_shown_confirmed_and_audited_without_its_tokens(context):
    node = context.node(settings=FEW).start()
    service = registration("irc", "http://127.0.0.1:9/a-secret-path", unknown={"key": [1]})
    path = str(write_registration(context, service))
    declined = node.cli("appservice", "add", path, input="no\n", check=False)
    assert declined.returncode == 1 and "@irc_.*" in declined.stderr and "Warning" not in declined.stderr
    assert _names(node) == []
    added = node.cli("appservice", "add", path, input="yes\n")
    assert "@irc_.*" in added.stdout and "\nbroad" not in added.stdout and "\nreach" not in added.stdout
    assert _names(node) == ["irc"]
    assert node.cli("appservice", "ping", "irc", check=False).returncode == 1
    assert "@irc_.*" in audit_log.line(node, "appservice.add", outcome="succeeded")["arg_reach"]

    texts = [added.stdout, added.stderr, node.log_text(), node.cli("integration", "show", "irc").stdout]
    texts.append(node.cli("audit", "list", "--json").stdout)
    for secret in (service["as_token"], service["hs_token"], "a-secret-path"):
        assert not [text for text in texts if secret in text]


def test_invalid_registrations_and_taken_namespaces_are_refused(context):
    node = context.node(settings=FEW).start()
    Client.register(node.port, "irc_anna").create_room(room_alias_name="slack_general")
    for name, taken in [("irc", "@irc_anna:"), ("slack", "#slack_general:")]:
        done = add_file(node, write_registration(context, registration(name)), check=False)
        assert "M_EXCLUSIVE" in done.stderr and taken in done.stderr
    path = context.scratch / "invalid.yaml"
    for text in ("", "[", "id: x", "- 1", "a: " + "b" * 70_000):
        path.write_text(text)
        assert "E-ADMIN-ARGUMENT" in add_file(node, path, check=False).stderr, text[:20]
    assert _names(node) == []


def test_remote_caller_needs_approval_for_exactly_one_broad_registration(context):
    node = context.node(settings=FEW | {"server": PUBLIC}).start()
    first, second = (RemoteUser(context, node, name).create_with_role("owner").log_in() for name in ("olga", "otto"))
    api = AdminAPI([node], first.token)

    def add(service, **changes):
        text = json.dumps(service)
        preview = api.ok("appservice.preview", registration=text)
        arguments = {name: preview[name] for name in ("name", "broad", "reach")}
        return api.post("appservice.add", arguments | {"registration": text} | changes)

    assert add(registration("irc"))[0] == 200
    many = {"users": [{"regex": f"@user{number}:chat\\.example\\.org$", "exclusive": False} for number in range(32)]}
    for namespaces in (EVERYONE, many, {"rooms": [{"regex": ".*", "exclusive": True}]}, {"aliases": [{"regex": "#.*", "exclusive": False}]}):
        assert add(registration("wide", namespaces=namespaces))[0] == 202
        assert add(registration("wide", namespaces=namespaces), broad=False)[0] == 400
    for request in second.json("approval", "list")["approvals"]:
        second.cli("approval", "cancel", request["id"])

    puppet = registration("puppet", "https://bridge.example.org", namespaces=EVERYONE)
    status, pending = add(puppet)
    assert status == 202 and "bridge.example.org" in pending["action"] and "@.*" in pending["action"]
    status, reply = second.ask("approval.approve", {"id": pending["id"], "target": "puppet"})
    assert reply["ok"], reply
    assert add(puppet | {"url": "https://attacker.example.org"})[0] == 202
    assert add(puppet | {"url": "https://bridge.example.org/attacker"})[0] == 202
    assert add(puppet | {"as_token": puppet["as_token"] + "0"})[0] == 202
    assert _names(node) == ["irc"]
    assert add(puppet)[0] == 200
    assert audit_log.line(node, "appservice.add", outcome="succeeded", subject="puppet")["approver"] == second.user
    assert api.post("appservice.rotate", {"name": "irc", "registration": json.dumps(registration("irc"))})[0] == 202


def test_rotation_ends_the_old_token_and_its_sessions_on_all_nodes_and_keeps_the_users(context):
    nodes = list(Cluster(context, 3, FEW).nodes.values())
    old = registration("irc")
    add_service(context, nodes[0], old)
    ghost = as_user(nodes[0], old).register_user("irc_carol")
    login = {"type": "m.login.application_service", "identifier": {"type": "m.id.user", "user": ghost.user}}

    def tokens(service):
        return [service["as_token"], as_user(nodes[0], service).post(f"{V3}/login", login)["access_token"]]

    def statuses(candidates):
        clients = [Client(node.port, ghost.user, token) for node in nodes for token in candidates]
        return {client.connection.request("GET", f"{V3}/account/whoami").status for client in clients}

    stolen, new = tokens(old), registration("irc")
    upload = context.cleanup.enter_context(socket.create_connection(("127.0.0.1", nodes[1].port), 10))
    head = f"POST /_matrix/media/v3/upload HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {stolen[1]}\r\n"
    upload.sendall(f"{head}Content-Length: 4\r\n\r\nab".encode())
    assert statuses(stolen) == {200}
    for changes in ({"url": "https://attacker.example.org"}, {"namespaces": EVERYONE}, {"sender_localpart": "x"}):
        assert "Change only these two" in rotate_tokens(context, nodes[1], new | changes, check=False).stderr
    for name in ("as_token", "hs_token"):
        assert "a current token" in rotate_tokens(context, nodes[1], new | {name: old[name]}, check=False).stderr
    other = registration("slack")
    add_service(context, nodes[0], other)
    assert "same id or as_token" in rotate_tokens(context, nodes[1], new | {"as_token": other["as_token"]}, check=False).stderr

    rotate_tokens(context, nodes[1], new)
    upload.sendall(b"cd")
    assert upload.recv(100).startswith(b"HTTP/1.1 401")
    current = tokens(new)
    assert statuses(current) == {200}
    # A session of the old token cannot be relabelled as one of the new token.
    label = len("appservice_") + 64
    assert statuses([current[1][:label] + stolen[1][label:]]) == {401}
    eventually(lambda: statuses(stolen) == {401}, "all nodes refuse the old tokens", 1)
    assert audit_log.line(nodes[0], "appservice.rotate", outcome="succeeded")["subject"] == "irc"
    texts = nodes[0].cli("audit", "list", "--json").stdout + nodes[1].log_text()
    assert new["as_token"] not in texts and new["hs_token"] not in texts


def _master_key(user):
    key = base64.b64encode(os.urandom(32)).decode().rstrip("=")
    return {"master_key": {"user_id": user, "usage": ["master"], "keys": {f"ed25519:{key}": key}}}


def test_service_manages_the_devices_of_its_own_users_but_not_those_of_ordinary_users(context):
    node = context.node(settings=FEW).start()
    anna = Client.register(node.port, "anna")
    service = registration("irc")
    service["namespaces"]["users"] += EVERYONE["users"]
    add_service(context, node, service)
    ghost = as_user(node, service).register_user("irc_carol")
    path = f"{V3}/devices/BRIDGE?user_id={ghost.user}"
    assert [ghost.connection.request("PUT", path, {"display_name": name}).status for name in ("a", "b")] == [201, 200]
    assert [(one["device_id"], one["display_name"]) for one in ghost.get(f"{V3}/devices")["devices"]] == [("BRIDGE", "b")]
    for _ in range(2):
        ghost.post(f"{V3}/keys/device_signing/upload", _master_key(ghost.user))
    ghost.call("DELETE", f"{V3}/devices/BRIDGE", {})
    assert ghost.get(f"{V3}/devices")["devices"] == []

    puppet = as_user(node, service, anna.user)
    anna.post(f"{V3}/keys/device_signing/upload", _master_key(anna.user))
    assert refusal(puppet.put, f"{V3}/devices/BRIDGE", {}).status == 404
    assert refusal(puppet.call, "DELETE", f"{V3}/devices/{anna.device}", {}).status in (401, 403)
    assert refusal(puppet.post, f"{V3}/keys/device_signing/upload", _master_key(anna.user)).status in (401, 403)
    backup = {"algorithm": "m.megolm_backup.v1.curve25519-aes-sha2", "auth_data": {}}
    version = anna.post(f"{V3}/room_keys/version", backup)["version"]
    ghost.post(f"{V3}/room_keys/version", backup)
    for method, path in [
        ("POST", "version"), ("PUT", f"version/{version}"), ("DELETE", f"version/{version}"),
        ("DELETE", f"keys?version={version}"),
    ]:  # fmt: skip
        assert refusal(puppet.call, method, f"{V3}/room_keys/{path}", backup).status == 403
    assert refusal(puppet.get, "/_matrix/client/unstable/org.matrix.msc4140/delayed_events").status == 403
    assert refusal(puppet.post, f"{V3}/logout?device_id={anna.device}", {}).status == 403
    login = {"type": "m.login.application_service", "identifier": {"type": "m.id.user", "user": anna.user}}
    assert refusal(puppet.post, f"{V3}/login", login | {"device_id": anna.device}).status == 403
    assert puppet.post(f"{V3}/login", login | {"device_id": "NEW"})["device_id"] == "NEW"
    assert anna.get(f"{V3}/account/whoami")["device_id"] == anna.device
