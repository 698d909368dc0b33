"""Real S3, SFTP and WebDAV servers as backup targets, each behind a proxy that adds 100 ms to every request."""

import os
import secrets
import shutil
import subprocess
import urllib.request
from contextlib import suppress

from .eventually import eventually
from .latency_proxy import LatencyProxy
from .lazy import LazyModule
from .node import free_port
from .prerequisites import UNPACKED, not_installed, program, unpacked_command, unpacked_file
from .rclone import wait_for_port

boto3 = LazyModule("boto3")

# The password is random because the SFTP server gives access to the files of the user who runs the tests.
USER, PASSWORD = "archivist", secrets.token_hex(16)
_MINIO = UNPACKED.parent / "minio" / "bin"


def _run(*command, **options):
    done = subprocess.run([str(word) for word in command], capture_output=True, text=True, timeout=600, **options)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


def rclone(*words):
    """Runs rclone with the test's configuration and returns its output."""
    return _run(program("rclone"), *words)


def client_directory(context):
    """Returns the directory with the rclone configuration and the key files."""
    directory = context.scratch / "rclone-client"
    directory.mkdir(exist_ok=True)
    return directory


def create_remote(context, name, kind, **settings):
    """Creates or replaces a remote with `rclone config create`, for the commands that the test runs."""
    os.environ["RCLONE_CONFIG"] = str(client_directory(context) / "rclone.conf")
    # rclone 1.60 cannot open any S3 remote if this variable is set.
    os.environ.pop("AWS_CA_BUNDLE", None)
    rclone("config", "create", "--obscure", name, kind, *(f"{key}={value}" for key, value in settings.items()))


def destroy_rclone_configuration(context):
    """Deletes the rclone configuration and the key files."""
    shutil.rmtree(client_directory(context))


class Remote:
    """A storage server and its rclone remote. `target` is the argument for `warbler backup start`."""

    def __init__(self, context, name, kind, delay):
        self.context, self.name, self.kind = context, name, kind
        #: The server's own port, which bypasses the proxy.
        self.port = free_port()
        self.proxy = LatencyProxy(context, self.port, delay)
        self.root = context.scratch / f"{name}-server"
        self.root.mkdir()
        #: The files of the target, except with MinIO.
        self.directory = self.root / "backups" / "chat"
        self.target = f"{name}:backups/chat"
        self.settings = {}

    def serve(self, command, **environment):
        """Starts the server, which runs until the end of the test."""
        with open(self.context.scratch / f"{self.name}-server.log", "a") as log:
            self.process = subprocess.Popen(command, env={**os.environ, **environment}, stdout=log, stderr=log)
        self.context.cleanup.enter_context(self.process)
        self.context.cleanup.callback(self.process.kill)
        wait_for_port(self.process, self.port, f"the {self.kind} server")

    def configure(self, **changes):
        """Writes the remote to the rclone configuration with changed settings. None removes a setting."""
        self.settings = {key: value for key, value in {**self.settings, **changes}.items() if value is not None}
        create_remote(self.context, self.name, self.kind, **self.settings)
        return self


class Minio(Remote):
    """A MinIO server. The target is the prefix `chat` of the bucket `backups`."""

    bucket, prefix = "backups", "chat"

    def mc(self, *words, **options):
        """Runs MinIO's client as the administrator and returns its output. The server's alias is `minio`."""
        environment = {**os.environ, "MC_HOST_minio": f"http://{USER}:{PASSWORD}@127.0.0.1:{self.port}"}
        return _run(_MINIO / "mc", "--config-dir", self.context.scratch / "mc", *words, env=environment, **options)

    def client(self, user=USER, password=PASSWORD, port=None):
        """Returns a boto3 client that bypasses the proxy."""
        return boto3.client(
            "s3", endpoint_url=f"http://127.0.0.1:{port or self.port}", region_name="us-east-1",
            aws_access_key_id=user, aws_secret_access_key=password,
        )  # fmt: skip


