package import AdminProtocol
import ClusterReports
package import Homeserver
import MultiRaft
package import Partitions
import Platform
package import Primitives

/// Reads and evaluates the stop lease.
extension ClusterView {
    private var agreedTime: WallTime { node.agreedMilliseconds(at: WallTime.now) }

    /// Finds a node by name or by ID. Without a name, returns this node.
    package func findOrOwn(
        _ name: String?,
        _ status: ClusterStatus
    ) throws(AdminFailure) -> KnownNode {
        guard let name, !name.isEmpty else { return KnownNode(id: status.own) }
        return try find(name, status)
    }

    /// Returns the stop lease in the local replica of the control partition.
    package func stopLease() throws(AdminFailure) -> StopLease? {
        do { return try node.storedView().reader(.control).stopLease() } catch {
            throw AdminFailure(.diskCorrupt, "\(error)")
        }
    }

    /// Returns the lease that `request` asks for, without storing it.
    package func makeStopLease(_ request: StopLeaseRequest) throws(AdminFailure) -> StopLease {
        let status = try clusterStatus()
        let holder = try findOrOwn(request.name, status)
        let lastStart = reports.latest[holder.id]?.startedAt
        guard lastStart != nil || !status.isUp(holder.id) else {
            throw AdminFailure(
                .nodeReplay,
                "Node \(holder.name) has not reported its state yet. Try again shortly."
            )
        }
        return StopLease(
            node: holder.id,
            processStartedAt: request.keep == true ? .distantFuture : lastStart ?? .zero,
            expiresAt: agreedTime.adding(milliseconds: StopLease.lifetimeMilliseconds)
        )
    }

    /// Throws if a member other than `leaving` holds the stop lease.
    package func checkStopLease(
        without leaving: NodeID,
        _ status: ClusterStatus
    ) throws(AdminFailure) {
        let others = try nodes(status).filter {
            $0.id != leaving && $0.row?.state.isRemoved != true
        }
        guard let lease = try stopLease(),
            let holder = others.first(where: { $0.id == lease.node }),
            lease.isHeld(at: agreedTime, lastStart: reports.latest[holder.id]?.startedAt)
        else { return }
        throw AdminFailure(
            .adminBusy,
            "Keep the node running: node \(holder.name) holds the stop lease, which expires at "
                + "\(utc(lease.expiresAt)). If its restart was cancelled, run "
                + "`warbler cluster can-stop \(holder.name) --release`."
        )
    }
}
