import CSandbox
import Glibc
import Platform

/// A Landlock and seccomp policy for programs that process untrusted input.
///
/// A sandboxed program can read its own executable and the system's shared libraries, and can use its
/// standard input and output. It cannot open other files, create sockets or processes, or signal or
/// trace another process. It is limited to 1 GiB of address space and 10 seconds of CPU time.
///
/// The type is `@unchecked Sendable` because the C policy is immutable after its creation.
package final class Sandbox: @unchecked Sendable {
    struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    /// A running program. The caller must reap `id` and close `descriptor`.
    struct Process {
        let id: pid_t
        /// A pidfd, which becomes readable when the process exits.
        let descriptor: Int32
    }

    private static let libraryPaths = [
        "/lib", "/lib64", "/usr/lib", "/usr/lib64", "/usr/local/lib", "/etc/ld.so.cache",
    ]

    private let policy: OpaquePointer

    /// Compiles the policy and verifies that this kernel can apply it.
    ///
    /// - Parameters:
    ///   - programs: The absolute paths of the programs that may run.
    ///   - secrets: Files and directories that the programs must not be able to read.
    /// - Throws: `Failure` if the kernel lacks a feature, or if a secret is in a library directory.
    package init(programs: [String], protecting secrets: [String]) throws {
        let readable = (Self.libraryPaths + programs).compactMap(resolvedPath)
        for secret in secrets.compactMap(resolvedPath) {
            if let parent = readable.first(where: { (secret + "/").hasPrefix($0 + "/") }) {
                throw Failure(description: "\(secret) is in \(parent), which the sandbox can read")
            }
        }
        var step: UnsafePointer<CChar>?
        policy = try withCStrings(readable) { paths in
            guard let policy = warbler_sandbox_create(paths, &step) else {
                throw Self.failure(step)
            }
            return policy
        }
        _ = try ChildProcess.run([], in: self, environment: [], milliseconds: 15_000, bytesMax: 0) {
            []
        }
    }

    deinit { warbler_sandbox_destroy(policy) }

    /// Starts the program `arguments[0]`. With no arguments, the child enters the sandbox and exits.
    func spawn(
        _ arguments: [String],
        environment: [String],
        input: Int32,
        output: Int32
    ) throws -> Process {
        try withCStrings(arguments) { argv in
            try withCStrings(environment) { envp in
                var step: UnsafePointer<CChar>?
                var pidfd: Int32 = -1
                let id = warbler_sandbox_spawn(policy, argv, envp, input, output, &pidfd, &step)
                guard id > 0 else { throw Self.failure(step) }
                return Process(id: id, descriptor: pidfd)
            }
        }
    }

    private static func failure(_ step: UnsafePointer<CChar>?) -> Failure {
        let reason = String(cString: strerror(errno))
        let action = step.map { String(cString: $0) } ?? "set up the sandbox"
        return Failure(description: "cannot \(action): \(reason)")
    }
}