def start_minio(context, name="s3", delay=0.1, bucket_options=()):
    """Starts MinIO. `bucket_options` are those of `mc mb`, such as `--with-versioning` and `--with-lock`."""
    if not (_MINIO / "minio").exists():
        raise not_installed("MinIO")
    remote = Minio(context, name, "s3", delay)
    address, certificates = f"127.0.0.1:{remote.port}", context.scratch / "minio-certificates"
    remote.serve(
        [_MINIO / "minio", "server", "--quiet", "--address", address, "--certs-dir", certificates, remote.root],
        MINIO_ROOT_USER=USER, MINIO_ROOT_PASSWORD=PASSWORD, MINIO_BROWSER="off", MINIO_UPDATE="off",
        # This allows data on the root file system and reserves less memory.
        MINIO_CI_CD="on",
    )  # fmt: skip

    def is_ready():
        with suppress(OSError), urllib.request.urlopen(f"http://{address}/minio/health/cluster", timeout=10):
            return True

    eventually(is_ready, "MinIO is ready", 60)
    remote.mc("mb", *bucket_options, f"minio/{remote.bucket}")
    endpoint = f"http://127.0.0.1:{remote.proxy.port}"
    return remote.configure(provider="Minio", endpoint=endpoint, access_key_id=USER, secret_access_key=PASSWORD)


def start_sftp(context, name="sftp", delay=0.1):
    """Starts OpenSSH with its default limits. The remote has a key file with a passphrase; `PASSWORD` works too."""
    remote = Remote(context, name, "sftp", delay)
    root = remote.root
    key, known_hosts = (client_directory(context) / f"{name}-{file}" for file in ("key", "known-hosts"))
    for path, passphrase in ((root / "host", ""), (key, PASSWORD)):
        _run(program("ssh-keygen", "openssh-client"), "-q", "-t", "ed25519", "-a", 1, "-N", passphrase, "-f", path)
    shutil.move(f"{key}.pub", root / "authorized")
    known_hosts.write_text(f"[127.0.0.1]:{remote.proxy.port} {(root / 'host.pub').read_text()}")
    # nss_wrapper supplies the user, and the account "sshd", which only an installation creates.
    hashed = _run(program("openssl"), "passwd", "-6", PASSWORD).strip()
    (root / "passwd").write_text(
        f"{USER}:{hashed}:{os.getuid()}:{os.getgid()}::{root}:/bin/sh\nsshd:x:65534:65534::/run/sshd:/bin/false\n"
    )
    (root / "sshd").write_text(
        f"ListenAddress 127.0.0.1:{remote.port}\nHostKey {root}/host\nAuthorizedKeysFile {root}/authorized\n"
        "StrictModes no\nUsePAM no\nPermitRootLogin yes\nPidFile none\n"
        "Subsystem sftp internal-sftp\nForceCommand internal-sftp\nDisableForwarding yes\n"
    )
    sshd = unpacked_command(
        "usr/sbin/sshd", "openssh-server", NSS_WRAPPER_PASSWD=root / "passwd", NSS_WRAPPER_GROUP="/etc/group",
        LD_PRELOAD=unpacked_file("usr/lib/*/libnss_wrapper.so", "libnss-wrapper"),
    )  # fmt: skip
    if os.geteuid() == 0:
        os.makedirs("/run/sshd", exist_ok=True)
    remote.serve([*sshd, "-D", "-e", "-f", root / "sshd"])
    return remote.configure(
        host="127.0.0.1", port=remote.proxy.port, user=USER,
        key_file=key, key_file_pass=PASSWORD, known_hosts_file=known_hosts,
    )  # fmt: skip


def start_webdav(context, name="dav", delay=0.1):
    """Starts a WebDAV server that requires a password."""
    remote = Remote(context, name, "webdav", delay)
    command = [program("rclone"), "serve", "webdav", remote.root, "--addr", f"127.0.0.1:{remote.port}"]
    remote.serve(command, RCLONE_USER=USER, RCLONE_PASS=PASSWORD)
    return remote.configure(url=f"http://127.0.0.1:{remote.proxy.port}", vendor="other", user=USER, **{"pass": PASSWORD})
