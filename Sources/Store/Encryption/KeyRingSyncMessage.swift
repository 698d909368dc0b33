package import Primitives

// The messages with which nodes synchronise the cluster key ring
// (`Specs/Formats/Keyring.md`). Each carries complete state, so loss, delay and
// duplication are harmless.

/// The contents of a cluster key ring, for a node that joins or lacks an epoch.
///
/// It contains the keys. Send it only to members over an encrypted, authenticated connection, and
/// never include it in a log, error or description.
package struct KeyRingHandover: Sendable, Hashable {
    private static var version: UInt8 { 1 }
    package let clusterID: [UInt8]
    package let floor: UInt32
    package let epochs: [HeldEpoch]

    /// The encoded keys. Wipe the bytes after sending them.
    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: bytesMax)
        encode(into: &writer)
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
        try reader.expectEnd()
    }

    fileprivate init(of ring: ClusterKeyRing) {
        clusterID = ring.clusterID
        floor = ring.floor
        epochs = ring.epochs
    }

    var bytesMax: Int { 17 + EpochList.bytesMax(epochs.count) }

    func encode(into writer: inout ByteWriter) {
        writer.u8(Self.version)
        writer.raw(clusterID)
        EpochList.write(floor, epochs, into: &writer)
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.u8()
        guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
        clusterID = Array(try reader.raw(16))
        let list = try EpochList.read(from: &reader)
        floor = list.floor
        epochs = list.epochs
    }
}

/// A list of the epochs that a node has stored durably in both key ring files. It contains no keys.
///
/// The list acknowledges received epochs, and the floor acknowledges deleted ones.
package struct KeyRingReport: Hashable, Sendable {
    /// The version of a node's report. Neither number ever decreases.
    package struct Edition: Hashable, Comparable, Sendable {
        /// The generation of the node's key ring.
        package var generation: UInt64
        /// The wrap epoch of the latest rewrap in the node's state store. The node needs no earlier
        /// entry of the key partition's log.
        package var rewrapEpoch: UInt32

        /// The version that precedes the first report.
        package static let none = Edition(generation: 0, rewrapEpoch: 0)

        package init(generation: UInt64, rewrapEpoch: UInt32) {
            self.generation = generation
            self.rewrapEpoch = rewrapEpoch
        }

        package static func < (a: Edition, b: Edition) -> Bool {
            (a.generation, a.rewrapEpoch) < (b.generation, b.rewrapEpoch)
        }
    }

    private static var version: UInt8 { 1 }
    private static var epochsMax: Int { 65_536 }
    package var clusterID: [UInt8]
    /// The report's version. A higher version supersedes a lower one.
    package var edition: Edition
    package var floor: UInt32
    package var epochs: [WrapEpoch]

    package init(clusterID: [UInt8], edition: Edition, floor: UInt32, epochs: [WrapEpoch]) {
        self.clusterID = clusterID
        self.edition = edition
        self.floor = floor
        self.epochs = epochs
    }

    package var encoded: [UInt8] {
        var writer = ByteWriter(reserving: bytesMax)
        encode(into: &writer)
        return writer.bytes
    }

    package init(_ bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        try self.init(from: &reader)
        try reader.expectEnd()
    }

    var bytesMax: Int { 38 + epochs.count * 12 }

    func encode(into writer: inout ByteWriter) {
        writer.u8(Self.version)
        writer.raw(clusterID)
        writer.u64(edition.generation)
        writer.u32(edition.rewrapEpoch)
        writer.u32(floor)
        writer.varint(epochs.count)
        for epoch in epochs {
            writer.u32(epoch.number)
            writer.u64(epoch.fingerprint)
        }
    }

    init(from reader: inout ByteReader) throws(DecodeError) {
        let version = try reader.u8()
        guard version == Self.version else { throw .unknownVersion(UInt64(version)) }
        clusterID = Array(try reader.raw(16))
        edition = Edition(generation: try reader.u64(), rewrapEpoch: try reader.u32())
        floor = try reader.u32()
        epochs = []
        for _ in 0..<(try reader.count(limit: Self.epochsMax)) {
            epochs.append(
                WrapEpoch(number: try reader.u32(), fingerprint: try reader.u64())
            )
        }
    }
}

