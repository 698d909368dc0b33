#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

// Swift Testing starts all tests at once. Hundreds of tests run a server, and in a debug build they
// starve each other until their timeouts expire. A plain `swift test` has no configuration file, so
// the test program limits itself to two tests per core before it starts. A value that is already in
// the environment takes precedence.
__attribute__((constructor)) static void limit_parallelism(void) {
    char width[24];
    snprintf(width, sizeof width, "%ld", 2 * sysconf(_SC_NPROCESSORS_ONLN));
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", width, 0);
}
