import Homeserver
import Credentials
import Partitions
import Primitives

/// The parameters of a simulation run. The seed determines them all, and each can be overridden.
package struct SimulationOptions: Sendable {
    package let seed: UInt64
    /// The simulated duration of the fault phase.
    package var seconds: UInt64 = 60
    /// The number of nodes that bootstrap the cluster. All are voters in every partition.
    package var nodes = 3
    /// The number of data partitions, excluding the control, key and audit partitions.
    package var partitions = 2
    /// The numbers of the faults to omit.
    package var without: Set<Int> = []

    /// The maximum size of one append message, or nil for the production default.
    var appendBytes: Int?
    var network = Network.Quality()
    var disk = Delay(microseconds: 80...900, rarely: 5_000...60_000)
    var faults = FaultPlan.Settings()
    var members = MemberPlan.Settings()
    /// The regions of the nodes, or nil for a cluster without labels and without a policy.
    private(set) var regions: RegionScenario?
    /// The recovery of a region that the run simulates, if any.
    private(set) var recovery: RecoveryScenario?
    /// The upgrade that the run simulates, or nil if all nodes keep the current release.
    private(set) var upgrades: UpgradeScenario?
    /// The settings of the long polls, or nil for a run without conversations.
    private(set) var syncs: SyncScenario?
    /// The time after which an unreachable voter is replaced by a learner.
    var awaySeconds: UInt64 = 6
    var clients = Population.Settings()
    /// The limits on how long a node that has lost contact accepts tokens. The default of 10 s is
    /// longer than most faults.
    var contact = TokenFreshnessLimits()
    /// The maximum drift of a machine's clock, in parts per million.
    var driftPerMillion: UInt64 = 200
    /// The interval between two flushes of a node's state store, in nanoseconds.
    var flushGap: ClosedRange<UInt64> = Span.seconds(2)...Span.seconds(20)
    var snapshots = SnapshotSettings()
    /// The time after which messages expire, or nil for a run without expiry, holds and redactions.
    var lifetimeMilliseconds: UInt64?
    /// Whether clients schedule, restart and cancel delayed events.
    var delaysEvents = false
    /// Whether nodes rotate the server keys.
    package var rotatesKeys = false
    /// Whether users upload files, which move to a media store.
    package var usesMediaStore = false
    /// Whether accounts are stored in the regions of their clients.
    private(set) var hasRegionalAccounts = false
    /// Whether groups drive the members of some rooms.
    package var managesGroups = false
    /// The level at the bootstrap. A run with groups raises it while their commands arrive.
    var initialLevel: FeatureLevel { managesGroups ? .lowest : .latest }
    /// Whether nodes become slow for a long time, and the progress of the others is checked.
    private(set) var hasSlowNodes = false

    /// Draws all parameters from the seed.
    package init(seed: UInt64) {
        self.seed = seed
        var random = RandomStreams(seed, .options)
        nodes = random.one(of: [1, 3, 3, 3, 3, 3, 5, 5])
        partitions = 1 + random.below(3)
        network.lost = .perMille(random.one(of: [0, 0, 2, 10, 50]))
        network.duplicated = .perMille(random.one(of: [0, 2, 10, 100]))
        network.delay = random.one(of: [
            Delay(microseconds: 50...300, rarely: 1_000...20_000),
            Delay(microseconds: 100...3_000, rarely: 5_000...80_000, .perMille(30)),
            Delay(microseconds: 8_000...12_000, rarely: 20_000...200_000),
        ])
        disk = random.one(of: [
            Delay(microseconds: 60...200, rarely: 1_000...20_000),
            Delay(microseconds: 500...4_000, rarely: 10_000...300_000, .perMille(20)),
        ])
        driftPerMillion = random.one(of: [0, 50, 500])
        faults.kinds = Fault.Kind.usual.filter { _ in random.happens(.perMille(700)) }
        if faults.kinds.isEmpty { faults.kinds = [.crash] }
        // In some runs the faults overlap.
        if random.happens(.perMille(400)) {
            faults.gap = Span.milliseconds(200)...Span.milliseconds(2_500)
        }
        clients.clients = 8 + random.below(9)
        // In some runs each entry is sent separately, so that it can be lost without its
        // neighbours.
        if random.happens(.perMille(500)) { appendBytes = 1 }
        members.isOn = random.happens(.perMille(500))
        members.nodes = random.one(of: [2, 3, 4, 5])
        if members.isOn { nodes = random.one(of: [1, 1, 3, 3, 5]) }
        clients.roams = random.happens(.perMille(600))
        contact.lostMilliseconds = random.one(of: [2_000, 2_000, 4_000, 10_000])
        faults.kinds += Fault.Kind.rare.filter { _ in random.happens(.perMille(200)) }
        // Most outages last long enough for the other replicas to truncate their logs.
        snapshots.logBytes = random.one(of: [2_048, 8_192])
        snapshots.intervalSeconds = random.one(of: [2, 4, 6])
        snapshots.truncationWaitSeconds = random.one(of: [0, 0, 1, 3])
        snapshots.chunkBytes = random.one(of: [4_096, 16_384, 65_536])
        lifetimeMilliseconds = random.one(of: [nil, 3_000, 10_000])
        delaysEvents = random.happens(.perMille(333))
    }

    /// Turns the run into one in which about half of the faults change a row on one replica.
    package mutating func useChangedRows() {
        nodes = max(nodes, 3)
        members.isOn = false
        faults.kinds += Array(repeating: Fault.Kind.changedRow, count: faults.kinds.count)
        snapshots.comparisonSeconds = 30
    }

    /// Turns the run into one in which most of the load comes from conversations in two rooms.
    package mutating func useConversations() {
        var random = RandomStreams(seed, .conversations)
        syncs = SyncScenario(&random)
        clients.clients = 3
    }

    /// Enables or disables membership changes.
    package mutating func changeMembers(_ isOn: Bool) { members.isOn = isOn }

    /// Whether this build contains a second release, which `useUpgrades` requires.
    package static var supportsUpgrades: Bool { UpgradeScenario.successor != nil }

    /// Turns the run into one in which nodes are upgraded and downgraded.
    package mutating func useUpgrades() {
        var random = RandomStreams(seed, .upgrades)
        upgrades = UpgradeScenario.successor.map {
            UpgradeScenario(next: $0, completes: random.happens(.perMille(750)))
        }
    }

    /// Turns the run into one with slow nodes. Each fault affects one node, and the faults are far
    /// enough apart to show what the other nodes achieve in between.
    package mutating func useSlowNodes() {
        hasSlowNodes = true
        nodes = max(nodes, 3)
        members.isOn = false
        // All nodes keep their votes, so a majority of the nodes is a quorum.
        awaySeconds = 600
        // A node detects no network impairment while the links between its peers are lossy too.
        network.lost = .perMille(min(network.lost.perMille, 2))
        faults.kinds = Fault.Kind.slowness + Fault.Kind.slowness
        faults.kinds += [.crash, .isolation, .pause, .hungDisk]
        faults.gap = Span.seconds(2)...Span.seconds(32)
        faults.openingKinds = Fault.Kind.slowness
        // A quiet cluster has few writes that reveal a slow node, and is cheap to simulate.
        if !seed.isMultiple(of: 10) {
            clients.clients = nodes
            clients.roams = false
        }
    }

    /// Turns the run into one in which a region is lost and recovered.
    ///
    /// - Parameter layout: `3+3` or `3+3+1`, or nil to draw it from the seed.
    package mutating func useRegionRecovery(_ layout: RegionLayout? = nil) {
        var random = RandomStreams(seed, .regions, 2)
        let drawn: RegionLayout =
            random.happens(.perMille(400)) ? .threeThreeAndOne : .threeAndThree
        useRegions(layout ?? drawn)
        guard let plan = regions.map({ RecoveryScenario($0, &random) }) else { return }
        recovery = plan
        if plan.rebuilds { regions?.addSpares(in: plan.region) }
        // The new nodes must catch up under load, while snapshots are replaced every few seconds. The
        // log must outlast a transfer, and a transfer must have a fair chance to lose no chunk.
        if plan.repeats { (snapshots.truncationWaitSeconds, snapshots.chunkBytes) = (10, 65_536) }
        partitions = plan.region < 2 ? 4 : 6
        // The loss of the region is the only loss of data, and no outage moves a vote into it.
        faults.kinds = [
            .crash, .crash, .isolation, .pause, .slowDisk, .clockSkew, .slowLinks, .leaderChurn,
            .delayedMessages, .brokenLink,
        ]
        awaySeconds = 600
        (lifetimeMilliseconds, delaysEvents) = (nil, false)
    }

    /// Stores accounts in their regions, and adds a long cut. Unless the run has regions already,
    /// most seeds get two regions that can both work alone.
    package mutating func useRegionalAccounts() {
        if regions == nil { useRegions(seed.isMultiple(of: 4) ? .oneInEach : .threeAndThree) }
        hasRegionalAccounts = true
    }

    /// Turns the run into one with regions. The nodes and the partitions then follow the layout.
    ///
    /// - Parameter layout: The layout, or nil to draw it from the seed.
    package mutating func useRegions(_ layout: RegionLayout? = nil) {
        var random = RandomStreams(seed, .regions)
        let drawn = random.one(of: RegionLayout.allCases.filter { $0.goal != .mixed })
        let scenario = RegionScenario(layout ?? drawn, &random)
        regions = scenario
        members.isOn = false
        // The remaining nodes join after the start.
        nodes = random.happens(.perMille(500)) && scenario.regions.count >= 5 ? 5 : 3
        // Four partitions have no reserved block for a third region.
        partitions = random.happens(.perMille(500)) && scenario.layout.sizes.count == 3 ? 6 : 4
        clients.clients = 6 + random.below(3)
        clients.roams = random.happens(.perMille(300))
        contact.multiRegionLostMilliseconds = random.one(of: [contact.lostMilliseconds, 3_600_000])
        // About half of the faults concern regions and links.
        faults.kinds += Array(repeating: Fault.Kind.regionCut, count: 4)
        faults.kinds += Fault.Kind.regional + Fault.Kind.regional
        faults.gap = random.one(of: [
            Span.milliseconds(500)...Span.seconds(3), Span.seconds(1)...Span.seconds(6),
        ])
    }
}

extension SimulationOptions: CustomStringConvertible {
    package var description: String {
        let kinds = Fault.Kind.allCases.filter(faults.kinds.contains).map { "\($0)" }
            .joined(separator: " ")
        let location = (regions.map { "\($0); " } ?? "") + (recovery.map { "\($0); " } ?? "")
        return """
            seed \(seed): \(location)\(seconds) s, \(nodes) nodes, \(partitions) partitions, \
            \(clients.clients) clients\(members.isOn ? ", \(members.nodes) target nodes" : "")\
            \(clients.roams ? ", roaming" : ""); staleness limit \(contact.lostMilliseconds) ms; \
            network delay \(network.delay), loss \(network.lost), duplication \
            \(network.duplicated)\(appendBytes == nil ? "" : ", one entry per append"); \
            disk \(disk); drift \(driftPerMillion) ppm; Raft snapshots every \
            \(snapshots.intervalSeconds) s in chunks of \(snapshots.chunkBytes) bytes\
            \(lifetimeMilliseconds.map { "; expiry after \($0) ms" } ?? "")\
            \(delaysEvents ? "; delayed events" : "")\(upgrades == nil ? "" : "; upgrades"); \
            faults: \(kinds)
            """
    }
}
