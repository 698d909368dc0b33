"""The root key is replaced while the node runs, with every key provider, and a crash loses nothing."""

import json
import random
import secrets
import subprocess
import time

import pytest

from harness.audit_log import line
from harness.cluster import Cluster
from harness.defaults import FEW
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import NotReady, binary
from harness.wire import Transport

KILLS = 10


def _rotate(node, *more, **options):
    words = ["keys", "rotate", "--root", "--json", "--config", str(node.config), *more]
    output = node.cli(*words, **options).stdout
    rotation = json.loads(output)["rotation"]
    assert rotation in ("pending", "cancelled") or "Incidents#respond-to-a-stolen-node" in output
    return rotation


def _assert_key_is_refused(node):
    with pytest.raises(NotReady):
        node.start()
    assert "E-KEY-MISMATCH" in node.log_text(), node.log_tail()


@pytest.mark.ci
def test_one_command_replaces_the_key_file(context):
    node = context.node(settings=FEW).start()
    old = node.key.read_text().strip()
    assert _rotate(node) == "complete"
    new = node.key.read_text().strip()
    assert new != old and node.key.stat().st_mode & 0o777 == 0o600
    assert new not in json.dumps(line(node, "keys.rotate-root")) + node.log_text()
    node.kill()
    # The second copy of a key ring does not accept the old key either.
    (node.data / "keys" / "KEYRING").unlink()
    node.write_key(old)
    _assert_key_is_refused(node)
    node.write_key(new)
    node.start()


@pytest.mark.parametrize("provider", ["file", "exec", "env"])
def test_rotation_completes_when_the_provider_supplies_the_new_key(context, provider):
    node = context.node(settings=dict(FEW))
    sources = {"file": {}, "exec": {"command": ["/bin/cat", str(node.key)]}, "env": {"variable": "ROOT_KEY"}}
    node.settings["keys"] = {"provider": provider, **sources[provider]}
    node.write_config()

    def install(key):
        node.write_key(key)
        node.wrapper = ["env", f"ROOT_KEY={key}"]

    old, new = secrets.token_hex(32), secrets.token_hex(32)
    install(old)
    node.start()
    assert _rotate(node, "--new-key", "-", input=new) == "pending"
    assert _rotate(node, "--new-key", "-", input=old) == "cancelled"
    assert _rotate(node, "--new-key", "-", input=new) == "pending"
    node.kill()
    node.start()
    install(new)
    if provider == "env":
        node.stop()
        node.start()
    assert _rotate(node, "--new-key", str(node.key)) == "complete"
    node.kill()
    install(old)
    _assert_key_is_refused(node)
    install(new)
    node.start()


@pytest.mark.timeout(300)
def test_kills_of_the_node_and_the_command_during_rotations_lose_nothing(context):
    settings = FEW | {"limits": None, "rate_limits": None, "detection": None}
    node = context.node("a", settings=settings)
    node.add_tls_listener(Transport.TLS)
    Cluster(context, 3, settings, first_node=node.start())
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    began = time.monotonic()
    _rotate(node)
    seconds = time.monotonic() - began
    keys = set()
    for number in range(KILLS):
        anna.send(room, f"t{number}", f"message {number}")
        messages = read_messages(anna, room)
        anna.close()
        words = [binary("warbler"), "keys", "rotate", "--root", "--config", str(node.config)]
        with subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as command:
            # The kills are spread over the duration of one rotation.
            time.sleep(seconds * (number + random.random()) / KILLS)
            command.kill()
            node.kill()
        node.start()
        assert read_messages(anna, room) == messages
        keys.add(node.key.read_text())
    assert _rotate(node) == "complete"
    node.cli("log", "verify")
    context.note(f"{KILLS} kills, {len(keys)} root keys")
