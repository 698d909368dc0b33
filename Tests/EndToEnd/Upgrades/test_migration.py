"""`warbler migrate` brings the data directories of feature level 1 to level 2."""

import fcntl
import json
import os
import shutil
import signal
import socket
import subprocess
from itertools import count

import pytest

from harness.audit_log import line
from harness.checkout import UNPROTECTED, Checkout
from harness.compiler import compile_c
from harness.corruption import flip_bit_in_file
from harness.directories import directory_contents
from harness.fixtures import check_responses, migrate, node_on, recorded_level, saved_node, unpack
from harness.log_tools import run_log_command, verify_log
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import SERVER_NAME, NotReady, binary, free_port

#: Every step of a migration ends with a rename. This library sends SIGKILL instead of the rename number KILL_AT.
_KILLER = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <signal.h>
#include <stdlib.h>

int rename(const char *from, const char *to) {
    static int calls;
    if (++calls == atoi(getenv("KILL_AT"))) raise(SIGKILL);
    return ((int (*)(const char *, const char *))dlsym(RTLD_NEXT, "rename"))(from, to);
}
"""


def _is_needed(node, *options):
    return json.loads(migrate(node, "--json", *options).stdout)["needed"]


def _converts_files(node, *options):
    return json.loads(migrate(node, "--json", *options).stdout)["converts_files"]


def _await_stored_level(node):
    line(node, "cluster.feature-level", before="1", after="2", trigger="migration")


@pytest.mark.parametrize("fixture", ["0.9.0", "0.10.0-pending"])
def test_node_asks_for_the_migration_and_a_second_run_changes_nothing(context, fixture):
    node, expected = saved_node(context, fixture)
    before = directory_contents(node.data)
    with pytest.raises(NotReady, match="E-NODE-VERSION.*warbler migrate") as refused:
        node.start()
    assert refused.value.status == 78 and _is_needed(node, "--dry-run")
    assert directory_contents(node.data) == before

    assert "keys rotate --root" in " ".join(migrate(node).stdout.split())
    migrated = directory_contents(node.data)
    assert recorded_level(node) == 2 and not _is_needed(node)
    assert directory_contents(node.data) == migrated

    _await_stored_level(node.start())
    assert "E-NODE-LOCKED" in migrate(node, check=False).stderr
    check_responses(node, expected["responses"])
    node.cli("cluster", "finalize", "--without-backup")
    assert recorded_level(node) == 3


@pytest.mark.parametrize("fixture", ["0.9.0", "0.10.0-15ecfe9e", "0.10.0-finalized"])
def test_inspection_converts_no_file(context, fixture):
    node, _ = saved_node(context, fixture)
    # Opening the key ring would replace this file.
    (node.data / "keys/KEYRING.prev").unlink()
    before = directory_contents(node.data)
    verify = ["log", "verify", "--config", str(node.config)]
    refused = node.cli(*verify, check=False)
    assert refused.returncode == 1 and "warbler migrate" in refused.stderr, refused
    assert _converts_files(node, "--dry-run")
    assert _is_needed(node, "--dry-run") == (recorded_level(node) == 1)
    assert directory_contents(node.data) == before
    assert _converts_files(node) and not _converts_files(node, "--dry-run")
    node.cli(*verify)


@pytest.mark.parametrize("fixture", ["0.9.0", "0.10.0-15ecfe9e", "0.10.0-finalized"])
def test_loss_in_an_older_directory_can_be_accepted_after_the_migration(context, fixture):
    node, _ = saved_node(context, fixture)
    [wal] = (node.data / "log").glob("*.log")
    flip_bit_in_file(wal, wal.stat().st_size * 2 // 3)
    assert "warbler migrate" in run_log_command(node, "accept-loss", status=1).stderr
    migrate(node)
    with pytest.raises(NotReady, match="accept-loss"):
        node.start()
    losses = [row["loss_id"] for row in verify_log(node, status=2)["corrupt"]]
    run_log_command(node, "accept-loss", "--confirm-loss", *losses, "--keep-sessions", status=0)
    assert verify_log(node.start(), status=0)["corrupt"] == []
    node.cli("rebuild")


def test_command_for_another_socket_does_not_open_the_default_data_directory(context):
    node, _ = saved_node(context, "0.9.0")
    before, other = directory_contents(node.data), context.node("other")
    os.environ["WARBLER_CONFIG"] = str(node.config)
    for options in ([], ["--config", str(node.config)]):
        assert "Pass --config" in other.cli("migrate", *options, check=False).stderr
        assert "is unreachable" in other.cli("log", "verify", *options, check=False).stderr
    assert directory_contents(node.data) == before
    directory, name = os.path.split(node.socket)
    (context.scratch / "link").symlink_to(directory)
    subprocess.run([binary("warbler"), "migrate", "--socket", f"link/{name}"], cwd=context.scratch, check=True)
    assert recorded_level(node) == 2


def test_outdated_rows_are_kept_in_a_form_that_the_node_can_open(context):
    node, expected = saved_node(context, "0.10.0-15ecfe9e")
    node.start().stop()
    assert "state-damaged" in node.log_text()
    shutil.rmtree(node.data / "state")
    (node.data / "state-damaged").rename(node.data / "state")
    check_responses(node.start(), [record for record in expected["responses"] if record["status"] == 200])
    assert not (node.data / "state-damaged").exists(), "the node has rebuilt its rows again"


@pytest.mark.timeout(900)
def test_migration_resumes_after_a_kill_at_each_step(context):
    library = compile_c(context, "killer.so", _KILLER, "-shared", "-fPIC", "-ldl")
    for step in count(1):
        node, expected = saved_node(context, "0.9.0", f"step{step}")
        done = subprocess.run(
            [binary("warblerd"), "--config", node.config, "--offline", "migrate"],
            env={**os.environ, "LD_PRELOAD": str(library), "KILL_AT": str(step)},
            capture_output=True,
            timeout=60,
        )
        if done.returncode == 0:
            break
        assert done.returncode == -signal.SIGKILL, done
        migrate(node)
        check_responses(node.start(), expected["responses"])
        node.cli("log", "verify")
        node.stop()
        shutil.rmtree(node.data)
    assert step > 10, "the library has missed the steps"


@pytest.mark.timeout(300)
def test_crashed_cluster_keeps_its_data_and_agrees_on_the_uncommitted_entry(context):
    # The nodes have stored their peer ports, which `free_port` cannot reserve. Simultaneous runs take turns.
    fcntl.flock(context.cleanup.enter_context(open("/tmp/warbler-test-fixture-ports.lock", "a")), fcntl.LOCK_EX)
    saved, expected = unpack(context, "0.9.0-cluster")
    nodes = [node_on(context, name, saved / name, expected) for name in "abc"]
    listeners = [socket.create_server(("127.0.0.1", port)) for port in expected["peer_ports"]]
    before = directory_contents(nodes[0].data)
    refusal = migrate(nodes[0], check=False)
    for listener in listeners:
        listener.close()
    assert refusal.returncode == 1 and "node b is running" in " ".join(refusal.stderr.split()), refusal
    assert "E-NODE-LOCKED" in refusal.stderr
    assert directory_contents(nodes[0].data) == before

    for node in nodes:
        migrate(node)
    for node in nodes:
        node.launch()
    for node in nodes:
        node.wait_ready()
    _await_stored_level(nodes[0])
    room, uncommitted = expected["room"], expected["uncommitted"]
    anna = Client(nodes[0].port, **expected["author"])
    # The client repeats the request that received no response.
    event = anna.send(room, uncommitted["transaction"], uncommitted["body"])
    timeline = anna.sync(expected["sync_token"])["rooms"]["join"][room]["timeline"]["events"]
    assert [one["event_id"] for one in timeline] == [event]
    for node in nodes:
        check_responses(node, expected["responses"])
        contents = [content for _, content in read_messages(anna.clone(node.port), room)]
        bodies = [content["body"] for content in contents if "body" in content]
        assert sorted(bodies) == sorted([*expected["messages"], uncommitted["body"]])
        node.cli("rebuild")
        assert "E-LOG" not in node.log_text(), node.log_tail()


@pytest.mark.timeout(300)
def test_setup_migrates_a_single_node(context):
    saved, expected = unpack(context, "0.9.0")
    checkout, port = Checkout(context), free_port()
    context.cleanup.callback(checkout.run, "--stop")
    data = checkout.home / "data"
    options = ("--server-name", SERVER_NAME, "--listen", f"127.0.0.1:{port}", "--data", str(data))
    checkout.run(*options, *UNPROTECTED).check_returncode()
    checkout.run("--stop").check_returncode()
    configuration = checkout.home / ".config/warbler"
    checkout.cli("config", "set", configuration / "warbler.yaml", "partitions.count=2")
    shutil.rmtree(data)
    (saved / "data").rename(data)
    (saved / "root.key").rename(configuration / "root.key")

    done = checkout.run()
    assert done.returncode == 0 and "The data directory was migrated" in done.stdout, done.stdout + done.stderr
    author = expected["author"]
    assert Client(port, **author).get("/_matrix/client/v3/account/whoami")["user_id"] == author["user"]
    assert "migrated" not in checkout.run().stdout
