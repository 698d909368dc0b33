import Glibc

/// Another program that a test runs, and what it prints.
///
/// Foundation's `Process` cannot serve: while many files are open, as beside other tests, it reads past the end of a
/// buffer when it lists them, and ends the whole run (Swift 6.3).
package struct Program {
    package struct NotStarted: Error {
        let reason: String
    }

    package let id: Int32
    /// This side of the program's input and output.
    private let socket: Int32

    /// Of glibc 2.34; Swift's module does not show it.
    private static let addCloseFrom = unsafeBitCast(
        dlsym(nil, "posix_spawn_file_actions_addclosefrom_np"),
        to: (@convention(c) (UnsafeMutableRawPointer, Int32) -> Int32).self
    )

    /// - Parameter words: The program, looked up in `PATH`, and its arguments.
    package init(_ words: [String], readsErrors: Bool = false) throws {
        var ends: [Int32] = [0, 0]
        let kind = Int32(SOCK_STREAM.rawValue | SOCK_CLOEXEC.rawValue)
        guard socketpair(AF_UNIX, kind, 0, &ends) == 0 else {
            throw NotStarted(reason: String(cString: strerror(errno)))
        }
        defer { close(ends[1]) }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0)
        for file in [STDIN_FILENO, STDOUT_FILENO] + (readsErrors ? [STDERR_FILENO] : []) {
            posix_spawn_file_actions_adddup2(&actions, ends[1], file)
        }
        // A socket of another test would stay open for as long as the program runs.
        _ = Self.addCloseFrom(&actions, STDERR_FILENO + 1)
        let arguments = words.map { strdup($0) } + [nil]
        defer { for word in arguments { free(word) } }
        var id: pid_t = 0
        let code = posix_spawnp(&id, words[0], &actions, nil, arguments, environ)
        guard code == 0 else {
            close(ends[0])
            throw NotStarted(reason: "\(words[0]): \(String(cString: strerror(code)))")
        }
        self.id = id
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
        var status: Int32 = -1
        while waitpid(id, &status, 0) < 0, errno == EINTR {}
        return (output, status == 0)
    }
}
