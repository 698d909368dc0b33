#pragma once

// Starts untrusted programs under Landlock (ABI 2) and seccomp. Neither needs privileges or
// namespaces. See landlock(7) and seccomp(2).

#include <sys/types.h>

/// A compiled policy. It is immutable, so any thread can use it.
typedef struct warbler_sandbox warbler_sandbox;

/// Compiles a policy that permits reading and executing below `paths`, and no other file access.
///
/// `paths` ends with NULL. A path that does not exist is skipped. On failure, the function returns
/// NULL, sets `errno`, and points `failed_step` at a static description of the step.
warbler_sandbox *warbler_sandbox_create(char *const *paths, const char **failed_step);

void warbler_sandbox_destroy(warbler_sandbox *sandbox);

/// Executes `arguments[0]`, an absolute path, in the sandbox.
///
/// The program gets `input` and `output` as its standard input and output, /dev/null as its
/// standard error, and no other descriptor. If `arguments[0]` is NULL, the child enters the sandbox
/// and exits with status 0, which tests the policy on this kernel.
///
/// Returns the child's process ID and stores a pidfd for it, which the caller must close. On
/// failure, the function returns -1, sets `errno` and `failed_step`, and the program has not run.
pid_t warbler_sandbox_spawn(const warbler_sandbox *sandbox, char *const *arguments,
                            char *const *environment, int input, int output, int *pidfd,
                            const char **failed_step);
