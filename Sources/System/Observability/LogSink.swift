import Glibc
import Synchronization

/// The destination of log lines: standard error, or a file that is opened for appending with mode
/// 0600. Each line is one write, so lines from different threads and processes do not interleave.
package final class LogSink: Sendable {
    private let path: String?
    private let descriptor: Mutex<Int32>

    package static let standardError = LogSink()

    private init() {
        path = nil
        descriptor = Mutex(STDERR_FILENO)
    }

    /// Opens the file. Returns nil and leaves the cause in `errno` if that fails.
    package init?(file path: String) {
        guard let opened = Self.open(path) else { return nil }
        self.path = path
        descriptor = Mutex(opened)
    }

    deinit {
        if path != nil { _ = descriptor.withLock { close($0) } }
    }

    /// Reopens the file after a log rotation. If that fails, the old file remains in use.
    package func reopen() {
        guard let path, let opened = Self.open(path) else { return }
        descriptor.withLock {
            close($0)
            $0 = opened
        }
    }

    /// Writes one line. Errors are ignored, because a logging failure must not stop the server.
    package func write(line: String) {
        let bytes = Array(line.utf8)
        descriptor.withLock { descriptor in
            var sent = 0
            while sent < bytes.count {
                let count = bytes[sent...].withUnsafeBytes {
                    Glibc.write(descriptor, $0.baseAddress, $0.count)
                }
                if count < 0, errno == EINTR { continue }
                guard count > 0 else { return }
                sent += count
            }
        }
    }

    private static func open(_ path: String) -> Int32? {
        let descriptor = Glibc.open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
        return descriptor < 0 ? nil : descriptor
    }
}
