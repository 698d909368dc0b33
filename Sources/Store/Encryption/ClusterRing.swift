package import Primitives

/// What the cluster's room, user and server keys are wrapped under, as one node holds it: the same
/// epochs on every node of the key partition, each node's file under its own root key.
///
/// An epoch is *begun* by one node, held by a majority, and only then *in use* (`RingCensus` in
/// `MultiRaft` decides that), so that whoever leads next can open what was wrapped under it.
package struct ClusterRing: SealedRing {
    package static var kind: RingKind { .cluster }
    package var envelope: RingEnvelope
    /// Epochs with a lower number were dropped here, and none of them is ever taken back.
    package private(set) var floor: UInt32
    /// In order.
    package private(set) var epochs: [HeldEpoch]

    /// The cluster's own ID: it founds both, and the record that founds the cluster names it too.
    package var clusterID: [UInt8] { ringID }
    /// 32 hexadecimal digits.
    package var clusterName: String { hexadecimal(clusterID) }

    /// The ring of a new cluster. Its one node is a majority, so the first epoch is in use.
    package static func create(
        root: SecretKey,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> ClusterRing {
        create(nil, epoch: 1, root: root, milliseconds: milliseconds, random: random)
    }

    /// The ring of a cluster that goes on from a snapshot: nothing was wrapped under its one epoch before,
    /// and no ring of the cluster as it was opens anything here.
    ///
    /// - Parameter epoch: Its number, above all that the cluster had.
    package static func create(
        _ clusterID: [UInt8]?,
        epoch: UInt32,
        root: SecretKey,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> ClusterRing {
        let first = HeldEpoch(
            number: epoch,
            state: .inUse,
            createdMilliseconds: milliseconds,
            secret: SecretKey(drawnBy: random)
        )
        return ClusterRing(
            envelope: RingEnvelope(ringID: clusterID ?? random(16), root: root, random: random),
            floor: epoch,
            epochs: [first]
        )
    }

    /// The ring of a node that joins: what a member handed over, under the new node's root key.
    package init(joining handover: RingHandover, root: SecretKey, random: (Int) -> [UInt8]) {
        self.init(
            envelope: RingEnvelope(ringID: handover.clusterID, root: root, random: random),
            floor: handover.floor,
            epochs: handover.epochs
        )
    }

    private init(envelope: RingEnvelope, floor: UInt32, epochs: [HeldEpoch]) {
        self.envelope = envelope
        self.floor = floor
        self.epochs = epochs
    }

    // MARK: Keys

    /// What new keys are wrapped under: the youngest epoch in use.
    package var wrapper: WrapKey {
        guard let held = epochs.last(where: { $0.state == .inUse }) else {
            preconditionFailure("a cluster's ring holds an epoch in use")
        }
        return WrapKey(epoch: held.epoch, key: held.secret)
    }

    /// Nil when this ring does not hold it: not yet, or no more.
    package func key(of epoch: WrapEpoch) -> SecretKey? {
        epochs.first { $0.epoch == epoch }?.secret
    }

    /// The epochs numbered `number` and above that are not in use yet, in order.
    package func begun(from number: UInt32 = 0) -> [WrapEpoch] {
        epochs.filter { $0.state == .begun && $0.epoch.number >= number }.map(\.epoch)
    }

    package func holdsTheKeys(of other: ClusterRing) -> Bool {
        floor == other.floor && epochs.map(\.epoch) == other.epochs.map(\.epoch)
            && epochs.map(\.state) == other.epochs.map(\.state)
    }

    // MARK: Changes

    /// The next generation, with a new epoch whose number is above `number` and above all it holds.
    /// It is not in use yet.
    package func beginning(
        above number: UInt32,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> ClusterRing {
        var next = self
        next.envelope.generation += 1
        next.epochs.append(
            HeldEpoch(
                number: max(number, epochs.last?.epoch.number ?? 0) + 1,
                state: .begun,
                createdMilliseconds: milliseconds,
                secret: SecretKey(drawnBy: random)
            )
        )
        return next
    }

    /// The next generation, in which `epoch` is in use; this very one where it is already. For an
    /// epoch that a majority of the key partition's voters holds.
    package func using(_ epoch: WrapEpoch) throws(KeyError) -> ClusterRing {
        guard let place = epochs.firstIndex(where: { $0.epoch == epoch }) else {
            throw KeyError(
                .ringRefused,
                "Wrap key epoch \(epoch) is not in the cluster key ring",
                remedy: "No action is required, because another epoch replaces it"
            )
        }
        guard epochs[place].state != .inUse else { return self }
        var next = self
        next.envelope.generation += 1
        next.epochs[place].state = .inUse
        return next
    }

    /// The next generation without the epochs numbered below `number`; this very one when they went
    /// before. Nothing wrapped under them opens any more.
    package func dropping(before number: UInt32) throws(KeyError) -> ClusterRing {
        guard number <= wrapper.epoch.number else {
            throw KeyError(
                .ringRefused,
                "Cannot delete older wrap keys, because the wrap key in use is older than "
                    + "epoch \(number)",
                remedy: "Wait until a majority of the nodes has stored a newer wrap key"
            )
        }
        guard number > floor else { return self }
        var next = self
        next.envelope.generation += 1
        next.floor = number
        next.epochs.removeAll { $0.epoch.number < number }
        return next
    }

    /// The next generation, with what another node's ring holds besides; this very one when that is
    /// nothing. What was dropped here is not taken back from a node that was away meanwhile, and
    /// what that node dropped stays here until this node's own rows need it no more.
    package func taking(_ handover: RingHandover) throws(KeyError) -> ClusterRing {
        guard handover.clusterID == clusterID else {
            throw KeyError(
                .ringRefused,
                "The received key ring belongs to cluster "
                    + "\(hexadecimal(handover.clusterID)), but this node belongs to cluster "
                    + "\(clusterName)",
                remedy: "Connect the node only to members of its own cluster"
            )
        }
        var next = self
        for offered in handover.epochs where offered.epoch.number >= floor {
            if let place = next.epochs.firstIndex(where: { $0.epoch == offered.epoch }) {
                next.epochs[place].state = max(next.epochs[place].state, offered.state)
            } else {
                next.epochs.append(offered)
            }
        }
        next.epochs.sort { $0.epoch < $1.epoch }
        guard !next.holdsTheKeys(of: self) else { return self }
        next.envelope.generation += 1
        return next
    }

    /// The next generation above `number`, with the same keys. For a ring that others know by a
    /// higher one: its files are an older copy, and of two reports only the higher counts.
    package func surpassing(_ number: UInt64) -> ClusterRing {
        var next = self
        next.envelope.generation = max(generation, number) + 1
        return next
    }

    // MARK: Bytes

    package var body: [UInt8] {
        var writer = ByteWriter(reserving: EpochList.bytesMax(epochs.count))
        EpochList.write(floor, epochs, into: &writer)
        return writer.bytes
    }

    package init(envelope: RingEnvelope, body: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(body)
        let (floor, epochs) = try EpochList.read(from: &reader)
        try reader.expectEnd()
        self.init(envelope: envelope, floor: floor, epochs: epochs)
    }
}

/// The epochs of a ring with their keys, as they stand in its file and in a hand-over.
enum EpochList {
    private static let epochsMax = 65_536

    static func bytesMax(_ count: Int) -> Int { 16 + count * 45 }

    static func write(_ floor: UInt32, _ epochs: [HeldEpoch], into writer: inout ByteWriter) {
        writer.u32(floor)
        writer.varint(epochs.count)
        for held in epochs {
            writer.u32(held.epoch.number)
            writer.u8(held.state.rawValue)
            writer.u64(held.createdMilliseconds)
            writer.secret(held.secret)
        }
    }

    static func read(
        from reader: inout ByteReader
    ) throws(DecodeError) -> (floor: UInt32, epochs: [HeldEpoch]) {
        let floor = try reader.u32()
        var epochs: [HeldEpoch] = []
        for _ in 0..<(try reader.count(limit: epochsMax)) {
            let number = try reader.u32()
            let rawState = try reader.u8()
            guard let state = HeldEpoch.State(rawValue: rawState) else {
                throw .unknownKind(UInt64(rawState))
            }
            let held = HeldEpoch(
                number: number,
                state: state,
                createdMilliseconds: try reader.u64(),
                secret: SecretKey(try reader.raw(SecretKey.count))
            )
            guard number >= floor, epochs.last.map({ $0.epoch < held.epoch }) ?? true else {
                throw .invalid("wrap key epoch \(number) is out of order")
            }
            epochs.append(held)
        }
        guard epochs.contains(where: { $0.state == .inUse }) else {
            throw .invalid("no wrap key epoch is in use")
        }
        return (floor, epochs)
    }
}
