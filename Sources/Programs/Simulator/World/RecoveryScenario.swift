import Homeserver
import Primitives

/// The plan of a run in which a region of three nodes is lost and recovered.
struct RecoveryScenario: Sendable {
    /// What happens to the region before the operator starts the recovery.
    enum Loss: CaseIterable {
        /// The region is cut off, keeps writing, and is then destroyed.
        case destroyed
        /// The region is cut off, and its links return during the recovery.
        case returning
        /// Like `returning`, but the region never loses its links to one survivor.
        case partial
    }

    let region: Int
    let loss: Loss
    /// Whether the run has no other faults, so that time limits apply.
    let isCalm: Bool
    /// Whether a survivor is destroyed during the restart, and is then removed.
    let losesSurvivor: Bool
    /// Whether a survivor discards its replica during the restart.
    let losesReplica: Bool
    /// Whether three new nodes replace the region, and whether those are lost too.
    let rebuilds: Bool
    let repeats: Bool

    init(_ regions: RegionScenario, _ random: inout RandomStreams) {
        let isMixed = regions.layout.goal == .mixed
        region = random.one(
            of: regions.layout.sizes.indices.filter {
                regions.nodes(in: $0).count == 3 && (isMixed || $0 != regions.home)
            }
        )
        loss = random.one(of: Loss.allCases)
        isCalm = random.happens(.perMille(200))
        losesSurvivor = random.happens(.perMille(500)) && isMixed && !isCalm
        rebuilds = random.happens(.perMille(250)) && !losesSurvivor
        repeats = random.happens(.perMille(500)) && rebuilds
        losesReplica = random.happens(.perMille(250)) && !losesSurvivor && !isCalm
    }
}

extension RecoveryScenario: CustomStringConvertible {
    var description: String {
        "recovery of region \(region) (\(loss)" + (isCalm ? ", calm" : "")
            + (losesReplica ? ", a replica is lost" : "")
            + (losesSurvivor ? ", a survivor is lost" : "") + (rebuilds ? ", rebuilt" : "")
            + (repeats ? ", lost again)" : ")")
    }
}

/// The progress of a `RecoveryScenario`, and what its checks have observed.
struct RecoveryHistory {
    enum Stage {
        /// The voters move into place.
        case settling
        /// The faults have begun, and the region is still connected.
        case disturbed
        case cut
        case recovering
        case recovered
    }

    var random: RandomStreams
    var stage = Stage.settling
    /// The start of the stage, and the earliest time at which it ends.
    var since: UInt64 = 0
    var until: UInt64 = 0
    /// The latest committed row of the control partition.
    var row: RegionRecoveryRow?
    /// The machines of the region that is being lost.
    var doomed: [Int] = []
    var destroyedSurvivor: Int?
    var reconciliation: ReconciliationAttempt?
    var cutLinks: [DirectedLink] = []
    /// The number of committed steps after which no crash has been drawn yet.
    var newSteps = 0
    /// The partitions that may have lost entries.
    var restarted: Set<PartitionID> = []
    /// The highest index that each replica has ever applied.
    var applied: [LocalReadHistory.Replica: LogIndex] = [:]
    /// The joins that clients gave up at a restart, and that may be committed nevertheless.
    var abandonedJoins: [(client: Int, goal: Client.Goal, command: CommandID)] = []
    /// The machines whose process has ended at least once.
    var halted: Set<Int> = []
    /// The entries beyond a cut that a survivor had applied before it forgot their commit in a crash.
    var forgottenCommits: [(node: Int, partition: PartitionID, indexes: ClosedRange<LogIndex>)] = []
    /// The nodes that each survivor has confirmed that it rejects.
    var fences: [NodeID: [NodeID]] = [:]
    /// The room or user to which each key was given, even by a lost entry.
    var keyOwners: [UInt64: String] = [:]
    /// The time of the last write that a shared partition acknowledged to a survivor.
    let lastSharedWrite = Shared<UInt64>(0)
}
