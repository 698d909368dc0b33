"""Tests of `warbler restore`, and of the checklist that follows a restore or a recovery."""

import json
import shutil

import pytest

from harness import media
from harness.admin_commands import cli_json
from harness.alerts import firing
from harness.backups import backup_status, export_snapshot, restore, wait_for_backup, wait_for_files
from harness.cluster import Cluster, admit_clients
from harness.console import ConsoleCluster
from harness.eventually import eventually
from harness.installed import Machine
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import free_port
from harness.refusals import refusal
from harness.remote_cli import PUBLIC, RemoteUser
from harness.remotes import destroy_rclone_configuration, start_minio, start_sftp
from harness.webhooks import Receiver, add_outgoing

SMALL = {"partitions": {"count": 2}}


def _start_backups(context, node, *targets):
    key = context.scratch / "recovery"
    for target in targets:
        node.cli("backup", "start", str(target), "--recovery-file", str(key))
    return key


def _open_steps(server):
    done = server.cli("restore", "status", "--json", check=False)
    steps = [one["step"] for one in json.loads(done.stdout)["steps"]]
    assert done.returncode == (2 if steps else 0), done
    return steps


def _integrations(server):
    return {one["name"]: one["state"] for one in cli_json(server, "integration", "list")["integrations"]}


@pytest.mark.timeout(400)
@pytest.mark.parametrize("storage", ["directory", "s3", "sftp", "s3 of two is gone", "directory of two is gone"])
def test_one_command_and_one_answer_put_the_server_back_into_service(context, storage):
    start = {"s3": start_minio, "sftp": start_sftp}.get(storage.split()[0])
    remote = start and start(context, delay=0)
    targets = [remote.target if remote else str(context.scratch / "target")]
    if "gone" in storage:
        targets.append(str(context.scratch / "second"))
    port, receiver = free_port(), Receiver(context)
    url = f"http://127.0.0.1:{port}"
    node = context.node("original", port=port, settings={**SMALL, "server": {"public_base_url": url}}).start()
    key = _start_backups(context, node, *targets)
    anna, bert, _ = (Client.register(port, name) for name in ("anna", "bert", "carl"))
    room, held, file = anna.create_room(invite=[bert.user]), anna.create_room(), media.upload(anna, b"a file")
    bert.join(room)
    for name, its_receiver in (("archive", receiver), ("halted", Receiver(context))):
        add_outgoing(node, name, its_receiver, anna, room)
    board = cli_json(node, "room", "create", "Board")["room_id"]
    for words in (
        ("integration", "pause", "halted"), ("group", "create", "Board"), ("group", "link", "Board", board),
        ("user", "lock", "carl"), ("hold", "place", held),
    ):  # fmt: skip
        node.cli(*words)
    anna.send(room, "before", "before the disaster")
    messages = read_messages(anna, room)
    eventually(
        lambda: backup_status(node), "all backups are complete",
        until=lambda status: status["healthy"]
        and not any(one["pending_entries"] or one["pending_files"] for one in status["targets"]),
    )  # fmt: skip
    node.kill()
    shutil.rmtree(node.data)
    if remote:
        destroy_rclone_configuration(context)
    if "gone" in storage:
        lost = targets.pop(0)
        if remote:
            remote.process.kill()
        else:
            shutil.rmtree(lost)

    machine = Machine(context, "machine")
    done = machine.run("restore", key, "--config-dir", machine.directory, input="yes\n")
    output = done.stdout + done.stderr
    assert done.returncode == 0 and output.count("[yes/no]") == 1, output
    assert url in output and "The backup is healthy" in output and "Nothing is left to do" in output, output
    if "gone" in storage:
        assert lost in output
    assert _open_steps(machine) == []
    status = backup_status(machine)
    assert status["healthy"] and [one["target"] for one in status["targets"]] == targets, status

    anna, bert = (Client.login(port, name) for name in ("anna", "bert"))
    assert read_messages(anna, room) == messages and media.download(anna, file) == b"a file"
    since = bert.sync()["next_batch"]
    event = anna.send(room, "after", "after the restore")
    eventually(lambda: event in json.dumps(bert.sync(since)), "the other user receives the message")
    eventually(lambda: "after the restore" in receiver.bodies(), "the integration receives the message")
    assert _integrations(machine) == {"archive": "active", "halted": "paused"}
    assert [link["state"] for link in cli_json(machine, "group", "show", "Board")["links"]] == ["active"]
    assert not cli_json(machine, "retention", "status")["paused"]
    assert refusal(Client.login, port, "carl").errcode == "M_USER_LOCKED"
    assert [hold["room_id"] for hold in cli_json(machine, "hold", "list")["holds"]] == [held]

    wait_for_files(machine)
    wait_for_backup(machine)
    last = context.node("last", settings=SMALL)
    restore(last, key, targets[0]).check_returncode()
    assert read_messages(anna.clone(last.start().port), room) == read_messages(anna, room)


