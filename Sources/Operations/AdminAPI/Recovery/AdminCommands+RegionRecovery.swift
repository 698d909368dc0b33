import AdminProtocol
import BackupService
import ClusterService
import Commands
import Glibc
import Homeserver
import MatrixModel
import MultiRaft
import Partitions
import Platform
import Primitives
import Projections

/// The command that starts and follows the recovery of a lost region. The nodes perform the
/// recovery by themselves, so it continues if the command is interrupted.
extension AdminCommands {
    private static var recoverySeconds: UInt64 { 180 }
    private static var listedFilesMax: Int { 100 }

    func recoverRegion(
        _ request: RegionRecoverRequest,
        _ progress: (JSONValue) -> Void
    ) throws -> RegionRecoverResponse {
        let region = request.region
        let status = try view.clusterStatus()
        let topology = try node.view().reader(.control).topology(node.map)
        let lost = topology.members(in: region).map(\.id)
        var response = RegionRecoverResponse(region: region, state: "not started")
        response.homeRegion = topology.homeRegion(afterLossOf: region)
        let earlier = try currentRecovery()
        if earlier?.region != region || (earlier?.phase == .complete && !lost.isEmpty) {
            let obstacle = status.obstacle(toRecoveryOf: region, topology).map(failure)
            if let obstacle, request.confirm || obstacle.isFinal { throw obstacle.failure }
            let partitions = status.withoutQuorum(afterLossOf: lost)
            response.nodes = lost.map(name)
            response.completeUntil = try partitions.map(completeUntil).min()
            guard request.confirm else {
                try addContents(of: partitions, to: &response)
                response.nextStep =
                    obstacle?.failure.message
                    ?? "This was a dry run. The recovery removes the nodes permanently, discards "
                    + "the region's later writes and signs out its accounts. To proceed, run "
                    + "`warbler cluster recover --region \(region) --yes`."
                return response
            }
            store(completeUntil: response.completeUntil, of: region)
            _ = try submit(.startRegionRecovery(StartRegionRecovery(region: region)), to: .control)
            try waiting { [node] in try await node.readBarrier([.control]) }
        }
        if request.confirm { try followRecovery(progress) }
        guard let recovery = try currentRecovery() else { return response }
        response.state = "\(recovery.phase)"
        if response.completeUntil == nil {
            response.completeUntil = try storedCompleteUntil(of: region)
        }
        try addContents(of: recovery.partitions, to: &response)
        response.nextStep =
            recovery.phase == .complete
            ? "Repeat any lost legal holds, and then run `warbler retention resume`. To rebuild "
                + "the region, see `warbler guide Failures#recover-from-region-loss`."
            : advice(during: recovery)
        return response
    }

    /// Keeps the time for later calls, because the restarted partitions no longer show it. A failure
    /// must not prevent the recovery.
    private func store(completeUntil time: Int64?, of region: String) {
        let metadata = SetAuditMetadata("recovered/\(region)", time.map(String.init) ?? "")
        _ = AuditScope.recording(nil) { try? submit(.setAuditMetadata(metadata), to: .audit) }
    }

    private func storedCompleteUntil(of region: String) throws -> Int64? {
        try node.view().reader(.audit).auditMetadata("recovered/\(region)")
            .flatMap { Int64($0) }
    }

    private func currentRecovery() throws -> RegionRecoveryRow? {
        try node.view().reader(.control).regionRecovery()
    }

    private func followRecovery(_ progress: (JSONValue) -> Void) throws {
        let end = MonotonicTime.now.adding(milliseconds: Self.recoverySeconds * 1_000)
        while let recovery = try currentRecovery(), recovery.phase != .complete {
            guard MonotonicTime.now < end else {
                throw AdminFailure(.clusterQuorum, advice(during: recovery))
            }
            progress([
                "state": .string("\(recovery.phase)"),
                "waiting_for": .array(recovery.awaited.map { .string(name(of: $0)) }),
            ])
            usleep(250_000)
        }
    }

    private func advice(during recovery: RegionRecoveryRow) -> String {
        let wait =
            "It waits for \(names(recovery.awaited)). Start any of these nodes that is down, or "
            + "remove it with `warbler cluster remove`. If its whole region is lost, recover that "
            + "region too. "
        return "The recovery continues in the background. " + (recovery.awaited.isEmpty ? "" : wait)
            + "To follow it, run `warbler cluster status`."
    }

    /// Returns the time up to which this node has all writes of a partition, in milliseconds.
    private func completeUntil(_ partition: PartitionID) throws -> Int64 {
        // A restart forgets the closed timestamp, but a log is complete up to its last entry.
        let last = try node.view().reader(partition).applied?.clock ?? .zero
        return Int64(clamping: max(last, node.closedTimestamp(partition)).milliseconds)
    }

    private func addContents(
        of partitions: [PartitionID],
        to response: inout RegionRecoverResponse
    ) throws {
        var files: [String] = []
        for partition in partitions {
            let rows = node.view().reader(partition)
            let missing = source.replicator?.missingFiles(of: partition) ?? []
            response.missingFiles += Int64(missing.count)
            try rows.rows(rows.keys.rooms) { _, _ in
                response.rooms += 1
                return true
            }
            try rows.accounts { _, _ in
                response.accounts += 1
                return true
            }
            files += try rows.mediaIDs(storedIn: Set(missing.prefix(Self.listedFilesMax)))
                .map { "mxc://\(node.serverName)/\($0.text)" }
        }
        response.files = files.isEmpty ? nil : Array(files.prefix(Self.listedFilesMax))
    }

    /// Describes an obstacle. It is final if even a dry run would report nothing useful.
    private func failure(
        for obstacle: RegionRecoveryObstacle
    ) -> (failure: AdminFailure, isFinal: Bool) {
        let offline = "recover offline (`warbler guide Failures#recover-a-region-offline`)."
        switch obstacle {
        case .unknownRegion:
            return (.badArgument("No node is in that region. See `warbler cluster status`."), true)
        case .replicasAwaited:
            let text = "This node has not received all partitions. Run the command on another node."
            return (AdminFailure(.clusterQuorum, text), true)
        case .running(let nodes):
            let text =
                "The region is not lost, because the cluster still reaches \(names(nodes)). Repair "
                + "the region, or stop these nodes and try again."
            return (AdminFailure(.clusterSplit, text), true)
        case .noQuorum:
            let text =
                "The control partition or a shared partition has no quorum, so the cluster cannot "
                + "recover a region online. Start the nodes that are down, or " + offline
            return (AdminFailure(.clusterQuorum, text), true)
        case .tooFewSurvivors(let count):
            let text =
                "An online recovery needs three nodes outside the region, but the cluster has "
                + "\(count). You can " + offline
            return (AdminFailure(.clusterQuorum, text), false)
        case .absent(let nodes):
            let text =
                "Every node outside the region must take part in the recovery. Start "
                + "\(names(nodes)), or remove lost nodes with `warbler cluster remove --force`."
            return (AdminFailure(.clusterQuorum, text), false)
        }
    }

    private func name(of id: NodeID) -> String {
        (try? node.view().reader(.control).node(id))?.description.name ?? "node-\(id)"
    }

    private func names(_ ids: [NodeID]) -> String { ids.map(name).joined(separator: ", ") }
}
