import Accounts
import BackupService
import ClusterService
import Configuration
import HTTPService
import Homeserver
import Media
import Monitoring
import MultiRaft
import NodeStorage
import Observability
import Partitions
import Platform
import Primitives

extension Service {
    /// Registers the alert conditions that each node checks in itself.
    func watchLocalConditions(_ core: Core, _ frontend: HTTPFrontend, _ directory: ProviderSync?) {
        alerts.watch(.splitBrain) { core.view.splitBrain.alarm }
        alerts.watch(.partitionUnavailable) {
            listing("Partitions that are out of service", core.node.faults.map(\.partition))
        }
        alerts.watch(.raftSnapshotFailed) {
            let failed = core.maintenance.partitions.filter { $0.snapshot.problem != nil }
            return listing("Partitions whose log cannot be truncated", failed.map(\.partition))
        }
        alerts.watch(.filesLost) {
            let count = core.replicator.lost
            return count > 0 ? "Uploaded files of which no node has a copy: \(count)." : nil
        }
        alerts.watch(.diskFullPredicted) { core.disk.prediction }
        alerts.watch(.diskSlow) {
            let milliseconds = (core.node.diskLatencyNanoseconds ?? 0) / 1_000_000
            return milliseconds > 250 ? "The median log write takes \(milliseconds) ms." : nil
        }
        alerts.watch(.connectionsRefused) {
            frontend.server.connectionLimiter.limitReached(withinMilliseconds: 60_000).map {
                "Clients have reached the limit \($0.rawValue)."
            }
        }
        alerts.watch(.ldapSyncFailing) {
            guard case .failed? = directory?.problem else { return nil }
            return "Changes in the directory do not take effect."
        }
        alerts.watch(.scimTokenEnding) { try? ServiceTokenVerifier(core.gateway).scimProblem() }
        watchDivergence(core.maintenance)
    }

    /// Registers the alerts and metrics of the media store.
    func watchMediaStore(_ store: MediaStore) {
        store.register(with: metrics)
        alerts.watch(.mediaStoreFailing) {
            store.ownReport?.problem.map { _ in "Files that no node has cached may be unavailable."
            }
        }
        // A repair from a cache takes a moment, but the storage has still lost data.
        let repairs = Shared<(count: UInt64, alertUntil: MonotonicTime)>((0, .now))
        let period = 15 * UInt64(configuration.testing.alertHoldSeconds) * 1_000
        alerts.watch(.mediaStoreDamaged) {
            guard let repaired = store.ownReport?.repairedCount else { return nil }
            let isRecent = repairs.withLock {
                if $0.count != repaired { $0 = (repaired, .now.adding(milliseconds: period)) }
                return .now < $0.alertUntil
            }
            let damaged = store.damagedCount
            if damaged > 0 { return "Missing or corrupt objects: \(damaged)." }
            return isRecent ? "Objects were missing or corrupt, and have been repaired." : nil
        }
    }

    /// Registers the alerts and metrics for replicas whose rows differ from those of other nodes.
    private func watchDivergence(_ maintenance: NodeMaintenance) {
        metrics.gauge(.divergedPartitions) { Double(maintenance.divergedPartitions.count) }
        metrics.counter(.divergenceRepairs) { [divergence] in Double(divergence.discardCount) }
        alerts.watch(.replicaDiverged) {
            listing("Partitions without an agreeing majority", maintenance.divergedPartitions)
        }
        alerts.watch(.replicaRepaired) { [divergence] in
            let yesterday = WallTime.now.subtracting(milliseconds: millisecondsPerDay)
            return divergence.lastDiscard(after: yesterday).map {
                "The node discarded a replica that differed from the majority. The file \($0) in "
                    + "its data directory has the evidence."
            }
        }
    }
}

/// Returns a sentence that lists partitions, or nil if there are none.
private func listing(_ heading: String, _ partitions: [PartitionID]) -> String? {
    let names = partitions.map(\.description).joined(separator: ", ")
    return names.isEmpty ? nil : "\(heading): \(names)."
}
