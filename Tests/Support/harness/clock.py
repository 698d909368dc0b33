"""A wall clock offset for one process, which simulates clock skew or the passing of days."""

from .compiler import compile_c
from .eventually import eventually

_SOURCE = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdlib.h>
#include <time.h>

int clock_gettime(clockid_t clock, struct timespec *now) {
    static int (*real)(clockid_t, struct timespec *);
    static long ahead, speed;
    if (!real) {
        const char *seconds = getenv("SECONDS_AHEAD");
        ahead = seconds ? atol(seconds) : 0;
        const char *factor = getenv("UPTIME_SPEED");
        speed = factor ? atol(factor) : 1;
        real = dlsym(RTLD_NEXT, "clock_gettime");
    }
    int result = real(clock, now);
    if (clock == CLOCK_REALTIME) now->tv_sec += ahead;
    if (clock == CLOCK_MONOTONIC_RAW) now->tv_sec *= speed;
    return result;
}
"""


def ahead(context, seconds, uptime_speed=1):
    """Returns a command prefix for `node.wrapper` that sets the node's clock `seconds` ahead.

    `uptime_speed` accelerates the clock that measures the uptime for retention periods.
    """
    library = compile_c(context, "clock.so", _SOURCE, "-shared", "-fPIC", "-ldl")
    return ["env", f"LD_PRELOAD={library}", f"SECONDS_AHEAD={seconds}", f"UPTIME_SPEED={uptime_speed}"]


def restart_all(nodes, wrapper):
    """Kills all nodes, and then starts them with the command prefix `wrapper`."""
    for node in nodes:
        node.kill()
    for node in nodes:
        node.wrapper = wrapper
        node.write_config()
        node.launch()
    for node in nodes:
        node.wait_ready()


def restart_with_skew(cluster, node, seconds):
    """Restarts a node with its clock `seconds` ahead, and waits until the node logs the skew."""
    node.stop()
    before = len(node.log_text())
    node.wrapper = ahead(cluster.context, seconds)
    node.settings = {**node.settings, "testing": {"clock_check_seconds": 5}}
    node.write_config()
    node.start()
    eventually(lambda: "E-CLOCK-SKEW" in node.log_text()[before:], "the node logs E-CLOCK-SKEW")
