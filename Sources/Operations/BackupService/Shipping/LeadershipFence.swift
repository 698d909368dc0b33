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

    /// The time for which a stopping node waits for a quorum.
    private static let shutdownWaitMilliseconds: UInt64 = 1_000
    private static let retryInterval = DispatchTimeInterval.milliseconds(100)

    private let node: RocksNode
    /// The Raft term of the control partition.
    let term: UInt64
    private let hasEnded = Atomic(false)
    private let needsQuorumUntil = Mutex(MonotonicTime.distantFuture)

    init(_ node: RocksNode, term: UInt64) {
        self.node = node
        self.term = term
    }

    var isRevoked: Bool { hasEnded.load(ordering: .relaxed) }

    func revoke() { hasEnded.store(true, ordering: .relaxed) }

    /// Limits the wait for a quorum. While the whole cluster stops, no quorum responds, and the
    /// last data must still be shipped.
    func beginShutdown() {
        let deadline = MonotonicTime.now.adding(milliseconds: Self.shutdownWaitMilliseconds)
        needsQuorumUntil.withLock { $0 = min($0, deadline) }
    }

    func confirm() throws {
        awaitQuorum()
        let control = node.partitions().first { $0.partition == .control }
        if control?.term.raw != term { revoke() }
        if isRevoked { throw Revoked() }
    }

    /// Waits until this node knows the current term, or no longer needs to know it.
    private func awaitQuorum() {
        let confirmed = DispatchSemaphore(value: 0)
        repeat {
            node.readBarrier([.control]) { if $0 == nil { confirmed.signal() } }
            if confirmed.wait(timeout: .now() + Self.retryInterval) == .success { return }
        } while !isRevoked && MonotonicTime.now < needsQuorumUntil.withLock({ $0 })
    }
}
