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
    /// The extra delay of each directed link, in nanoseconds.
    private var extraDelays: [UInt64]

    init(_ quality: Quality, nodes: Int, _ random: RandomStreams) {
        self.quality = quality
        self.nodes = nodes
        self.random = random
        cuts = Array(repeating: 0, count: nodes * nodes)
        extraDelays = Array(repeating: 0, count: nodes * nodes)
    }

    /// Returns the delay of a message, or nil if it is lost, and the delay of its duplicate, if
    /// any.
    mutating func send(from sender: Int, to receiver: Int) -> (once: UInt64?, again: UInt64?) {
        let link = sender * nodes + receiver
        // Draw the same values whether or not the link is cut, so that omitting a fault does not
        // shift other draws.
        let isLost = random.happens(quality.lost)
        let isDuplicated = random.happens(quality.duplicated)
        let delay = quality.delay.draw(&random) + extraDelays[link]
        let second = quality.delay.draw(&random) + extraDelays[link]
        guard cuts[link] == 0, !isLost else { return (nil, nil) }
        return (delay, isDuplicated ? second : nil)
    }

    mutating func losesAtLeast(_ lost: Probability) {
        if quality.lost.perMille < lost.perMille { quality.lost = lost }
    }

    mutating func cut(from sender: Int, to receiver: Int) { cuts[sender * nodes + receiver] += 1 }
    mutating func heal(from sender: Int, to receiver: Int) { cuts[sender * nodes + receiver] -= 1 }

    mutating func slow(from sender: Int, to receiver: Int, by nanoseconds: UInt64) {
        extraDelays[sender * nodes + receiver] = nanoseconds
    }
}
