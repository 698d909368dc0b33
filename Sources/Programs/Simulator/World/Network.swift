import Primitives

/// A simulated network that loses, duplicates, delays and reorders messages. Links can be cut in
/// one direction or both.
struct Network {
    struct Quality: Sendable {
        var delay = Delay(microseconds: 100...600, rarely: 2_000...30_000)
        var lost = Probability.perMille(5)
        var duplicated = Probability.perMille(5)
    }

    private var quality: Quality
    private let nodes: Int
    private var random: RandomStreams
    /// The number of active faults that cut each directed link.
    private var cuts: [Int]
    /// The time since which each directed link has been cut without interruption.
    private var cutSince: [UInt64]
    /// The latency matrix: the delay that distance adds to each directed link, in nanoseconds.
    private let latencies: [UInt64]
    /// The extra delay of each directed link, in nanoseconds.
    private var extraDelays: [UInt64]
    /// The nodes that lose 30 % of their packets.
    var lossyNodes: Set<Int> = []
    /// The time until which each lane of each directed link waits for a retransmission.
    private var stalledUntil: [Int: [PeerLane: UInt64]] = [:]

    init(_ quality: Quality, nodes: Int, regions: RegionScenario?, _ random: RandomStreams) {
        self.quality = quality
        self.nodes = nodes
        self.random = random
        cuts = Array(repeating: 0, count: nodes * nodes)
        cutSince = Array(repeating: 0, count: nodes * nodes)
        latencies = (0..<nodes * nodes).map {
            regions?.latency(from: $0 / nodes, to: $0 % nodes) ?? 0
        }
        extraDelays = Array(repeating: 0, count: nodes * nodes)
    }

    /// Returns the delay of a message, or nil if it is lost, and the delay of its duplicate, if
    /// any.
    mutating func send(
        from sender: Int,
        to receiver: Int,
        on lane: PeerLane,
        at time: UInt64
    ) -> (once: UInt64?, again: UInt64?) {
        let link = sender * nodes + receiver
        // Draw the same values whether or not the link is cut, so that omitting a fault does not
        // shift other draws.
        let isLost = random.happens(quality.lost)
        let isDuplicated = random.happens(quality.duplicated)
        let delay = quality.delay.draw(&random) + latencies[link] + extraDelays[link]
        let second = quality.delay.draw(&random) + latencies[link] + extraDelays[link]
        guard cuts[link] == 0, !isLost else { return (nil, nil) }
        guard !lossyNodes.contains(sender), !lossyNodes.contains(receiver) else {
            return (delay + retransmissionDelay(link, lane, at: time), nil)
        }
        return (delay, isDuplicated ? second : nil)
    }

    /// Returns the time for which TCP holds a message on a lossy link. A lost packet delays all
    /// later messages of the connection, and the timeout doubles with each further loss.
    private mutating func retransmissionDelay(
        _ link: Int,
        _ lane: PeerLane,
        at time: UInt64
    ) -> UInt64 {
        if let end = stalledUntil[link]?[lane], end > time { return end - time }
        var delay: UInt64 = 0
        // A retransmission also fails if its acknowledgement is lost.
        while delay < Span.seconds(6), random.happens(.perMille(delay == 0 ? 300 : 510)) {
            delay = 2 * delay + Span.milliseconds(200)
        }
        stalledUntil[link, default: [:]][lane] = time + delay
        return delay
    }

    mutating func losesAtLeast(_ lost: Probability) {
        if quality.lost.perMille < lost.perMille { quality.lost = lost }
    }

    mutating func cut(from sender: Int, to receiver: Int, at time: UInt64) {
        let link = sender * nodes + receiver
        if cuts[link] == 0 { cutSince[link] = time }
        cuts[link] += 1
    }

    mutating func heal(from sender: Int, to receiver: Int) { cuts[sender * nodes + receiver] -= 1 }

    mutating func slow(from sender: Int, to receiver: Int, by nanoseconds: UInt64) {
        extraDelays[sender * nodes + receiver] = nanoseconds
    }

    var hasCuts: Bool { cuts.contains { $0 > 0 } }

    /// Returns whether messages can pass between two nodes in both directions.
    func isIntact(between one: Int, and other: Int) -> Bool {
        cuts[one * nodes + other] == 0 && cuts[other * nodes + one] == 0
    }

    /// Returns `node` and the nodes that may have sent it a message since `time`, directly or
    /// through other nodes. Returns nil if no link is cut.
    func side(of node: Int, since time: UInt64) -> [Int]? {
        guard hasCuts else { return nil }
        var side = [node]
        var position = 0
        while position < side.count {
            for sender in 0..<nodes where !side.contains(sender) {
                let link = sender * nodes + side[position]
                if cuts[link] == 0 || cutSince[link] > time { side.append(sender) }
            }
            position += 1
        }
        return side
    }
}
