#define _GNU_SOURCE
#include "CSandbox.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/filter.h>
#include <linux/landlock.h>
#include <linux/seccomp.h>
#include <pthread.h>
#include <sched.h>
#include <seccomp.h>
#include <signal.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysinfo.h>
#include <sys/wait.h>
#include <unistd.h>

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

struct warbler_sandbox {
    int ruleset;
    unsigned short filter_length;
    struct sock_filter filter[BPF_MAXINSNS];
};

// MARK: Landlock

/// Returns a ruleset that handles every access right of ABI 2, or -1.
static int create_ruleset(char *const *paths) {
    const struct landlock_ruleset_attr attributes = {
        .handled_access_fs = (LANDLOCK_ACCESS_FS_REFER << 1) - 1,
    };
    // A kernel with ABI 1 does not know LANDLOCK_ACCESS_FS_REFER and fails with EINVAL.
    int ruleset = (int)syscall(SYS_landlock_create_ruleset, &attributes, sizeof attributes, 0);
    for (; ruleset >= 0 && *paths; paths++) {
        struct landlock_path_beneath_attr rule = {
            .allowed_access = LANDLOCK_ACCESS_FS_READ_FILE | LANDLOCK_ACCESS_FS_EXECUTE,
            .parent_fd = open(*paths, O_PATH | O_CLOEXEC),
        };
        if (rule.parent_fd < 0) continue;
        struct stat status;
        if (fstat(rule.parent_fd, &status) == 0 && S_ISDIR(status.st_mode)) {
            rule.allowed_access |= LANDLOCK_ACCESS_FS_READ_DIR;
        }
        if (syscall(SYS_landlock_add_rule, ruleset, LANDLOCK_RULE_PATH_BENEATH, &rule, 0) != 0) {
            close(ruleset);
            ruleset = -1;
        }
        close(rule.parent_fd);
    }
    return ruleset;
}

// MARK: seccomp

/// System calls that are safe with any arguments. Landlock ABI 2 does not restrict sockets,
/// signals, truncation or changes of metadata, so the filter is an allow-list that omits all of
/// them.
static const int unrestricted_calls[] = {
    // Descriptors and files
    SCMP_SYS(read), SCMP_SYS(pread64), SCMP_SYS(write), SCMP_SYS(writev), SCMP_SYS(lseek),
    SCMP_SYS(close), SCMP_SYS(dup), SCMP_SYS(fstat), SCMP_SYS(newfstatat), SCMP_SYS(getdents64),
    SCMP_SYS(access), SCMP_SYS(faccessat), SCMP_SYS(execve),
    // Memory
    SCMP_SYS(brk), SCMP_SYS(mmap), SCMP_SYS(mremap), SCMP_SYS(munmap), SCMP_SYS(mprotect),
    SCMP_SYS(madvise),
    // The process's own threads
    SCMP_SYS(futex), SCMP_SYS(rseq), SCMP_SYS(set_robust_list), SCMP_SYS(set_tid_address),
    SCMP_SYS(arch_prctl), SCMP_SYS(sched_yield), SCMP_SYS(rt_sigaction), SCMP_SYS(rt_sigprocmask),
    SCMP_SYS(rt_sigreturn), SCMP_SYS(getpid), SCMP_SYS(gettid), SCMP_SYS(exit),
    SCMP_SYS(exit_group),
    // Time and randomness
    SCMP_SYS(clock_gettime), SCMP_SYS(clock_nanosleep), SCMP_SYS(gettimeofday),
    SCMP_SYS(restart_syscall), SCMP_SYS(getrandom),
};

/// System calls that are allowed if `argument & mask == value`.
static const struct {
    int call;
    unsigned argument;
    scmp_datum_t mask, value;
} restricted_calls[] = {
    // Landlock ABI 2 lets O_TRUNC empty a file that is opened only for reading.
    {SCMP_SYS(openat), 2, O_ACCMODE | O_CREAT | O_TRUNC, O_RDONLY},
    // The program can start threads, but no process that would outlive the deadline.
    {SCMP_SYS(clone), 0, CLONE_THREAD, CLONE_THREAD},
    // Process ID 0 is the caller. Any other ID could name the server.
    {SCMP_SYS(prlimit64), 0, UINT64_MAX, 0},
    {SCMP_SYS(sched_getaffinity), 0, UINT64_MAX, 0},
    {SCMP_SYS(prctl), 0, UINT64_MAX, PR_SET_NAME},
    // F_SETOWN would deliver SIGIO to another process.
    {SCMP_SYS(fcntl), 1, UINT64_MAX, F_GETFL},
};

/// Compiles the filter ahead of time, because the child must not allocate memory.
static bool compile_filter(warbler_sandbox *sandbox) {
    // ENOSYS makes libraries use their fallbacks, such as clone instead of clone3. A system call of
    // another architecture kills the process.
    scmp_filter_ctx context = seccomp_init(SCMP_ACT_ERRNO(ENOSYS));
    int file = memfd_create("seccomp", MFD_CLOEXEC);
    bool ok = context && file >= 0 &&
              seccomp_attr_set(context, SCMP_FLTATR_ACT_BADARCH, SCMP_ACT_KILL_PROCESS) == 0;
    for (size_t i = 0; ok && i < COUNT(unrestricted_calls); i++) {
        ok = seccomp_rule_add(context, SCMP_ACT_ALLOW, unrestricted_calls[i], 0) == 0;
    }
    for (size_t i = 0; ok && i < COUNT(restricted_calls); i++) {
        ok = seccomp_rule_add(context, SCMP_ACT_ALLOW, restricted_calls[i].call, 1,
                              SCMP_CMP(restricted_calls[i].argument, SCMP_CMP_MASKED_EQ,
                                       restricted_calls[i].mask, restricted_calls[i].value)) == 0;
    }
    ssize_t size = -1;
    if (ok && seccomp_export_bpf(context, file) == 0) {
        size = pread(file, sandbox->filter, sizeof sandbox->filter, 0);
    }
    if (size > 0) sandbox->filter_length = (unsigned short)(size / sizeof(struct sock_filter));
    if (file >= 0) close(file);
    if (context) seccomp_release(context);
    return size > 0;
}

