/* Measures the latency of write plus fdatasync, the lower bound for any durable append.
 *   fsynclat DIR SIZE SECONDS [append|overwrite]
 * "append" grows the file, so each sync also commits metadata, as in a log that is not preallocated.
 * "overwrite" rewrites an existing file, so each sync commits only data, as in a recycled log.
 * Prints one line of JSON. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

static double now(void) {
    struct timespec t;
    clock_gettime(CLOCK_MONOTONIC, &t);
    return t.tv_sec + t.tv_nsec / 1e9;
}
static int cmp(const void *a, const void *b) {
    double x = *(const double *)a, y = *(const double *)b;
    return x < y ? -1 : x > y;
}
#define DIE(what) do { perror(what); return 1; } while (0)

int main(int argc, char **argv) {
    if (argc < 4) return fprintf(stderr, "usage: fsynclat DIR SIZE SECONDS [append|overwrite]\n"), 64;
    size_t size = strtoul(argv[2], 0, 10);
    double secs = atof(argv[3]);
    int over = argc > 4 && !strcmp(argv[4], "overwrite");
    char path[4096];
    snprintf(path, sizeof path, "%s/fsynclat.%d", argv[1], (int)getpid());
    int fd = open(path, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0) DIE(path);
    unlink(path);
    char *buf = malloc(size);
    memset(buf, 'w', size);
    const off_t span = 64 << 20;
    if (over) {
        char *big = calloc(1, 1 << 20);
        for (off_t o = 0; o < span; o += 1 << 20)
            if (pwrite(fd, big, 1 << 20, o) != 1 << 20) DIE("pwrite");
        if (fsync(fd)) DIE("fsync");
    }
    size_t cap = 1 << 20, n = 0;
    double *lat = malloc(cap * sizeof *lat), t0 = now(), t = t0;
    off_t at = 0;
    while (t - t0 < secs && n < cap) {
        if (pwrite(fd, buf, size, at) != (ssize_t)size) DIE("pwrite");
        if (fdatasync(fd)) DIE("fdatasync");
        double u = now();
        lat[n++] = u - t;
        t = u;
        at += size;
        if (over && at + (off_t)size > span) at = 0;
    }
    double total = t - t0;
    qsort(lat, n, sizeof *lat, cmp);
    printf("{\"mode\":\"%s\",\"bytes\":%zu,\"ops_per_s\":%.0f,\"p50_us\":%.0f,\"p99_us\":%.0f,\"p999_us\":%.0f,\"max_us\":%.0f}\n",
           over ? "overwrite" : "append", size, n / total, lat[n / 2] * 1e6, lat[n * 99 / 100] * 1e6,
           lat[n * 999 / 1000] * 1e6, lat[n - 1] * 1e6);
    return 0;
}
