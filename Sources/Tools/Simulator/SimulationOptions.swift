import Identity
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
    }

    /// Enables or disables membership changes.
    package mutating func changeMembers(_ isOn: Bool) { members.isOn = isOn }
}

extension SimulationOptions: CustomStringConvertible {
    package var description: String {
        let kinds = faults.kinds.map { "\($0)" }.joined(separator: " ")
        return """
            seed \(seed): \(seconds) s, \(nodes) nodes, \(partitions) partitions, \
            \(clients.clients) clients\(members.isOn ? ", \(members.nodes) target nodes" : "")\
            \(clients.roams ? ", roaming" : ""); staleness limit \(contact.lostMilliseconds) ms; \
            network delay \(network.delay), loss \(network.lost), duplication \
            \(network.duplicated)\(appendBytes == nil ? "" : ", one entry per append"); \
            disk \(disk); drift \(driftPerMillion) ppm; faults: \(kinds)
            """
    }
}
