"""Tests of backups through rclone to a real S3 server and a real SFTP server."""

import getpass
import os
import pwd
import shutil
import subprocess
import sys

import pytest

from harness.corruption import with_flipped_bit
from harness.eventually import eventually
from harness.lazy import LazyModule
from harness.matrix import Client
from harness.node import binary, free_port
from harness.prerequisites import program, unpacked_command, unpacked_file
from harness.wire import is_listening

from .test_backups import _shipped
from .test_snapshots import FEW, restore, read_messages

boto3 = LazyModule("boto3")


def _configure(context, **settings):
    """Writes an rclone configuration with one remote, for the commands that the test runs."""
    program("rclone")
    file = context.scratch / "rclone.conf"
    lines = [f"{name} = {value}" for name, value in settings.items()]
    file.write_text("\n".join(["[away]", *lines]) + "\n")
    os.environ["RCLONE_CONFIG"] = str(file)


def _check_backup_and_restore(context, path, corrupt_object):
    """Backs up a node to a remote, deletes the node's data and restores it.

    `corrupt_object` modifies one object on the remote.
    """
    node = context.node("one", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key = context.scratch / "recovery"
    node.cli("backup", "start", f"away:{path}", "--recovery-file", str(key))
    # Messages after the first base backup are stored in log objects.
    _shipped(node)
    for number in range(50):
        anna.send(room, f"t{number}", f"word {number}")
    _shipped(node)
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


def _await_port(process, port, what):
    def listens():
        assert process.poll() is None, f"{what} has exited"
        return is_listening(port)

    eventually(listens, f"{what} listens", 30)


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
        _await_port(store, port, "moto")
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
        _configure(context, **{**settings, "secret_access_key": "wrong"})
        node = context.node("stranger", settings=FEW).start()
        arguments = ["backup", "start", "away:backups/x", "--recovery-file", str(context.scratch / "none")]
        result = node.cli(*arguments, check=False)
        assert result.returncode == 1 and "E-BACKUP-TARGET" in result.stderr, result
        _configure(context, **settings)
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

        _check_backup_and_restore(context, "backups/chat", corrupt_object)
    finally:
        store.kill()
        store.wait()


@pytest.mark.timeout(120)
def test_backup_over_sftp_restores_the_server(context):
    program("rclone")
    # sshd requires the account "sshd", which only an installation creates. nss_wrapper supplies it.
    passwd, account = context.scratch / "passwd", pwd.getpwuid(os.getuid())
    passwd.write_text(f"{':'.join(map(str, account))}\nsshd:x:65534:65534::/run/sshd:/usr/sbin/nologin\n")
    sshd = unpacked_command(
        "usr/sbin/sshd", "openssh-server", NSS_WRAPPER_PASSWD=passwd, NSS_WRAPPER_GROUP="/etc/group",
        LD_PRELOAD=unpacked_file("usr/lib/*/libnss_wrapper.so", "libnss-wrapper"),
    )  # fmt: skip
    keys = context.scratch / "keys"
    keys.mkdir(mode=0o700)
    for name in ("host", "user"):
        subprocess.run(
            [program("ssh-keygen", "openssh-client"), "-q", "-t", "ed25519", "-N", "", "-f", keys / name], check=True
        )
    port = free_port()
    (keys / "sshd").write_text(
        f"ListenAddress 127.0.0.1:{port}\nHostKey {keys}/host\nAuthorizedKeysFile {keys}/user.pub\n"
        "StrictModes no\nUsePAM no\nPasswordAuthentication no\nPermitRootLogin yes\nPidFile none\n"
        "Subsystem sftp internal-sftp\n"
    )
    if os.geteuid() == 0:
        os.makedirs("/run/sshd", exist_ok=True)
    server = subprocess.Popen([*sshd, "-D", "-e", "-f", str(keys / "sshd")], stderr=subprocess.DEVNULL)
    try:
        _await_port(server, port, "sshd")
        pem = (keys / "user").read_text().replace("\n", "\\n")
        _configure(
            context, type="sftp", host="127.0.0.1", port=port, user=getpass.getuser(), key_pem=pem
        )
        directory = context.scratch / "far" / "away"

        def corrupt_object():
            file = sorted((directory / "log").iterdir())[0]
            file.write_bytes(with_flipped_bit(file.read_bytes(), 900))

        _check_backup_and_restore(context, str(directory), corrupt_object)
    finally:
        server.kill()
        server.wait()
