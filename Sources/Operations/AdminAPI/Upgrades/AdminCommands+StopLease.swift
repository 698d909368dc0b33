import AdminProtocol
import ClusterService
import Commands
import GatewayCore
import Glibc
import Homeserver
import MultiRaft
import Partitions
import Primitives
import Queries

/// The commands that take and release the stop lease.
extension AdminCommands {
    func takeStopLease(_ request: StopLeaseRequest) throws -> CanStopResponse {
        try catchUpWithControl()
        // The lease is read before the check, so the swap fails if the check used another lease.
        let previous = try view.stopLease()
        var response = try view.canStop(CanStopRequest(name: request.name, requireHealthy: true))
        let lease = try view.makeStopLease(request)
        _ = try submit(.setStopLease(SetStopLease(lease, replacing: previous)), to: .control)
        response.leaseExpiresAt = Int64(clamping: lease.expiresAt.milliseconds)
        return response
    }

    func releaseStopLease(
        _ request: ReleaseLeaseRequest
    ) throws -> ReleaseLeaseResponse {
        let holder = try view.findOrOwn(request.name, try view.clusterStatus())
        try catchUpWithControl()
        guard let lease = try view.stopLease(), lease.node == holder.id
        else { return ReleaseLeaseResponse(released: false) }
        _ = try submit(.setStopLease(SetStopLease(nil, replacing: lease)), to: .control)
        return ReleaseLeaseResponse(released: true)
    }

    /// Runs the removal of a node while that node holds the stop lease. The log thus orders the
    /// removal with its checks against other removals, and against restarts that rely on the node.
    func holdingStopLease<Value>(
        for leaving: NodeID,
        _ remove: () throws -> Value
    ) throws -> Value {
        // Without a quorum, the removal's own check explains the refusal.
        guard try !view.clusterStatus().withoutQuorum.contains(.control) else {
            return try remove()
        }
        try catchUpWithControl()
        let (lease, previous) = try takeLease(toRemove: leaving)
        // The lease of a removed node has no effect, so only a failure must release it.
        do { return try remove() } catch {
            try? swapStopLease(lease, for: previous)
            throw error
        }
    }

    /// The lifetime of a removal's lease, which covers all of its waits.
    private static var removalMilliseconds: UInt64 { 120_000 }

    /// Takes the stop lease, after waiting for a lease that is as short as that of a removal.
    private func takeLease(
        toRemove leaving: NodeID
    ) throws -> (lease: StopLease, previous: StopLease?) {
        let end = gateway.time.adding(milliseconds: Self.removalMilliseconds)
        while true {
            try waiting { [node] in try await node.readBarrier([.control]) }
            let previous = try view.stopLease()
            let expiry = gateway.time.adding(milliseconds: Self.removalMilliseconds)
            let lease = StopLease(
                node: leaving,
                processStartedAt: .distantFuture,
                expiresAt: expiry
            )
            do {
                try view.checkStopLease(without: leaving, try view.clusterStatus())
                try swapStopLease(previous, for: lease)
                try waiting { [node] in try await node.readBarrier([.control]) }
                return (lease, previous)
            } catch {
                try waiting { [node] in try await node.readBarrier([.control]) }
                let current = try view.stopLease()
                let isHeldBriefly = current.map { $0.node != leaving && $0.expiresAt <= expiry }
                guard current != previous || isHeldBriefly == true, gateway.time < end else {
                    throw error
                }
                usleep(250_000)
            }
        }
    }

    private func swapStopLease(_ old: StopLease?, for new: StopLease?) throws {
        // The audit log has the removal itself.
        _ = try AuditScope.recording(nil) {
            Result {
                try submit(.setStopLease(SetStopLease(new, replacing: old)), to: .control)
            }
        }.get()
    }

    /// Waits until this node has applied every committed change of the lease.
    private func catchUpWithControl() throws {
        _ = try waiting { [gateway] in try await gateway.reading.latest(in: .control) }
    }
}
