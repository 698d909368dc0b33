"""The container image of the programs under test, and Podman in private namespaces."""

import ctypes
import fcntl
import hashlib
import os
import resource
import shutil
import signal
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from unittest.mock import patch

from .context import child_pids
from .debian import REPOSITORY, cached_root, package
from .node import binary
from .prerequisites import program, unpacked_file

_CACHE = REPOSITORY / ".build-cache" / "image"
_INPUTS = (
    ".dockerignore", "Deploy/package", "Deploy/Debian/build", "Deploy/Container/Containerfile",
    "Deploy/Container/warbler.yaml", "Deploy/Container/warbler-compose", "Deploy/Container/Cluster/haproxy.cfg",
    "Deploy/Container/warbler-first-backup",
)  # fmt: skip
_CLONE_NEWNET = 0x40000000

# crun rejects a mixture of cgroup versions. Podman keeps state in /run and /dev/shm.
_SANDBOX = """
    ! mountpoint -q /sys/fs/cgroup/unified || umount /sys/fs/cgroup/unified
    for directory in /run /dev/shm; do mount -t tmpfs tmpfs $directory; done
    ip link set lo up
    echo ready
    exec catatonit -P
"""


@dataclass(frozen=True)
class Image:
    """An uncompressed Docker archive, and the name of the image in it."""

    archive: Path
    name: str


def _run(*command):
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout.strip()


def _fingerprint(*paths):
    stamps = [(path.name, path.stat().st_size, path.stat().st_mtime_ns) for path in paths]
    return hashlib.sha256(repr(stamps).encode()).hexdigest()[:16]


def _storage(directory, run_directory):
    """Returns the environment that makes Buildah and Podman keep their images in `directory`."""
    settings = directory / "storage.conf"
    settings.write_text(f'[storage]\ndriver="overlay"\ngraphroot="{directory}/storage"\nrunroot="{run_directory}"\n')
    return {"CONTAINERS_STORAGE_CONF": str(settings)}


def _build(output, base_tarball, *arguments, **options):
    buildah, base = program("buildah"), f"localhost/debian:{_fingerprint(base_tarball)}"
    environment = {**_storage(_CACHE, _CACHE / "run"), "BUILDAH_ISOLATION": "chroot", "WARBLER_BASE_IMAGE": base}
    with patch.dict(os.environ, environment):
        if base not in _run(buildah, "images", "--format", "{{.Name}}:{{.Tag}}").split():
            _run(buildah, "rmi", "--all", "--force")
            container = _run(buildah, "from", "scratch")
            _run(buildah, "add", container, base_tarball, "/")
            _run(buildah, "commit", "--rm", "--format", "docker", container, base)
        package(output, *arguments, **options)
        # Buildah 1.28 leaves a container behind for a stage without instructions.
        _run(buildah, "rm", "--all")
        _run(buildah, "rmi", "--prune")


