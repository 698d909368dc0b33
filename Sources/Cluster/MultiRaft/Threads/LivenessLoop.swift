import Homeserver
package import MessageLog
import Partitions
package import Primitives
import Synchronization

/// A fatal error: the log's disk has not completed a sync for so long that the node must exit.
///
/// Other nodes have taken over its leaderships. After a restart, the disk may work again or may
/// need to be replaced.
package struct DiskStalled: Error, Sendable {}

/// The watchdog's error: the thread that runs all partitions has made no progress for 20 seconds.
package struct SchedulerStalled: Error, Sendable {
    /// The type of the command that the thread was executing, or nil if it stalled elsewhere.
    package let command: String?
    /// The account that issued the command, if the command identifies one.
    package let account: ByteString?
}

/// A fatal error: a peer has seen a later start of this node, so this data directory is an older
/// copy or a clone and may lack acknowledged writes.
///
/// Before the process exits, `invalidateReplicas` must record this in the durability watermark.
package struct RolledBackDisks: Error, Sendable {
    package var start: UInt64
    package var laterStart: UInt64
}

extension DurabilityWatermark {
    /// Invalidates all stored replicas by naming replacements that the disks do not contain. The
    /// next start then finds no usable replica and requests new ones.
    package mutating func invalidateReplicas(_ disks: RolledBackDisks, seconds: UInt32) {
        for entry in entries {
            set(
                .successor(.next(after: entry.hardState.replica, seconds: seconds), entry.partition)
            )
        }
        bootEpoch = max(bootEpoch, disks.laterStart)
    }
}

/// The I/O shell around `NodeLiveness` and `ImpairmentDetector`, which runs their steps and
/// performs their effects. Both the liveness thread and the simulator run this loop.
struct LivenessLoop {
    /// The side effects of a pass.
    struct Effects: Sendable {
        let send: @Sendable ([(to: NodeID, message: PeerMessage)]) -> Void
        /// Passes the current support between nodes to the scheduler.
        let updateSupport: @Sendable (NodeSupport) -> Void
        /// Requests a sync of the log's disk. `LivenessInput.diskSynced` reports its completion.
        let probeDisk: @Sendable () -> Void
        /// Returns the number of syncs that the disk has completed.
        let syncs: @Sendable () -> UInt64
        /// Returns the number of steps that the scheduler has completed.
        let steps: @Sendable () -> UInt64
        /// Returns the command that the scheduler is executing, if any.
        let runningCommand: @Sendable () -> Command?
        /// Returns the node's durable clock floor.
        let floor: @Sendable () -> HybridTimestamp
        /// Returns the current latency of the log's disk.
        let diskNanoseconds: @Sendable () -> UInt64
        /// Publishes a change of the detector's status, and passes the status to the scheduler.
        let updateImpairments: @Sendable (ImpairmentStatus) -> Void
    }

    private let bootEpoch: UInt64
    private let initialFloor: HybridTimestamp
    private let effects: Effects
    private let time: NodeTime
    private var liveness: NodeLiveness
    private var detector: ImpairmentDetector

    /// - Parameter floor: The clock floor found at startup, or nil if no stored state is usable.
    init(
        _ node: NodeID,
        bootEpoch: UInt64,
        floor: HybridTimestamp?,
        _ effects: Effects,
        _ time: NodeTime
    ) {
        self.bootEpoch = bootEpoch
        initialFloor = floor ?? .zero
        self.effects = effects
        self.time = time
        detector = ImpairmentDetector(node)
        let found = floor ?? NodeLiveness.beginning(now: time.wall())
        liveness = NodeLiveness(
            node,
            bootEpoch: bootEpoch,
            bootTime: time.wall(),
            foundFloor: found
        )
    }

    /// The time of the next pass if no input arrives, or `.distantFuture` for never.
    var due: MonotonicTime { min(liveness.due, detector.due) }

    var supported: [NodeID] { liveness.support.given.map(\.to) }

    /// Processes the inputs and performs the resulting effects. Throws if the node must stop.
    mutating func pass(_ inputs: [LivenessInput]) throws {
        detectImpairments(inputs)
        let output = liveness.run(
            inputs,
            now: time.monotonic(),
            wallTime: time.wall(),
            syncs: effects.syncs(),
            steps: effects.steps(),
            floor: max(initialFloor, effects.floor())
        )
        // Notify the scheduler first, so that it honours newly granted support as early as
        // possible.
        if let support = output.support { effects.updateSupport(support) }
        if !output.messages.isEmpty {
            effects.send(output.messages.map { ($0.to, .support($0.message)) })
        }
        if output.needsDiskProbe { effects.probeDisk() }
        if let later = output.laterBootEpoch {
            throw RolledBackDisks(start: bootEpoch, laterStart: later)
        }
        if output.diskIsDead { throw DiskStalled() }
        if output.schedulerIsDead {
            let action = effects.runningCommand()?.action
            throw SchedulerStalled(command: action?.typeName, account: action?.payload.account)
        }
    }

    private mutating func detectImpairments(_ inputs: [LivenessInput]) {
        let previous = detector.status
        let reports = detector.run(
            inputs,
            now: time.monotonic(),
            diskMilliseconds: effects.diskNanoseconds() / 1_000_000
        ) { [liveness] in liveness.roundTripNanoseconds(to: $0) / 1_000_000 }
        if detector.status != previous { effects.updateImpairments(detector.status) }
        liveness.waitsForDisk = !detector.status.areMostDisksSlow
        guard !reports.isEmpty else { return }
        effects.send(reports.map { ($0.to, .latency($0.report)) })
    }
}

extension Node {
    var livenessEffects: LivenessLoop.Effects {
        LivenessLoop.Effects(
            send: { [delegate] in delegate.send($0) },
            updateSupport: { [scheduler] in scheduler.inbox.put(.support($0)) },
            probeDisk: { [liveness, storage] in
                liveness.awaitDisk()
                storage.submit(.probe)
            },
            syncs: { [storage] in storage.statistics.syncs },
            steps: { [shared] in shared.schedulerSteps },
            runningCommand: { [shared] in shared.runningCommand },
            floor: { [shared] in shared.floor },
            diskNanoseconds: { [storage, time] in
                storage.timer.withLock { $0.latestNanoseconds(now: time.monotonic()) }
            },
            updateImpairments: { [liveness, scheduler] status in
                liveness.impairments.withLock { $0 = status.impairments }
                scheduler.inbox.put(.control { $0.setImpairmentStatus(status) })
            }
        )
    }
}
