import Homeserver
package import MessageLog
import Partitions
package import Primitives

/// The log's disk has not finished a sync for so long that the node must end. Others have taken over what
/// it led; who restarts it may find a disk that works, or one that has to go.
package struct DiskStalled: Error, Sendable {}

/// The watchdog's error: the thread that runs all partitions has made no progress for 20 seconds.
package struct HostStalled: Error, Sendable {
    /// The type of the command that the thread was executing, or nil if it stalled elsewhere.
    package let command: String?
    /// The account that issued the command, if the command identifies one.
    package let account: ByteString?
}

/// Another node knows of a later start of this one: it runs on disks of the past, or on a copy of them, and
/// may have forgotten what it had promised. Before the process ends, the mark is to say so (`disown`).
package struct RolledBackDisks: Error, Sendable {
    package var start: UInt64
    package var laterStart: UInt64
}

extension Mark {
    /// Gives up all that is stored beside this mark: it speaks of other replicas from now on, which the disks
    /// do not have. So the next start finds nothing that it could stand by, and asks for new ones.
    package mutating func disown(_ disks: RolledBackDisks, seconds: UInt32) {
        for entry in entries {
            set(
                .successor(.next(after: entry.hardState.replica, seconds: seconds), entry.partition)
            )
        }
        incarnation = max(incarnation, disks.laterStart)
    }
}

/// Has a node's liveness take its steps, and does what they ask for. A thread and a simulator both run this.
struct LivenessLoop {
    /// What a pass does to the world.
    struct Effects: Sendable {
        let send: @Sendable ([(to: NodeID, message: PeerMessage)]) -> Void
        /// Tells the host what nodes promised each other.
        let tell: @Sendable (NodeSupport) -> Void
        /// Has the log's disk sync something; `LivenessInput.diskAnswered` says when it has.
        let askDisk: @Sendable () -> Void
        /// How many syncs it has finished.
        let syncs: @Sendable () -> UInt64
        /// How many steps the host has finished.
        let steps: @Sendable () -> UInt64
        /// The command that the host is executing, if any.
        let runningCommand: @Sendable () -> Command?
        /// The node's clock floor, as it is on disk.
        let floor: @Sendable () -> HybridTimestamp
    }

    private let life: UInt64
    private let foundFloor: HybridTimestamp
    private let effects: Effects
    private let time: NodeTime
    private var liveness: NodeLiveness

    /// - Parameter floor: the clock floor that this start found; nil where nothing counts that was stored.
    init(
        _ node: NodeID,
        life: UInt64,
        floor: HybridTimestamp?,
        _ effects: Effects,
        _ time: NodeTime
    ) {
        self.life = life
        foundFloor = floor ?? .zero
        self.effects = effects
        self.time = time
        let found = floor ?? NodeLiveness.beginning(now: time.wall())
        liveness = NodeLiveness(
            node,
            life: life,
            begunMilliseconds: time.wall(),
            foundFloor: found
        )
    }

    /// When the next pass is due although nothing came in; `.distantFuture` for never.
    var due: MonotonicTime { liveness.due }

    var supported: [NodeID] { liveness.support.given.map(\.to) }

    /// Throws when the node must stop.
    mutating func pass(_ inputs: [LivenessInput]) throws {
        let output = liveness.run(
            inputs,
            now: time.monotonic(),
            wallTime: time.wall(),
            syncs: effects.syncs(),
            steps: effects.steps(),
            floor: max(foundFloor, effects.floor())
        )
        // The host first: the sooner it knows what was promised, the sooner it keeps it.
        if let support = output.support { effects.tell(support) }
        if !output.messages.isEmpty {
            effects.send(output.messages.map { ($0.to, .support($0.message)) })
        }
        if output.asksDisk { effects.askDisk() }
        if let later = output.laterLife { throw RolledBackDisks(start: life, laterStart: later) }
        if output.diskIsDead { throw DiskStalled() }
        if output.hostIsDead {
            let action = effects.runningCommand()?.action
            throw HostStalled(command: action?.typeName, account: action?.account)
        }
    }
}
