package import Encryption
package import MessageLog
package import Primitives
package import RaftSnapshots

extension SnapshotManifest {
    func encode(into writer: inout ByteWriter) {
        writer.u8(level.raw)
        writer.string(serverName)
        writer.u16(partitions)
        writer.string(mode)
        writer.u64(cluster.high)
        writer.u64(cluster.low)
        writer.varint(timelineNumber)
        writer.u64(history)
        writer.u64(clock.raw)
        writer.u32(lastNode.raw)
        writer.varint(keyLogEnd.raw)
        writer.varint(nextKeyID)
        writer.u32(wrapEpoch)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            level: FeatureLevel(try reader.u8()),
            serverName: try reader.string(),
            partitions: try reader.u16(),
            mode: try reader.string(),
            cluster: ClusterID(high: try reader.u64(), low: try reader.u64()),
            timelineNumber: try reader.counter(),
            history: try reader.u64(),
            clock: HybridTimestamp(try reader.u64()),
            lastNode: NodeID(try reader.u32()),
            keyLogEnd: LogIndex(try reader.counter()),
            nextKeyID: try reader.varint(),
            wrapEpoch: try reader.u32()
        )
    }
}

/// An unwrapped key from the key partition.
package struct SnapshotKey: Sendable {
    package var id: UInt64
    /// The key material, or nil if the key was destroyed.
    package var live: Live?

    /// The material of a key that has not been destroyed.
    package struct Live: Sendable {
        package var kind: WrappedKind
        package var epoch: UInt32
        package var secret: SecretKey

        package init(kind: WrappedKind, epoch: UInt32, secret: SecretKey) {
            self.kind = kind
            self.epoch = epoch
            self.secret = secret
        }
    }

    package init(id: UInt64, live: Live?) {
        self.id = id
        self.live = live
    }
}

