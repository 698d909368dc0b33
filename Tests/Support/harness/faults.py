"""A healthy three-node cluster with a backup, and the faults that monitoring must detect in it."""

import os
import subprocess
from contextlib import contextmanager

from .cluster import Cluster
from .eventually import eventually
from .loop_disk import require
from .prerequisites import needs_root

_DISK_BYTES = 320 << 20
#: A full disk keeps this much, which is below 10 % and below the low reserve, so the node keeps running.
_FULL_DISK_FREE_BYTES = 24 << 20
_SETTINGS = {
    "partitions": {"count": 4},
    "storage": {"reserve_low_bytes": 48 << 20, "reserve_critical_bytes": 4 << 20},
    "testing": {"backup_retry_seconds": 1},
}


class FaultCluster(Cluster):
    """Three nodes, each on its own small file system in memory. It needs root.

    `settings` are merged into the cluster's own settings by section. `prepare` can change a node before its first
    start. Each fault is a context manager that repairs the fault at its end.
    """

    def __init__(self, context, settings=None, prepare=None):
        require()
        self.prepare = prepare
        self.backup_target = context.scratch / "backup"
        merged = dict(_SETTINGS)
        for section, values in (settings or {}).items():
            merged[section] = {**_SETTINGS.get(section, {}), **values}
        super().__init__(context, 3, merged, disk=self._mount_disk)

    def make(self, name):
        node = super().make(name)
        if self.prepare:
            self.prepare(node)
            node.write_config()
        return node

    def _mount_disk(self, name):
        disk = self.context.scratch / f"disk-{name}"
        disk.mkdir()
        command = ["mount", "-t", "tmpfs", "-o", f"size={_DISK_BYTES}", "warbler-test", disk]
        if (done := subprocess.run(command, capture_output=True, text=True)).returncode:
            raise needs_root("mount a tmpfs", done.stderr)
        self.context.cleanup.callback(subprocess.run, ["umount", "--lazy", disk], check=True)
        return disk / "data"

    def start_backup(self):
        """Starts a backup to `backup_target`, and waits until its first restore drill has passed."""
        recovery = self.context.scratch / "recovery"
        self.running()[0].cli("backup", "start", str(self.backup_target), "--recovery-file", str(recovery))
        eventually(
            lambda: all(node.metric("warbler_backup_drill_success") == 1 for node in self.running()),
            "the first restore drill passes", 180, interval=0.5,
        )  # fmt: skip
        return self

    @contextmanager
    def killed(self, *names):
        """Kills nodes. One node is a node failure, and two nodes are a quorum loss."""
        nodes = [self.nodes[name] for name in names]
        for node in nodes:
            node.kill()
        yield
        # Without a quorum, a node becomes ready only after the next one has started.
        for node in nodes:
            node.launch()
        for node in nodes:
            node.wait_ready()

    @contextmanager
    def full_disk(self, name):
        """Fills the disk of a node until its free space is below `storage.reserve_low_bytes`."""
        filler = self.nodes[name].data.parent / "filler"
        space = os.statvfs(filler.parent)
        with open(filler, "wb") as file:
            os.posix_fallocate(file.fileno(), 0, space.f_bavail * space.f_frsize - _FULL_DISK_FREE_BYTES)
        yield
        filler.unlink()

    @contextmanager
    def stalled_backup(self):
        """Makes the backup target disappear, like a network file system that is no longer mounted."""
        moved = self.backup_target.rename(self.context.scratch / "backup-moved")
        yield
        moved.rename(self.backup_target)
