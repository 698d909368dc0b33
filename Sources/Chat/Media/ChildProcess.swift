import Glibc
import Primitives
import Platform

/// A runner for a sandboxed program that acts as a filter from standard input to standard output,
/// with a deadline.
package enum ChildProcess {
    struct Failure: Error, CustomStringConvertible {
        enum Cause {
            /// The program exited with a nonzero status.
            case errorStatus
            /// The program was killed, or exceeded its CPU time or output limit.
            case limit
            /// A system call of this process failed, or the deadline passed before the program had
            /// used its CPU time. The same input may succeed later.
            case system
        }

        var cause = Cause.limit
        let description: String
    }

    /// Returns the path of a program. Searches the absolute directories in `PATH`, and then the
    /// standard ones.
    package static func find(_ program: String) -> String? {
        let path = getenv("PATH").map { String(cString: $0) } ?? ""
        return (path + ":/usr/local/bin:/usr/bin").split(separator: ":")
            .map { "\($0)/\(program)" }.first { $0.hasPrefix("/") && access($0, X_OK) == 0 }
    }

    /// Runs the program and returns its output.
    ///
    /// - Parameter arguments: The absolute path of the program, and its arguments.
    /// - Parameter bytesMax: The output limit. Exceeding it is a failure.
    /// - Parameter next: Returns the next input bytes, or an empty array at the end.
    package static func run(
        _ arguments: [String],
        in sandbox: Sandbox,
        environment: [String],
        milliseconds: UInt64,
        bytesMax: Int,
        feeding next: () throws -> [UInt8]
    ) throws -> [UInt8] {
        let (input, output) = (try Subprocess.makePipe(), try Subprocess.makePipe())
        let process: Sandbox.Process
        do {
            process = try sandbox.spawn(
                arguments,
                environment: environment,
                input: input.reader,
                output: output.writer
            )
        } catch {
            for end in [input.reader, input.writer, output.reader, output.writer] { close(end) }
            throw error
        }
        close(input.reader)
        close(output.writer)
        let child = Subprocess(adopting: process.id)
        var isDone = false
        defer {
            if !isDone {
                child.send(SIGKILL)
                child.wait()
            }
            close(process.descriptor)
        }
        let deadline = MonotonicTime.now.adding(milliseconds: milliseconds)
        let bytes = try exchange(input.writer, output.reader, until: deadline, bytesMax, next)
        // A compromised program could close its output and then sleep.
        var exit = [pollfd(fd: process.descriptor, events: Int16(POLLIN), revents: 0)]
        try awaitEvent(&exit, until: deadline)
        isDone = true
        let status = child.wait()
        switch status {
        case .exited(0): return bytes
        case .exited: throw Failure(cause: .errorStatus, description: "the program \(status)")
        case .signaled: throw Failure(description: "the program \(status)")
        }
    }

    /// Blocks until one of the descriptors is ready, and throws when the deadline passes.
    private static func awaitEvent(
        _ descriptors: inout [pollfd],
        until deadline: MonotonicTime
    ) throws {
        guard try Subprocess.poll(&descriptors, until: deadline) else {
            throw Failure(cause: .system, description: "the program timed out")
        }
    }

    /// Writes the program's input and reads its output concurrently. Closes both descriptors.
    private static func exchange(
        _ input: Int32,
        _ output: Int32,
        until deadline: MonotonicTime,
        _ bytesMax: Int,
        _ next: () throws -> [UInt8]
    ) throws -> [UInt8] {
        var isFeeding = true
        defer {
            if isFeeding { close(input) }
            close(output)
        }
        _ = fcntl(input, F_SETFL, O_NONBLOCK)
        var (waiting, sent) = ([UInt8](), 0)
        var (printed, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 64 * 1024))
        while true {
            var ends = [pollfd(fd: output, events: Int16(POLLIN), revents: 0)]
            if isFeeding { ends.append(pollfd(fd: input, events: Int16(POLLOUT), revents: 0)) }
            try awaitEvent(&ends, until: deadline)
            if isFeeding, ends[1].revents != 0 {
                if sent == waiting.count { (waiting, sent) = (try next(), 0) }
                let count =
                    waiting.isEmpty
                    ? -1
                    : waiting[sent...].withUnsafeBytes { write(input, $0.baseAddress, $0.count) }
                if count > 0 {
                    sent += count
                } else if waiting.isEmpty || errno != EAGAIN && errno != EINTR {
                    // The input has ended, or the program has stopped reading it.
                    isFeeding = false
                    close(input)
                }
            }
            guard ends[0].revents != 0 else { continue }
            let count = read(output, &buffer, buffer.count)
            if count < 0, errno != EINTR { throw failure("read") }
            if count == 0 { return printed }
            guard count > 0 else { continue }
            printed += buffer[..<count]
            guard printed.count <= bytesMax else {
                throw Failure(description: "the program exceeded its output limit")
            }
        }
    }

    private static func failure(_ call: String) -> Failure {
        Failure(cause: .system, description: "\(call): \(String(cString: strerror(errno)))")
    }
}
