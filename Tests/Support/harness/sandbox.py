"""The source of a C program that runs a command as if the kernel had no Landlock."""


#: Runs a command as if the kernel had no Landlock.
WITHOUT_LANDLOCK = r"""
#include <errno.h>
#include <seccomp.h>
#include <unistd.h>

int main(int argc, char **argv) {
    scmp_filter_ctx filter = seccomp_init(SCMP_ACT_ALLOW);
    seccomp_rule_add(filter, SCMP_ACT_ERRNO(ENOSYS), SCMP_SYS(landlock_create_ruleset), 0);
    return seccomp_load(filter) || execv(argv[1], argv + 1);
}
"""
