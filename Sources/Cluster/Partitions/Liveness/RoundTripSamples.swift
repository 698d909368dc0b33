/// The most recent round-trip times of support requests to one peer.
struct RoundTripSamples: Sendable {
    /// The samples cover about five seconds.
    private static let countMax = 16

    private var samples: [UInt64] = []

    mutating func add(nanoseconds: UInt64) {
        if samples.count == Self.countMax { samples.removeFirst() }
        samples.append(nanoseconds)
    }

    /// The round-trip time of the network, or 0 without samples. Busy machines and retransmissions
    /// can only increase a sample, so the lowest is the most accurate.
    var nanoseconds: UInt64 { samples.min() ?? 0 }
}
