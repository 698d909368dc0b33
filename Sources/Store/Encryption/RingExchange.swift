package import Primitives

// What nodes tell each other of the cluster's ring (`Specs/Reference/Formats/Keyring.md`). All of it are
// whole pictures, so one that is lost, late or doubled does no harm.

/// All that a node's ring holds, for one that joins or lacks an epoch. The keys themselves are in
/// it, so it goes to members only, over a connection that is encrypted and proves who they are, and
/// into no log, error or description.
package struct RingHandover: Sendable, Hashable {
    private static var version: UInt8 { 1 }
    package let clusterID: [UInt8]
    package let floor: UInt32
    package let epochs: [HeldEpoch]

    /// Wipe it once it is sent.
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

    fileprivate init(of ring: ClusterRing) {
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

/// Which epochs a node's ring holds, durably in both its files: an acknowledgement of those that
/// were handed over, and by its floor of those that were dropped. Tells no key.
package struct RingReport: Hashable, Sendable {
    /// Counts what a node has to tell: neither number ever falls.
    package struct Edition: Hashable, Comparable, Sendable {
        /// Of the node's ring.
        package var generation: UInt64
        /// The wrap epoch of the newest restatement in the node's rows: it needs no record of the
        /// key partition's log before that.
        package var restated: UInt32

        /// Before the first.
        package static let none = Edition(generation: 0, restated: 0)

        package init(generation: UInt64, restated: UInt32) {
            self.generation = generation
            self.restated = restated
        }

        package static func < (a: Edition, b: Edition) -> Bool {
            (a.generation, a.restated) < (b.generation, b.restated)
        }
    }

    private static var version: UInt8 { 1 }
    private static var epochsMax: Int { 65_536 }
    package var clusterID: [UInt8]
    /// Of two reports the higher one counts.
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
        writer.u32(edition.restated)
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
        edition = Edition(generation: try reader.u64(), restated: try reader.u32())
        floor = try reader.u32()
        epochs = []
        for _ in 0..<(try reader.count(limit: Self.epochsMax)) {
            epochs.append(
                WrapEpoch(number: try reader.u32(), fingerprint: try reader.u64())
            )
        }
    }
}

/// What one member of the key partition tells another of its ring, and hears of the other's.
///
/// With keys in it, it is as secret as they are: whoever carries it has an encrypted connection on
/// which both ends proved to be the nodes of `from` and `to`, wipes the bytes once they are sent,
/// and shows them to nobody.
package struct RingLetter: Versioned {
    /// Replicas of the key partition.
    package let from: ReplicaID
    package let to: ReplicaID
    package let report: RingReport
    /// The receiver's newest report that reached the sender.
    package let heard: RingReport.Edition
    /// The sender has not heard that the receiver knows all this, or does not know the receiver's.
    package let wantsAnswer: Bool
    /// Where the receiver lacks an epoch.
    package let handover: RingHandover?

    package init(
        from: ReplicaID,
        to: ReplicaID,
        report: RingReport,
        heard: RingReport.Edition,
        wantsAnswer: Bool,
        handover: RingHandover? = nil
    ) {
        self.from = from
        self.to = to
        self.report = report
        self.heard = heard
        self.wantsAnswer = wantsAnswer
        self.handover = handover
    }

    /// For the writer that it goes into: one that grows leaves what it had behind, unwiped.
    package var bytesMax: Int { 64 + report.bytesMax + (handover?.bytesMax ?? 0) }

    package func encode(into writer: inout ByteWriter) {
        writer.varint(from.raw)
        writer.varint(to.raw)
        writer.u64(heard.generation)
        writer.u32(heard.restated)
        writer.bool(wantsAnswer)
        report.encode(into: &writer)
        writer.bool(handover != nil)
        handover?.encode(into: &writer)
    }

    package init(from reader: inout ByteReader) throws(DecodeError) {
        from = ReplicaID(try reader.varint())
        to = ReplicaID(try reader.varint())
        heard = RingReport.Edition(generation: try reader.u64(), restated: try reader.u32())
        wantsAnswer = try reader.bool()
        report = try RingReport(from: &reader)
        handover = try reader.bool() ? RingHandover(from: &reader) : nil
    }
}

/// Has a node that belongs to the cluster no more destroy both its rings, and is that node's word
/// that it did: from then on its disk opens nothing.
package struct RingFarewell: Versioned {
    package let clusterID: [UInt8]
    /// Replicas of the key partition.
    package let from: ReplicaID
    package let to: ReplicaID
    /// Said by the one that left.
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

extension ClusterRing {
    package var handover: RingHandover { RingHandover(of: self) }

    /// - Parameter restated: The epoch of the newest restatement in this node's rows.
    package func report(restated: UInt32 = 0) -> RingReport {
        RingReport(
            clusterID: clusterID,
            edition: RingReport.Edition(generation: generation, restated: restated),
            floor: floor,
            epochs: epochs.map(\.epoch)
        )
    }

    /// Whether whoever reports this lacks an epoch that is here. What was dropped there is not
    /// lacked.
    package func holdsMore(than report: RingReport) -> Bool {
        epochs.contains {
            $0.epoch.number >= report.floor && !report.epochs.contains($0.epoch)
        }
    }
}
