"""Tests of backups through rclone to a real S3 server and a real SFTP server."""

import os
import re
import shutil
import signal
import subprocess
import sys

import pytest

from harness.backups import PARITY, restore, stored_files, wait_for_backup, without_parity
from harness.corruption import with_flipped_bit
from harness.defaults import FEW
from harness.lazy import LazyModule
from harness.matrix import Client
from harness.messages import read_messages
from harness.node import binary, free_port
from harness.prerequisites import needs_root, program
from harness.rclone import configure_remote, wait_for_port
from harness.remotes import start_sftp

boto3 = LazyModule("boto3")


def _check_backup_and_restore(context, path, corrupt_object):
    """Backs up a node to a remote, deletes the node's data and restores it.

    `corrupt_object` damages one object on the remote beyond repair.
    """
    node = context.node("one", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key = context.scratch / "recovery"
    node.cli("backup", "start", f"away:{path}", "--recovery-file", str(key))
    # Messages after the first base backup are stored in log objects.
    wait_for_backup(node)
    for number in range(50):
        anna.send(room, f"t{number}", f"word {number}")
    wait_for_backup(node)
    messages = read_messages(anna, room)
    node.close()
    shutil.rmtree(node.data)
    # Simulate a machine without an rclone configuration.
    os.environ["RCLONE_CONFIG"] = "/dev/null"
    verify = [binary("warbler"), "backup", "verify", "--recovery-file", str(key)]
    result = subprocess.run(verify, capture_output=True, text=True, timeout=60)
    assert result.returncode == 0, result.stderr
    new = context.node("new", settings=FEW)
    result = restore(new, key)
    assert result.returncode == 0, result.stderr
    new.start()
    assert read_messages(anna.clone(new.port), room) == messages
    corrupt_object()
    result = subprocess.run(verify, capture_output=True, text=True, timeout=60)
    assert result.returncode == 2 and "log/" in result.stderr, result.stderr


@pytest.mark.ci
@pytest.mark.timeout(120)
def test_backup_to_authenticated_s3_restores_the_server(context):
    program("rclone")
    port = free_port()
    url = f"http://127.0.0.1:{port}"
    # The first four requests create a user and a bucket. All later requests need an access key.
    environment = {**os.environ, "INITIAL_NO_AUTH_ACTION_COUNT": "4"}
    store = subprocess.Popen(
        [sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(port)],
        env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    try:
        wait_for_port(store, port, "moto")
        dummy_credentials = {"aws_access_key_id": "x", "aws_secret_access_key": "x", "region_name": "us-east-1"}
        iam = boto3.client("iam", endpoint_url=url, **dummy_credentials)
        iam.create_user(UserName="warbler")
        secret = iam.create_access_key(UserName="warbler")["AccessKey"]
        iam.put_user_policy(
            UserName="warbler", PolicyName="store",
            PolicyDocument='{"Version": "2012-10-17", "Statement": '
            '{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}}',
        )  # fmt: skip
        boto3.client("s3", endpoint_url=url, **dummy_credentials).create_bucket(Bucket="backups")
        settings = {
            "type": "s3", "provider": "Other", "endpoint": url, "region": "us-east-1",
            "access_key_id": secret["AccessKeyId"], "secret_access_key": secret["SecretAccessKey"],
        }  # fmt: skip
        # With a wrong access key, the backup does not start.
        configure_remote(context, **{**settings, "secret_access_key": "wrong"})
        node = context.node("unrelated", settings=FEW).start()
        arguments = ["backup", "start", "away:backups/x", "--recovery-file", str(context.scratch / "none")]
        result = node.cli(*arguments, check=False)
        assert result.returncode == 1 and "E-BACKUP-TARGET" in result.stderr, result
        configure_remote(context, **settings)
        s3 = boto3.client(
            "s3", endpoint_url=url, region_name="us-east-1",
            aws_access_key_id=secret["AccessKeyId"],
            aws_secret_access_key=secret["SecretAccessKey"],
        )  # fmt: skip

        def corrupt_object():
            listed = s3.list_objects_v2(Bucket="backups", Prefix="chat/log/")["Contents"]
            name = listed[0]["Key"]
            good = s3.get_object(Bucket="backups", Key=name)["Body"].read()
            s3.put_object(Bucket="backups", Key=name, Body=with_flipped_bit(good, 900))
            s3.delete_object(Bucket="backups", Key=name + PARITY)

        _check_backup_and_restore(context, "backups/chat", corrupt_object)
    finally:
        store.kill()
        store.wait()


@pytest.mark.timeout(120)
def test_backup_over_sftp_restores_the_server(context):
    remote = start_sftp(context, "away", delay=0)
    remote.configure(key_file=None, key_pem=remote.settings["key_file"].read_text().replace("\n", "\\n"))
    directory = context.scratch / "far" / "away"

    def corrupt_object():
        file = without_parity(stored_files(directory / "log")[0])
        file.write_bytes(with_flipped_bit(file.read_bytes(), 900))

    _check_backup_and_restore(context, str(directory), corrupt_object)


@pytest.mark.timeout(180)
def test_restore_by_root_uses_the_files_of_root_and_gives_rclone_no_capability(context, monkeypatch):
    if os.geteuid() != 0:
        raise needs_root("restore for another user")
    context.scratch.chmod(0o755)
    key, spy, capabilities = (context.scratch / name for name in ("recovery", "rclone", "capabilities"))
    start_sftp(context, "away", delay=0)
    node = context.node(settings=FEW).start()
    node.cli("backup", "start", f"away:{context.scratch}/target", "--recovery-file", str(key))
    wait_for_backup(node)
    node.stop()
    spy.write_text(f'#!/bin/sh\ngrep CapEff /proc/self/status >> {capabilities}\nexec {shutil.which("rclone")} "$@"\n')
    spy.chmod(0o755)
    capabilities.touch()
    capabilities.chmod(0o666)
    monkeypatch.setenv("PATH", f"{context.scratch}:{os.environ['PATH']}")
    monkeypatch.setenv("TMPDIR", "/tmp")
    # Without these lines, the restore needs root's rclone configuration.
    key.write_text(re.sub(r"(?m)^remote .*\n", "", key.read_text()))

    def restore_for_service_account(name):
        new = context.node(name, settings=FEW)
        new.data.mkdir(exist_ok=True)
        for path in [new.root, *new.root.rglob("*")]:
            shutil.chown(path, "nobody")
        return restore(new, key)

    for mode in (0o600, 0o644):
        os.chmod(os.environ["RCLONE_CONFIG"], mode)
        assert (result := restore_for_service_account(f"new-{mode:o}")).returncode == 0, result.stderr
    assert set(capabilities.read_text().split()) == {"CapEff:", "0" * 16}

    # The restore is killed when rclone has received the key.
    temporary = context.scratch / "temporary"
    temporary.mkdir()
    shutil.chown(temporary, "nobody")
    monkeypatch.setenv("TMPDIR", str(temporary))
    os.chmod(os.environ["RCLONE_CONFIG"], 0o600)
    trap = 'grep -qs "PRIVATE KEY" "$RCLONE_CONFIG_TARGET_KEY_FILE" && kill -KILL $PPID && exit'
    spy.write_text(spy.read_text().replace("exec ", f"{trap}\nexec "))
    assert restore_for_service_account("killed").returncode == -signal.SIGKILL
    leftovers = [path for root in (temporary, context.scratch / "killed") for path in root.rglob("*") if path.is_file()]
    assert any(path.match("certificate-*.pem") for path in leftovers)
    assert not any(b"PRIVATE KEY" in path.read_bytes() for path in leftovers)

    # The service account could name any file of root as the key file.
    shutil.chown(key, "nobody")
    assert "another user" in restore_for_service_account("refusing").stderr
