/// A temporary failure injected into a run. All faults are drawn and numbered before the run
/// begins, so that it can be repeated without some of them.
struct Fault: Sendable {
    enum Kind: UInt8, Sendable, CaseIterable {
        /// The power fails. The node restarts when the fault ends.
        case crash
        /// A node can neither send nor receive messages.
        case isolation
        /// A node receives messages, but everything that it sends is lost.
        case outboundIsolation
        /// A network partition divides the nodes into two groups.
        case networkPartition
        /// The process is suspended and later resumes.
        case pause
        case slowDisk
        case hungDisk
        /// A node's wall clock is set to the wrong time.
        case clockSkew
        case slowLinks
        /// Each new leader is isolated before, or soon after, its first messages arrive. The
        /// previous leader is reconnected.
        case leaderChurn
        /// All messages to a node are delayed until the fault ends, and then arrive in any order.
        case delayedMessages
        /// A new machine joins the cluster.
        case joining
        /// A node is drained, temporarily or permanently.
        case drain
        /// A node is removed from the cluster, and is shut down permanently once it is no longer
        /// needed.
        case removal
        /// The power fails for so long that another node, if one is available, replaces the voter.
        case longOutage
        /// Bits flip in stored log entries or in a Raft snapshot.
        case corruptEntries
        /// A node restarts with empty disks.
        case lostDisks
        /// A node restarts with an older copy of its disks. If its peers could not detect that, the
        /// running node discards one replica instead.
        case rolledBackDisks
        /// The rows of one replica change without a log entry.
        case changedRow
        /// The disk runs out of space.
        case fullDisk
        /// A disk hangs for so long that the process must exit.
        case fatalDiskHang
        /// All wall clocks run minutes ahead while entries are written, and are then corrected.
        case clocksAhead
        /// A node's Raft scheduler thread blocks while its other threads continue.
        case hungScheduler
        /// The link between two nodes fails, and all other links keep working.
        case brokenLink
        /// A region is cut off from all other regions.
        case regionCut
        /// All links between two regions fail.
        case brokenRegionLink
        /// All nodes of a region are destroyed.
        case regionLoss
        /// A node restarts with the next release.
        case upgrade
        /// A node restarts with the current release, unless its identity file prevents that.
        case downgrade
        /// The operator tries to finalize the upgrade.
        case finalization
        /// Each sync of a node takes 0.3, 1.5 or 4 seconds longer.
        case degradedDisk
        /// A process is stopped for 90 % of the time.
        case stuttering
        /// A node loses 30 % of its packets in both directions.
        case packetLoss

        /// The kinds that need no regions, membership changes or upgrades, excluding the `rare`
        /// kinds.
        static let usual = allCases.filter {
            !([joining, drain, removal, longOutage, regionLoss, changedRow] + rare + regional
                + upgrading)
                .contains($0) && !slowness.contains($0)
        }
        /// The kinds that few runs use. They were added later, and listing them in `usual` would
        /// change the run of every seed.
        static let rare = [clocksAhead, hungScheduler, brokenLink]
        /// The kinds that every run with regions uses.
        static let regional = [regionCut, brokenRegionLink, brokenLink]
        /// The kinds that only runs with upgrades use.
        static let upgrading = [upgrade, downgrade, finalization]
        /// The kinds that only runs with slow nodes use.
        static let slowness = [degradedDisk, stuttering, packetLoss]
    }

    let number: Int
    let kind: Kind
    let begins: UInt64
    let lasts: UInt64
    /// A random value that determines the details of the fault, independently of the state of the
    /// cluster.
    let choice: UInt64
    /// Whether the fault targets a leader.
    let seeksLeader: Bool
    /// The machine that joins, for a `joining` fault.
    var machine: Int?
}

extension Fault {
    /// Creates a fault with a random duration and random details.
    ///
    /// - Parameter leaderPerMille: The probability that the fault targets a leader, in thousandths.
    init(
        _ kind: Kind,
        number: Int,
        at time: UInt64,
        machine: Int? = nil,
        leaderPerMille: UInt64,
        _ random: inout RandomStreams
    ) {
        self.init(
            number: number,
            kind: kind,
            begins: time,
            lasts: random.within(kind.duration),
            choice: random.next(),
            seeksLeader: random.happens(.perMille(leaderPerMille)),
            machine: machine
        )
    }
}