/// The content of one frame of a snapshot. See `Specs/Formats/Snapshot.md`.
package enum SnapshotItem: Sendable {
    case manifest(SnapshotManifest)
    /// Keys, in ascending order of ID across all items.
    case keys([SnapshotKey])
    /// Log entries of one partition, in index order across all items.
    case records(PartitionID, [LogEntry])
    /// The end marker, with the number of log entries and the time up to which the data is
    /// complete. The clock is zero if that time is unknown.
    case end(records: UInt64, clock: HybridTimestamp)
    /// The next chunk of an uploaded file, as stored on the nodes. Chunks of different files are
    /// not interleaved.
    case blob(Digest, isLast: Bool, [UInt8])
    /// The description of the Raft snapshot with which a partition begins. Its chunks follow, and
    /// then the log entries after it.
    case raftSnapshot(RaftSnapshot)
    /// A chunk of a partition's Raft snapshot. Chunks are numbered from 0.
    case raftSnapshotChunk(PartitionID, number: Int, [UInt8])

    private static let version: UInt8 = 1

    private enum Tag: UInt8 {
        case manifest = 1
        case keys = 2
        case records = 3
        case end = 4
        case blob = 5
        case raftSnapshot = 6
        case raftSnapshotChunk = 7
    }

    /// The encoded item. The caller must wipe it if it contains keys.
    package var encoded: [UInt8] {
        // Reserve the full size, because a growing buffer would leave unwiped copies in memory.
        var writer = ByteWriter(reserving: sizeMax)
        writer.u8(Self.version)
        switch self {
        case .manifest(let manifest):
            writer.u8(Tag.manifest.rawValue)
            manifest.encode(into: &writer)
        case .keys(let keys):
            writer.u8(Tag.keys.rawValue)
            writer.varint(keys.count)
            for key in keys {
                writer.varint(key.id)
                writer.u8(key.live?.kind.rawValue ?? 0)
                guard let live = key.live else { continue }
                writer.u32(live.epoch)
                writer.secret(live.secret)
            }
        case .records(let partition, let entries):
            writer.u8(Tag.records.rawValue)
            writer.u16(partition.raw)
            writer.varint(entries.first?.index.raw ?? 0)
            writer.varint(entries.count)
            for entry in entries {
                writer.varint(entry.term.raw)
                writer.blob(
                    EntryEnvelope.encode(kind: entry.kind, clock: entry.clock, body: entry.body)
                )
            }
        case .end(let records, let clock):
            writer.u8(Tag.end.rawValue)
            writer.varint(records)
            writer.u64(clock.raw)
        case .blob(let name, let isLast, let bytes):
            writer.u8(Tag.blob.rawValue)
            writer.raw(name.bytes)
            writer.bool(isLast)
            writer.blob(bytes)
        case .raftSnapshot(let snapshot):
            writer.u8(Tag.raftSnapshot.rawValue)
            writer.blob(snapshot.withVersion())
        case .raftSnapshotChunk(let partition, let number, let bytes):
            writer.u8(Tag.raftSnapshotChunk.rawValue)
            writer.u16(partition.raw)
            writer.varint(number)
            writer.blob(bytes)
        }
        return writer.bytes
    }

    /// Returns the feature level in an encoded manifest item, or nil if `bytes` is another item.
    static func level(ofManifest bytes: [UInt8]) -> FeatureLevel? {
        guard bytes.starts(with: [version, Tag.manifest.rawValue]) else { return nil }
        return bytes.dropFirst(2).first.map(FeatureLevel.init)
    }

    private var sizeMax: Int {
        switch self {
        case .manifest, .end: 512
        case .keys(let keys): 16 + keys.count * (SecretKey.count + 16)
        case .blob(_, _, let bytes), .raftSnapshotChunk(_, _, let bytes): 64 + bytes.count
        case .raftSnapshot(let snapshot): 128 + snapshot.chunks.count * Digest.count
        case .records(_, let entries): 32 + entries.reduce(0) { $0 + $1.byteSize + 24 }
        }
    }

    package init(_ bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        let version = try reader.u8()
        guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
        let rawTag = try reader.u8()
        switch Tag(rawValue: rawTag) {
        case .manifest: self = .manifest(try SnapshotManifest(from: &reader))
        case .keys: self = .keys(try Self.keys(from: &reader))
        case .records: self = try Self.records(from: &reader)
        case .end:
            self = .end(records: try reader.varint(), clock: HybridTimestamp(try reader.u64()))
        case .blob:
            self = .blob(
                Digest(try reader.raw(Digest.count)),
                isLast: try reader.bool(),
                Array(try reader.blob())
            )
        case .raftSnapshot: self = .raftSnapshot(try RaftSnapshot(versioned: try reader.blob()))
        case .raftSnapshotChunk:
            self = .raftSnapshotChunk(
                PartitionID(try reader.u16()),
                number: try reader.count(limit: RaftSnapshot.chunksMax),
                Array(try reader.blob())
            )
        case nil: throw .unknownKind(UInt64(rawTag))
        }
        try reader.expectEnd()
    }

    private static func keys(from reader: inout ByteReader) throws(DecodeError) -> [SnapshotKey] {
        var keys: [SnapshotKey] = []
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            let id = try reader.varint()
            let rawKind = try reader.u8()
            guard rawKind > 0 else {
                keys.append(SnapshotKey(id: id, live: nil))
                continue
            }
            guard let kind = WrappedKind(rawValue: rawKind) else {
                throw .unknownKind(UInt64(rawKind))
            }
            let epoch = try reader.u32()
            let secret = SecretKey(try reader.raw(SecretKey.count))
            keys.append(
                SnapshotKey(id: id, live: .init(kind: kind, epoch: epoch, secret: secret))
            )
        }
        return keys
    }

    private static func records(from reader: inout ByteReader) throws(DecodeError) -> SnapshotItem {
        let partition = PartitionID(try reader.u16())
        var index = LogIndex(try reader.counter())
        var entries: [LogEntry] = []
        for _ in 0..<(try reader.count(limit: reader.remaining)) {
            let term = Term(try reader.varint())
            let payload = Array(try reader.blob())
            entries.append(try EntryEnvelope.decode(payload, term: term, index: index))
            index = index.next
        }
        return .records(partition, entries)
    }
}
