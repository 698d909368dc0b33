package import Encryption
package import MessageLog
package import Primitives

/// What a snapshot is of: the first thing in it.
package struct SnapshotManifest: Hashable, Sendable {
    package var serverName: String
    package var partitions: UInt16
    /// Of the data folder: encrypted as usual, or that of a benchmark.
    package var mode: String
    package var cluster: ClusterID
    package var incarnation: UInt64
    /// Logs of another history may have other records under the same numbers.
    package var history: UInt64
    /// Of each partition, it holds everything up to this clock and nothing behind it.
    package var clock: HybridTimestamp
    /// The highest number that a node ever had.
    package var lastNode: NodeID
    /// Where the key partition's log ended, which is not in here.
    package var keyLogEnd: LogIndex
    /// The first key ID that no key has.
    package var nextKeyID: UInt64
    /// The newest epoch that keys were wrapped under.
    package var wrapEpoch: UInt32

    package init(
        serverName: String,
        partitions: UInt16,
        mode: String,
        cluster: ClusterID,
        incarnation: UInt64,
        history: UInt64,
        clock: HybridTimestamp,
        lastNode: NodeID,
        keyLogEnd: LogIndex,
        nextKeyID: UInt64,
        wrapEpoch: UInt32
    ) {
        self.serverName = serverName
        self.partitions = partitions
        self.mode = mode
        self.cluster = cluster
        self.incarnation = incarnation
        self.history = history
        self.clock = clock
        self.lastNode = lastNode
        self.keyLogEnd = keyLogEnd
        self.nextKeyID = nextKeyID
        self.wrapEpoch = wrapEpoch
    }

    func encode(into writer: inout ByteWriter) {
        writer.string(serverName)
        writer.u16(partitions)
        writer.string(mode)
        writer.u64(cluster.high)
        writer.u64(cluster.low)
        writer.varint(incarnation)
        writer.u64(history)
        writer.u64(clock.raw)
        writer.u32(lastNode.raw)
        writer.varint(keyLogEnd.raw)
        writer.varint(nextKeyID)
        writer.u32(wrapEpoch)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            serverName: try reader.string(),
            partitions: try reader.u16(),
            mode: try reader.string(),
            cluster: ClusterID(high: try reader.u64(), low: try reader.u64()),
            incarnation: try reader.varint(),
            history: try reader.u64(),
            clock: HybridTimestamp(try reader.u64()),
            lastNode: NodeID(try reader.u32()),
            keyLogEnd: LogIndex(try reader.varint()),
            nextKeyID: try reader.varint(),
            wrapEpoch: try reader.u32()
        )
    }
}

/// A key of the key partition, as it is when nothing wraps it.
package struct SnapshotKey: Sendable {
    package var id: UInt64
    /// Nil where it was destroyed.
    package var live: Live?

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

/// What stands in one frame of a snapshot (`Specs/Reference/Formats/Snapshot.md`).
package enum SnapshotItem: Sendable {
    case manifest(SnapshotManifest)
    /// In order of their IDs, over all items.
    case keys([SnapshotKey])
    /// Records of one partition, in order, over all items.
    case records(PartitionID, [LogEntry])
    /// There are so many records. With them, everything up to this clock is there; zero where nobody can say so.
    case end(records: UInt64, clock: HybridTimestamp)
    /// The next bytes of an uploaded file, as it is on the nodes: all of one, then all of another.
    case blob(Digest, isLast: Bool, [UInt8])

    private static let version: UInt8 = 1

    private enum Tag: UInt8 {
        case manifest = 1
        case keys = 2
        case records = 3
        case end = 4
        case blob = 5
    }

    /// Wipe it where keys are in it.
    package var encoded: [UInt8] {
        // A writer that grows leaves what it had behind, unwiped.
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
                    EntryEnvelope.encode(
                        kind: entry.kind,
                        retention: entry.retention,
                        clock: entry.clock,
                        body: entry.body
                    )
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
        }
        return writer.bytes
    }

    private var sizeMax: Int {
        switch self {
        case .manifest, .end: 512
        case .keys(let keys): 16 + keys.count * (SecretKey.count + 16)
        case .blob(_, _, let bytes): 64 + bytes.count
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
        var index = LogIndex(try reader.varint())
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
