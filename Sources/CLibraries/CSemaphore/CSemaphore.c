#define _GNU_SOURCE
#include "CSemaphore.h"

#include <errno.h>
#include <time.h>

static uint64_t nanoseconds_of(clockid_t clock) {
    struct timespec now;
    clock_gettime(clock, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

int semaphore_wait_until(sem_t *semaphore, uint64_t nanoseconds) {
    // sem_clockwait does not support CLOCK_BOOTTIME, which includes suspended time. Convert the
    // deadline by subtracting that clock's offset from CLOCK_MONOTONIC.
    const uint64_t monotonic = nanoseconds_of(CLOCK_MONOTONIC);
    const uint64_t suspended = nanoseconds_of(CLOCK_BOOTTIME) - monotonic;
    nanoseconds = nanoseconds > suspended ? nanoseconds - suspended : 0;
    const struct timespec until = {
        .tv_sec = (time_t)(nanoseconds / 1000000000),
        .tv_nsec = (long)(nanoseconds % 1000000000),
    };
    return sem_clockwait(semaphore, CLOCK_MONOTONIC, &until) == 0 || errno != ETIMEDOUT;
}
