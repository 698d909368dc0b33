"""Tests of the last step of a restore, and of trial restores, which must leave the original's target alone."""

import json
import re
import shlex

import pytest

from harness import media
from harness.alerts import alert_list
from harness.backups import FAST_RETRY, backup_status, restore, restore_point, wait_for_backup
from harness.defaults import FEW
from harness.doctor import finding_of, run_doctor
from harness.eventually import eventually
from harness.installed import Machine
from harness.matrix import Client
from harness.messages import read_messages
from harness.remotes import PASSWORD, create_remote, destroy_rclone_configuration, start_minio, start_webdav


def _backed_up(context, *targets):
    """Returns a running server, its recovery file, a client, a room and an uploaded file."""
    node, key = context.node("original", settings=FEW).start(), context.scratch / "recovery file"
    anna = Client.register(node.port, "anna")
    room, place = anna.create_room(), media.upload(anna, b"a file")
    anna.send(room, "before", "before")
    for target in targets:
        node.cli("backup", "start", str(target), "--recovery-file", str(key))
    wait_for_backup(node)
    return node, key, anna, room, place


def _state(directory):
    """Returns the change times of all files and directories, which also reveal a file that was deleted again."""
    return {path: path.stat().st_ctime_ns for path in (directory, *directory.rglob("*"))}


@pytest.mark.timeout(400)
@pytest.mark.parametrize("kind", ["directory", "webdav"])
def test_drills_and_trial_restores_write_nothing_until_the_printed_command_runs(context, kind):
    remote = start_webdav(context, delay=0)
    remote.directory.mkdir(parents=True)
    original, key, anna, room, place = _backed_up(context, remote.target if kind == "webdav" else remote.directory)
    original.stop()
    destroy_rclone_configuration(context)
    before = _state(remote.directory)

    drill = original.cli(
        "backup", "drill", "--recovery-file", str(key), "--work-dir", str(context.scratch), "--json",
        check=False, timeout=120,
    )  # fmt: skip
    assert json.loads(drill.stdout)["messages_decrypted"], drill
    trial = context.node("trial", settings={**FEW, "testing": {"alert_hold_seconds": 1}})
    assert restore(trial, key).returncode == 0
    trial.start()
    assert media.download(anna.clone(trial.port), place) == b"a file"
    trial.cli("media", "purge", f"mxc://{place}", "--yes")
    eventually(lambda: "backup resume" in str(alert_list(trial)), "the alert fires")
    assert "backup resume" in trial.cli("status", check=False).stdout
    assert "backup resume" in str(finding_of(run_doctor(trial), "backup-configured"))
    trial.stop()
    machine = Machine(context, "machine")
    done = machine.run(*machine.restoring(key), input="yes\n" * 10)
    assert done.returncode == 0 and not backup_status(machine)["targets"], done
    assert _state(remote.directory) == before

    admitted = machine.run(*shlex.split(re.search("`warbler (access remove .*?)`", done.stdout)[1]))
    assert admitted.returncode == 0, admitted
    anna = Client.login(machine.port, anna.user)
    anna.send(room, "after", "after")
    resumed = machine.run(*shlex.split(done.stdout.splitlines()[-1])[1:])
    assert resumed.returncode == 0, resumed
    wait_for_backup(machine)
    last = context.node("last", settings=FEW)
    assert restore(last, key).returncode == 0
    assert read_messages(anna.clone(last.start().port), room) == read_messages(anna.clone(machine.port), room)


@pytest.mark.timeout(300)
def test_restore_at_a_terminal_takes_the_target_over_only_after_yes(context):
    original, key, *_ = _backed_up(context, context.scratch / "target")
    trial, real = Machine(context, "trial"), Machine(context, "real")
    output = trial.restore_at_terminal(key, "[yes/no]", [""])
    assert "warbler backup resume" in output and "After an attack, do not resume" in output
    assert not backup_status(trial)["targets"] and backup_status(original)["healthy"]
    original.stop()
    real.restore_at_terminal(key, "[yes/no]", ["yes"])
    wait_for_backup(real)
    original.start()
    eventually(lambda: "taken it over" in str(backup_status(original)["targets"]), "the original has lost the target")


@pytest.mark.timeout(120)
def test_unmounted_target_is_not_created_and_does_not_block_the_other_one(context):
    lost, kept = context.scratch / "lost", context.scratch / "kept"
    original, key, *_ = _backed_up(context, lost, kept)
    original.stop()
    new = context.node("new", settings=FAST_RETRY)
    assert restore(new, key).returncode == 0
    lost.rename(context.scratch / "away")
    done = new.start().cli("backup", "resume", "--recovery-file", str(key), check=False)
    assert done.returncode == 1 and "mounted" in done.stderr and not lost.exists(), done
    assert wait_for_backup(new)["target"] == str(kept)


@pytest.mark.timeout(300)
def test_restore_after_an_attack_accepts_only_a_new_target_with_new_credentials(context):
    remote = start_minio(context, delay=0, bucket_options=["--with-versioning"])
    original, key, *_ = _backed_up(context, remote.target)
    original.stop()
    remote.mc("admin", "user", "add", "minio", "successor", PASSWORD)
    remote.mc("admin", "policy", "attach", "minio", "readwrite", "--user", "successor")
    create_remote(context, "fresh", "s3", **{**remote.settings, "access_key_id": "successor"})
    machine, answers = Machine(context, "machine"), [remote.target, "s3:backups/next", "fresh:backups/next"]
    output = machine.restore_at_terminal(key, "empty backup target", answers, "--as-of", restore_point())
    assert "Choose another one" in output and "has the old credentials" in output, output
    refused = machine.cli("backup", "resume", "--recovery-file", key, check=False)
    assert refused.returncode == 1 and "new credentials" in refused.stderr, refused
    assert wait_for_backup(machine)["target"] == answers[-1]
    assert restore(context.node("last", settings=FEW), f"{key}.new").returncode == 0
