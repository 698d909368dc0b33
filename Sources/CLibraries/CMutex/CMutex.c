#define _GNU_SOURCE
#include "CMutex.h"

#include <pthread.h>
#include <stdlib.h>

struct adaptive_mutex {
    pthread_mutex_t posix;
};

adaptive_mutex *adaptive_mutex_create(void) {
    adaptive_mutex *mutex = malloc(sizeof *mutex);
    if (mutex == NULL) abort();
    *mutex = (adaptive_mutex){PTHREAD_ADAPTIVE_MUTEX_INITIALIZER_NP};
    return mutex;
}

void adaptive_mutex_destroy(adaptive_mutex *mutex) {
    pthread_mutex_destroy(&mutex->posix);
    free(mutex);
}

void adaptive_mutex_lock(adaptive_mutex *mutex) { pthread_mutex_lock(&mutex->posix); }

void adaptive_mutex_unlock(adaptive_mutex *mutex) { pthread_mutex_unlock(&mutex->posix); }
