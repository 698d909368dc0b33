"""The Synapse servers that an import refuses. After a refusal, the same target still accepts an import."""

import pytest

from harness.defaults import FEW
from harness.devices import API
from harness.eventually import eventually
from harness.matrix import Client
from harness.node import free_port
from harness.retention import message_bodies
from harness.sites import Certificate
from harness.synapse import Synapse
from harness.synapse_import import run_import

pytestmark = pytest.mark.timeout(240)


def _assert_refused(node, synapse, explanation):
    done = run_import(node, synapse.config, check=False)
    assert done.returncode > 0 and explanation in done.stderr, done


@pytest.mark.parametrize("database", ["sqlite", "postgres"])
def test_import_refuses_a_running_synapse_delegated_authentication_and_unknown_data(context, database):
    synapse, node = Synapse(context, database).start(), context.node(settings=FEW).start()
    anna = Client.register(synapse.port, "anna")
    _assert_refused(node, synapse, "running")
    node.cli("import", "synapse", "--from", str(synapse.config), "--check")
    synapse.stop()

    for section, value in (
        ("matrix_authentication_service", {"enabled": True, "secret": "shared"}),
        ("experimental_features", {"msc3861": {"enabled": True}}),
    ):
        synapse.configure(**{section: value})
        _assert_refused(node, synapse, "Matrix Authentication Service")
        synapse.configure(**{section: {}})

    for change, undo, explanation in (
        ("CREATE TABLE novelties AS SELECT 1 AS id", "DELETE FROM novelties", "novelties"),
        (
            "UPDATE schema_version SET version = version + 50",
            "UPDATE schema_version SET version = version - 50",
            "schema",
        ),
        (
            "INSERT INTO background_updates (update_name, progress_json) VALUES ('pending', '{}')",
            "DELETE FROM background_updates",
            "background update",
        ),
    ):
        synapse.sql(change)
        _assert_refused(node, synapse, explanation)
        synapse.sql(undo)

    run_import(node, synapse.config)
    assert anna.clone(node.port).get(f"{API}/account/whoami")["user_id"] == anna.user


def _federating_synapse(context, name):
    port = free_port()
    synapse = Synapse(context, name=name, server_name=f"127.0.0.1:{port}")
    certificate, (listener,) = Certificate(synapse.folder, ["127.0.0.1"]), synapse.settings["listeners"]
    synapse.configure(
        listeners=[listener, listener | {"port": port, "tls": True}], federation_verify_certificates=False,
        tls_certificate_path=str(certificate.chain), tls_private_key_path=str(certificate.key),
    )  # fmt: skip
    return synapse.start()


def test_remote_users_are_refused_unless_the_operator_detaches_them(context):
    synapse, other = (_federating_synapse(context, name) for name in ("ours", "theirs"))
    anna, remy = Client.register(synapse.port, "anna"), Client.register(other.port, "remy")
    rooms, texts = [], {"before the join", "from anna", "from remy"}
    for host, guest in ((anna, remy), (remy, anna)):
        rooms.append(room := host.create_room(preset="public_chat"))
        host.send(room, "0", "before the join")
        guest.post(f"{API}/join/{room}?via={host.user.partition(':')[2]}", {})
        anna.send(room, "1", "from anna")
        remy.send(room, "1", "from remy")
        eventually(lambda: message_bodies(anna, room), "Synapse has fetched the history", until=texts.__eq__)
    eventually(lambda: not synapse.sql("SELECT 1 FROM partial_state_rooms"), "Synapse has fetched the state")
    synapse.stop()
    other.stop()

    node = context.node(settings={**FEW, "server": {"name": synapse.settings["server_name"]}}).start()
    _assert_refused(node, synapse, "--detach-remote-users")
    run_import(node, synapse.config, "--detach-remote-users")
    anna = anna.clone(node.port)
    for room in rooms:
        assert anna.state(room, "m.room.member", remy.user)["membership"] == "leave"
        anna.send(room, "2", "alone")
        assert message_bodies(anna, room) == texts | {"alone"}
