"""A clock on the wall that is wrong, or ahead of ours by days, for one process."""

import shutil
import subprocess

from .node import Missing

_SOURCE = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    static int (*real)(clockid_t, struct timespec *);
    static long ahead;
    if (!real) {
        const char *seconds = getenv("SECONDS_AHEAD");
        ahead = seconds ? atol(seconds) : 0;
        real = dlsym(RTLD_NEXT, "clock_gettime");
    }
    int result = real(clock, now);
    if (clock == CLOCK_REALTIME) now->tv_sec += ahead;
    return result;
}
"""


def ahead(context, seconds):
    """Words for `node.wrapper`: it lives so many seconds later than we do."""
    if not (compiler := shutil.which("gcc")):
        raise Missing("gcc is not installed")
    library = context.scratch / "clock.so"
    if not library.exists():
        words = [compiler, "-shared", "-fPIC", "-O1", "-x", "c", "-", "-o", str(library), "-ldl"]
        subprocess.run(words, input=_SOURCE, text=True, check=True)
    return ["env", f"LD_PRELOAD={library}", f"SECONDS_AHEAD={seconds}"]


def restart_off(cluster, node, seconds):
    """Starts one of a cluster's nodes again, so many seconds ahead, and waits until this start says that it has noticed."""
    node.stop()
    before = len(node.log_text())
    node.wrapper = ahead(cluster.context, seconds)
    node.start()
    cluster.wait_until(lambda _: "E-NODE-CLOCK" in node.log_text()[before:])
