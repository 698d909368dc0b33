"""Retention, new webhooks and the descriptions of settings in the console."""

from urllib.parse import urlsplit

import pytest

from harness.admin_commands import cli_json, wait_for_audit_entry
from harness.console import ConsoleCluster
from harness.console_user import Administrator
from harness.matrix import Client
from harness.wire import Connection


@pytest.mark.timeout(300)
def test_administrator_adds_a_webhook_and_changes_retention_without_the_cli(context):
    console = ConsoleCluster(context, nodes=1)
    node, adam = console.node, Administrator(console, "administrator", "adam")
    room = Client.register(node.port, "anna").create_room(preset="public_chat")

    adam.open("integrations")
    assert "The webhook has been added" in adam.act("Add webhook", name="monitoring", room=room)
    with Connection(node.port) as connection:
        assert connection.request("POST", urlsplit(adam.secret).path, {"text": "Disk full"}).status == 200
    wait_for_audit_entry(node, action="webhook.add", actor=adam.session.user)

    node.cli("retention", "set", "--default", "90d", "--yes")
    adam.open("rooms/retention")
    assert "has been changed" in adam.act("Change retention", lifetime="100d", rooms="yes", min="95d", max="200d")
    policy = cli_json(node, "retention", "status")
    assert [policy[name] for name in ("default_lifetime", "room_min", "room_max")] == ["100d", "95d", "200d"]
    adam.open("rooms/change-retention")
    assert "this change deletes now: 0." in adam.submit(lifetime="1d", rooms="no")
    assert "Nothing has changed yet" in adam.submit(shorten=True)
    assert cli_json(node, "retention", "status") == policy

    adam.open("settings?q=server.name")
    assert "user ID" not in adam.text
    adam.window.click("main summary")
    assert "user ID" in adam.text
    adam.check("setting-description")
