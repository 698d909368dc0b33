import Glibc
package import Logging
package import Platform
import Synchronization

/// A destination of log lines.
package protocol LogDestination: Sendable {
    /// Writes one line, which ends with a line feed.
    func write(line: String, level: Logger.Level)
}

/// A local log destination: standard error, or a file that is opened for appending with mode 0600.
/// Each line is one write, so lines from different threads and processes do not interleave.
package final class LogSink: LogDestination {
    /// The file that `reopen` opens. For standard error, this is the file to which it is
    /// redirected, if any.
    package let path: String?
    private let isStandardError: Bool
    /// Whether the lines go to the systemd journal, which reads a priority from each line.
    private let isJournal: Bool
    private let descriptor: Int32
    /// The rest of the last line if its write has failed. The lock is held during a write, which may
    /// block, so no thread that serves requests takes it.
    private let unwritten = Mutex<[UInt8]>([])

    package static let standardError = LogSink()

    private init() {
        let identity = Self.identity(of: STDERR_FILENO)
        // A child of a service inherits the variable even if its standard error is redirected.
        isJournal = getenv("JOURNAL_STREAM").map { String(cString: $0) == identity } ?? false
        path = Self.regularFile(of: STDERR_FILENO)
        isStandardError = true
        descriptor = STDERR_FILENO
    }

    /// Opens the file. Returns nil and leaves the cause in `errno` if that fails.
    package init?(file path: String) {
        guard let opened = Self.open(path) else { return nil }
        self.path = path
        isStandardError = false
        isJournal = false
        descriptor = opened
    }

    deinit {
        if !isStandardError { close(descriptor) }
    }

    /// Reopens the file if a log rotation has renamed or deleted it.
    ///
    /// - Returns: False if the file cannot be opened. The old file then remains in use.
    @discardableResult
    package func reopen() -> Bool {
        guard let path else { return true }
        let old = Self.identity(of: descriptor)
        var status = stat()
        if stat(path, &status) == 0, Self.identity(status) == old { return true }
        // The path of standard error contained no symbolic link at startup.
        guard let opened = Self.open(path, isStandardError ? O_NOFOLLOW : 0) else { return false }
        if isStandardError, Self.identity(of: STDOUT_FILENO) == old { dup2(opened, STDOUT_FILENO) }
        // The descriptor keeps its number, so a write that blocks does not delay the rotation.
        dup2(opened, descriptor)
        if !isStandardError { _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC) }
        close(opened)
        return true
    }

    /// Writes one line through the `LogQueue`.
    package func write(line: String, level: Logger.Level = .info) {
        LogQueue.submit { [self] in writeNow(line: line, level: level) }
    }

    /// The same file without the queue, for a writer that has its own thread and its own backlog.
    package var unqueued: any LogDestination { Unqueued(sink: self) }

    private struct Unqueued: LogDestination {
        let sink: LogSink
        func write(line: String, level: Logger.Level) { sink.writeNow(line: line, level: level) }
    }

    /// Blocks while a write hangs, and throws while writes fail.
    package func probe() throws(SystemFailure) {
        let code = unwritten.withLock { write(&$0) }
        if code != 0 { throw SystemFailure("write", path ?? "standard error", code: code) }
    }

    /// Writes one line. Errors are ignored, because a logging failure must not stop the server.
    private func writeNow(line: String, level: Logger.Level) {
        let bytes = Array((isJournal ? "<\(Self.priority(of: level))>" + line : line).utf8)
        unwritten.withLock { rest in
            rest = bytes
            _ = write(&rest)
        }
    }

    /// Removes the bytes that it has written, and returns 0 or an error number.
    private func write(_ bytes: inout [UInt8]) -> Int32 {
        while !bytes.isEmpty {
            let count = Glibc.write(descriptor, bytes, bytes.count)
            if count < 0, errno == EINTR { continue }
            guard count > 0 else { return count < 0 ? errno : EIO }
            bytes.removeFirst(count)
        }
        return 0
    }

    /// Returns the syslog severity (RFC 5424, section 6.2.1).
    package static func priority(of level: Logger.Level) -> Int {
        switch level {
        case .trace, .debug: 7
        case .info: 6
        case .notice: 5
        case .warning: 4
        case .error: 3
        case .critical: 2
        }
    }

    private static func open(_ path: String, _ flags: Int32 = 0) -> Int32? {
        let descriptor = Glibc.open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC | flags, 0o600)
        return descriptor < 0 ? nil : descriptor
    }

    /// Returns the device and inode numbers in the format of `JOURNAL_STREAM`.
    private static func identity(_ status: stat) -> String { "\(status.st_dev):\(status.st_ino)" }

    private static func identity(of descriptor: Int32) -> String? {
        var status = stat()
        return fstat(descriptor, &status) == 0 ? identity(status) : nil
    }

    /// Returns the path of an open regular file, or nil for a deleted file or another kind of file.
    private static func regularFile(of descriptor: Int32) -> String? {
        var status = stat()
        guard fstat(descriptor, &status) == 0, status.st_mode & S_IFMT == S_IFREG,
            status.st_nlink > 0
        else { return nil }
        var name = [CChar](repeating: 0, count: Int(PATH_MAX))
        let count = readlink("/proc/self/fd/\(descriptor)", &name, name.count)
        guard count > 0 else { return nil }
        return String(decoding: name[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
}
