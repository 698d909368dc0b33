import Primitives

/// A key slot of a key ring: the ring key, wrapped with one root key.
package struct RootSlot: Sendable, Equatable {
    /// The role of a slot. The raw values are stored on disk; never reuse one.
    package enum Kind: UInt8, Sendable {
        /// The slot of the current root key. It can be removed after the next root key is promoted.
        case current = 1
        /// The slot that is added before a root key rotation. It also decrypts the key ring and can
        /// be promoted.
        case next = 2
        /// The slot for the owner's offline key (HPKE). It is reserved: stored and preserved, but
        /// not yet decrypted.
        case recovery = 3
    }

    package let kind: Kind
    package let fingerprint: KeyFingerprint
    /// For a root key: the 12-byte nonce, the 32-byte wrapped key and the 16-byte tag.
    let wrapped: [UInt8]
    static let wrappedCount = Cipher.nonceCount + SecretKey.count + Cipher.tagCount

    init(kind: Kind, fingerprint: KeyFingerprint, wrapped: [UInt8]) {
        self.kind = kind
        self.fingerprint = fingerprint
        self.wrapped = wrapped
    }

    init(
        _ kind: Kind,
        wrapping ringKey: SecretKey,
        under root: SecretKey,
        ringID: [UInt8],
        nonce: [UInt8]
    ) {
        let fingerprint = root.fingerprint
        let sealed = ringKey.withExposedBytes {
            Cipher.sealWithNonce(
                key: RootSlot.wrapKey(root, ringID),
                nonce: nonce,
                aad: RootSlot.associatedData(fingerprint, ringID),
                $0
            )
        }
        self.init(kind: kind, fingerprint: fingerprint, wrapped: sealed)
    }

    /// Returns the ring key, or nil if `root` does not belong to this slot.
    func open(with root: SecretKey, ringID: [UInt8]) -> SecretKey? {
        guard kind != .recovery, wrapped.count == RootSlot.wrappedCount else { return nil }
        let opened = try? Cipher.openWithNonce(
            key: RootSlot.wrapKey(root, ringID),
            aad: RootSlot.associatedData(fingerprint, ringID),
            wrapped[...]
        )
        guard var bytes = opened else { return nil }
        defer { Cipher.wipe(&bytes) }
        return SecretKey(bytes)
    }

    /// Returns a copy with another kind and the same wrapped key.
    func becoming(_ kind: Kind) -> RootSlot {
        RootSlot(kind: kind, fingerprint: fingerprint, wrapped: wrapped)
    }

    private static func wrapKey(_ root: SecretKey, _ ringID: [UInt8]) -> SecretKey {
        Cipher.derive(from: root, salt: ringID, for: .rootWrap)
    }

    // The kind is omitted because promotion changes it without access to the root key. The key
    // ring's body authenticates the kind.
    private static func associatedData(_ fingerprint: KeyFingerprint, _ ringID: [UInt8]) -> [UInt8]
    {
        KeyDerivationLabel.rootSlot.bytes + ringID + fingerprint.bytes
    }
}

extension SealedKeyRing {
    package func slot(_ kind: RootSlot.Kind) -> RootSlot? { slots.first { $0.kind == kind } }

    /// Returns the next generation, which `root` also decrypts. This is the first step of a root
    /// key rotation.
    package func addingNextRoot(
        _ root: SecretKey,
        random: (Int) -> [UInt8]
    ) throws(KeyError) -> Self {
        if let waiting = slot(.next) {
            throw KeyError(
                .keyringState,
                "A rotation to the root key \(waiting.fingerprint) is already in progress",
                remedy: "Complete or cancel that rotation before you add another root key"
            )
        }
        guard root.fingerprint != slot(.current)?.fingerprint else {
            throw KeyError(
                .keyringState,
                "The new root key is the same as the current root key",
                remedy: "Generate a different root key"
            )
        }
        var changed = self
        changed.envelope.generation += 1
        changed.envelope.slots.append(
            RootSlot(
                .next,
                wrapping: envelope.ringKey,
                under: root,
                ringID: ringID,
                nonce: random(12)
            )
        )
        return changed
    }

    /// Promotes the next root key, which is the second step of a rotation. The old root key moves
    /// to the `next` slot and still works.
    package func promotingRoot() throws(KeyError) -> Self {
        guard let next = slot(.next), let current = slot(.current) else {
            throw KeyError(
                .keyringState,
                "There is no new root key to promote",
                remedy: "Add the new root key first"
            )
        }
        var changed = self
        changed.envelope.generation += 1
        changed.envelope.slots.removeAll { $0.kind != .recovery }
        changed.envelope.slots.insert(
            contentsOf: [next.becoming(.current), current.becoming(.next)],
            at: 0
        )
        return changed
    }

    /// Removes the old root key's slot, which is the last step of a rotation. The ring key is
    /// replaced too, so the old root key gives no access to later generations.
    package func droppingOldRoot(
        current root: SecretKey,
        random: (Int) -> [UInt8]
    ) throws(KeyError) -> Self {
        guard let current = slot(.current), current.open(with: root, ringID: ringID) != nil else {
            throw KeyError(
                .keyMismatch,
                "The configured root key is not the current root key",
                remedy: "Configure the promoted root key before you remove the old key"
            )
        }
        guard slot(.next) != nil else {
            throw KeyError(
                .keyringState,
                "There is no old root key to remove",
                remedy: "No action is required"
            )
        }
        var changed = self
        changed.envelope.generation += 1
        changed.envelope.ringKey = SecretKey(drawnBy: random)
        // A recovery slot wraps the old ring key, so a holder of the recipient's public key must
        // write it again.
        changed.envelope.slots = [
            RootSlot(
                .current,
                wrapping: changed.envelope.ringKey,
                under: root,
                ringID: ringID,
                nonce: random(12)
            )
        ]
        return changed
    }
}
