"""Tests of `warbler appservice update`."""

import json

from harness import audit_log
from harness.admin_api import AdminAPI
from harness.appservice_recorder import Recorder, start_recorder
from harness.appservices import add_service, as_user, registration, update_file, write_registration
from harness.defaults import FEW, REMOTE_ADMIN_SETTINGS
from harness.matrix import Client
from harness.node import SERVER_NAME
from harness.refusals import refusal
from harness.remote_cli import RemoteUser

V3 = "/_matrix/client/v3"


def _with_users(service, regex, exclusive):
    users = [*service["namespaces"]["users"], {"regex": regex, "exclusive": exclusive}]
    return service | {"namespaces": service["namespaces"] | {"users": users}}


def _update(context, node, service, **options):
    return update_file(node, service["id"], write_registration(context, service), **options)


def _log_in(node, service, user):
    reply = as_user(node, service).post(f"{V3}/login", {"type": "m.login.application_service", "user": user})
    return Client(node.port, user, reply["access_token"])


def test_remote_caller_needs_approval_where_the_reach_grows(context):
    node = context.node(settings=REMOTE_ADMIN_SETTINGS).start()
    first, second = (RemoteUser(context, node, name).create_with_role("owner").log_in() for name in ("olga", "otto"))
    api = AdminAPI([node], first.token)

    def update(service, **changes):
        text = json.dumps(service)
        preview = api.ok("appservice.preview", registration=text, name="irc", update=True)
        arguments = {name: preview[name] for name in ("name", "broad", "reach")}
        return api.post("appservice.update", arguments | {"registration": text} | changes)

    narrow = registration("irc", "http://127.0.0.1:9")
    add_service(context, node, narrow)
    narrow["url"] += "/a-secret-path"
    assert update(narrow)[0] == 200
    wide = _with_users(narrow, "@.*", False)
    for grown in (registration("irc", narrow["url"]), narrow | {"org.matrix.msc3202": True}, wide):
        assert update(grown, broad=False)[0] == 400
        status, pending = update(grown)
        assert status == 202
    assert "Changes: [namespaces]" in pending["action"] and "@.*" in pending["action"]
    assert second.ask("approval.approve", {"id": pending["id"], "target": "irc"})[1]["ok"]
    assert update(wide)[0] == 200
    assert update(wide | {"url": "http://127.0.0.1:9/another"})[0] == 202
    assert update(narrow)[0] == 200
    assert "@.*" in audit_log.line(node, "appservice.update", outcome="succeeded", approver=second.user)["arg_reach"]
    texts = node.cli("audit", "list", "--json").stdout + node.log_text()
    assert not [secret for secret in (narrow["as_token"], narrow["hs_token"], "a-secret-path") if secret in texts]


def test_namespaces_apply_to_delivery_and_to_existing_sessions(context):
    node, anna, recorder, ghost, (room,) = start_recorder(context, context.node(settings={"partitions": {"count": 1}}).start())
    narrow, private = recorder.registration, anna.create_room()
    own = _log_in(node, narrow, ghost.user)
    _update(context, node, _with_users(narrow, "@anna:", False))
    puppet = _log_in(node, narrow, anna.user)
    puppet.send(private, "1", "shared")
    recorder.wait_for("shared")

    _update(context, node, narrow)
    assert refusal(puppet.get, f"{V3}/account/whoami").status == 401
    anna.send(private, "2", "private")
    own.send(room, "3", "last")
    recorder.wait_for("last")
    assert recorder.bodies() == ["shared", "last"]


def test_first_url_receives_no_earlier_events(context):
    node, recorder = context.node(settings=FEW).start(), Recorder(context)
    add_service(context, node, recorder.registration | {"url": None})
    ghost = as_user(node, recorder.registration).register_user("recorder_ghost")
    room = ghost.create_room()
    ghost.send(room, "1", "before")
    _update(context, node, recorder.registration)
    ghost.send(room, "2", "after")
    recorder.wait_for("after")
    assert recorder.bodies() == ["after"]


def test_mistake_can_be_undone_but_names_of_others_cannot_be_taken(context):
    node = context.node(settings=FEW).start()
    irc, slack = registration("irc"), registration("slack")
    for service in (irc, slack):
        add_service(context, node, service)
    Client.register(node.port, "anna").create_room(room_alias_name="general")
    as_user(node, slack).register_user("slack_U1")
    ghost = as_user(node, irc).register_user("irc_carol")
    room = ghost.create_room(room_alias_name="irc_chat")
    thefts = [_with_users(irc, regex, True) for regex in ("@ann", "@slack_U", "@slack:")]
    thefts += [irc | {"sender_localpart": name} for name in ("anna", "slack", "slack_U1", "slack_new", "Notices")]
    thefts.append(irc | {"namespaces": {"aliases": [{"regex": "#gen", "exclusive": True}]}})
    for theft in thefts:
        assert "M_EXCLUSIVE" in _update(context, node, theft, check=False).stderr, theft

    _update(context, node, irc | {"namespaces": {}, "sender_localpart": "Typo"})
    assert as_user(node, irc).get(f"{V3}/account/whoami")["user_id"] == f"@Typo:{SERVER_NAME}"
    assert refusal(ghost.send, room, "1", "outside").status == 403
    assert "Takes over" in _update(context, node, irc).stdout
    ghost.send(room, "2", "inside")


def test_lock_of_a_later_sender_disables_the_service(context):
    node, irc = context.node(settings=FEW).start(), registration("irc")
    add_service(context, node, irc)
    ghost = as_user(node, irc).register_user("irc_carol")
    _update(context, node, irc | {"sender_localpart": "Second"})
    node.cli("user", "lock", "Second")
    assert refusal(ghost.get, f"{V3}/account/whoami").status == 403
    assert f"@Second:{SERVER_NAME}" in node.cli("integration", "show", "irc").stdout


def test_login_of_a_service_cannot_deactivate_an_ordinary_user(context):
    node = context.node(settings=FEW | {"permissions": {"close_own_account": "all"}}).start()
    service = _with_users(registration("irc"), "@.*", False)
    add_service(context, node, service)
    puppet = _log_in(node, service, Client.register(node.port, "anna").user)
    assert refusal(puppet.post, f"{V3}/account/deactivate", {}).status == 403
