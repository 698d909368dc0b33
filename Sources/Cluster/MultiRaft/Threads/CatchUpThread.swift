import Partitions
import Platform

/// A background thread that reads the stored log for lagging followers, one message at a time. A
/// joining node needs the whole log, and those reads must not delay clients.
final class CatchUpThread: Sendable {
    /// The pending reads, at most one for each partition and follower.
    let inbox = Inbox<LogRead>()
    private let thread = DeferredThread(name: "catch-up")
    /// A low priority that still gets a tenth of a busy core. The thread must make progress,
    /// because a lagging follower is not a reliable copy.
    private static let niceness: Int32 = 10

    func start(deliver: @escaping @Sendable (SchedulerInput) -> Void) {
        thread.start { [self] in
            lowerThreadPriority(by: Self.niceness)
            var reads: [LogRead] = []
            while inbox.take(into: &reads, until: nil) {
                for read in reads { deliver(read.run()) }
                reads.removeAll(keepingCapacity: true)
            }
        }
    }

    func stop() {
        inbox.close()
        thread.join()
    }
}
