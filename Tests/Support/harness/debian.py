"""Disposable Debian machines without Swift, which run in systemd-nspawn on a private network."""

import ctypes
import os
import signal
import subprocess
from contextlib import contextmanager, suppress
from pathlib import Path

from .context import child_pids
from .eventually import eventually
from .node import binary
from .prerequisites import needs_root, not_installed, program

REPOSITORY = Path(__file__).resolve().parents[3]
#: The output of Tests/EndToEnd/Deployment/build-roots.
ROOTS = REPOSITORY / ".build-cache" / "roots"
_ENVIRONMENT = {"PATH": "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "HOME": "/root", "LANG": "C.UTF-8"}
_CLONE_NEWNET = 0x40000000

# The overlay exists only in the machine's mount namespace, so it disappears with the machine.
_LAUNCH = """
    mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" "$2/root"
    mount -t tmpfs tmpfs /run
    for group in $3; do echo $$ >"$group/cgroup.procs"; done
    shift 3
    exec "$@"
"""


def cached_root(name):
    """Returns the path of `base.tar`, `machine` or `debian13`, which `Tests/prepare full` builds."""
    if os.geteuid() != 0:
        raise needs_root("start a container")
    if not (ROOTS / name).exists():
        raise not_installed("The Debian root file system in .build-cache/roots")
    return ROOTS / name


def package(output, *arguments, checkout=REPOSITORY):
    """Runs `Deploy/package` on the programs under test, and returns the directory `output`."""
    programs = Path(binary("warblerd")).parent
    command = [checkout / "Deploy/package", "--programs", programs, "--output", output, "--fast", *arguments]
    result = subprocess.run(command, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return output


class Machine:
    """A copy-on-write clone of the cached root. Leaving the `with` block powers it off.

    Without `systemd`, the machine has no service manager, like a container. `binds` maps directories of the
    host to read-only directories of the machine. Each start empties /run and /tmp. `root` is another directory
    to clone. An `online` machine shares the host's network.
    """

    def __init__(self, directory, systemd=True, binds=None, root=None, online=False):
        self.directory = directory
        self.systemd = systemd
        self.binds = binds or {}
        #: The host's process ID of the machine's first process.
        self.pid = None
        self._nspawn = None
        self._lower = root or cached_root("machine")
        self._network = [] if online else ["--private-network"]
        hierarchies = [Path("/sys/fs/cgroup", name) for name in ("systemd", "unified")]
        hierarchies = [path for path in hierarchies if path.is_dir()] or [Path("/sys/fs/cgroup")]
        self._cgroups = [path / f"{directory.parent.name}-{directory.name}" for path in hierarchies]
        for name in ("upper", "work", "root"):
            (directory / name).mkdir(parents=True)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.cut_power()

    def boot(self):
        """Starts the machine, and waits until systemd has started all enabled units."""
        for group in self._cgroups:
            group.mkdir()
        # The cached root's systemd-nspawn runs with that root's libraries, so the host needs no systemd.
        tools = cached_root("machine")
        loader = next(tools.glob("usr/lib/*-linux-*/ld-linux-*"))
        command = [
            program("unshare", "util-linux"), "--mount", "sh", "-ec", _LAUNCH, "launch",
            self._lower, self.directory, " ".join(map(str, self._cgroups)),
            loader, "--library-path", f"{loader.parent}:{loader.parent}/systemd",
            tools / "usr/bin/systemd-nspawn", "--directory", self.directory / "root", "--machine=machine",
            "--register=no", "--keep-unit", *self._network, "--console=pipe", "--link-journal=no",
            "--system-call-filter=landlock_create_ruleset landlock_add_rule landlock_restrict_self",
            *(f"--bind-ro={source}:{target}" for source, target in self.binds.items()),
            *(["--boot"] if self.systemd else ["--as-pid2", "sh", "-c", "touch /run/booted; exec sleep infinity"]),
        ]  # fmt: skip
        with open(self.directory / "console.log", "ab") as log:
            self._nspawn = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
        marker = "run/dbus/system_bus_socket" if self.systemd else "run/booted"

        def has_booted():
            assert self._nspawn.poll() is None, (self.directory / "console.log").read_text()
            for pid in child_pids(self._nspawn.pid):
                self.pid = pid
                with suppress(OSError):
                    status = Path(f"/proc/{self.pid}/status").read_text()
                    if "\t1\nNSpgid" in status and self._has_own_root() and self.path(marker).exists():
                        return True
            return False

        eventually(has_booted, "the machine boots", seconds=60)
        if self.systemd:
            self.run("systemctl", "is-system-running", "--wait", check=False)
        return self

    def _has_own_root(self):
        return not self.path("/").samefile("/")

    def power_off(self):
        """Shuts the machine down in an orderly way."""
        self._nspawn.terminate()
        self._nspawn.wait(120)
        self.cut_power()

    def cut_power(self):
        """Kills every process of the machine."""
        if self._nspawn and self._nspawn.poll() is None:
            for pid in child_pids(self._nspawn.pid):
                os.kill(pid, signal.SIGKILL)
            self._nspawn.wait(60)
        self.pid = self._nspawn = None
        for group in self._cgroups:
            for directory, _, _ in os.walk(group, topdown=False):
                os.rmdir(directory)

    def reboot(self):
        self.power_off()
        self.boot()

    def command(self, *arguments, user=None):
        """Returns the host's command line that runs `arguments` in the machine, for `subprocess.Popen`."""
        environment = _ENVIRONMENT | ({"HOME": f"/home/{user}", "USER": user} if user else {})
        return [
            program("nsenter", "util-linux"), "--all", f"--target={self.pid}",
            "/usr/bin/env", "-i", *(f"{name}={value}" for name, value in environment.items()),
            *(["setpriv", f"--reuid={user}", f"--regid={user}", "--init-groups"] if user else []),
            *map(str, arguments),
        ]  # fmt: skip

    def run(self, *arguments, user=None, input="", check=True, timeout=300):
        """Runs a program as root or as `user`, and returns a `CompletedProcess` with text output."""
        command = self.command(*arguments, user=user)
        result = subprocess.run(command, input=input, capture_output=True, text=True, timeout=timeout)
        assert not check or result.returncode == 0, (
            f"{arguments} exited with status {result.returncode}:\n{result.stdout}{result.stderr}"
        )
        return result

    def shell(self, script, **options):
        """Runs a bash script that stops at the first error, and returns its standard output."""
        return self.run("bash", "-ec", script, **options).stdout.strip()

    def path(self, path):
        """Returns the host's path of a file in the running machine. Absolute symbolic links lead to the host."""
        return Path(f"/proc/{self.pid}/root") / str(path).lstrip("/")

    def copy(self, source, target):
        """Copies a file or directory of the host into the machine."""
        subprocess.run(["cp", "-RT", "--preserve=mode", source, self.path(target)], check=True)

    @contextmanager
    def network(self):
        """Moves the calling thread, and the threads and processes that it starts, to the machine's network."""
        setns = ctypes.CDLL(None).setns
        with open("/proc/thread-self/ns/net") as host, open(f"/proc/{self.pid}/ns/net") as machine:
            assert setns(machine.fileno(), _CLONE_NEWNET) == 0
            try:
                yield
            finally:
                assert setns(host.fileno(), _CLONE_NEWNET) == 0

    def journal(self, *options):
        """Returns the messages of warbler.service. `options` go to journalctl."""
        return self.run("journalctl", "--unit=warbler", "--output=cat", "--quiet", *options, check=False).stdout