extension Fault: CustomStringConvertible {
    var description: String { "fault \(number): \(kind) for \(Span.text(lasts))" }
}

/// A generator of the fault schedule of a run.
struct FaultPlan: Sendable {
    /// The kinds of fault in a run, and the interval between faults.
    struct Settings: Sendable {
        var kinds: [Fault.Kind] = Fault.Kind.usual
        var gap: ClosedRange<UInt64> = Span.seconds(2)...Span.seconds(9)
        /// If not empty, the run opens with a fault of one of these kinds, without a gap.
        var openingKinds: [Fault.Kind] = []
    }

    static func draw(_ settings: Settings, until end: UInt64, _ random: RandomStreams) -> [Fault] {
        var random = random
        var faults: [Fault] = []
        // Let the cluster elect its first leaders without faults.
        var time = Span.seconds(5)
        while true {
            let isOpening = faults.isEmpty && !settings.openingKinds.isEmpty
            if !isOpening { time += random.within(settings.gap) }
            guard time < end else { return faults }
            let kind = random.one(of: isOpening ? settings.openingKinds : settings.kinds)
            faults.append(
                Fault(kind, number: faults.count + 1, at: time, leaderPerMille: 600, &random)
            )
        }
    }

    /// Draws a cut of one region that lasts for half of the fault phase.
    static func longCut(number: Int, until end: UInt64, _ random: RandomStreams) -> Fault {
        var random = random
        return Fault(
            number: number,
            kind: .regionCut,
            begins: random.within(end * 3 / 10...end * 9 / 20),
            lasts: end / 2,
            choice: random.next(),
            seeksLeader: false
        )
    }

    /// Draws the permanent loss of a region in the second half of the fault phase.
    static func regionLoss(number: Int, until end: UInt64, _ random: RandomStreams) -> Fault {
        var random = random
        let time = random.within(end / 2...end * 9 / 10)
        return Fault(.regionLoss, number: number, at: time, leaderPerMille: 600, &random)
    }
}

extension Fault.Kind {
    var duration: ClosedRange<UInt64> {
        switch self {
        case .crash: Span.milliseconds(50)...Span.seconds(6)
        case .isolation, .outboundIsolation, .networkPartition:
            Span.milliseconds(500)...Span.seconds(7)
        case .pause: Span.milliseconds(100)...Span.seconds(5)
        case .slowDisk, .slowLinks: Span.seconds(1)...Span.seconds(10)
        case .hungDisk: Span.milliseconds(200)...Span.seconds(6)
        case .clockSkew: Span.seconds(1)...Span.seconds(8)
        // This is long enough for a few elections.
        case .leaderChurn: Span.seconds(3)...Span.seconds(10)
        // This is about the time that an election takes.
        case .delayedMessages: Span.milliseconds(300)...Span.seconds(3)
        // This is the delay until the new machine starts.
        case .joining: 0...Span.seconds(3)
        case .drain: Span.seconds(3)...Span.seconds(15)
        case .removal, .finalization, .changedRow: 0...0
        // Some restarts take long enough for the other nodes to truncate their logs.
        case .upgrade, .downgrade: Span.milliseconds(50)...Span.seconds(3)
        case .longOutage: Span.seconds(8)...Span.seconds(16)
        case .corruptEntries, .lostDisks, .rolledBackDisks: Span.milliseconds(100)...Span.seconds(5)
        case .fullDisk: Span.seconds(1)...Span.seconds(8)
        case .degradedDisk, .stuttering, .packetLoss: Span.seconds(17)...Span.seconds(26)
        case .fatalDiskHang: Span.seconds(21)...Span.seconds(35)
        case .clocksAhead: Span.seconds(4)...Span.seconds(12)
        case .hungScheduler: Span.seconds(1)...Span.seconds(30)
        // Some of these faults are long enough for voters and leaders to move.
        case .brokenLink, .regionCut, .brokenRegionLink: Span.seconds(1)...Span.seconds(14)
        // This is the time that the other regions may need to elect leaders.
        case .regionLoss: Span.seconds(5)...Span.seconds(5)
        }
    }
}
