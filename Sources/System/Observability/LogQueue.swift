import Glibc
import Logging
import Platform
import Primitives
import Synchronization

/// The bounded queue between the threads of a running node and its log files.
///
/// A write to a pipe or a file can block for ever, so only the queue's own thread writes. Until
/// `start`, as in a restore or another single operation, each line is written at once.
package enum LogQueue {
    private static let linesMax = 8_192
    private static let flushMilliseconds: UInt64 = 1_000

    private static let writer = Mutex<WorkerPool?>(nil)
    private static let unwritten = Atomic(0)
    private static let dropped = Atomic(0)

    /// The number of lines that were discarded because the queue was full.
    package static var droppedLines: Int { dropped.load(ordering: .relaxed) }

    /// Starts the thread. Call this at most once.
    package static func start() {
        writer.withLock { $0 = WorkerPool(name: "log-writer", threads: 1, waitingMax: linesMax) }
        atexit { LogQueue.flush() }
    }

    /// Ends the process without running its exit handlers, after the queued lines are written.
    package static func exit(status: Int32) -> Never {
        flush()
        _exit(status)
    }

    /// Writes a warning that has no logger of its own: to the server log in a running node, and to
    /// standard error in a single operation.
    package static func warn(_ message: StaticString, _ text: String) {
        guard writer.withLock({ $0 != nil }) else {
            return LogSink.standardError.write(line: text + "\n", level: .warning)
        }
        Logger(label: "warblerd").log(.warning, message, [.reason: LogValue(text)])
    }

    /// Waits for up to a second until all lines are written. Call this before `execv`.
    package static func flush() {
        let end = MonotonicTime.now.adding(milliseconds: flushMilliseconds)
        while unwritten.load(ordering: .acquiring) > 0, MonotonicTime.now < end { usleep(1_000) }
    }

    /// Queues the write of one line, or drops it.
    static func submit(_ write: @escaping @Sendable () -> Void) {
        guard let writer = writer.withLock({ $0 }) else { return write() }
        unwritten.add(1, ordering: .relaxed)
        let isQueued = writer.submit {
            write()
            unwritten.subtract(1, ordering: .releasing)
        }
        guard !isQueued else { return }
        unwritten.subtract(1, ordering: .relaxed)
        dropped.add(1, ordering: .relaxed)
    }
}