/// A message with which one member of the key partition reports its key ring and acknowledges the
/// receiver's report.
///
/// The message can contain keys. The transport must use an encrypted connection that authenticates
/// the nodes of `from` and `to`, must wipe the bytes after sending, and must never expose them.
package struct KeyRingSyncMessage: Versioned {
    /// The sender. `from` and `to` are replicas of the key partition.
    package let from: ReplicaID
    package let to: ReplicaID
    package let report: KeyRingReport
    /// The version of the receiver's latest report that the sender has received.
    package let acknowledged: KeyRingReport.Edition
    /// Whether the sender lacks an acknowledgement of this report, or lacks the receiver's report.
    package let needsReply: Bool
    /// The keys, if the receiver lacks an epoch.
    package let handover: KeyRingHandover?

    package init(
        from: ReplicaID,
        to: ReplicaID,
        report: KeyRingReport,
        acknowledged: KeyRingReport.Edition,
        needsReply: Bool,
        handover: KeyRingHandover? = nil
    ) {
        self.from = from
        self.to = to
        self.report = report
        self.acknowledged = acknowledged
        self.needsReply = needsReply
        self.handover = handover
    }

    /// The capacity to reserve in the writer. A writer that grows leaves its old buffer unwiped.
    package var bytesMax: Int { 64 + report.bytesMax + (handover?.bytesMax ?? 0) }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(from.raw)
        writer.varint(to.raw)
        writer.u64(acknowledged.generation)
        writer.u32(acknowledged.rewrapEpoch)
        writer.bool(needsReply)
        report.encode(into: &writer)
        writer.bool(handover != nil)
        handover?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        from = ReplicaID(try reader.varint())
        to = ReplicaID(try reader.varint())
        acknowledged = KeyRingReport.Edition(
            generation: try reader.u64(),
            rewrapEpoch: try reader.u32()
        )
        needsReply = try reader.bool()
        report = try KeyRingReport(from: &reader)
        handover = try reader.bool() ? KeyRingHandover(from: &reader) : nil
    }
}

/// A request to a removed node to destroy both its key rings, or that node's confirmation.
/// Afterwards its disk cannot be decrypted.
package struct KeyDestructionRequest: Versioned {
    package let clusterID: [UInt8]
    /// The sender. `from` and `to` are replicas of the key partition.
    package let from: ReplicaID
    package let to: ReplicaID
    /// True in the removed node's confirmation.
    package let isDone: Bool

    package init(_ clusterID: [UInt8], from: ReplicaID, to: ReplicaID, isDone: Bool) {
        self.clusterID = clusterID
        self.from = from
        self.to = to
        self.isDone = isDone
    }

    package func encode(into writer: inout ByteWriter) {
        writer.raw(clusterID)
        writer.varint(from.raw)
        writer.varint(to.raw)
        writer.bool(isDone)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        clusterID = Array(try reader.raw(16))
        from = ReplicaID(try reader.varint())
        to = ReplicaID(try reader.varint())
        isDone = try reader.bool()
    }
}

extension ClusterKeyRing {
    package var handover: KeyRingHandover { KeyRingHandover(of: self) }

    /// Returns this node's report.
    ///
    /// - Parameter rewrapEpoch: The epoch of the latest rewrap in this node's state store.
    package func report(rewrapEpoch: UInt32 = 0) -> KeyRingReport {
        KeyRingReport(
            clusterID: clusterID,
            edition: KeyRingReport.Edition(generation: generation, rewrapEpoch: rewrapEpoch),
            floor: floor,
            epochs: epochs.map(\.epoch)
        )
    }

    /// Returns whether the reporting node lacks an epoch that this key ring has. Epochs that it
    /// deleted do not count.
    package func holdsMore(than report: KeyRingReport) -> Bool {
        epochs.contains {
            $0.epoch.number >= report.floor && !report.epochs.contains($0.epoch)
        }
    }
}
