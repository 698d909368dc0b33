/// The statistics of a run, or the sum of several runs.
package struct SimulationReport: Sendable {
    package var nanoseconds: UInt64 = 0
    package var events = 0
    package var iterations = 0
    package var requests = 0
    package var faults = 0
    package var leaderChanges = 0
    package var restarts = 0
    /// The number of checked reads that a node served without a read barrier.
    package var localReads = 0
    /// The number of acknowledged writes to the rooms of a region.
    package var regionalWrites = 0
    package var lostRegions = 0
    /// The number of acknowledged writes that the recovery of a region abandoned.
    package var lostWrites = 0
    /// The numbers of sync tokens and of memberships in accounts that referred to lost entries.
    package var tokenResets = 0
    package var repairedMemberships = 0
    /// The number of progress checks while a node was slow and a majority was healthy.
    package var slowNodeChecks = 0
    /// The number of committed entries in the data partitions.
    package var dataEntries = 0
    /// The number of Raft snapshots on which the replicas agreed.
    package var snapshots = 0
    /// The number of Raft snapshots that a replica installed from another node.
    package var installations = 0
    /// The number of replicas that were discarded because they differed from the majority.
    package var divergences = 0
    package var expiredEvents = 0
    /// The number of delayed events that reached their rooms.
    package var delayedEvents = 0
    /// The number of committed revisions of delivery cursors.
    package var deliveryCursors = 0
    /// The number of members whom the membership job removed from rooms.
    package var groupRemovals = 0
    /// The number of files that reached a media store.
    package var offloadedFiles = 0
    /// The number of accounts that were created in partitions of regions.
    package var regionalAccounts = 0
    /// The number of to-device messages that were queued for another region.
    package var queuedToDevice = 0
    package var auditedLogins = 0
    package var queuedLocks = 0
    /// The activity of the long polls in a run with conversations.
    package var syncActivity: [SyncActivity: Int] = [:]
    package var upgradeEvents: [UpgradeEvent: Int] = [:]
    /// The time from the end of the faults until convergence, in nanoseconds.
    package var settledAfter: UInt64 = 0
    package var isSettled = false
    /// A hash that is identical for runs with the same seed and options.
    package var fingerprint: UInt64 = 0

    package init() {}

    package var minutes: Double { Double(nanoseconds) / 60e9 }

    /// Whether the run had enough requests, faults, leader changes and Raft snapshots to be
    /// meaningful. An upgrade pauses the snapshots, so it needs only a fifth of them.
    package var hasEnoughLoad: Bool {
        Double(requests) >= 600 * minutes && Double(faults) >= 6 * minutes
            && Double(leaderChanges) >= minutes
            && snapshots * (upgradeEvents.isEmpty ? 100 : 500) >= dataEntries
    }

    /// Whether a run with regions had enough local reads and regional writes to be meaningful.
    package var hasEnoughRegionalLoad: Bool {
        Double(localReads) >= 100 * minutes && Double(regionalWrites) >= 5 * minutes
    }

    package static func + (one: SimulationReport, other: SimulationReport) -> SimulationReport {
        var sum = one
        sum.nanoseconds += other.nanoseconds
        sum.events += other.events
        sum.iterations += other.iterations
        sum.requests += other.requests
        sum.faults += other.faults
        sum.leaderChanges += other.leaderChanges
        sum.restarts += other.restarts
        sum.localReads += other.localReads
        sum.regionalWrites += other.regionalWrites
        sum.slowNodeChecks += other.slowNodeChecks
        sum.lostWrites += other.lostWrites
        sum.tokenResets += other.tokenResets
        sum.repairedMemberships += other.repairedMemberships
        sum.lostRegions += other.lostRegions
        sum.dataEntries += other.dataEntries
        sum.snapshots += other.snapshots
        sum.divergences += other.divergences
        sum.installations += other.installations
        sum.expiredEvents += other.expiredEvents
        sum.delayedEvents += other.delayedEvents
        sum.deliveryCursors += other.deliveryCursors
        sum.groupRemovals += other.groupRemovals
        sum.offloadedFiles += other.offloadedFiles
        sum.regionalAccounts += other.regionalAccounts
        sum.queuedToDevice += other.queuedToDevice
        sum.auditedLogins += other.auditedLogins
        sum.queuedLocks += other.queuedLocks
        sum.syncActivity.merge(other.syncActivity, uniquingKeysWith: +)
        sum.upgradeEvents.merge(other.upgradeEvents, uniquingKeysWith: +)
        sum.settledAfter = max(one.settledAfter, other.settledAfter)
        sum.fingerprint = one.fingerprint &* 31 &+ other.fingerprint
        return sum
    }
}
