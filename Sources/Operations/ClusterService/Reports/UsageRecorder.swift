import ClusterReports
import Observability
import Partitions
import Platform
import Primitives

/// The usage history of the cluster as one node records it, and its file of constant size. See
/// `Specs/Formats/UsageHistory.md`.
struct UsageRecorder: Sendable {
    private static let fileName = "/usage-history"
    private static let latencyBounds = MetricName.httpRequestDuration.buckets

    private(set) var history = UsageHistory()
    /// The usage of this node in the current bucket.
    var own = NodeUsage(bucket: 0)
    /// The latest usage of each node in the buckets that can still change.
    private var open: [UInt32: [NodeID: NodeUsage]] = [:]
    /// The values of the counters at the previous sample.
    private var counted: (messages: Int, latency: [Int]) = (0, [])

    /// Reads the file. The history starts empty if the file is missing or unreadable.
    init(directory: String) {
        var reader = ByteReader((try? readSmallFile(directory + Self.fileName)) ?? [])
        guard let version = try? reader.u8(),
            let history = try? UsageHistory.read(version, from: &reader),
            let own = try? NodeUsage(from: &reader)
        else { return }
        (self.history, self.own) = (history, own)
    }

    /// Replaces the file. It omits the sketch, so that it holds nothing derived from user IDs.
    func save(in directory: String) throws {
        var (writer, own) = (ByteWriter(), own)
        own.userSketch = []
        writer.u8(UsageHistory.version)
        history.encode(into: &writer)
        own.encode(into: &writer)
        try replaceFile(writer.bytes, at: directory + Self.fileName)
    }

    /// Adds the increase of this node's counters since the previous sample to `own`.
    mutating func sample(messages: Int, latency: [Int], at now: WallTime) {
        let bucket = UsageHistory.bucket(at: now)
        if own.bucket != bucket || own.latencyCounts.count != latency.count {
            (own.bucket, own.messages) = (bucket, 0)
            own.latencyCounts = latency.map { _ in 0 }
        }
        own.messages &+= UInt32(clamping: messages - counted.messages)
        for range in latency.indices {
            let before = counted.latency.isEmpty ? 0 : counted.latency[range]
            own.latencyCounts[range] &+= UInt32(clamping: latency[range] - before)
        }
        counted = (messages, latency)
    }

    /// Updates a bucket with the latest usage of one node.
    mutating func record(_ usage: NodeUsage, of node: NodeID, at now: WallTime) {
        open[usage.bucket, default: [:]][node] = usage
        // The nodes do not begin a bucket at exactly the same time.
        let current = Int(UsageHistory.bucket(at: now))
        open = open.filter { abs(Int($0.key) - current) <= 1 }
        guard let usages = open[usage.bucket]?.values else { return }
        let bucket = UsageHistory.Bucket(
            number: usage.bucket,
            summing: Array(usages),
            latencyBounds: Self.latencyBounds
        )
        history.merge(bucket, at: now)
    }

    mutating func merge(_ other: UsageHistory, at now: WallTime) {
        for bucket in other.buckets(at: now) { history.merge(bucket, at: now) }
    }
}
