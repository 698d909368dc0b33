import BackupFormat
import Dispatch
import MultiRaft
import NodeStorage
import Partitions
import Platform
import Primitives
import Synchronization

/// A fence that lets a node change a backup target while it leads the control partition in one term.
///
/// A node that was paused does not know yet that it has been replaced, so each confirmation needs
/// a response from a quorum.
final class LeadershipFence: WriteFence {
    /// The error that ends shipping when another shipper takes over.
    struct Revoked: Error {}

    private static let retryInterval = DispatchTimeInterval.milliseconds(100)

    private let node: RocksNode
    /// The Raft term of the control partition.
    let term: UInt64
    private let hasEnded = Atomic(false)
    /// The time after which no quorum is required. While the whole cluster stops, no quorum responds,
    /// and the last data must still be shipped.
    private let quorumDeadline: Shared<MonotonicTime>

    init(_ node: RocksNode, term: UInt64, quorumDeadline: Shared<MonotonicTime>) {
        self.node = node
        self.term = term
        self.quorumDeadline = quorumDeadline
    }

    var isRevoked: Bool { hasEnded.load(ordering: .relaxed) }

    func revoke() { hasEnded.store(true, ordering: .relaxed) }

    func confirm() throws {
        awaitQuorum()
        let control = node.partitions().first { $0.partition == .control }
        if control?.term.raw != term { revoke() }
        if isRevoked { throw Revoked() }
    }

    /// Waits until this node knows the current term, or no longer needs to know it.
    private func awaitQuorum() {
        let confirmed = DispatchSemaphore(value: 0)
        let needsBarrier = Shared(true)
        repeat {
            if needsBarrier.withLock({ exchange(&$0, with: false) }) {
                node.readBarrier([.control]) { error in
                    if error == nil {
                        confirmed.signal()
                    } else {
                        needsBarrier.withLock { $0 = true }
                    }
                }
            }
            if confirmed.wait(timeout: .now() + Self.retryInterval) == .success { return }
        } while !isRevoked && MonotonicTime.now < quorumDeadline.withLock({ $0 })
    }
}
