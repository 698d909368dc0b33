"""A real one-node Kubernetes cluster in private namespaces, with DNS, Services and local volumes."""

import ctypes
import hashlib
import io
import json
import os
import shlex
import signal
import subprocess
import tarfile
from contextlib import ExitStack, suppress
from pathlib import Path

from .context import child_pids
from .debian import REPOSITORY
from .prerequisites import needs_root, not_installed, program, unpacked_command, unpacked_file

_PROGRAMS = REPOSITORY / ".build-cache" / "kubernetes" / "bin"
_CLONE_NEWNET = 0x40000000


def kubernetes_program(name):
    """Returns the path of a program, such as `helm`, that `Tests/prepare full` installs from conda-forge."""
    if not (_PROGRAMS / name).exists():
        raise not_installed(f"The program {name} in .build-cache/kubernetes")
    return _PROGRAMS / name


def _tar(files):
    result = io.BytesIO()
    with tarfile.open(fileobj=result, mode="w") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            entry.size, entry.mode = len(content), 0o755
            archive.addfile(entry, io.BytesIO(content))
    return result.getvalue()


def _pause_image():
    """Returns a Docker archive of the image whose process holds the namespaces of each pod."""
    layer = _tar({"catatonit": Path(program("catatonit")).read_bytes()})
    settings = {
        "os": "linux",
        "architecture": subprocess.check_output(["dpkg", "--print-architecture"], text=True).strip(),
        "config": {"Entrypoint": ["/catatonit", "-P"]},
        "rootfs": {"type": "layers", "diff_ids": ["sha256:" + hashlib.sha256(layer).hexdigest()]},
    }
    manifest = [{"Config": "config.json", "RepoTags": ["localhost/pause:1"], "Layers": ["layer.tar"]}]
    documents = {"config.json": json.dumps(settings).encode(), "manifest.json": json.dumps(manifest).encode()}
    return _tar({"layer.tar": layer, **documents})


class Kubernetes:
    """A cluster that runs during the `with` block.

    In that block, the calling thread and the threads and processes that it starts are in the cluster's network, so
    they can connect to the addresses of pods and Services.
    """

    def __init__(self, directory, image_archive):
        if os.geteuid() != 0:
            raise needs_root("start Kubernetes")
        self.directory = directory
        self._image_archive = image_archive
        self._cleanup = ExitStack()
        self._volume_count = 0
        program("crun")
        search_path = [
            kubernetes_program("kubelet").parent,
            directory / "bin",
            unpacked_file("usr/bin/containerd", "containerd").parent,
            "/usr/sbin:/usr/bin:/sbin:/bin",
        ]
        self._environment = {
            "PATH": os.pathsep.join(map(str, search_path)),
            "HOME": str(directory),
            "KUBECONFIG": str(directory / "kubeconfig"),
        }

    def __enter__(self):
        with self._cleanup:
            self._start()
            self._cleanup = self._cleanup.pop_all()
        return self

    def __exit__(self, *_):
        self._cleanup.close()

    def _start(self):
        nft = self.directory / "bin" / "nft"
        nft.parent.mkdir(parents=True)
        nft.write_text(f'#!/bin/sh\nexec {shlex.join(unpacked_command("usr/sbin/nft", "nftables"))} "$@"\n')
        nft.chmod(0o755)
        pause = self.directory / "pause.tar"
        pause.write_bytes(_pause_image())
        command = ["unshare", "--net", "--mount", "--pid", "--uts", "--ipc", "--fork", "--kill-child", "--mount-proc"]
        command += [REPOSITORY / "Tests/EndToEnd/Deployment/kubernetes-node", self.directory]
        command += [unpacked_file("usr/lib/cni", "containernetworking-plugins"), pause, self._image_archive]
        log = self.directory / "node.log"
        with log.open("w") as errors:
            node = subprocess.Popen(
                command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=errors, env=self._environment
            )
        self._cleanup.enter_context(node)
        self._cleanup.callback(self._kill, node)
        assert node.stdout.readline() == b"ready\n", log.read_text()
        setns = ctypes.CDLL(None).setns
        host = self._cleanup.enter_context(open("/proc/thread-self/ns/net"))
        with open(f"/proc/{node.pid}/ns/net") as network:
            assert setns(network.fileno(), _CLONE_NEWNET) == 0
        self._cleanup.callback(setns, host.fileno(), _CLONE_NEWNET)

    @staticmethod
    def _kill(node):
        # The kernel ends all processes of a PID namespace together with the first one.
        for pid in child_pids(node.pid):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def run(self, *command, stdin=None, check=True):
        """Runs `kubectl` or `helm`, and returns the completed process."""
        result = subprocess.run(command, input=stdin, capture_output=True, text=True, env=self._environment)
        assert not check or result.returncode == 0, f"{command}: {result.stdout}{result.stderr}"
        return result

    def kubectl(self, *arguments):
        return self.run("kubectl", *arguments).stdout

    def get(self, *arguments):
        """Returns an object or a list of objects."""
        return json.loads(self.kubectl("get", *arguments, "--output=json"))

    def create(self, *objects):
        self.run("kubectl", "create", "--filename=-", stdin="\n".join(map(json.dumps, objects)))

    def add_volumes(self, count, access_mode="ReadWriteOnce"):
        """Creates empty PersistentVolumes that belong to root. A volume is never reused after its claim is deleted."""
        volumes = []
        for _ in range(count):
            self._volume_count += 1
            path = self.directory / f"volume-{self._volume_count}"
            path.mkdir()
            on_node = {"key": "kubernetes.io/hostname", "operator": "In", "values": ["node"]}
            spec = {
                "capacity": {"storage": "20Gi"},
                "accessModes": [access_mode],
                "local": {"path": str(path)},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [on_node]}]}},
            }
            volumes.append(
                {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": path.name}, "spec": spec}
            )
        self.create(*volumes)
