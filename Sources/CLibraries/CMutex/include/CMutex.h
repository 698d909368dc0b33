#ifndef CMUTEX_H
#define CMUTEX_H

/// A POSIX mutex that spins briefly before it sleeps. The type is opaque, so that a pure module can
/// use it without importing the rest of the C library.
typedef struct adaptive_mutex adaptive_mutex;

/// Returns an unlocked mutex. Aborts if there is no memory.
adaptive_mutex *adaptive_mutex_create(void);
void adaptive_mutex_destroy(adaptive_mutex *mutex);
void adaptive_mutex_lock(adaptive_mutex *mutex);
void adaptive_mutex_unlock(adaptive_mutex *mutex);

#endif
