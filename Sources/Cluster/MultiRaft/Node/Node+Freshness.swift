import KeyValue
package import Primitives

/// How far this node may be behind. Reads need not ask: they wait for the latest (`readBarrier`).
extension Node {
    /// Whether no other node has a replica of anything: then nothing here is ever behind.
    package var isAlone: Bool { shared.isAlone }

    /// When this node's rows surely held all that had been answered of each partition, at whichever node: by
    /// the clock of `time.monotonic`. Pulses say so a few times a second, and so does each read that asked the
    /// leader. Empty on a node by itself.
    package var fresh: [PartitionID: MonotonicTime] { shared.fresh }

    /// The same as milliseconds that have passed since: 0 on a node by itself.
    package func lagMilliseconds(_ partition: PartitionID) -> UInt64 {
        guard !isAlone else { return 0 }
        return time.monotonic().milliseconds(since: fresh[partition] ?? .zero)
    }
}

/// When this node's last pulses left, by their numbers.
struct PulseTimes: Sendable {
    /// 20 s of them. What was said of older ones is no news.
    private static let countMax = 100

    private var sent: [(number: UInt64, time: MonotonicTime)] = []

    mutating func note(_ number: UInt64, at time: MonotonicTime) {
        if sent.count == Self.countMax { sent.removeFirst() }
        sent.append((number, time))
    }

    func time(of number: UInt64) -> MonotonicTime? {
        sent.last { $0.number == number }?.time
    }
}
