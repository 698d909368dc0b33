// Wrappers for the calls that ThreadSanitizer does not understand. Package.swift installs them with
// the linker's --wrap option. Unlike suppressions, they hide no real race.
#define _GNU_SOURCE
#include <sanitizer/tsan_interface.h>
#include <sched.h>
#include <semaphore.h>
#include <stdint.h>

// A contended Synchronization.Mutex uses a futex in the uninstrumented Swift runtime.
#define SWIFT __attribute__((swiftcall))
#define SELF __attribute__((swift_context))
#define LOCK(prefix) prefix##$s15Synchronization12_MutexHandleV9_lockSlowyys6UInt32VF
#define UNLOCK(prefix) prefix##$s15Synchronization12_MutexHandleV11_unlockSlowyyF

SWIFT void LOCK(__real_)(uint32_t thread, SELF void *mutex);
SWIFT void LOCK(__wrap_)(uint32_t thread, SELF void *mutex) {
    LOCK(__real_)(thread, mutex);
    __tsan_acquire(mutex);
}

SWIFT void UNLOCK(__real_)(SELF void *mutex);
SWIFT void UNLOCK(__wrap_)(SELF void *mutex) {
    __tsan_release(mutex);
    UNLOCK(__real_)(mutex);
}

// ThreadSanitizer intercepts sem_post and sem_wait, but not sem_clockwait.
int __real_sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *until);
int __wrap_sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *until) {
    int result = __real_sem_clockwait(semaphore, clock, until);
    if (result == 0) __tsan_acquire(semaphore);
    return result;
}

// ThreadSanitizer treats clone as fork and resets its state in the child, so the sandbox's child
// must not share the server's memory.
int __real_clone(int (*run)(void *), void *stack, int flags, void *argument, int *pidfd);
int __wrap_clone(int (*run)(void *), void *stack, int flags, void *argument, int *pidfd) {
    return __real_clone(run, stack, flags & ~CLONE_VM, argument, pidfd);
}