@contextmanager
def _locked_cache():
    _CACHE.mkdir(exist_ok=True)
    with (_CACHE / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def package_with_image(output, *arguments, **options):
    """Like `package`, but with the base image and the cached layers that the artifact `image` needs."""
    base_tarball = cached_root("base.tar")
    with _locked_cache():
        _build(output, base_tarball, *arguments, **options)
    return output


def cached_image():
    """Returns the result of `Deploy/package image`. It is built again only if one of its inputs has changed."""
    base_tarball = cached_root("base.tar")
    inputs = [Path(binary("warblerd")), Path(binary("warbler")), base_tarball, *(REPOSITORY / name for name in _INPUTS)]
    with _locked_cache():
        output = _CACHE / f"output-{_fingerprint(*inputs)}"
        # Deploy/package writes the checksums last.
        if not (output / "SHA256SUMS").exists():
            # The previous archive remains, because a test that is running may be about to load it.
            for old in sorted(_CACHE.glob("output-*"), key=os.path.getmtime)[:-1]:
                shutil.rmtree(old)
            _build(output, base_tarball, "image")
        (archive,) = output.glob("warbler-*.image.tar")
    return Image(archive, "localhost/warbler:" + archive.name.removeprefix("warbler-").removesuffix(".image.tar"))


class Podman:
    """Podman with its own storage, network and processes. Leaving the `with` block kills all containers."""

    def __init__(self, directory):
        self.program = unpacked_file("usr/bin/podman", "podman")
        for name in ("crun", "conmon", "catatonit", "iptables"):
            program(name)
        # Podman's default limits can exceed those of this process, which it cannot raise.
        limits = [
            f"{name}={limit}:{limit}"
            for name, kind in (("nofile", resource.RLIMIT_NOFILE), ("nproc", resource.RLIMIT_NPROC))
            for limit in [resource.getrlimit(kind)[1]]
        ]
        settings = directory / "containers.conf"
        settings.write_text(
            f'[containers]\ndefault_ulimits={limits}\ncgroups="disabled"\n[engine]\nevents_logger="file"\n'
            f'[network]\nnetwork_backend="netavark"\nnetwork_config_dir="{directory}/networks"\n'
        )
        # Compose would substitute the test run's WARBLER_ variables.
        self.environment = {
            "PATH": "/usr/sbin:/usr/bin:/sbin:/bin",
            "CONTAINERS_CONF": str(settings),
            **_storage(directory, "/run/containers/storage"),
        }

    def __enter__(self):
        command = ["unshare", "--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc", "sh", "-ec"]
        self._sandbox = subprocess.Popen([*command, _SANDBOX], stdout=subprocess.PIPE, env=self.environment)
        assert self._sandbox.stdout.readline() == b"ready\n"
        (self._pid,) = child_pids(self._sandbox.pid)
        return self

    def __exit__(self, *_):
        os.kill(self._pid, signal.SIGKILL)
        self._sandbox.communicate()

    def inside(self, *command, directory="/", input="", check=True):
        """Runs a program of the host in Podman's namespaces, and returns a `CompletedProcess` with text output."""
        prefix = ["nsenter", "--net", "--mount", "--pid", f"--target={self._pid}", "env", f"--chdir={directory}"]
        result = subprocess.run([*prefix, *command], env=self.environment, input=input, capture_output=True, text=True)
        assert not check or result.returncode == 0, f"{command}:\n{result.stdout}{result.stderr}"
        return result

    def __call__(self, *arguments, **options):
        return self.inside(self.program, *arguments, **options)

    @contextmanager
    def network(self):
        """Moves the calling thread, and the processes that it starts, to the network with the published ports."""
        setns = ctypes.CDLL(None).setns
        with open("/proc/thread-self/ns/net") as host, open(f"/proc/{self._pid}/ns/net") as sandbox:
            assert setns(sandbox.fileno(), _CLONE_NEWNET) == 0
            try:
                yield
            finally:
                assert setns(host.fileno(), _CLONE_NEWNET) == 0


class Project:
    """A copy of a Compose project of Deploy/Container. Leaving the `with` block deletes its containers and volumes."""

    def __init__(self, podman, directory, kind):
        self.podman = podman
        self.directory = directory / "Deploy/Container" / kind
        self.name = {"Single": "warbler", "Cluster": "warbler-cluster"}[kind]
        shutil.copytree(REPOSITORY / "Deploy/Container", self.directory.parent, ignore=shutil.ignore_patterns(".env"))
        shutil.copytree(REPOSITORY / "Deploy/Helm", directory / "Deploy/Helm")
        (self.directory / ".env").write_text("WARBLER_SERVER__NAME=example.org\nWARBLER_BACKUP=none\n")

    def __enter__(self):
        return self

    def __exit__(self, *_):
        # pytest shows this output only if the test has failed.
        for container in self.podman("ps", "--all", "--format={{.Names}}").stdout.split():
            log = self.podman("logs", "--tail=30", container)
            print(f"End of the log of {container}:\n{log.stdout}{log.stderr}")
        self.podman("rm", "--all", "--force", "--time=0")
        self.podman("volume", "rm", "--all")

    @property
    def command(self):
        """The command that runs podman-compose. A pod needs cgroups, which the sandbox does not have."""
        return [sys.executable, "-m", "podman_compose", f"--podman-path={self.podman.program}", "--in-pod=false"]

    def __call__(self, *arguments, **options):
        return self.podman.inside(*self.command, *arguments, directory=self.directory, **options)

    def exec(self, service, *command, **options):
        return self("exec", "-T", service, *command, **options)

    def container(self, service):
        return f"{self.name}_{service}_1"

    def is_healthy(self, service):
        """Runs the container's health check. Without systemd, Podman does not schedule it."""
        return self.podman("healthcheck", "run", self.container(service), check=False).returncode == 0
