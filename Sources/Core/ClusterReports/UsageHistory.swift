package import Primitives

extension NodeUsage {
    /// The number of registers in `userSketch`.
    package static let registerCount = 512
    static let latencyCountsMax = 64

    func check() throws(DecodeError) {
        guard userSketch.isEmpty || userSketch.count == Self.registerCount else {
            throw .invalid("the sketch of active users has the wrong size")
        }
    }
}

/// The usage of the whole cluster in the last 24 hours, in a ring of five-minute buckets. A node
/// sends it to each peer that connects, which fills the gap of the peer's downtime.
package struct UsageHistory: PeerPayload {
    package var lane: PeerLane { .requests }
    /// Every node records the usage of the whole cluster.
    package func mayComeFrom(_ node: NodeID) -> Bool { true }

    package static let bucketCount = 288
    package static let bucketMilliseconds: UInt64 = 300_000

    /// The usage in one period of five minutes.
    package struct Bucket: Hashable, Sendable {
        /// The number of periods since the Unix epoch. It is 0 in an unused slot.
        package var number: UInt32
        package var messages: UInt32 = 0
        package var activeUsers: UInt32 = 0
        package var requests: UInt32 = 0
        /// Percentiles of the request duration, in tenths of a millisecond.
        package var latencyP50Tenths: UInt16 = 0
        package var latencyP99Tenths: UInt16 = 0

        package init(number: UInt32) { self.number = number }
    }

    private var slots = [Bucket](repeating: Bucket(number: 0), count: bucketCount)

    package init() {}

    /// Returns the number of the bucket that contains `time`.
    package static func bucket(at time: WallTime) -> UInt32 {
        UInt32(clamping: time.milliseconds / bucketMilliseconds)
    }

    /// Returns the buckets of the 24 hours up to `now`, oldest first.
    package func buckets(at now: WallTime) -> [Bucket] {
        slots.filter { Self.isRecent($0, at: now) }.sorted { $0.number < $1.number }
    }

    /// Adds a bucket, unless it is too old or in the future. If the history already has the bucket,
    /// the larger counts remain, because they include more nodes or more time.
    package mutating func merge(_ bucket: Bucket, at now: WallTime) {
        guard Self.isRecent(bucket, at: now) else { return }
        let slot = Int(bucket.number) % Self.bucketCount
        let known = slots[slot].number == bucket.number ? slots[slot] : bucket
        slots[slot] = bucket.requests >= known.requests ? bucket : known
        slots[slot].messages = max(bucket.messages, known.messages)
        slots[slot].activeUsers = max(bucket.activeUsers, known.activeUsers)
    }

    private static func isRecent(_ bucket: Bucket, at now: WallTime) -> Bool {
        let age = Int(Self.bucket(at: now)) - Int(bucket.number)
        return bucket.number > 0 && (0..<bucketCount).contains(age)
    }

    package func encode(into writer: inout ByteWriter) {
        for bucket in slots {
            writer.u32(bucket.number)
            writer.u32(bucket.messages)
            writer.u32(bucket.activeUsers)
            writer.u32(bucket.requests)
            writer.u16(bucket.latencyP50Tenths)
            writer.u16(bucket.latencyP99Tenths)
        }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        for slot in 0..<Self.bucketCount {
            slots[slot].number = try reader.u32()
            slots[slot].messages = try reader.u32()
            slots[slot].activeUsers = try reader.u32()
            slots[slot].requests = try reader.u32()
            slots[slot].latencyP50Tenths = try reader.u16()
            slots[slot].latencyP99Tenths = try reader.u16()
        }
    }
}
