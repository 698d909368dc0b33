package import Primitives

/// The binary encoding of Raft messages, entries, snapshot metadata and voter configurations.
extension Message {
    private static let version: UInt8 = 2
    /// The maximum number of entries to decode. It exceeds what any sender produces, and limits the
    /// receiver's allocations.
    private static let maxEntries = 1 << 20

    private struct Flags: OptionSet {
        let rawValue: UInt8
        static let rejects = Flags(rawValue: 1)
        static let isForced = Flags(rawValue: 2)
        static let hasSnapshot = Flags(rawValue: 4)
        static let hasSupportEpoch = Flags(rawValue: 16)
        /// The snapshot has a context.
        static let hasContext = Flags(rawValue: 8)
        static let needsNoResponse = Flags(rawValue: 32)
    }

    /// Encodes the version, kind, flags, nine numeric fields, the optional support epoch, the
    /// entries and the optional snapshot. Numbers are varints.
    package func encode(into writer: inout ByteWriter) {
        writer.u8(Self.version)
        writer.u8(kind.rawValue)
        var flags: Flags = []
        if rejects { flags.insert(.rejects) }
        if isForced { flags.insert(.isForced) }
        if needsNoResponse { flags.insert(.needsNoResponse) }
        if snapshot != nil { flags.insert(.hasSnapshot) }
        if supportEpoch > 0 { flags.insert(.hasSupportEpoch) }
        let extra = snapshot?.context ?? []
        if !extra.isEmpty { flags.insert(.hasContext) }
        writer.u8(flags.rawValue)
        writer.varint(from.raw)
        writer.varint(to.raw)
        writer.varint(term.raw)
        writer.varint(logTerm.raw)
        writer.varint(index.raw)
        writer.varint(commit.raw)
        writer.varint(rejectHint.raw)
        writer.varint(context)
        writer.varint(clock.raw)
        if supportEpoch > 0 { writer.varint(supportEpoch) }
        writer.varint(entries.count)
        for entry in entries { entry.encode(into: &writer) }
        if let snapshot { snapshot.encode(into: &writer) }
        if !extra.isEmpty { writer.blob(extra) }
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.u8()
        guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
        let rawKind = try reader.u8()
        guard let kind = MessageKind(rawValue: rawKind) else {
            throw .unknownKind(UInt64(rawKind))
        }
        let flags = Flags(rawValue: try reader.u8())
        let from = ReplicaID(try reader.varint())
        self.init(kind, from: from, to: ReplicaID(try reader.varint()))
        rejects = flags.contains(.rejects)
        isForced = flags.contains(.isForced)
        needsNoResponse = flags.contains(.needsNoResponse)
        term = Term(try reader.varint())
        logTerm = Term(try reader.varint())
        index = LogIndex(try reader.varint())
        commit = LogIndex(try reader.varint())
        rejectHint = LogIndex(try reader.varint())
        context = try reader.varint()
        clock = HybridTimestamp(try reader.varint())
        if flags.contains(.hasSupportEpoch) { supportEpoch = try reader.varint() }
        let count = try reader.count(limit: min(Self.maxEntries, reader.remaining))
        entries.reserveCapacity(count)
        for _ in 0..<count {
            let entry = try Entry(from: &reader)
            if self.kind != .propose, let last = entries.last, !entry.follows(last) {
                throw .invalid("log entries are out of order")
            }
            entries.append(entry)
        }
        guard flags.contains(.hasSnapshot) else { return }
        let bare = try SnapshotMetadata(from: &reader)
        snapshot =
            flags.contains(.hasContext)
            ? SnapshotMetadata(
                index: bare.index,
                term: bare.term,
                configuration: bare.configuration,
                context: Array(try reader.blob())
            ) : bare
    }
}

extension Entry {
    /// Encodes the term, index, kind and payload.
    package func encode(into writer: inout ByteWriter) {
        writer.varint(term.raw)
        writer.varint(index.raw)
        writer.u8(kind.rawValue)
        writer.blob(payload)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let term = Term(try reader.varint())
        let index = LogIndex(try reader.varint())
        let rawKind = try reader.u8()
        guard let kind = EntryKind(rawValue: rawKind) else { throw .unknownKind(UInt64(rawKind)) }
        self.init(term: term, index: index, kind: kind, payload: Array(try reader.blob()))
    }

    /// Returns whether this entry may directly follow `other` in a log.
    package func follows(_ other: Entry) -> Bool {
        index.raw == other.index.raw &+ 1 && term >= other.term
    }
}

extension SnapshotMetadata {
    /// Encodes the index, term and configuration. The enclosing message encodes the context.
    package func encode(into writer: inout ByteWriter) {
        writer.varint(index.raw)
        writer.varint(term.raw)
        configuration.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        let index = LogIndex(try reader.varint())
        let term = Term(try reader.varint())
        self.init(
            index: index,
            term: term,
            configuration: try VoterConfiguration(from: &reader)
        )
    }
}

extension VoterConfiguration {
    private static let maxMembers = 1 << 12

    /// Encodes the four length-prefixed member lists and the `autoLeave` flag.
    package func encode(into writer: inout ByteWriter) {
        for list in [voters, outgoingVoters, learners, nextLearners] {
            writer.varint(list.count)
            for id in list { writer.varint(id.raw) }
        }
        writer.bool(autoLeave)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        var lists: [[ReplicaID]] = []
        for _ in 0..<4 {
            let count = try reader.count(limit: min(Self.maxMembers, reader.remaining))
            var list: [ReplicaID] = []
            for _ in 0..<count { list.append(ReplicaID(try reader.varint())) }
            lists.append(list)
        }
        self.init(
            voters: lists[0],
            outgoingVoters: lists[1],
            learners: lists[2],
            nextLearners: lists[3],
            autoLeave: try reader.bool()
        )
        if let problem = inconsistency { throw .invalid(problem) }
    }
}
