package import Primitives

/// One node's copy of the key ring of wrap keys, which encrypt the cluster's room, user and server
/// keys.
///
/// All nodes of the key partition hold the same epochs, and each node encrypts its file with its
/// own root key. One node begins an epoch, which comes into use only after a majority has stored it
/// (see `KeyEpochTracker`). The next leader can therefore always unwrap the keys.
package struct ClusterKeyRing: SealedKeyRing {
    package static var kind: KeyRingKind { .cluster }
    package var envelope: KeyRingEnvelope
    /// The lowest epoch number that this key ring accepts. Lower epochs were deleted and are never
    /// added again.
    package private(set) var floor: UInt32
    /// The epochs in ascending order.
    package private(set) var epochs: [HeldEpoch]

    /// The cluster ID, which is also the key ring ID. The log entry that bootstraps the cluster
    /// contains it too.
    package var clusterID: [UInt8] { ringID }
    /// The cluster ID as 32 hexadecimal digits.
    package var clusterName: String { hexadecimal(clusterID) }

    /// Creates the key ring of a new cluster. Its only node is a majority, so the first epoch is in
    /// use at once.
    package static func create(
        root: SecretKey,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> ClusterKeyRing {
        create(nil, epoch: 1, root: root, milliseconds: milliseconds, random: random)
    }

    /// Creates the key ring of a cluster that is restored from a snapshot. Its only epoch is new,
    /// so key rings from before the restore cannot decrypt the restored keys.
    ///
    /// - Parameter epoch: An epoch number above all that the cluster has used.
    package static func create(
        _ clusterID: [UInt8]?,
        epoch: UInt32,
        root: SecretKey,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> ClusterKeyRing {
        let first = HeldEpoch(
            number: epoch,
            state: .inUse,
            createdMilliseconds: milliseconds,
            secret: SecretKey(drawnBy: random)
        )
        return ClusterKeyRing(
            envelope: KeyRingEnvelope(ringID: clusterID ?? random(16), root: root, random: random),
            floor: epoch,
            epochs: [first]
        )
    }

    /// Creates the key ring of a joining node from the keys that a member sent, encrypted with the
    /// new node's root key.
    package init(joining handover: KeyRingHandover, root: SecretKey, random: (Int) -> [UInt8]) {
        self.init(
            envelope: KeyRingEnvelope(ringID: handover.clusterID, root: root, random: random),
            floor: handover.floor,
            epochs: handover.epochs
        )
    }

    private init(envelope: KeyRingEnvelope, floor: UInt32, epochs: [HeldEpoch]) {
        self.envelope = envelope
        self.floor = floor
        self.epochs = epochs
    }

    // MARK: Wrap keys

    /// The key that wraps new keys: that of the newest epoch in use.
    package var currentWrapKey: WrapKey {
        guard let held = epochs.last(where: { $0.state == .inUse }) else {
            preconditionFailure("the cluster key ring has no epoch in use")
        }
        return WrapKey(epoch: held.epoch, key: held.secret)
    }

    /// Returns the key of `epoch`, or nil if this key ring has not received it or has deleted it.
    package func key(of epoch: WrapEpoch) -> SecretKey? {
        epochs.first { $0.epoch == epoch }?.secret
    }

    /// The epochs numbered `number` and above that are not in use yet, in order.
    package func begun(from number: UInt32 = 0) -> [WrapEpoch] {
        epochs.filter { $0.state == .begun && $0.epoch.number >= number }.map(\.epoch)
    }

    package func hasSameKeys(of other: ClusterKeyRing) -> Bool {
        floor == other.floor && epochs.map(\.epoch) == other.epochs.map(\.epoch)
            && epochs.map(\.state) == other.epochs.map(\.state)
    }

    // MARK: Epoch changes

    /// Returns the next generation with a new epoch that is not yet in use. The epoch's number is
    /// above `number` and above all existing epochs.
    package func beginning(
        above number: UInt32,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> ClusterKeyRing {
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

    /// Returns the next generation with `epoch` in use, or `self` if it already is. A majority of
    /// the key partition's voters must have stored the epoch.
    package func using(_ epoch: WrapEpoch) throws(KeyError) -> ClusterKeyRing {
        guard let index = epochs.firstIndex(where: { $0.epoch == epoch }) else {
            throw KeyError(
                .keyringState,
                "Wrap key epoch \(epoch) is not in the cluster key ring",
                remedy: "No action is required, because another epoch replaces it"
            )
        }
        guard epochs[index].state != .inUse else { return self }
        var next = self
        next.envelope.generation += 1
        next.epochs[index].state = .inUse
        return next
    }

    /// Returns the next generation without the epochs below `number`, or `self` if they are already
    /// deleted. Keys wrapped with them can no longer be decrypted.
    package func dropping(before number: UInt32) throws(KeyError) -> ClusterKeyRing {
        guard number <= currentWrapKey.epoch.number else {
            throw KeyError(
                .keyringState,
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

    /// Returns the next generation with the epochs of another node's key ring merged in, or `self`
    /// if nothing changes.
    ///
    /// Epochs deleted here are not accepted from a node that missed the deletion. Epochs that the
    /// other node deleted remain until this node's state store no longer needs them.
    package func merging(_ handover: KeyRingHandover) throws(KeyError) -> ClusterKeyRing {
        guard handover.clusterID == clusterID else {
            throw KeyError(
                .keyringState,
                "The received key ring belongs to cluster "
                    + "\(hexadecimal(handover.clusterID)), but this node belongs to cluster "
                    + "\(clusterName)",
                remedy: "Connect the node only to members of its own cluster"
            )
        }
        var next = self
        for offered in handover.epochs where offered.epoch.number >= floor {
            if let index = next.epochs.firstIndex(where: { $0.epoch == offered.epoch }) {
                next.epochs[index].state = max(next.epochs[index].state, offered.state)
            } else {
                next.epochs.append(offered)
            }
        }
        next.epochs.sort { $0.epoch < $1.epoch }
        guard !next.hasSameKeys(of: self) else { return self }
        next.envelope.generation += 1
        return next
    }

    /// Returns the same keys with a generation above `number`.
    ///
    /// This is needed when the files are an older copy and peers know a higher generation, because
    /// peers keep only the report with the highest generation.
    package func advancingGeneration(_ number: UInt64) -> ClusterKeyRing {
        var next = self
        next.envelope.generation = max(generation, number) + 1
        return next
    }

    // MARK: Encoding

    package var body: [UInt8] {
        var writer = ByteWriter(reserving: EpochList.bytesMax(epochs.count))
        EpochList.write(floor, epochs, into: &writer)
        return writer.bytes
    }

    package init(envelope: KeyRingEnvelope, body: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(body)
        let (floor, epochs) = try EpochList.read(from: &reader)
        try reader.expectEnd()
        self.init(envelope: envelope, floor: floor, epochs: epochs)
    }
}

/// The encoding of a list of epochs and their keys, shared by the key ring file and `KeyRingHandover`.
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
