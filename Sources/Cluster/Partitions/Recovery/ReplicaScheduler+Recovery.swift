import Homeserver
import KeyValue
import MessageLog
import Primitives
import Projections
import Raft

/// A node's state in the recovery of a region. Only `rejected` is stored.
struct RecoveryTracker: Sendable {
    /// The recovery according to the local control partition.
    var row: RegionRecoveryRow?
    /// Whether `row` must be read again.
    var isStale = true
    /// The nodes with which the scheduler exchanges no messages. The set only grows.
    var rejected: Set<NodeID> = []
    /// This node, once the stored `rejected` nodes have been loaded.
    var own: NodeID?
    /// The report that is sent once the log batch with this ID is durable.
    var unsynced: (report: ReportRegionRecovery, batch: UInt64)?
    var nextTick: UInt64 = 0

    /// Returns whether messages from and to `peer` are dropped.
    func rejects(_ peer: NodeID) -> Bool {
        #if PLANTED_BUGS
        if PlantedBug.noFence.isActive { return false }
        #endif
        return !rejected.isEmpty && (rejected.contains(peer) || own.map(rejected.contains) == true)
    }
}

/// Takes this node's steps in the recovery of a region. Each step follows from the row in the
/// control partition, so no node coordinates and a crash only causes a delay.
///
/// - SeeAlso: `RegionRecoveryRow`, which describes the protocol.
extension ReplicaScheduler {
    /// The interval between a node's attempts to advance a recovery (0.5 s).
    private static var recoveryTicks: UInt64 { 5 }

    /// Adopts the recovery that the control partition records. Call this before any input is
    /// processed, while all applied rows are written.
    mutating func readRecovery() throws {
        guard recovery.isStale, let first = partitions.first else { return }
        recovery.isStale = false
        if recovery.own == nil, let log = with(first, { $0.raft.reader.log }) {
            recovery.rejected = try NodeFence.stored(beside: log)
            recovery.own = log.hardState.replica.node
        }
        guard let row = try with(.control, { try $0.decider.rows.regionRecovery() }) ?? nil,
            row != recovery.row
        else { return }
        if row.phase != recovery.row?.phase { recovery.nextTick = tick }
        recovery.row = row
        let added = Set(row.rejected).subtracting(recovery.rejected)
        recovery.rejected.formUnion(added)
        for node in added { peerTracker.lastHeartbeats[node] = nil }
        for id in partitions {
            try with(id) { replica in
                if !added.isEmpty { try replica.fence(added) }
                try replica.follow(row)
            }
            touch(id)
        }
    }

    /// Returns whether an input comes from a rejected node. Outcomes are checked on arrival.
    func isRejected(_ input: SchedulerInput) -> Bool {
        guard !recovery.rejected.isEmpty else { return false }
        return switch input {
        case .message(_, let message): recovery.rejects(message.from.node)
        case .request(let request): recovery.rejects(request.from)
        case .heartbeat(let heartbeat): recovery.rejects(heartbeat.from)
        case .snapshotReport(let report): recovery.rejects(report.from)
        case .rowHashes(let report): recovery.rejects(report.from)
        case .addReplicas(let request): request.replicas.contains { recovery.rejects($0.id.node) }
        default: false
        }
    }

    func dropMessagesToRejectedNodes(_ output: inout SchedulerOutput) {
        guard !recovery.rejected.isEmpty else { return }
        output.messages.removeAll { recovery.rejects($0.1.to.node) }
        output.peerMessages.removeAll { recovery.rejects($0.to) }
    }

    /// Proposes the restarts that are due, and reports this node's progress once it is durable.
    mutating func advanceRecovery(
        _ log: inout LogBatch,
        oldestInFlight: UInt64?,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        guard let row = recovery.row, row.phase != .complete, let own = recovery.own else { return }
        if let (report, batch) = recovery.unsynced, batch < oldestInFlight ?? .max {
            recovery.unsynced = nil
            try submit(.reportRegionRecovery(report), to: .control, reading, &output)
        }
        guard tick >= recovery.nextTick else { return }
        recovery.nextTick = tick + Self.recoveryTicks
        if row.phase == .restarting { try proposeRestarts(row, reading) }
        guard recovery.unsynced == nil, let progress = progress(of: own, in: row) else { return }
        NodeFence.put(recovery.rejected, into: &log.rows)
        // After a crash, the node must know the recovery's number without asking a leader.
        with(.control) { _ = $0.raft.reader.log.storeCommitted(into: &log.rows) }
        log.mustSync = true
        recovery.unsynced = (ReportRegionRecovery(number: row.number, node: own, progress), log.id)
    }

    /// Sends a command to a partition's leader and ignores the outcome. Its entry is later than all
    /// entries and closed timestamps that this node knows.
    mutating func submit(
        _ action: Command.Action,
        to partition: PartitionID,
        _ reading: ClockReading,
        _ output: inout SchedulerOutput
    ) throws {
        let clocks = partitions.compactMap {
            with($0) { max($0.clock.last, $0.closed.latest.clock) }
        }
        let token = numbers.take()
        let id = CommandID(high: UInt64(recovery.own?.raw ?? 0) | 3 << 32, low: token)
        let command = Command(id: id, resultLifetime: 0, action: action)
        let clock = clocks.max() ?? .zero
        if let leader = remoteLeader(of: partition) {
            let request = ForwardedRequest(partition: partition, clock: clock, .command(command))
            let message = PeerRequest(from: leader.requester, number: token, request)
            return output.peerMessages.append((leader.replica.node, .request(message)))
        }
        with(partition) { $0.clock.observe(clock) }
        try decide(command, in: partition, token: nil, reading, &output)
    }

    /// Returns what this node has to report, if anything.
    private mutating func progress(
        of own: NodeID,
        in row: RegionRecoveryRow
    ) -> ReportRegionRecovery.Progress? {
        switch row.phase {
        case .fencing where row.awaited.contains(own):
            let groups = partitions.compactMap { id in
                with(id) { $0.survivingGroup(without: row.rejected) } ?? nil
            }
            return groups.count == partitions.count ? .fenced(groups) : nil
        case .restarting:
            var isDue = row.awaited.contains(own)
            for id in row.partitions {
                guard let voter = row.group(id)?.replicas.first(where: { $0.node == own }) else {
                    continue
                }
                guard with(id, { $0.raft.id }) == voter else { return .replicaLost }
                if with(id, { $0.awaitsRecovery }) == true { isDue = false }
            }
            return isDue ? .restarted : nil
        case .fencing, .reconciling, .complete: return nil
        }
    }

    private mutating func proposeRestarts(_ row: RegionRecoveryRow, _ reading: ClockReading) throws
    {
        // The reported log of the key partition contains every block that the lost region received.
        guard let keys = row.group(.keys),
            let applied = try with(.keys, { try $0.decider.rows.applied }) ?? nil,
            (applied.term, applied.index) >= (keys.term, keys.index),
            let bound = try with(
                .keys,
                { try $0.decider.rows.counter($0.decider.rows.keys.keyAllocation) }
            )
        else { return }
        let preferred = with(.control) { $0.raft.configuration.voters.map(\.node) } ?? []
        for id in row.partitions {
            // The reports have advanced the control partition's clock past all closed timestamps.
            carryClock(from: .control, to: id)
            try with(id) {
                try $0.proposeRestart(preferring: preferred, keyIDsBelow: bound, reading)
            }
            touch(id)
        }
    }
}
