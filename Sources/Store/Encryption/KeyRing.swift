package import Primitives

/// The families of keys that a node's ring holds. Numbers are on disk: never reuse one (3 was for
/// keys that the cluster's ring holds now).
package enum KeyKind: UInt8, Sendable, CaseIterable {
    /// Files of the store (layer 1); its epochs are rotated weekly.
    case data = 1
    /// Checksums of files that an attacker could otherwise recompute.
    case mac = 2
    /// This node's own secrets (session cookies, the transport's private key).
    case node = 4
}

/// One key of a node's ring.
package struct RingKey: Sendable {
    package let kind: KeyKind
    /// Counts the keys of one kind from 1.
    package let epoch: UInt32
    /// Milliseconds since 1970.
    package let createdMilliseconds: UInt64
    package let secret: SecretKey

    package init(kind: KeyKind, epoch: UInt32, createdMilliseconds: UInt64, secret: SecretKey) {
        self.kind = kind
        self.epoch = epoch
        self.createdMilliseconds = createdMilliseconds
        self.secret = secret
    }
}

/// The keys of one node's store, as they are once a root key has opened the file.
package struct KeyRing: SealedRing {
    package static var kind: RingKind { .node }
    package var envelope: RingEnvelope
    /// 16 random bytes that name the store; part of every file's key derivation.
    package let storeID: [UInt8]
    /// In order of kind and epoch.
    package private(set) var keys: [RingKey]
    private static let keysMax = 100_000

    /// A new ring with the first epoch of every kind and one slot for `root`.
    package static func create(
        root: SecretKey,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> KeyRing {
        KeyRing(
            envelope: RingEnvelope(ringID: random(16), root: root, random: random),
            storeID: random(16),
            keys: KeyKind.allCases.map {
                RingKey(
                    kind: $0,
                    epoch: 1,
                    createdMilliseconds: milliseconds,
                    secret: SecretKey(drawnBy: random)
                )
            }
        )
    }

    private init(envelope: RingEnvelope, storeID: [UInt8], keys: [RingKey]) {
        self.envelope = envelope
        self.storeID = storeID
        self.keys = keys
    }

    // MARK: Bytes

    package var body: [UInt8] {
        var writer = ByteWriter(reserving: 32 + keys.count * 45)
        writer.raw(storeID)
        writer.varint(keys.count)
        for key in keys {
            writer.u8(key.kind.rawValue)
            writer.u32(key.epoch)
            writer.u64(key.createdMilliseconds)
            writer.secret(key.secret)
        }
        return writer.bytes
    }

    package init(envelope: RingEnvelope, body: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(body)
        let storeID = Array(try reader.raw(16))
        let count = try reader.count(limit: Self.keysMax)
        var keys: [RingKey] = []
        for _ in 0..<count {
            let rawKind = try reader.u8()
            guard let kind = KeyKind(rawValue: rawKind) else {
                throw .unknownKind(UInt64(rawKind))
            }
            keys.append(
                RingKey(
                    kind: kind,
                    epoch: try reader.u32(),
                    createdMilliseconds: try reader.u64(),
                    secret: SecretKey(try reader.raw(SecretKey.count))
                )
            )
        }
        try reader.expectEnd()
        guard KeyKind.allCases.allSatisfy({ kind in keys.contains { $0.kind == kind } }) else {
            throw .invalid("a required key type is missing")
        }
        self.init(envelope: envelope, storeID: storeID, keys: keys)
    }

    // MARK: Epochs

    /// The key new things are sealed with: the highest epoch.
    package func current(_ kind: KeyKind) -> RingKey {
        guard let key = keys.last(where: { $0.kind == kind }) else {
            preconditionFailure("a ring holds a key of every kind")
        }
        return key
    }

    package func key(_ kind: KeyKind, epoch: UInt32) throws(KeyError) -> SecretKey {
        guard let key = keys.first(where: { $0.kind == kind && $0.epoch == epoch }) else {
            throw KeyError(
                .unknownEpoch,
                "The key ring has no \(kind) key for epoch \(epoch)",
                remedy: "Restore the key ring that was used with this data, or replace the node"
            )
        }
        return key.secret
    }

    package func epochs(of kind: KeyKind) -> [UInt32] {
        keys.filter { $0.kind == kind }.map(\.epoch)
    }

    package func holdsTheKeys(of other: KeyRing) -> Bool {
        KeyKind.allCases.allSatisfy { epochs(of: $0) == other.epochs(of: $0) }
    }

    /// The next generation, with a new epoch of `kind` that new things are sealed with.
    package func rotating(
        _ kind: KeyKind,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> KeyRing {
        var next = self
        next.envelope.generation += 1
        let added = RingKey(
            kind: kind,
            epoch: current(kind).epoch + 1,
            createdMilliseconds: milliseconds,
            secret: SecretKey(drawnBy: random)
        )
        let place = next.keys.lastIndex { $0.kind == kind }! + 1
        next.keys.insert(added, at: place)
        return next
    }

    /// The next generation without some old epochs. Nothing sealed with them opens any more: call
    /// this once no file and no checkpoint names them, or to destroy what does.
    package func dropping(_ kind: KeyKind, epochs: [UInt32]) throws(KeyError) -> KeyRing {
        for epoch in epochs { _ = try key(kind, epoch: epoch) }
        let inUse = current(kind).epoch
        guard !epochs.contains(inUse) else {
            throw KeyError(
                .ringRefused,
                "Cannot delete key epoch \(inUse), because it is in use",
                remedy: "Rotate the \(kind) key first"
            )
        }
        guard !epochs.isEmpty else { return self }
        var next = self
        next.envelope.generation += 1
        next.keys.removeAll { $0.kind == kind && epochs.contains($0.epoch) }
        return next
    }
}
