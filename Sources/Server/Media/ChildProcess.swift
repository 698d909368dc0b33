import Glibc
import Primitives
import Threads

/// Runs a sandboxed program as a filter from standard input to standard output, with a deadline.
package enum ChildProcess {
    struct Failure: Error, CustomStringConvertible {
        /// It gave up by itself.
        var hasGivenUp = false
        let description: String
    }

    /// - Parameters:
    ///   - arguments: The absolute path of the program, and its arguments.
    ///   - next: the next bytes for it; none at the end.
    ///   - bytesMax: more output is a failure.
    package static func run(
        _ arguments: [String],
        in sandbox: Sandbox,
        environment: [String],
        milliseconds: UInt64,
        bytesMax: Int,
        feeding next: () throws -> [UInt8]
    ) throws -> [UInt8] {
        let (input, output) = (try makePipe(), try makePipe())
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
        var isDone = false
        defer {
            if !isDone {
                kill(process.id, SIGKILL)
                _ = wait(for: process.id)
            }
            close(process.descriptor)
        }
        let deadline = MonotonicTime.now.adding(milliseconds: milliseconds)
        let bytes = try exchange(input.writer, output.reader, until: deadline, bytesMax, next)
        // A compromised program could close its output and then sleep.
        var exit = [pollfd(fd: process.descriptor, events: Int16(POLLIN), revents: 0)]
        try awaitEvent(&exit, until: deadline)
        isDone = true
        let status = wait(for: process.id)
        guard status == 0 else {
            let signal = status & 0x7f
            throw Failure(
                hasGivenUp: signal == 0,
                description: signal == 0
                    ? "the program exited with status \(status >> 8 & 0xff)"
                    : "the program was terminated by signal \(signal)"
            )
        }
        return bytes
    }

    private static func makePipe() throws -> (reader: Int32, writer: Int32) {
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else { throw failure("pipe") }
        for end in ends { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        return (ends[0], ends[1])
    }

    /// Blocks until one of the descriptors is ready, and throws when the deadline passes.
    private static func awaitEvent(
        _ descriptors: inout [pollfd],
        until deadline: MonotonicTime
    ) throws {
        while true {
            let remaining = deadline.milliseconds(since: .now)
            guard remaining > 0 else { throw Failure(description: "the program timed out") }
            let ready = poll(
                &descriptors,
                nfds_t(descriptors.count),
                Int32(clamping: remaining)
            )
            if ready > 0 { return }
            if ready < 0, errno != EINTR { throw failure("poll") }
        }
    }

    /// Feeds it and takes what it prints, whichever it is ready for. Closes both ends.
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
                    // All of it, or as much as it wanted.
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

    private static func wait(for process: pid_t) -> Int32 {
        var status: Int32 = 0
        while waitpid(process, &status, 0) < 0, errno == EINTR {}
        return status
    }

    private static func failure(_ call: String) -> Failure {
        Failure(description: "\(call): \(String(cString: strerror(errno)))")
    }
}
