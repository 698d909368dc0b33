"""A cluster behind HAProxy in which one directory or outside service fails for one node."""

import struct
from contextlib import contextmanager

from .compiler import compile_c
from .gray_failures import BalancedCluster
from .latency_proxy import LatencyProxy

_SOURCE = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { WORKING, HANGING, FAILING };
// Calls for files below `prefix` are in the `state`. Connections to `port` go to `detour`.
static volatile struct { int state, port, detour; char prefix[1024]; } none, *fault = &none;

__attribute__((constructor)) static void map_fault(void) {
    int file = syscall(SYS_openat, AT_FDCWD, getenv("RESOURCE_FAULT_FILE"), O_RDONLY);
    if (file < 0) return;
    fault = mmap(0, sizeof *fault, PROT_READ, MAP_SHARED, file, 0);
    close(file);
}

static int path_fails(const char *path) {
    const char *prefix = (const char *)fault->prefix;
    if (fault->state == WORKING || strncmp(path, prefix, strlen(prefix))) return 0;
    while (fault->state == HANGING) usleep(50000);
    return fault->state == FAILING && (errno = EIO);
}

static int file_fails(int file) {
    char link[32], path[1024] = "";
    if (fault->state == WORKING) return 0;
    sprintf(link, "/proc/self/fd/%d", file);
    return readlink(link, path, sizeof path - 1) > 0 && path_fails(path);
}

// Each of these functions has at most four arguments, all of which are passed as integers.
#define WRAP(name, type, fails) \\
    long wrapped_##name(type first, long b, long c, long d) __asm__(#name); \\
    long wrapped_##name(type first, long b, long c, long d) { \\
        static long (*real)(type, long, long, long); \\
        if (!real) real = dlsym(RTLD_NEXT, #name); \\
        return fails(first) ? -1 : real(first, b, c, d); \\
    }
#define BY_PATH(name) WRAP(name, const char *, path_fails)
#define BY_FILE(name) WRAP(name, int, file_fails)
BY_PATH(open) BY_PATH(open64) BY_PATH(stat) BY_PATH(lstat) BY_PATH(access) BY_PATH(mkdir) BY_PATH(rename)
BY_PATH(unlink) BY_PATH(statvfs)
BY_FILE(read) BY_FILE(pread) BY_FILE(pread64) BY_FILE(write) BY_FILE(pwrite) BY_FILE(pwrite64) BY_FILE(fsync)
BY_FILE(fdatasync) BY_FILE(openat)

int connect(int socket, const struct sockaddr *address, socklen_t size) {
    struct sockaddr_in detour = {AF_INET, htons(fault->detour), {htonl(INADDR_LOOPBACK)}};
    if (address->sa_family == AF_INET && fault->port && ((struct sockaddr_in *)address)->sin_port == htons(fault->port))
        address = (struct sockaddr *)&detour;
    return syscall(SYS_connect, socket, address, size);
}
"""


class ResourceCluster(BalancedCluster):
    """A cluster whose node `faulty` reaches the loopback port `service_port` through a proxy."""

    def __init__(self, context, settings, service_port=0):
        self._proxy = LatencyProxy(context, service_port, 0)
        self._detour = struct.pack("iii", 0, service_port, self._proxy.port)
        super().__init__(context, settings)
        self.faulty = self.nodes["b"]

    def fault_environment(self, node):
        library = compile_c(self.context, "resource-faults.so", _SOURCE, "-shared", "-fPIC", "-w")
        (node.root / "fault").write_bytes((self._detour if node.root.name == "b" else b"").ljust(2048, b"\0"))
        return [f"LD_PRELOAD={library}", f"RESOURCE_FAULT_FILE={node.root}/fault"]

    def make_faulty(self, node):
        """Moves the faults to another node. Its open connections bypass the proxy."""
        for one, head in (self.faulty, bytes(12)), (node, self._detour):
            with open(one.root / "fault", "r+b") as file:
                file.write(head)
        self.faulty = node

    @contextmanager
    def broken_files(self, prefix, hangs):
        """Blocks or fails all calls of the faulty node for the paths that start with `prefix`."""
        with open(self.faulty.root / "fault", "r+b", buffering=0) as file:
            file.seek(12)
            file.write(struct.pack("1024s", bytes(prefix)))
            file.seek(0)
            file.write(struct.pack("i", 1 if hangs else 2))
            try:
                yield
            finally:
                file.seek(0)
                file.write(bytes(4))

    @contextmanager
    def broken_service(self, hangs):
        """Breaks the connections of the faulty node to the service. New ones get no response, or are reset."""
        with self._proxy.outage(silent=hangs):
            self._proxy.break_connections()
            yield
