#ifndef CSEMAPHORE_H
#define CSEMAPHORE_H

#include <semaphore.h>
#include <stdint.h>

/// Waits for a post until `nanoseconds` of CLOCK_BOOTTIME, or a little longer where the machine is suspended meanwhile;
/// Swift does not see glibc's call for that.
/// Returns 0 once that time has come, else 1, also where a signal interrupted it.
int semaphore_wait_until(sem_t *semaphore, uint64_t nanoseconds);

#endif