def test_answering_no_changes_nothing(context):
    node, target = context.node(settings=SMALL).start(), context.scratch / "target"
    key = _start_backups(context, node, target)
    wait_for_backup(node)
    node.stop()

    def state():
        return {path: path.stat().st_ctime_ns for path in (key, target, *target.rglob("*"))}

    machine, before = Machine(context, "machine"), state()
    for answer in ("no\n", ""):
        done = machine.run("restore", key, "--config-dir", machine.directory, input=answer)
        assert done.returncode == 1 and "Nothing was changed" in done.stderr, done
        assert f"Take over {target}" in done.stdout and "are not in the backup" in done.stdout, done
        assert not machine.directory.exists() and state() == before


class _Console(Cluster):
    """A cluster whose console is used without Chromium."""

    session = ConsoleCluster.session


@pytest.mark.timeout(240)
@pytest.mark.parametrize("cause", ["snapshot", "cluster recover"])
def test_checklist_alerts_until_its_steps_are_finished_or_dismissed(context, cause):
    settings = {**SMALL, "server": PUBLIC, "testing": {"alert_hold_seconds": 1}}
    cluster = _Console(context, 1 if cause == "snapshot" else 3, settings)
    node = cluster.nodes["a"]
    anna = Client.register(node.port, "anna")
    add_outgoing(node, "hook", Receiver(context), anna, anna.create_room())
    key = _start_backups(context, node, context.scratch / "target")
    wait_for_backup(node)
    assert _open_steps(node) == []
    if cause == "snapshot":
        export_snapshot(node, context.scratch / "snapshot", key)
        node.stop()
        node = cluster.nodes["new"] = context.node("new", settings=settings)
        restore(node, key, context.scratch / "snapshot", keep_sessions=False).check_returncode()
        node.start()
    else:
        for name in "bc":
            cluster.nodes[name].kill()
        cluster.wait_until(lambda status: status["quorum"] != "yes", node)
        node.cli("cluster", "recover", "--yes", "--not-compromised", "--force", timeout=120)

    steps = ["losses", "backups", "clients", "expiry", "integrations"]
    assert _open_steps(node) == steps
    node.stop()
    node.start()
    eventually(lambda: "restore_incomplete" in dict(firing(node)), "the alert fires")
    refused = node.cli("restore", "dismiss", "clients", check=False)
    assert refused.returncode != 0 and "cannot be dismissed" in refused.stderr, refused
    assert _open_steps(node) == steps

    # The IP rules also apply to the console.
    admit_clients(node)
    owner = cluster.session(RemoteUser(context, node, "olga").create_with_role("owner"))
    titles = ("Repeat the lost changes", "Resume the backups", "Resume expiry", "Resume the integrations")
    page = owner.get("backups").text
    assert all(title in page for title in titles) and "Admit the clients" not in page, page

    node.cli("restore", "finish")
    assert _open_steps(node) == ["backups"]
    assert _integrations(node) == {"hook": "active"} and not cli_json(node, "retention", "status")["paused"]
    assert "Nothing is left to do" in node.cli("restore", "dismiss", "backups").stdout
    eventually(lambda: "restore_incomplete" not in dict(firing(node)), "the alert resolves")
    page = owner.get("backups")
    assert page.status == 200 and not any(title in page.text for title in titles), page.text
    node.stop()
    assert _open_steps(node.start()) == []
