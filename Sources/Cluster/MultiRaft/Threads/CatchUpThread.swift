import Partitions
import Platform

/// Reads the stored log for followers that lag behind, one message after the other. A new node needs all of it, and
/// no client is to wait for that.
final class CatchUpThread: Sendable {
    /// At most one for each partition and follower.
    let inbox = Inbox<LogRead>()
    private let thread = HeldThread()
    /// It gives way, and still has a tenth of a busy core: who lags behind is no copy to rely on.
    private static let niceness: Int32 = 10

    func start(tell: @escaping @Sendable (HostInput) -> Void) {
        thread.start { [self] in
            standBack(by: Self.niceness)
            var reads: [LogRead] = []
            while inbox.take(into: &reads, until: nil) {
                for read in reads { tell(read.run()) }
                reads.removeAll(keepingCapacity: true)
            }
        }
    }

    func stop() {
        inbox.close()
        thread.join()
    }
}
