import Partitions
import Platform
import Primitives

/// A background thread that encodes and reads back Raft snapshots, and compacts the databases.
final class SnapshotThread: Sendable {
    /// The pending task. The scheduler issues one task at a time.
    let inbox = Inbox<SnapshotTask>()
    /// A low priority that still gets a tenth of a busy core.
    private static let niceness: Int32 = 10
    /// The pause before each chunk of a large snapshot, which limits it to 32 MB per second.
    private static let throttleMilliseconds: UInt64 = 8

    func start(deliver: @escaping @Sendable (SchedulerInput) -> Void) {
        let thread = DedicatedThread { [inbox] in
            lowerThreadPriority(by: Self.niceness)
            var tasks: [SnapshotTask] = []
            while inbox.take(into: &tasks, until: nil) {
                guard let task = tasks.popLast() else { continue }
                let end = MonotonicTime.now.adding(milliseconds: Self.throttleMilliseconds)
                if task.isThrottled, !inbox.take(into: &tasks, until: end) { return }
                deliver(task.run())
            }
        }
        thread.start()
        // A compaction can take minutes, so stopping does not wait for the thread. Closing the
        // store cancels the compaction.
        thread.detach()
    }

    func stop() { inbox.close() }
}
