"""The reactivation of deactivated accounts."""

import json

import pytest

from harness.admin_api import AdminAPI
from harness.audit_log import line
from harness.cluster import Cluster
from harness.defaults import REMOTE_ADMIN_SETTINGS
from harness.matrix import Client
from harness.refusals import refusal

pytestmark = pytest.mark.timeout(180)


def test_reactivated_account_works_but_has_none_of_its_earlier_access(context):
    nodes = list(Cluster(context, 3, REMOTE_ADMIN_SETTINGS).nodes.values())
    node = nodes[0]
    olga, adam = (Client.register(node.port, name) for name in ("olga", "adam"))
    node.cli("role", "assign", "olga", "owner")
    node.cli("role", "assign", "adam", "administrator")
    owner, former = AdminAPI.with_new_token(nodes, "olga", "owner"), AdminAPI.with_new_token(nodes, "adam", "support")
    node.cli("user", "deactivate", "adam", "--yes")

    owner.ok("user.reactivate", name="adam")
    line(node, "user.reactivate", actor=olga.user, subject=adam.user, outcome="succeeded", after="active")
    assert owner.ok("user.show", name="adam").items() >= {"deactivated": False, "role": "user"}.items()
    assert former.statuses() == {401}
    assert refusal(adam.sync).status == 401 and refusal(Client.login, node.port, "adam").status == 403

    password = json.loads(node.cli("user", "reset-password", "adam", "--generate-password", "--json").stdout)["password"]
    adam, room = Client.login(nodes[2].port, "adam", password), olga.create_room(invite=[adam.user])
    adam.join(room)
    adam.send(room, "1", "I am back")
    node.cli("rebuild")


def test_active_erased_and_bot_accounts_are_not_reactivated(context):
    node = context.node("a", settings=REMOTE_ADMIN_SETTINGS).start()
    anna, _, held = (Client.register(node.port, name) for name in ("anna", "erased", "held"))
    node.cli("webhook", "add", "hook", "--room", anna.create_room())
    node.cli("integration", "remove", "hook", "--yes")
    node.cli("hold", "place", held.create_room())
    for name in ("erased", "held"):
        node.cli("user", "deactivate", name, "--erase", "--yes")

    reasons = {"anna": "not deactivated", "erased": "was erased", "hook": "integration", "held": "erasure is pending"}
    for name, reason in reasons.items():
        refused = node.cli("user", "reactivate", name, check=False)
        assert refused.returncode != 0 and reason in refused.stderr, refused
