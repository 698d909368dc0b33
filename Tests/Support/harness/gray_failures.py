"""A cluster behind HAProxy, and faults that make a node slow without ending it."""

import signal
import struct
import threading
from contextlib import contextmanager

from .cluster import Cluster
from .compiler import compile_c
from .eventually import eventually
from .haproxy import Balancer
from .node import free_port

_HANGING = -1
_SOURCE = """
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

// The delay of a sync in microseconds. While it is negative, syncs and writes to files hang.
static volatile int none, *delay = &none;

__attribute__((constructor)) static void map_delay(void) {
    int file = open(getenv("DISK_DELAY_FILE"), O_RDONLY);
    if (file < 0) return;
    delay = mmap(0, sizeof(int), PROT_READ, MAP_SHARED, file, 0);
    close(file);
}

static int hang(int file) {
    struct stat status;
    while (*delay < 0 && file > 2 && !fstat(file, &status) && S_ISREG(status.st_mode)) usleep(50000);
    return file;
}

static int slow(int file) {
    int microseconds = *delay;
    if (microseconds > 0) usleep(microseconds);
    return hang(file);
}

int fsync(int file) { return syscall(SYS_fsync, slow(file)); }
int fdatasync(int file) { return syscall(SYS_fdatasync, slow(file)); }
ssize_t write(int file, const void *data, size_t size) { return syscall(SYS_write, hang(file), data, size); }
ssize_t pwrite(int file, const void *data, size_t size, off_t offset) {
    return syscall(SYS_pwrite64, hang(file), data, size, offset);
}
"""


def slow_disk_library(context):
    """Returns a library for LD_PRELOAD that delays syncs. DISK_DELAY_FILE must name a file of four zero bytes."""
    return compile_c(context, "slow-disk.so", _SOURCE, "-shared", "-fPIC")


@contextmanager
def delayed_syncs(delay_file, seconds):
    """Delays each `fsync` and `fdatasync` of the processes whose DISK_DELAY_FILE is `delay_file`."""
    with open(delay_file, "r+b", buffering=0) as file:
        file.write(struct.pack("i", int(seconds * 1e6)))
        yield
        file.seek(0)
        file.write(bytes(4))


@contextmanager
def _repeating(step, pause_seconds):
    """Calls `step` repeatedly in a thread. `step` receives the event that ends the repetition."""
    ended = threading.Event()

    def run():
        while not ended.wait(pause_seconds):
            step(ended)

    thread = threading.Thread(target=run, daemon=True)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def readiness(node):
    """Returns the body of /readyz, or an empty dictionary if the node does not respond."""
    try:
        with node.connect(timeout=5) as connection:
            return connection.request("GET", "/readyz").json()
    except OSError:
        return {}


class BalancedCluster(Cluster):
    """Three nodes behind the documented HAProxy configuration, which listens on `port`.

    A supervisor restarts a node that exits. Each fault is a context manager that repairs the fault at its end.
    """

    def __init__(self, context, settings=None, network=None):
        super().__init__(context, 3, settings, network)
        self.port = free_port()
        self.balancer = context.cleanup.enter_context(Balancer(context, self.nodes.values(), self.port))
        eventually(self.balancer.responds, "HAProxy responds")
        context.cleanup.enter_context(_repeating(self._supervise, 1))

    def make(self, name):
        node = super().make(name)
        node.wrapper = [*node.wrapper, "env", *self.fault_environment(node)]
        return node

    def fault_environment(self, node):
        """Returns the variables that load the faults into a node."""
        (node.root / "disk-delay").write_bytes(bytes(4))
        return [f"LD_PRELOAD={slow_disk_library(self.context)}", f"DISK_DELAY_FILE={node.root}/disk-delay"]

    def _supervise(self, _):
        for node in self.nodes.values():
            # The systemd unit does not restart a node after a clean stop or a configuration error.
            if node.process.poll() not in (None, 0, 78):
                node.launch()

    def move_leaders(self, name):
        """Makes one node the leader of all partitions."""
        node = self.nodes[name]
        node.cli("cluster", "transfer-leadership", name)
        eventually(lambda: all(one["leader"] for one in node.status()["partitions"]), f"node {name} leads everything")

    def slow_disk(self, node, seconds):
        """Delays each `fsync` and `fdatasync`."""
        return delayed_syncs(node.root / "disk-delay", seconds)

    def hanging_disk(self, node):
        """Blocks all writes and syncs, also after a restart."""
        return self.slow_disk(node, _HANGING)

    def stalling_process(self, node):
        """Stops the process for 0.9 s of every second."""

        def stall(ended):
            process = node.process
            process.send_signal(signal.SIGSTOP)
            ended.wait(0.9)
            process.send_signal(signal.SIGCONT)

        return _repeating(stall, 0.1)

    @contextmanager
    def packet_loss(self, node):
        """Drops 30 % of the node's packets. The cluster needs a `network`."""
        self.network.lose_randomly(node, 30)
        yield
        self.network.heal()
