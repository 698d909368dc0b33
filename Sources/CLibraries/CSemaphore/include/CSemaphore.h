#ifndef CSEMAPHORE_H
#define CSEMAPHORE_H

#include <semaphore.h>
#include <stdint.h>

/// Waits for a post until CLOCK_BOOTTIME reaches `nanoseconds`, or somewhat longer if the machine
/// is suspended during the wait. Swift cannot import glibc's sem_clockwait.
///
/// Returns 0 on timeout and 1 otherwise, including when a signal interrupts the wait.
int semaphore_wait_until(sem_t *semaphore, uint64_t nanoseconds);

#endif
