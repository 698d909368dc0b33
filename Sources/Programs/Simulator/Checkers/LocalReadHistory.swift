import Primitives

/// A record of the acknowledged writes and of the times at which nodes were cut off. It determines
/// what a local read must contain, without any information from the nodes themselves.
struct LocalReadHistory {
    /// A local read must contain every write that was acknowledged this long before it began. The
    /// guarantee is one second, and the margin allows for clock drift.
    static var stalenessMax: UInt64 { Span.milliseconds(1_005) }
    /// A node may consider itself cut off only after it has lacked a majority for this long. The
    /// server waits for about 3 s, but lost messages can start that time early.
    private static var cutOffDelay: UInt64 { Span.milliseconds(1_500) }
    /// The time that a node may need to notice that it reaches a majority again.
    private static var reconnectionTime: UInt64 { Span.seconds(2) }

    /// A partition slot on one node.
    struct Replica: Hashable {
        var node: Int
        var slot: Int
    }

    /// The highest acknowledged index of each partition slot, with the times at which it rose.
    private var acknowledged: [[(time: UInt64, index: LogIndex)]]
    /// The highest index that each node has acknowledged to each client.
    private var ownWrites: [Replica: [Int: LogIndex]] = [:]
    /// The latest period in which each replica's node lacked a majority or was reconnecting.
    private var outages: [Replica: ClosedRange<UInt64>] = [:]

    init(slots: Int) { acknowledged = Array(repeating: [], count: slots) }

    mutating func recordWrite(_ index: LogIndex, by client: Int, at replica: Replica, time: UInt64)
    {
        ownWrites[replica, default: [:]][client] = max(lastWrite(by: client, at: replica), index)
        guard index > acknowledged[replica.slot].last?.index ?? .zero else { return }
        acknowledged[replica.slot].append((time, index))
    }

    /// Forgets the writes that were lost with a region.
    mutating func forgetWrites(in slot: Int, after end: LogIndex) {
        acknowledged[slot].removeAll { $0.index > end }
        for (replica, writes) in ownWrites where replica.slot == slot {
            ownWrites[replica] = writes.mapValues { min($0, end) }
        }
    }

    func lastWrite(by client: Int, at replica: Replica) -> LogIndex {
        ownWrites[replica]?[client] ?? .zero
    }

    /// Returns the highest index that was acknowledged at least `stalenessMax` before `time`.
    func lastOldWrite(in slot: Int, at time: UInt64) -> LogIndex {
        acknowledged[slot].last { $0.time + Self.stalenessMax <= time }?.index ?? .zero
    }

    /// Records that the replica's node cannot reach a majority of the partition's voters.
    ///
    /// - Parameter isFenced: Whether a fence can reveal the outage, without any timeout.
    mutating func recordOutage(of replica: Replica, at time: UInt64, isFenced: Bool) {
        let since = outages[replica].flatMap { $0.contains(time) ? $0.lowerBound : nil }
        let start = min(since ?? time, isFenced ? time - Self.cutOffDelay : time)
        outages[replica] = start...(time + Self.reconnectionTime)
    }

    /// Returns whether the node may have considered itself cut off at some time in `period`.
    func wasCutOff(_ replica: Replica, during period: ClosedRange<UInt64>) -> Bool {
        guard let outage = outages[replica] else { return false }
        return period.overlaps((outage.lowerBound + Self.cutOffDelay)...outage.upperBound)
    }
}