warbler_sandbox *warbler_sandbox_create(char *const *paths, const char **failed_step) {
    *failed_step = "allocate memory";
    warbler_sandbox *sandbox = calloc(1, sizeof *sandbox);
    if (!sandbox) return NULL;
    *failed_step = "compile the seccomp filter";
    if (compile_filter(sandbox)) {
        *failed_step = "create a Landlock ruleset (ABI 2, Linux 5.19 or later)";
        sandbox->ruleset = create_ruleset(paths);
        if (sandbox->ruleset >= 0) return sandbox;
    }
    free(sandbox);
    return NULL;
}

void warbler_sandbox_destroy(warbler_sandbox *sandbox) {
    close(sandbox->ruleset);
    free(sandbox);
}

// MARK: The child process

/// The child shares the server's memory until execve, and reports a failure through this structure.
struct launch {
    const warbler_sandbox *sandbox;
    char *const *arguments;
    char *const *environment;
    int input, output;
    const char *failed_step;
    int error;
};

static bool lower_limit(int resource, rlim_t value) {
    struct rlimit limit;
    if (getrlimit(resource, &limit) != 0) return false;
    if (value < limit.rlim_max) limit.rlim_max = value;
    limit.rlim_cur = limit.rlim_max;
    return setrlimit(resource, &limit) == 0;
}

static bool drop_capabilities(void) {
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct held[2], none[2] = {{0}};
    if (syscall(SYS_capget, &header, held) != 0) return false;
    // A service manager may forbid capset to a process that has no capabilities.
    return !(held[0].permitted | held[1].permitted) || syscall(SYS_capset, &header, none) == 0;
}

/// Restricts the calling process. Returns NULL, or a description of the step that failed.
static const char *enter_sandbox(const struct launch *launch) {
    // With no_new_privs, execve does not restore the capabilities of root either.
    if (prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 || !drop_capabilities()) {
        return "drop privileges";
    }
    int null = open("/dev/null", O_WRONLY);
    if (null < 0 || chdir("/") != 0 || prctl(PR_SET_PDEATHSIG, SIGKILL, 0, 0, 0) != 0) {
        return "prepare the process";
    }
    if (syscall(SYS_landlock_restrict_self, launch->sandbox->ruleset, 0) != 0) {
        return "apply the Landlock ruleset";
    }
    if (dup2(launch->input, 0) < 0 || dup2(launch->output, 1) < 0 || dup2(null, 2) < 0 ||
        syscall(SYS_close_range, 3, ~0U, 0) != 0) {
        return "close inherited descriptors";
    }
    // RLIMIT_NPROC counts all threads of the user, which are at most all threads of the system.
    struct sysinfo system;
    if (sysinfo(&system) != 0 || !lower_limit(RLIMIT_NPROC, system.procs + 256) ||
        !lower_limit(RLIMIT_AS, 1 << 30) || !lower_limit(RLIMIT_CPU, 10) ||
        !lower_limit(RLIMIT_FSIZE, 0) || !lower_limit(RLIMIT_CORE, 0) ||
        !lower_limit(RLIMIT_NOFILE, 64)) {
        return "set resource limits";
    }
    const struct sock_fprog program = {
        .len = launch->sandbox->filter_length,
        .filter = (struct sock_filter *)launch->sandbox->filter,
    };
    if (prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program, 0, 0) != 0) {
        return "apply the seccomp filter";
    }
    return NULL;
}

/// Runs in the child, which may only make async-signal-safe calls. Returns the exit status, because
/// the sanitizers add system calls to `_exit` that the filter forbids.
static int run_child(void *argument) {
    struct launch *launch = argument;
    launch->failed_step = enter_sandbox(launch);
    if (!launch->failed_step) {
        if (!launch->arguments[0]) return 0;
        // The server's signal handlers must not run in this process.
        const struct sigaction default_action = {.sa_handler = SIG_DFL};
        for (int number = 1; number < NSIG; number++) sigaction(number, &default_action, NULL);
        sigset_t none;
        sigemptyset(&none);
        sigprocmask(SIG_SETMASK, &none, NULL);
        execve(launch->arguments[0], launch->arguments, launch->environment);
        launch->failed_step = "execute the program";
    }
    launch->error = errno;
    return 127;
}

pid_t warbler_sandbox_spawn(const warbler_sandbox *sandbox, char *const *arguments,
                            char *const *environment, int input, int output, int *pidfd,
                            const char **failed_step) {
    struct launch launch = {sandbox, arguments, environment, input, output, NULL, 0};
    _Alignas(16) char stack[32 << 10];
    sigset_t all, previous;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &previous);
    // As in posix_spawn, this thread waits for execve, and the server's memory is not copied.
    pid_t child = clone(run_child, stack + sizeof stack,
                        CLONE_VM | CLONE_VFORK | CLONE_PIDFD | SIGCHLD, &launch, pidfd);
    if (child < 0) {
        launch.failed_step = "start a process";
        launch.error = errno;
    } else if (launch.failed_step) {
        waitpid(child, NULL, 0);
        close(*pidfd);
        child = -1;
    }
    pthread_sigmask(SIG_SETMASK, &previous, NULL);
    *failed_step = launch.failed_step;
    errno = launch.error;
    return child;
}
