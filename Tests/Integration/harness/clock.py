"""A clock on the wall that is wrong, or ahead of ours by days, for one process."""

from .compiler import compile_c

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
    library = compile_c(context, "clock.so", _SOURCE, "-shared", "-fPIC", "-ldl")
    return ["env", f"LD_PRELOAD={library}", f"SECONDS_AHEAD={seconds}"]


def restart_off(cluster, node, seconds):
    """Starts one of a cluster's nodes again, so many seconds ahead, and waits until this start says that it has noticed."""
    node.stop()
    before = len(node.log_text())
    node.wrapper = ahead(cluster.context, seconds)
    node.start()
    cluster.wait_until(lambda _: "E-NODE-CLOCK" in node.log_text()[before:])
