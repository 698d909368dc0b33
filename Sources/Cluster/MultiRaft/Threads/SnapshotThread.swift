import Partitions
import Platform
import Primitives

/// A background thread that encodes and reads back Raft snapshots, and compacts the databases.
///
/// Pauses limit its CPU use. With a low priority, it would fall behind the writes on a busy machine,
/// and the logs would keep growing.
final class SnapshotThread: Sendable {
    /// The pending task. The scheduler issues one task at a time.
    let inbox = Inbox<SnapshotTask>()
    /// The pause before each chunk of a large snapshot, which limits it to 32 MB per second.
    private static let throttleMilliseconds: UInt64 = 8

    func start(deliver: @escaping @Sendable (SchedulerInput) -> Void) {
        let thread = DedicatedThread(name: "snapshot") { [inbox] in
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
