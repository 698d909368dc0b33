import MessageLog
import Synchronization
import Platform

/// Writes the mark beside the log (architecture 2.5): the mark of one sync goes to the disk
/// together with the next batch, not before it. The storage thread begins one write at a time and
/// finishes it before it says that the next batch is durable.
final class MarkThread: Sendable {
    private let inbox = Inbox<[MarkEntry]>()
    private let written = Semaphore()
    private let hasFailed = Atomic(false)
    private let write: @Sendable ([MarkEntry]) throws -> Void
    private let failed: @Sendable (any Error) -> Void
    private let thread = HeldThread()

    init(
        write: @escaping @Sendable ([MarkEntry]) throws -> Void,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        self.write = write
        self.failed = failed
    }

    func start() {
        thread.start { [self] in run() }
    }

    func begin(_ entries: [MarkEntry]) { inbox.put(entries) }

    /// Returns once what was begun is on disk; false when it could not be written, which ends the
    /// node.
    func finish() -> Bool {
        written.wait()
        return !hasFailed.load(ordering: .acquiring)
    }

    /// Writes what was begun.
    func stop() {
        inbox.close()
        thread.join()
    }

    private func run() {
        var begun: [[MarkEntry]] = []
        while true {
            begun.removeAll(keepingCapacity: true)
            guard inbox.take(into: &begun, until: nil) else { return }
            for entries in begun {
                do {
                    try write(entries)
                } catch {
                    hasFailed.store(true, ordering: .releasing)
                    failed(error)
                }
                written.signal()
                if hasFailed.load(ordering: .relaxed) { return }
            }
        }
    }
}
