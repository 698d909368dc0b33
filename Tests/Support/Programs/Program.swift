import Glibc
import Platform

/// Another program that a test runs, and what it prints.
///
/// Foundation's `Process` cannot serve: while many files are open, as beside other tests, it reads past the end of a
/// buffer when it lists them, and ends the whole run (Swift 6.3).
package struct Program {
    package struct NotStarted: Error {
        let reason: String
    }

    package var id: Int32 { process.id }
    private let process: Subprocess
    /// This side of the program's input and output.
    private let socket: Int32

    /// - Parameter words: The program, looked up in `PATH`, and its arguments.
    package init(_ words: [String], readsErrors: Bool = false) throws {
        var ends: [Int32] = [0, 0]
        let kind = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, kind, 0, &ends) == 0 else {
            throw NotStarted(reason: String(cString: strerror(errno)))
        }
        defer { close(ends[1]) }
        let stream = Subprocess.Stream.descriptor(ends[1])
        do {
            process = try Subprocess(
                words,
                input: stream,
                output: stream,
                error: readsErrors ? stream : .null
            )
        } catch {
            close(ends[0])
            throw error
        }
        socket = ends[0]
    }

    /// Waits for what it prints next; nothing at its end.
    package func read() -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: 65_536)
        while true {
            let count = Glibc.read(socket, &bytes, bytes.count)
            guard count < 0, errno == EINTR else { return Array(bytes.prefix(max(count, 0))) }
        }
    }

    /// Ends its input and waits for its end. Once.
    @discardableResult
    package func finish() -> (output: [UInt8], hasSucceeded: Bool) {
        shutdown(socket, Int32(SHUT_WR))
        var output: [UInt8] = []
        while case let more = read(), !more.isEmpty { output += more }
        close(socket)
        return (output, process.wait() == .exited(0))
    }
}
