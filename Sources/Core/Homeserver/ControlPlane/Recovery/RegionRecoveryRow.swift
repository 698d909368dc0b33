package import Primitives
package import Projections

extension SurvivingGroup {
    /// Adds the report of another node.
    mutating func merge(_ other: SurvivingGroup) {
        replicas = (replicas + other.replicas).sorted()
        commits.append(max(commits.popLast() ?? .zero, other.commits.last ?? .zero))
        if (other.term, other.index) > (term, index) {
            (term, index, lacksQuorum) = (other.term, other.index, other.lacksQuorum)
        } else if (other.term, other.index) == (term, index), other.lacksQuorum {
            lacksQuorum = true
        }
    }
}

extension RegionRecoveryRow {
    /// The steps of a recovery, in order.
    package enum Phase: UInt8, Sendable, Comparable {
        /// The survivors store that they reject the removed nodes, and report their logs.
        case fencing = 1
        /// The survivors restart the Raft groups that have lost their quorum.
        case restarting = 2
        /// All groups accept writes, and the effects of the lost entries are being repaired.
        case reconciling = 3
        case complete = 4

        package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }
    }

    /// Returns the merged reports about a partition.
    package func group(_ partition: PartitionID) -> SurvivingGroup? {
        groups.first { $0.partition == partition }
    }
}

extension RegionRecoverySet {
    package var restoreRule: RestoreRule { .undo }

    package func apply(into rows: inout Projector, at position: FactPosition) throws {
        // Syncs must stop at the cuts before any index is reused.
        if row.phase == .restarting, try rows[rows.keys.regionRecovery]?.phase != .restarting {
            rows.notify(.partitionReplaced(.control))
        }
        rows.put(rows.keys.regionRecovery, row)
    }
}

extension Projector {
    /// Skips the restarts of an unfinished recovery, because a restore has replaced all Raft groups.
    package mutating func skipPendingRestarts() throws {
        if try self[keys.regionRecovery]?.phase ?? .complete < .reconciling {
            notify(.partitionReplaced(.control))
        }
        try change(keys.regionRecovery) { row in
            (row.phase, row.awaited) = (max(row.phase, .reconciling), [])
        }
    }
}

extension StateKeys {
    var regionRecovery: RowKey<RegionRecoveryRow> { RowKey(key(.regionRecovery)) }
}

extension StateReader {
    /// Returns the latest recovery of a region. Valid only on the control partition.
    package func regionRecovery() throws -> RegionRecoveryRow? { try self[keys.regionRecovery] }
}
