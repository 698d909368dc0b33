package import Primitives

/// The kinds of key in a node's key ring. The raw values are stored on disk; never reuse one. Value
/// 3 is retired: those keys moved to the cluster key ring.
package enum KeyKind: UInt8, Sendable, CaseIterable {
    /// The data key for file encryption. It is rotated weekly.
    case data = 1
    /// The key for file MACs, which an attacker cannot recompute as they could a checksum.
    case mac = 2
    /// This node's own secrets (session cookies, the transport's private key).
    case node = 4
}

/// The files that a node accepts only if they are authentic. The raw values are stored on disk.
package enum AuthenticatedFiles: UInt8, Sendable {
    /// No files. A directory with such a key ring is migrated before it is opened.
    case nothing = 0
    /// All files except those of the databases, whose conversion is unfinished.
    case smallFiles = 1
    case all = 2
}

/// One key in a node's key ring.
package struct KeyRingEntry: Sendable {
    package let kind: KeyKind
    /// The number of this key among the keys of its kind, from 1.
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

/// The decrypted key ring that holds one node's own keys.
package struct KeyRing: SealedKeyRing {
    package static var kind: KeyRingKind { .node }
    package var envelope: KeyRingEnvelope
    /// The 16 random bytes that identify the store. They are an input to every file's key
    /// derivation.
    package let storeID: [UInt8]
    /// In order of kind and epoch.
    package private(set) var keys: [KeyRingEntry]
    /// This is stored in the key ring, so that only the root key can switch the checks off.
    package var authenticatedFiles = AuthenticatedFiles.nothing
    private static let keysMax = 100_000

    /// Creates a key ring with the first epoch of every kind and one slot for `root`.
    package static func create(
        root: SecretKey,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> KeyRing {
        KeyRing(
            envelope: KeyRingEnvelope(ringID: random(16), root: root, random: random),
            storeID: random(16),
            keys: KeyKind.allCases.map {
                KeyRingEntry(
                    kind: $0,
                    epoch: 1,
                    createdMilliseconds: milliseconds,
                    secret: SecretKey(drawnBy: random)
                )
            }
        )
    }

    private init(envelope: KeyRingEnvelope, storeID: [UInt8], keys: [KeyRingEntry]) {
        self.envelope = envelope
        self.storeID = storeID
        self.keys = keys
    }

    // MARK: Encoding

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
        if authenticatedFiles != .nothing { writer.u8(authenticatedFiles.rawValue) }
        return writer.bytes
    }

    package init(envelope: KeyRingEnvelope, body: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(body)
        let storeID = Array(try reader.raw(16))
        let count = try reader.count(limit: Self.keysMax)
        var keys: [KeyRingEntry] = []
        for _ in 0..<count {
            let rawKind = try reader.u8()
            guard let kind = KeyKind(rawValue: rawKind) else {
                throw .unknownKind(UInt64(rawKind))
            }
            keys.append(
                KeyRingEntry(
                    kind: kind,
                    epoch: try reader.u32(),
                    createdMilliseconds: try reader.u64(),
                    secret: SecretKey(try reader.raw(SecretKey.count))
                )
            )
        }
        let rawFiles = reader.isAtEnd ? 0 : try reader.u8()
        guard let files = AuthenticatedFiles(rawValue: rawFiles) else {
            throw .unknownKind(UInt64(rawFiles))
        }
        try reader.expectEnd()
        guard KeyKind.allCases.allSatisfy({ kind in keys.contains { $0.kind == kind } }) else {
            throw .invalid("a required key type is missing")
        }
        self.init(envelope: envelope, storeID: storeID, keys: keys)
        authenticatedFiles = files
    }

    // MARK: Keys and rotation

    /// Returns the key with the highest epoch, which encrypts new data.
    package func current(_ kind: KeyKind) -> KeyRingEntry {
        guard let key = keys.last(where: { $0.kind == kind }) else {
            preconditionFailure("the key ring has no key of the requested kind")
        }
        return key
    }

    package func key(_ kind: KeyKind, epoch: UInt32) throws(KeyError) -> SecretKey {
        guard let key = keys.first(where: { $0.kind == kind && $0.epoch == epoch }) else {
            throw KeyError(
                .keyUnknownEpoch,
                "The key ring has no \(kind) key for epoch \(epoch)",
                remedy: "Restore the key ring that was used with this data, or replace the node"
            )
        }
        return key.secret
    }

    package func epochs(of kind: KeyKind) -> [UInt32] {
        keys.filter { $0.kind == kind }.map(\.epoch)
    }

    package func hasSameKeys(of other: KeyRing) -> Bool {
        KeyKind.allCases.allSatisfy { epochs(of: $0) == other.epochs(of: $0) }
    }

    /// Returns a generation that requires these files to be authentic.
    package func authenticating(_ files: AuthenticatedFiles) -> KeyRing {
        guard files != authenticatedFiles else { return self }
        var next = self
        next.envelope.generation += 1
        next.authenticatedFiles = files
        return next
    }

    /// Returns the next generation, with a new current epoch of `kind`.
    package func rotating(
        _ kind: KeyKind,
        milliseconds: UInt64,
        random: (Int) -> [UInt8]
    ) -> KeyRing {
        var next = self
        next.envelope.generation += 1
        let added = KeyRingEntry(
            kind: kind,
            epoch: current(kind).epoch + 1,
            createdMilliseconds: milliseconds,
            secret: SecretKey(drawnBy: random)
        )
        let index = next.keys.lastIndex { $0.kind == kind }! + 1
        next.keys.insert(added, at: index)
        return next
    }

    /// Returns the next generation without the given epochs.
    ///
    /// Data encrypted with them becomes unreadable. Call this when no file or checkpoint refers to
    /// them, or to destroy those that do.
    package func dropping(_ kind: KeyKind, epochs: [UInt32]) throws(KeyError) -> KeyRing {
        for epoch in epochs { _ = try key(kind, epoch: epoch) }
        let inUse = current(kind).epoch
        guard !epochs.contains(inUse) else {
            throw KeyError(
                .keyringState,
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
