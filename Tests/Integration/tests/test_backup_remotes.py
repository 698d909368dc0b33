"""Backups to real stores through rclone: one that speaks S3, one that speaks SFTP."""

import getpass
import os
import pwd
import shutil
import subprocess
import sys

import pytest

from harness.eventually import eventually
from harness.lazy import LazyModule
from harness.matrix import Client
from harness.node import binary, free_port
from harness.prerequisites import program, unpacked_command, unpacked_file
from harness.wire import is_listening

from .test_backups import _shipped
from .test_snapshots import FEW, restore, told

boto3 = LazyModule("boto3")


def _configure(context, **settings):
    """rclone's configuration of whoever runs the commands, with one remote."""
    file = context.scratch / "rclone.conf"
    lines = [f"{name} = {value}" for name, value in settings.items()]
    file.write_text("\n".join(["[away]", *lines]) + "\n")
    os.environ["RCLONE_CONFIG"] = str(file)


def _works(context, path, spoil):
    """A node ships to a remote, which is then all that is left. `spoil` changes one object there."""
    node = context.node("one", settings=FEW).start()
    anna = Client.register(node.port, "anna")
    room = anna.create_room()
    key = context.scratch / "recovery"
    node.cli("backup", "start", f"away:{path}", "--recovery-file", str(key))
    for number in range(50):
        anna.send(room, f"t{number}", f"word {number}")
    _shipped(node)
    said = told(anna, room)
    node.close()
    shutil.rmtree(node.data)
    # A machine where nobody has told rclone anything.
    os.environ["RCLONE_CONFIG"] = "/dev/null"
    verify = [binary("warbler"), "backup", "verify", "--recovery-file", str(key)]
    done = subprocess.run(verify, capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
    new = context.node("new", settings=FEW)
    done = restore(new, key)
    assert done.returncode == 0, done.stderr
    new.start()
    assert told(anna.twin(new.port), room) == said
    spoil()
    done = subprocess.run(verify, capture_output=True, text=True, timeout=60)
    assert done.returncode == 2 and "log/" in done.stderr, done.stderr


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
    # What is done first makes a user; from then on nothing goes without a key.
    environment = {**os.environ, "INITIAL_NO_AUTH_ACTION_COUNT": "4"}
    store = subprocess.Popen(
        [sys.executable, "-m", "moto.server", "-H", "127.0.0.1", "-p", str(port)],
        env=environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
    )  # fmt: skip
    try:
        _await_port(store, port, "moto")
        nobody = {"aws_access_key_id": "x", "aws_secret_access_key": "x", "region_name": "us-east-1"}
        iam = boto3.client("iam", endpoint_url=url, **nobody)
        iam.create_user(UserName="warbler")
        secret = iam.create_access_key(UserName="warbler")["AccessKey"]
        iam.put_user_policy(
            UserName="warbler", PolicyName="store",
            PolicyDocument='{"Version": "2012-10-17", "Statement": '
            '{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}}',
        )  # fmt: skip
        boto3.client("s3", endpoint_url=url, **nobody).create_bucket(Bucket="backups")
        settings = {
            "type": "s3", "provider": "Other", "endpoint": url, "region": "us-east-1",
            "access_key_id": secret["AccessKeyId"], "secret_access_key": secret["SecretAccessKey"],
        }  # fmt: skip
        # A wrong key gets nowhere, and nothing begins.
        _configure(context, **{**settings, "secret_access_key": "wrong"})
        node = context.node("stranger", settings=FEW).start()
        words = ["backup", "start", "away:backups/x", "--recovery-file", str(context.scratch / "none")]
        done = node.cli(*words, check=False)
        assert done.returncode == 1 and "E-BACKUP-TARGET" in done.stderr, done
        _configure(context, **settings)
        mine = boto3.client(
            "s3", endpoint_url=url, region_name="us-east-1",
            aws_access_key_id=secret["AccessKeyId"],
            aws_secret_access_key=secret["SecretAccessKey"],
        )  # fmt: skip

        def spoil():
            listed = mine.list_objects_v2(Bucket="backups", Prefix="chat/log/")["Contents"]
            name = listed[0]["Key"]
            good = mine.get_object(Bucket="backups", Key=name)["Body"].read()
            mine.put_object(Bucket="backups", Key=name, Body=good[:900] + b"x" + good[901:])

        _works(context, "backups/chat", spoil)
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
        folder = context.scratch / "far" / "away"

        def spoil():
            file = sorted((folder / "log").iterdir())[0]
            good = file.read_bytes()
            file.write_bytes(good[:900] + b"x" + good[901:])

        _works(context, str(folder), spoil)
    finally:
        server.kill()
        server.wait()
