import MessageLog
import Synchronization
import Platform

/// The thread that writes the durability watermark concurrently with the log.
///
/// The watermark for one sync is written at the same time as the next batch, not before it. The
/// storage thread begins one watermark write at a time, and waits for it before reporting the next
/// batch as durable.
final class WatermarkThread: Sendable {
    private let inbox = Inbox<[WatermarkEntry]>()
    private let written = Semaphore()
    private let hasFailed = Atomic(false)
    private let write: @Sendable ([WatermarkEntry]) throws -> Void
    private let failed: @Sendable (any Error) -> Void
    private let thread = DeferredThread(name: "watermark")

    init(
        write: @escaping @Sendable ([WatermarkEntry]) throws -> Void,
        failed: @escaping @Sendable (any Error) -> Void
    ) {
        self.write = write
        self.failed = failed
    }

    func start() {
        thread.start { [self] in run() }
    }

    func begin(_ entries: [WatermarkEntry]) { inbox.put(entries) }

    /// Blocks until the pending write is durable. Returns false if the write failed, which stops
    /// the node.
    func finish() -> Bool {
        written.wait()
        return !hasFailed.load(ordering: .acquiring)
    }

    /// Completes the pending write and stops the thread.
    func stop() {
        inbox.close()
        thread.join()
    }

    private func run() {
        var begun: [[WatermarkEntry]] = []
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
