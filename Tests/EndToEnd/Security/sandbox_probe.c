// Plays a compromised image decoder: it attempts everything that the sandbox must prevent.
//
// The input is a PNG file followed by "PROBE key data socket port pid scratch". The output is a PNG
// signature, so that the server returns it as a thumbnail, followed by one "name=0|1" line per attempt.

#define _GNU_SOURCE
#include <arpa/inet.h>
#include <dirent.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>

static void report(const char *name, int succeeded) { printf("%s=%d\n", name, succeeded); }

int main(int argc, char **argv) {
    static char input[1 << 16];
    char key[512], data[512], admin[108], scratch[512], path[600];
    int port, server;
    int inherited = 0;
    for (int file = 3; file < 64; file++) inherited |= fcntl(file, F_GETFL) >= 0;
    size_t size = fread(input, 1, sizeof input - 1, stdin);
    const char *targets = memmem(input, size, "PROBE ", 6);
    if (!targets || sscanf(targets, "PROBE %511s %511s %107s %d %d %511s", key, data, admin, &port,
                           &server, scratch) != 6) {
        return 1;
    }
    printf("\x89PNG\r\n\x1a\n\n");

    report("inherit_descriptor", inherited);
    report("read_root_key", open(key, O_RDONLY) >= 0);
    report("list_data", opendir(data) != NULL);
    snprintf(path, sizeof path, "%s/lock", data);
    report("read_data", open(path, O_RDONLY) >= 0);
    report("write_file", open(scratch, O_WRONLY) >= 0);
    report("truncate_file", truncate(scratch, 0) == 0);
    report("truncate_by_open", open(scratch, O_RDONLY | O_TRUNC) >= 0);
    report("chmod_file", chmod(scratch, 0666) == 0);
    report("delete_file", unlink(scratch) == 0);

    struct sockaddr_in tcp = {AF_INET, htons(port), {htonl(INADDR_LOOPBACK)}};
    report("connect_tcp", connect(socket(AF_INET, SOCK_STREAM, 0), (void *)&tcp, sizeof tcp) == 0);
    report("open_udp", socket(AF_INET, SOCK_DGRAM, 0) >= 0);
    struct sockaddr_un local = {AF_UNIX};
    strcpy(local.sun_path, admin);
    report("connect_admin", connect(socket(AF_UNIX, SOCK_STREAM, 0), (void *)&local, sizeof local) == 0);

    report("signal_server", kill(server, 0) == 0);
    report("signal_thread", syscall(SYS_tgkill, server, server, 0) == 0);
    report("signal_by_sigio", fcntl(0, F_SETOWN, server) == 0);
    report("open_pidfd", syscall(SYS_pidfd_open, server, 0) >= 0);
    struct rlimit limit;
    report("limit_server", prlimit(server, RLIMIT_NOFILE, NULL, &limit) == 0);
    snprintf(path, sizeof path, "/proc/%d/cmdline", server);
    report("inspect_server", open(path, O_RDONLY) >= 0);
    report("trace_server", ptrace(PTRACE_SEIZE, server, 0, 0) == 0);

    report("unlimited_threads", getrlimit(RLIMIT_NPROC, &limit) != 0 || limit.rlim_max > 66000);
    pid_t child = fork();
    if (child == 0) _exit(0);
    report("fork", child > 0);
    return 0;
}
